"""A member has other data if its revision is still lower when it is read again.

A member may be behind for a moment, so those below the highest revision are asked a second time. A gap is the finding
that one is still behind.
"""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.engine.change import ChangeRun
from etcdctl_remote.engine.session.task_policy import upkeep_policy
from etcdctl_remote.errors import CommandFailed, Failed
from etcdctl_remote.features.compare.part import RevisionsPart
from etcdctl_remote.features.compare.revisions import find_gap
from etcdctl_remote.features.deploy.restart import restart
from etcdctl_remote.observed.member.member_state import Endpoint
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.membership import PromoteMember
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.damaged_cluster import Fate
from tests.simulation.disasters import new_disaster_operator
from tests.simulation.fake_hosts import CannedHost, command_result
from tests.simulation.parts.damage import Base

STATUS = Endpoint(
    cluster_id=1,
    member_id=1,
    version="3.6.18",
    leader=1,
    raft_term=2,
    raft_index=9,
    raft_applied=9,
    db_size=1,
    db_in_use=1,
    learner=False,
    revision=0,
)


def revision_answer(revision):
    return command_result(json.dumps({"header": {"revision": revision}}))


def compare(revisions, second_read, **n3_changes):
    """Return the gap or None, and the nodes that were read again.

    n1 to n3 first report `revisions`. Each that is read again answers `second_read`. `n3_changes` alters n3's first status.
    """
    statuses = {f"n{number}": replace(STATUS, revision=each) for number, each in enumerate(revisions, 1)}
    statuses["n3"] = replace(statuses["n3"], **n3_changes)
    hosts = {name: CannedHost(name, {"read the revision": second_read}) for name in statuses}
    gap = find_gap(Fleet(hosts), statuses, dict.fromkeys(statuses, ("etcdctl",)))
    return gap, [name for name, host in hosts.items() if host.asked]


def test_equal_revisions_need_no_request():
    assert compare(revisions=(9, 9, 9), second_read=revision_answer(1)) == (None, [])


@pytest.mark.parametrize("revision", [9, 50])
def test_members_that_have_caught_up_show_no_gap(revision):
    assert compare(revisions=(8, 9, 2), second_read=revision_answer(revision)) == (None, ["n1", "n3"])


@pytest.mark.parametrize("revisions", [(9, 9, 5), (5, 5, 9)])
def test_the_smaller_side_is_named_whether_it_is_lower_or_higher(revisions):
    gap, _ = compare(revisions=revisions, second_read=revision_answer(8))
    assert gap.minority == ("n3",)


@pytest.mark.parametrize("other", [{"learner": True}, {"cluster_id": 2}], ids=str)
def test_a_learner_or_another_cluster_is_not_compared(other):
    assert compare(revisions=(9, 9, 1), second_read=revision_answer(1), **other) == (None, [])


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(
            CommandFailed("n3", "read", exit_status=1, stderr="etcdserver: permission denied"), id="denied"
        ),
        pytest.param(command_result('{"header": {}}'), id="invalid"),
    ],
)
def test_a_failed_read_proves_nothing(answer):
    assert compare(revisions=(9, 9, 1), second_read=answer) == (None, ["n3"])


@pytest.fixture
def with_empty_n3(tmp_path, monkeypatch):
    """Return an operator of a simulated cluster that was restored by hand, but on n3 without the snapshot."""
    operator = new_disaster_operator("ours", tmp_path, monkeypatch)
    operator.apply_fates(*[Fate.RESTORED_BY_HAND] * 3)
    operator.world.damage.bases["n3"] = Base()  # n3 has none of the restored keys
    operator.world.machines["n3"].log = []
    return operator


def test_health_fails_and_status_shows_the_revisions(with_empty_n3):
    assert [each.healthy for each in with_empty_n3.health().endpoints] == [True, True, False]
    status = with_empty_n3.status()
    assert (status.state, status.unhealthy) == ("degraded", ("n3",))
    assert "(revision 5 on n1, 5 on n2, 1 on n3); run `compare`" in status.advice[0]


def test_a_gap_fails_any_change_but_a_repair_only_if_it_started_that_member(with_empty_n3):
    def restart_one(node, *, repair):
        return with_empty_n3._run(replace(upkeep_policy("restart"), repairs_data=repair), restart, [node])

    # A task that repairs data succeeds if it has started only n2. It fails for n3, and any other task fails even for n2.
    assert restart_one("n2", repair=True)
    for node, repair in (("n2", False), ("n3", True)):
        with pytest.raises(Failed, match="the plan ran, but the members serve different data"):
            restart_one(node, repair=repair)


def test_a_new_member_without_the_keys_is_not_told_to_join_again(with_empty_n3):
    session = with_empty_n3.session()
    session.observe()
    plan = Plan("add", (Stage("Promote", (PromoteMember(host="n1", target="n3", peer_url="", client=()),)),))
    with pytest.raises(Failed, match="`backup`, then `restore --from latest`"):
        # The comparison that follows a task's plan, here a plan that has added n3.
        RevisionsPart(is_repair=False).finish(ChangeRun(session, consent=None, parts=()), plan)


def test_no_restore_is_advised_if_the_new_members_without_the_keys_are_the_majority(with_empty_n3):
    """A backup would save their data, and its restore would take the keys from the last member that has them."""
    with_empty_n3.world.damage.bases["n2"] = Base()
    with_empty_n3.world.machines["n2"].log = []
    session = with_empty_n3.session()
    session.observe()
    promotions = (PromoteMember(host="n1", target=name, peer_url="", client=()) for name in ("n2", "n3"))
    plan = Plan("add", (Stage("Promote", tuple(promotions)),))
    with pytest.raises(Failed, match="run `compare`") as caught:
        RevisionsPart(is_repair=False).finish(ChangeRun(session, consent=None, parts=()), plan)
    assert "restore" not in caught.value.hint
