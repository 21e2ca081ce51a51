"""`backup.schedule` in the inventory, through the real tasks on simulated hosts."""

from datetime import timedelta

import pytest

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.layout import Layout
from tests import exit_codes
from tests.simulation.endings import node_line, take_simulated_backups
from tests.simulation.machine import blank_machines
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.site import has_timer
from tests.simulation.terminal import open_terminal, site_world

NAMES = ("n1", "n2", "n3")
HOUR = timedelta(hours=1)
GONE = "the backup timer is gone"


def blank_hosts(snapshots):
    world = site_world(blank_machines())
    world.snapshots = Snapshots(world, snapshots)
    return world


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return open_terminal(blank_hosts(snapshots={}), tmp_path / "work", monkeypatch)


def write_inventory(terminal, value=None):
    text = 'cluster: demo\nversion: "3.6.14"\nnodes:\n' + "".join(map(node_line, NAMES))
    (terminal.folder / "inventory.yaml").write_text(
        text + (f"backup:\n  schedule: {value}\n" if value else "")
    )


def inventory(terminal):
    return (terminal.folder / "inventory.yaml").read_text()


def deploy(terminal, value):
    write_inventory(terminal, value)
    return terminal.must("deploy -y")


def timers(terminal):
    """Return the interval and the `keep` that all hosts have; None if they have no timer."""
    (shared,) = {
        schedule.read(machine.paths[Layout().backup_script].text) if has_timer(machine) else None
        for machine in terminal.world.machines.values()
    }
    return shared and (shared.every, shared.keep)


def test_deploy_installs_changes_and_removes_the_timer(terminal):
    for value, expected, said in (
        ("6h", (6 * HOUR, 14), "one every 6h"),
        ("{keep: 3}", (6 * HOUR, 3), "each node keeps 3"),
        ("1h", (HOUR, 3), "one every 1h; each node keeps 3"),
        ("false", None, "the backup timer is removed"),
        ("{keep: 5}", (6 * HOUR, 5), "one every 6h"),
    ):
        write_inventory(terminal, value)
        text = inventory(terminal)
        plan = terminal.run("plan")
        assert (plan.code, said in plan.out) == (exit_codes.CHANGES, True), plan.out
        terminal.must("deploy -y")
        assert (timers(terminal), inventory(terminal)) == (expected, text)
        assert terminal.world.site.manifests  # a first backup was taken
        assert "nothing to do" in terminal.must("plan").out
    assert "nothing to do" in deploy(terminal, None).out
    assert timers(terminal) == (6 * HOUR, 5)


def test_only_deploy_applies_the_key_and_also_after_a_rolling_change(terminal):
    deploy(terminal, "6h")
    write_inventory(terminal, "false\nsettings: {snapshot-count: 7}")
    terminal.must("restart -y")
    assert timers(terminal) == (6 * HOUR, 14)
    assert "the backup timer is removed" in terminal.must("deploy -y").err
    assert timers(terminal) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "line", "expected"),
    [
        ("1h", "deploy -y", (HOUR, 14)),
        ("false", "deploy -y", None),
        ("6h", "backup.schedule -y --every 1h", (HOUR, 14)),
    ],
)
def test_a_killed_change_of_the_timer_continues(terminal, value, line, expected):
    deploy(terminal, "6h")
    write_inventory(terminal, value)
    moments = terminal.kill_points(line)
    text = inventory(terminal)
    assert len(moments) > len(NAMES)
    for moment in moments:
        terminal.return_to(moment)
        terminal.must(line)
        assert (timers(terminal), inventory(terminal)) == (expected, text), moment.title


def test_the_task_keeps_the_key_in_step(terminal):
    deploy(terminal, "6h")
    terminal.must("backup.schedule --every 1h --dry-run")
    assert inventory(terminal).endswith("schedule: 6h\n")
    for flags, value, expected in (
        ("--every 1h", "1h", (HOUR, 14)),
        ("--keep 3 --max-size 2GB", "{every: 1h, keep: 3, max_size: 2GB}", (HOUR, 3)),
        ("--remove", "false", None),
        ("", "6h", (6 * HOUR, 14)),
    ):
        terminal.must(f"backup.schedule -y {flags}")
        assert inventory(terminal).endswith(f"schedule: {value}\n")
        assert timers(terminal) == expected
        assert "nothing to do" in terminal.must("plan").out


def test_an_old_checkout_is_told_of_the_task_s_change(terminal):
    deploy(terminal, "6h")
    terminal.must("backup.schedule -y --every 1h")
    write_inventory(terminal, "6h")
    for journal in terminal.folder.glob("*.jsonl"):
        journal.unlink()
    assert (
        "REVERTS another folder's change: `backup.schedule.every` was set to 1h" in terminal.run("plan").out
    )


def test_the_task_leaves_an_inventory_without_the_key_alone(terminal):
    deploy(terminal, None)
    text = inventory(terminal)
    terminal.must("backup.schedule -y --every 1h")
    assert (timers(terminal), inventory(terminal)) == ((HOUR, 14), text)


def test_the_task_refuses_before_a_change_that_it_could_not_write(terminal):
    deploy(terminal, "&interval 6h\n  max_age: *interval")
    assert terminal.run("backup.schedule -y --every 1h").code == exit_codes.REFUSED
    assert timers(terminal) == (6 * HOUR, 14)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "is_blank", "expected", "is_told"),
    [
        ("1h", True, (HOUR, 14), False),
        (None, True, None, True),
        ("false", True, None, False),
        ("{keep: 1}", False, (6 * HOUR, 14), False),  # a restore deletes no backups
    ],
)
def test_a_restore_onto_blank_hosts_brings_the_timer_back_or_says_that_it_is_gone(
    terminal, tmp_path, monkeypatch, value, is_blank, expected, is_told
):
    deploy(terminal, "6h")
    terminal.world.write("first")
    take_simulated_backups(terminal, tmp_path, monkeypatch)("nightly")
    if is_blank:
        terminal.world = blank_hosts(terminal.world.snapshots.files)
    write_inventory(terminal, value)
    restored = terminal.must("restore --from nightly")
    assert (timers(terminal), GONE in restored.err) == (expected, is_told)
    assert "`backup -i" not in restored.err


def test_status_does_not_advise_a_new_timer_after_half_a_removal(terminal):
    deploy(terminal, "6h")
    write_inventory(terminal, "false")
    moments = terminal.kill_points("deploy -y")
    terminal.return_to(next(moment for moment in moments if moment.title.startswith("after n1")))
    advice = terminal.run("status -o json").json()["advice"]
    assert advice[0].startswith("the backup schedule does not run on n1; run `deploy ")
