"""Whichever advice is followed, a killed change of an attached cluster ends either finished or undone.

`terminal.run` runs a command line on simulated hosts, and `terminal.must` also requires its success. A kill point, or
moment, is the saved state of a run that was killed there; `terminal.return_to` loads it.

An *attached* cluster was installed by another tool. A *rebuild* is a restore, a recovery or an undo. From each kill point,
`assert_ends_well` follows every advice of `status`. The `outcome` must then be one of `outcomes`: the one before the
command, or the one after an uninterrupted run.
"""

import pytest

from etcdctl_remote.desired.inventory import reader
from tests import exit_codes
from tests.simulation.absences import assert_ends_well_without
from tests.simulation.attached_site import attached_site
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.endings import (
    UNDO,
    Change,
    Rebuild,
    advice_of_status,
    commands_in,
    take_simulated_backups,
)
from tests.simulation.membership import lose_data, rejoining_world
from tests.simulation.parts.attached import Attached
from tests.simulation.parts.snapshots import Snapshots

RESTORE = "restore --from old"


def rejoin(world, name):
    """Give a member the leader's data, as `replace-node` would. A machine's `token` says which cluster its data is of."""
    world.stop(name)
    world.machines[name].token = world.machines[world.leader].token
    world.machines[name].log = list(world.acknowledged)
    world.start(name)


class AttachedChange(Change):
    def assert_is_named(self, advice):
        """An attached cluster has no `plan`. So without advice, it must be as before the change, or as after it."""
        if not commands_in(advice):
            self.judge(commands_run=[])

    def outcome(self):
        """Add what matters on an attached cluster to the usual outcome. Leave out the data of hosts that have none."""
        world = self.terminal.world
        cluster = reader.load(self.terminal.folder / "inventory.yaml")
        usual = super().outcome()
        return usual | {
            "data": {
                name: keys for name, keys in usual["data"].items() if world.machines[name].log is not None
            },
            "nodes": [node.name for node in cluster.nodes],
            "inventory has the ID": world.observe().cluster_ids.keys() <= {cluster.cluster_id},
            "stopped API servers": sorted(world.attached.stopped_api_servers),
        }

    def judge(self, commands_run):
        """Also assert that the task has cleaned up.

        Only a host that was away may keep our uploaded programs until the next run, and only if the kill came before
        the run was recorded there: in a file that ends with `.unfinished`.
        """
        world = self.terminal.world
        paths_on_returned_hosts = (
            path for name in world.site.returned for path in world.machines[name].paths
        )
        assert not any(path.endswith(".unfinished") for path in paths_on_returned_hosts)
        hosts_with_programs = world.attached.tools.keys() - world.site.returned
        assert not (commands_run and hosts_with_programs), f"after {commands_run}, uploaded programs are left"
        super().judge(commands_run)


class AttachedRebuild(AttachedChange, Rebuild):
    def _run_or_follow_refusal(self, command):
        """This world has no member list. So a replacement is only planned, and its result is simulated."""
        if not command.startswith("replace-node"):
            return super()._run_or_follow_refusal(command)
        self.terminal.must(f"{command} -n")
        rejoin(self.terminal.world, command.split()[-1])
        return command


# Each of these four prepares the cluster, and returns the command that the test kills.
def restore(terminal):
    return RESTORE


def undo(terminal):
    terminal.must(RESTORE)
    return UNDO


def undo_by_renames(terminal):
    """Kill a restore once one host has moved its data aside. The undo then only renames that data back."""
    terminal.return_to(
        next(moment for moment in terminal.kill_points(RESTORE) if moment.world.snapshots.kept)
    )
    return UNDO


def recover(terminal):
    for name in ("n1", "n2"):
        lose_data(terminal.world, name)
    return "recover"


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    """Return the terminal of a cluster with the keys "first" and "second". The backup "old" has only "first"."""
    world = deployed_world(desired_cluster(tmp_path))
    world.snapshots = Snapshots(world, logs_have_real_ids=True)
    world.attached = Attached(world)
    terminal = attached_site(world, tmp_path, monkeypatch)
    take_simulated_backups(terminal, tmp_path, monkeypatch)("old")
    world.write("second")
    return terminal


@pytest.mark.long
@pytest.mark.parametrize("prepare", [restore, undo, undo_by_renames, recover])
def test_every_advised_command_ends_a_killed_rebuild(terminal, prepare):
    rebuild = AttachedRebuild(terminal, prepare(terminal))
    rebuild.assert_ends_well(rebuild.kill_points)


@pytest.mark.long
@pytest.mark.parametrize("host", ["n1", "n2", "n3"])
@pytest.mark.parametrize("prepare", [restore, undo, undo_by_renames, recover])
def test_advice_ends_a_killed_rebuild_while_a_host_is_away(terminal, prepare, host):
    rebuild = AttachedRebuild(terminal, prepare(terminal))
    assert_ends_well_without(host, rebuild, rebuild.kill_points)


def test_start_ends_a_recovery_that_has_not_reached_an_emptied_host_and_leaves_its_replacement(terminal):
    """n3 has lost its data, and has no marker that names the old cluster. So `start` sees no mix of old and new data."""
    for name in ("n1", "n3"):
        lose_data(terminal.world, name)
    terminal.kill_after("recover", "n2: move")
    assert terminal.run("start").code == exit_codes.FAILED
    assert terminal.world.holds() == [["first", "second"], ["first", "second"], None]  # keys of n1 to n3
    assert commands_in(advice_of_status(terminal)) == ["replace-node --name n3"]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["replace-node --name n1", "remove-node --name n1"])
def test_every_advised_command_ends_a_killed_member_change(command, tmp_path, monkeypatch):
    world = rejoining_world(desired_cluster(tmp_path))
    terminal = attached_site(world, tmp_path, monkeypatch)
    before_loss = terminal.save()
    lose_data(world, "n1")
    change = AttachedChange(terminal, command)
    terminal.return_to(before_loss)
    # A removal leaves no note, so `replace-node` may take it back. So the state before the loss is allowed too.
    change.outcomes.insert(1, change.outcome())
    change.assert_ends_well(change.kill_points)
