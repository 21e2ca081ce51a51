"""`replace-node` on a simulated cluster that another tool runs.

Such a cluster is attached: we do not own its units. The task removes n1's member, and lets a new one join on the same
host. If n1 starts without data, it founds a cluster of one and "serves alone".

`world.membership.roster` is etcd's member list by ID, and `world.membership.member_id_on` has the ID of each host's
member. A machine's `log` is its data: the list of written keys, or None if it has no data.
"""

from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import pending_change
from etcdctl_remote.engine.session.observer import Observer
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.installation.installation import AttachedInstallation
from etcdctl_remote.features.members.replace import replace_node
from etcdctl_remote.observed.diagnosis.faults import diagnose
from etcdctl_remote.observed.diagnosis.split import describe_split
from etcdctl_remote.observed.host.file_state import Disk
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import NewerMember, journal_path
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation import attached
from tests.simulation.attached import AttachedHost, attached_session
from tests.simulation.builders import desired_cluster
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import HashingHost
from tests.simulation.fake_hosts import command_result
from tests.simulation.kills import worlds_before_steps
from tests.simulation.membership import lose_data, rejoining_world
from tests.unit.features.members.inventories import THREE_NODES
from tests.unit.features.members.replacement_plans import run_and_end_note


class RejoinHost(AttachedHost):
    """A simulated host that also answers the commands which `replace-node` runs outside of its plan."""

    def run(self, command):
        if command.script == scripts.load("files/remove"):
            return self.world.machines[self.name].paths.pop(Layout.PENDING_CHANGE)  # the note of the change
        if command.script == scripts.load("etcdctl/hash"):
            return HashingHost(self.name, {}).run(command)
        if command.script in map(scripts.load, ("attach/find_etcdctl", "backups/list_aside")):
            return command_result("")
        return super().run(command)


@pytest.fixture
def desired(tmp_path, monkeypatch):
    desired = desired_cluster(tmp_path)
    desired.cluster.source.write_text(THREE_NODES)
    monkeypatch.setattr(
        # Use the fake release instead of a download.
        AttachedInstallation,
        "with_release",
        lambda self, *_, **__: replace(self, archives=desired.archives),
    )
    return desired


@pytest.fixture
def world(desired):
    return rejoining_world(desired)


def rejoin(desired, world, by="n1", allow=""):
    """Run `replace-node --name n1`. `by` is the node of the new member."""
    fleet = Fleet({name: RejoinHost(name, world) for name in world.machines})
    session = replace(attached_session(desired.cluster, world), fleet=fleet)
    return run_and_end_note(
        replace_node, session, unattended_consent([], confirm="demo", allow=allow), "n1", by
    )


def stop_n1(world):
    world.stop("n1")


def empty_n1(world):
    lose_data(world, "n1")


def start_n1_empty(world):
    empty_n1(world)
    world.start("n1")


def remove_n1(world):
    world.stop("n1")
    del world.membership.roster[world.membership.member_id_on["n1"]]


@pytest.mark.slow
@pytest.mark.parametrize(
    "boots", [pytest.param(False, id="killed"), pytest.param(True, id="killed and rebooted")]
)
@pytest.mark.parametrize("fault", [stop_n1, empty_n1, start_n1_empty, remove_n1])
def test_a_run_that_is_killed_at_any_step_is_finished_by_the_next(desired, world, fault, boots):
    fault(world)
    whole = deepcopy(world)
    for killed in worlds_before_steps(whole, lambda: rejoin(desired, whole, allow="serves-alone")):
        if boots:
            killed.stop("n1")
            killed.start("n1")
        killed.write("meanwhile")
        if killed.membership.roster != world.membership.roster:  # the killed run has changed the member list
            advice = pending_change.advice(desired.cluster, killed.observe())
            assert "`replace-node --name n1` has not finished" in advice["n1"].problem
        rejoin(desired, killed, allow="serves-alone")
        assert_rejoined(world, killed)


def assert_rejoined(before, after):
    """Assert that n1 has a new member in the world `after`, and that its host is otherwise as in `before`."""
    old = before.machines["n1"]
    new = after.machines["n1"]
    assert after.membership.serving_voters() == len(after.membership.roster) == 3
    assert before.membership.member_id_on["n1"] not in after.membership.roster
    assert new.paths.keys() - {Layout.OWN} == old.paths.keys()  # only our own folder may be new
    assert new.unit == old.unit
    assert old.log is None or new.aside[0][: len(old.log)] == old.log  # the old data was moved aside
    assert not after.membership.outages  # no step has cost the quorum
    assert not after.attached.tools  # the uploaded programs are gone
    # No Kubernetes API server is left stopped, or still runs with what it read from the cluster of one.
    assert not after.attached.stopped_api_servers | after.rejoining.stale_api_servers


