"""A restore that has not finished: which tasks run, and how `start` ends it.

Each host has a note of the form `STAMP TASK [WORD]...`. `undone=ID` marks an undo, `serving` says that the data is in
place, and `done` that the run has finished. `ended STAMP done` records a run that was undone or given up.

`recover` and `readdress` also *rebuild* the cluster from data, and write the same note. A host has *swapped* once its
old data is moved aside. `with_rebuild_parts` adds the work that an interrupted rebuild has left, such as updating the
clients, to the `TaskPolicy` of the task that ends it. `START` is the policy of `start`.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.engine.rollout.restore_state import (
    RestoreNote,
    read_note,
    read_restore_note_at_login,
    refuse_task,
)
from etcdctl_remote.engine.session.records import Records
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.task_policy import REBUILT, ClientUpdate, TaskPolicy, rebuild_policy
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.surviving_logs import Survivor
from etcdctl_remote.features.deploy.deploy import deploy
from etcdctl_remote.features.deploy.end_restore import refuse_half_swapped, with_restore_ended
from etcdctl_remote.features.deploy.start_stop import start
from etcdctl_remote.features.recovery.resume import note_to_continue
from etcdctl_remote.features.status.status import status
from etcdctl_remote.features.team import inventory_check
from etcdctl_remote.observed.host.change_record import Author, HostRecord
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.tasks.deploy import START
from etcdctl_remote.tasks.runner.takeover import with_rebuild_parts
from tests.simulation.builders import with_host
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, new_deployment
from tests.simulation.fake_hosts import CannedHost, cluster_spec, fake_session

UNFINISHED = RestoreNote("20261121T050000", ("n1", "n2", "n3"), done=False)


@pytest.fixture
def deployment(tmp_path: Path) -> Deployment:
    """Return a cluster whose last restore was interrupted."""
    deployment = new_deployment(tmp_path)
    for machine in deployment.world.machines.values():
        machine.paths[deployment.cluster.paths.restore_note] = PathState("file", text=f"{UNFINISHED.stamp}\n")
    return deployment


def observe_notes(deployment: Deployment) -> ClusterState:
    """Observe the hosts, including the file that has the note."""
    return deployment.world.observe(
        dict.fromkeys(deployment.world.machines, (deployment.cluster.paths.restore_note,))
    )


def test_restore_notes_are_parsed_and_invalid_notes_ignored(deployment: Deployment) -> None:
    path = deployment.cluster.paths.restore_note
    machines = deployment.world.machines
    assert read_note(deployment.cluster, observe_notes(deployment)) == UNFINISHED

    # One host's `done` is enough.
    machines["n2"].paths[path] = PathState("file", text=f"{UNFINISHED.stamp} recover done\n")
    note = read_note(deployment.cluster, observe_notes(deployment))
    assert note == replace(UNFINISHED, done=True, task="recover", work_left=True)  # some hosts missed the end
    assert str(note).startswith("the recovery that started on 2026-11-21")

    # No stamp, an impossible date, no text.
    for text in ("restore done\n", "20269999T999999 restore\n", ""):
        for machine in machines.values():
            machine.paths[path] = PathState("file", text=text)
        assert read_note(deployment.cluster, observe_notes(deployment)) is None


# Restored data is in term 1 until its first election.
@pytest.mark.parametrize(("term", "continued"), [(1, True), (2, False)])
def test_a_stopped_restore_is_continued_only_if_its_data_never_had_a_leader(deployment, term, continued):
    mark_swapped(deployment, "n1", "n2", "n3")
    deployment.world.stop_all()
    # The end of n1's log, which is in this term.
    tail = Tail(term=term, index=9, state=HardState(term=term, commit=1), end=100, crc=0, member=7)
    log = Survivor("n1", tail, "0.wal", written=UNFINISHED.began, database_bytes=1)
    note = note_to_continue(OurInstallation(deployment.session()), observe_notes(deployment), {"n1": log})
    assert (note == UNFINISHED) is continued


def test_a_note_keeps_its_phase_and_any_name_of_a_backup():
    note = replace(UNFINISHED, serving=True, next_run_began=True, backup="my done copy, 100%.db")
    text = note.encode().decode()
    assert note_from(text, text, text) == note


def test_undo_noted_on_only_one_host_is_not_taken_for_a_serving_undo():
    """The other hosts say `serving` about the restore itself. That must not be combined with the undo on n1."""
    serving = f"{UNFINISHED.stamp} restore serving\n"
    assert note_from(f"{UNFINISHED.stamp} restore undone=ab\n", serving, serving) == replace(
        UNFINISHED, serving=True
    )


@pytest.mark.parametrize(
    "older", ["restore", "restore undone=ab", "restore undone=ab serving", "restore done"]
)
def test_an_ending_outranks_the_older_note_of_a_host_that_returns(older):
    assert note_from(f"{UNFINISHED.stamp} {older}\n", f"ended {UNFINISHED.stamp} done\n") is None


def test_an_ending_does_not_hide_a_later_run():
    # `switching`: neither serving nor done.
    assert note_from(f"{UNFINISHED.stamp} restore\n", "ended 20250101T000000 done\n").switching


def test_run_has_ended_if_an_earlier_release_deleted_most_of_its_notes(deployment):
    for name, is_open in (("n1", True), ("n2", False)):  # one of three notes is gone, then two
        del deployment.world.machines[name].paths[deployment.cluster.paths.restore_note]
        assert (read_note(deployment.cluster, observe_notes(deployment)) is not None) == is_open


def note_from(*texts: str | Exception) -> RestoreNote | None:
    """Return the restore note that is read from hosts with these notes. An exception stands for an unreachable host."""
    hosts = {
        f"n{at}": HostRecord(restore_note=text) for at, text in enumerate(texts, 1) if isinstance(text, str)
    }
    return read_restore_note_at_login(replace(fake_session(), records=Records(hosts)))


@pytest.mark.parametrize("task", ["deploy", "replace-node", "upgrade", "defrag", "rotate-certs", "readdress"])
def test_other_tasks_are_refused_during_an_unfinished_restore(task: str) -> None:
    note = note_from(
        f"{UNFINISHED.stamp} restore\n", "20250101T000000 restore done\n", Unreachable("n3: timed out")
    )
    with pytest.raises(
        Refused, match=r"the restore that started on 2026-11-21 .* has not finished"
    ) as caught:
        refuse_task(cluster_spec(), note, TaskPolicy(task))
    assert caught.value.hint.startswith("run `start` to end it and keep the current data")
    assert "`restore --undo`" in caught.value.hint


def test_start_applies_no_auth_from_an_old_inventory(deployment, monkeypatch):
    """A colleague has turned auth on. Updating the clients from this inventory would turn it off again."""
    revert = inventory_check.Revert(
        "auth",
        our_value="false",
        applied="true",
        by=Author(run="run", who="ann", task="deploy", at="2026-11-21T05:00:00Z"),
    )
    monkeypatch.setattr(inventory_check, "unseen_changes", lambda session: [revert])
    assert (
        with_rebuild_parts(deployment.session(), START, UNFINISHED) == START
    )  # the policy gets no added work


def test_tasks_that_can_end_an_unfinished_restore_are_allowed() -> None:
    note = f"{UNFINISHED.stamp} readdress\n"
    for task in (rebuild_policy("restore", outdated=False), START, TaskPolicy("readdress")):
        refuse_task(cluster_spec(), note_from(note, note, note), task)

    with pytest.raises(Refused) as caught:
        refuse_task(cluster_spec(), note_from(note, note, note), TaskPolicy("deploy"))
    assert caught.value.hint.startswith("run `readdress` to finish it")

    # A finished run blocks nothing, and neither do hosts without a note.
    refuse_task(
        cluster_spec(), note_from(note, f"{UNFINISHED.stamp} readdress done\n", ""), TaskPolicy("deploy")
    )
    refuse_task(cluster_spec(), note_from("", "", ""), TaskPolicy("deploy"))


@pytest.mark.parametrize("policy", [START, TaskPolicy("readdress", ends_rebuild=True)])
@pytest.mark.parametrize(
    # `REBUILT` is the update for clients after older data was put in place. A plain `readdress` keeps the data.
    ("words", "client_update"),
    [("restore", REBUILT), ("readdress", ClientUpdate()), ("readdress undone=ab", REBUILT)],
)
def test_task_that_ends_a_rebuild_takes_over_its_client_update(deployment, policy, words, client_update):
    note = note_from(f"{UNFINISHED.stamp} {words} serving\n")
    assert with_rebuild_parts(deployment.session(), policy, note).clients == client_update


def test_start_delivers_nothing_from_a_store_that_may_be_outdated(deployment):
    """`outdated_parts` says that the certificate store may be behind the hosts. `start` then leaves the clients alone."""
    session = deployment.session()
    session = replace(session, access=replace(session.access, outdated_parts={"nodes": None}))
    assert with_rebuild_parts(session, START, replace(UNFINISHED, serving=True)) == START


def mark_swapped(deployment: Deployment, *names: str) -> None:
    """Make these hosts look as if the restore had moved all of their old data aside."""
    for name in names:
        deployment.world.machines[name].paths[f"/var/lib/etcd/moved-aside.{UNFINISHED.stamp}/whole"] = (
            PathState("file")
        )


def test_start_ends_an_unfinished_restore_without_stopping_members(deployment: Deployment) -> None:
    """A cluster may have served for weeks with such a note. A dry run of `deploy` is refused until `start` has run."""
    mark_swapped(deployment, "n1", "n2", "n3")
    starts = deployment.starts()
    with pytest.raises(Refused, match="has not finished"):
        deploy(deployment.session(), unattended_consent(shown=[], dry_run=True))

    start(deployment.session(), unattended_consent(shown=[]))

    assert read_note(deployment.cluster, observe_notes(deployment)) == replace(UNFINISHED, serving=True)
    assert not deploy(deployment.session(), unattended_consent(shown=[], dry_run=True))
    assert deployment.starts() == starts


def test_start_ends_a_half_swapped_restore_if_a_majority_serves(
    deployment: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a reboot the majority serves. `status` advises only `start`, which ends the restore and names the other host."""
    mark_swapped(deployment, "n1", "n2")
    state = observe_notes(deployment)
    # n3 has not swapped, so it runs with another cluster ID than the majority.
    n3 = state.hosts["n3"]
    assert n3.marker
    assert n3.endpoint
    n3 = replace(
        n3,
        marker=replace(n3.marker, cluster_id=0xBAD),
        endpoint=replace(n3.endpoint, cluster_id=0xBAD),
        members=None,
    )
    state = with_host(state, "n3", n3)

    # What `start` plans.
    refuse_half_swapped(OurInstallation(deployment.session()), state)
    plan = with_restore_ended(
        OurInstallation(deployment.session()), state, Plan("start demo", (Stage("Start all members", ()),))
    )
    assert [stage.title for stage in plan.stages] == [
        "Record that the data is in place",
        "Start all members",
    ]
    assert plan.note_texts[1:] == (
        "n3 is not in the running cluster: run `sudo systemctl stop etcd` on n3, then `replace-node --name n3`",
    )

    # What `status` advises.
    monkeypatch.setattr(Session, "observe", lambda self, *_: state)
    advice = status(fake_session(*map(CannedHost, state.hosts), spec=deployment.cluster)).advice
    assert "has not finished; run `start` to end it" in advice[0]
    assert not any("replace-node" in line for line in advice)
    assert "n3 has other data than the running cluster" in advice


def test_start_says_whether_the_data_is_from_the_backup_or_from_before(deployment: Deployment) -> None:
    plan = Plan("start demo", ())
    before_swap = with_restore_ended(OurInstallation(deployment.session()), observe_notes(deployment), plan)
    assert before_swap.note_texts[0].startswith(
        "the data is from before the restore that started on 2026-11-21"
    )
    assert "that the task has ended" in str(before_swap.stages[0].steps[0])

    mark_swapped(deployment, "n1", "n2", "n3")
    after_swap = with_restore_ended(OurInstallation(deployment.session()), observe_notes(deployment), plan)
    assert after_swap.note_texts[0].startswith(
        "the data on n1, n2, n3 is from the restore that started on 2026-11-21"
    )
    assert "that the data is in place" in str(after_swap.stages[0].steps[0])