def test_the_writes_of_a_member_that_serves_alone_are_a_danger(desired, world):
    start_n1_empty(world)
    with pytest.raises(Refused, match="--allow serves-alone"):
        rejoin(desired, world)
    assert "stays in /var/lib/etcd/moved-aside." in rejoin(desired, world, allow="serves-alone").dangers[0]


def test_without_a_majority_a_member_that_serves_alone_is_a_split(desired, world):
    start_n1_empty(world)
    world.stop("n2")
    assert describe_split(world.observe())
    with pytest.raises(Refused):
        rejoin(desired, world)


def test_another_host_is_refused(desired, world):
    with pytest.raises(Refused, match="only on its own host"):
        rejoin(desired, world, by="n2")


def test_beside_a_majority_a_member_that_serves_alone_is_advised_to_rejoin(desired, world):
    start_n1_empty(world)
    (diagnosis,) = diagnose(replace(desired.cluster, managed=False), world.observe())
    assert "Run `replace-node --name n1`" in diagnosis.finding.advice


def test_no_member_is_removed_whose_settings_have_another_peer_url(desired, world, monkeypatch):
    found_member = attached.found_member  # reads a member's settings from its host
    monkeypatch.setattr(
        attached, "found_member", lambda machine: found_member(replace(machine, peer="http://old:1"))
    )
    with pytest.raises(Refused, match="set initial-advertise-peer-urls"):
        rejoin(desired, world)
    assert len(world.membership.roster) == 3


def test_no_member_is_removed_without_room_for_the_new_data(desired, world, monkeypatch):
    observe_host = world.observe_host
    monkeypatch.setattr(
        world,
        "observe_host",
        lambda *args: replace(observe_host(*args), disk=Disk("/", size=1 << 30, free=200 << 20)),
    )
    with pytest.raises(Refused, match=r"/ has 200 MiB free.*: free up [\d.]+ MiB there"):
        rejoin(desired, world)
    assert len(world.membership.roster) == 3


def give_wal_dir(monkeypatch):
    """Give each member a `wal-dir`. The task then refuses to replace it, and prints commands to do that by hand."""
    found_member = attached.found_member

    def with_wal_dir(machine):
        member = found_member(machine)
        return replace(member, etcd=replace(member.etcd, flags={**member.etcd.flags, "wal-dir": "/wal"}))

    monkeypatch.setattr(attached, "found_member", with_wal_dir)


def refusal(desired, world):
    """Return the refusal of `replace-node`, after checking that it has changed nothing."""
    before = deepcopy(world)
    with pytest.raises(Refused) as refused:
        rejoin(desired, world)
    assert (world.membership.roster, world.machines) == (before.membership.roster, before.machines)
    return refused.value


@pytest.mark.parametrize("fault", [stop_n1, empty_n1, start_n1_empty, remove_n1])
def test_a_member_with_a_wal_dir_gets_commands(desired, world, monkeypatch, fault):
    give_wal_dir(monkeypatch)
    fault(world)
    hint = refusal(desired, world).hint
    assert (f"member remove {world.membership.member_id_on['n1']:x}`" in hint) == (fault is not remove_n1)
    assert "first install etcd and etcdctl 3.6" in hint
    assert "\non n1: `sudo systemctl stop theirs.service`\n" in hint


def test_commands_for_a_healthy_leader_come_with_a_warning_and_a_handover(desired, world, monkeypatch):
    give_wal_dir(monkeypatch)
    refused = refusal(desired, world)
    assert "is a healthy voter" in refused.hosts["n1"]
    assert refused.hint.index("`move-leader --to n2`") < refused.hint.index("member remove")


def test_no_commands_are_printed_that_would_cost_the_quorum(desired, world, monkeypatch):
    give_wal_dir(monkeypatch)
    world.stop("n2")
    assert "member remove" not in str(refusal(desired, world))


def test_no_commands_are_printed_that_would_give_up_newer_data(desired, world, monkeypatch):
    give_wal_dir(monkeypatch)
    world.stop("n1")
    state = world.observe()
    monkeypatch.setattr(Observer, "last_seen", state)
    (cluster_id,) = state.cluster_ids
    # An earlier task has noted in the journal that n1 has newer data than the others.
    record = NewerMember(
        "n1", cluster_id, world.membership.member_id_on["n1"], log_id="", revision=9, at=datetime.now(UTC)
    )
    Journal(journal_path(desired.cluster.source))(record)
    assert refusal(desired, world).code == "newer-data"


def test_a_learner_with_a_wal_dir_and_its_data_is_started_and_promoted(desired, world, monkeypatch):
    give_wal_dir(monkeypatch)
    world.stop("n1")
    world.membership.roster[world.membership.member_id_on["n1"]].learner = True
    rejoin(desired, world)
    assert not world.membership.roster[world.membership.member_id_on["n1"]].learner
    assert world.membership.serving_voters() == 3
