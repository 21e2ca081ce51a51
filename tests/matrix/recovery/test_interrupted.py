"""A backup, a restore, an undo or a recovery is interrupted, and a later run finishes it.

Most tests first run the task undisturbed, and read its steps from the journal. They then kill it at each *cut*: a
`KillPoint`, which names a host and a step. The key `after` is written after the backup, so a restore removes it, and an
undo brings it back. `saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task `restore`.
"""

import json
import re
import time
from contextlib import suppress

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import drive, invariants, saved_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT, KillPoint, check_each, kill_points, last_run
from tests.cluster.matrix import STOPPED_CODES
from tests.journals import read, runs
from tests.lab import faults
from tests.matrix.backups.backup_folder import backup_files

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATABASE = "/var/lib/etcd/member/snap/db"
FINISHED = "that the task has finished"  # part of a step's title


def kill_at(lab: Lab, cut: KillPoint, *words: str) -> None:
    """Run a task, and kill it at the point that `cut` names."""
    done = drive.run(lab, *cut.words, *words, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def assert_start_is_advised(lab: Lab) -> None:
    """Assert that `status` begins with the unfinished restore, and that `start -n` can show which data would stay."""
    status = drive.document(lab, "status")
    assert status["advice_codes"][0] == "restore-unfinished"
    assert re.findall("`(.+?)`", status["advice"][0])[:2] == ["start", "start -n"]


def back_up_between_two_writes(lab: Lab) -> tuple[str, ...]:
    """Write the key `before`, save a backup, and write `after`. Return the command that restores this backup."""
    saved_cluster.restore(lab)
    drive.put(lab.nodes[0], "before", "kept")
    backup_name = drive.document(lab, "backup")["name"]
    drive.put(lab.nodes[0], "after", "the backup")
    return ("restore", "--from", backup_name, "--confirm", lab.name)


@pytest.mark.timeout(900)
def test_killed_backup_leaves_only_complete_backups(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.document(lab3, "backup")
    for cut in kill_points(last_run(lab3), "after"):
        names = backup_files(lab3)
        kill_at(lab3, cut, "backup")
        # Every file that the killed run has left belongs to a backup with a complete manifest.
        for name in backup_files(lab3) - names:
            manifest = lab3.inventory.parent / "backups" / f"{name.removesuffix('.json')}.json"
            assert json.loads(manifest.read_text())
    drive.document(lab3, "backup")


@pytest.mark.timeout(900)
def test_killed_restore_is_finished_by_a_rerun(lab3: Lab) -> None:
    restore = back_up_between_two_writes(lab3)
    _, second, third = lab3.nodes

    # Learn the steps of a restore, and then kill it after each.
    for _ in range(2):  # the first restore after a deploy also rewrites the unit, so it has more steps
        drive.must(lab3, *restore)
        host_cuts = [
            cut
            for cut in kill_points(last_run(lab3), "after")
            if cut.host != "laptop" and "test restore" not in cut.step
        ]
        drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
    # Keep one kill point for each step. The hosts take turns: step 0 on n1, step 1 on n2, step 2 on n3, step 3 on n1, …
    cut_by_step = {cut.step: cut for cut in host_cuts if cut.host == lab3.nodes[cut.number % 3].name}

    def check(cut: KillPoint) -> None:
        kill_at(lab3, cut, *restore)
        # If the restore had finished before the kill, a rerun would be a second restore, and the undo would end only that.
        if FINISHED not in cut.step:
            drive.must(lab3, *restore)
        assert (drive.get(third, "before"), drive.get(third, "after")) == ("kept", "")
        invariants.assert_consistent(lab3.nodes)
        drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
        assert (drive.get(second, "before"), drive.get(second, "after")) == ("kept", "the backup")
        drive.assert_converged(lab3)

    check_each(list(cut_by_step.values()), check)


@pytest.mark.timeout(900)
def test_killed_undo_is_finished_and_killed_restore_is_ended_by_start(lab3: Lab) -> None:
    restore = back_up_between_two_writes(lab3)
    _kill_and_rerun_undo(lab3, restore)
    _end_a_killed_restore_with_start(lab3, restore)


def _kill_and_rerun_undo(lab: Lab, restore: tuple[str, ...]) -> None:
    """Kill an undo, and let the next one finish it, even if all data is back and no member runs yet.

    Steps are chosen by title, because their number depends on which host has the newest data.
    """
    undo = ("restore", "--undo", "--confirm", lab.name)
    drive.must(lab, *restore)
    drive.must(lab, *undo)
    undo_cuts = [
        cut
        for cut in kill_points(last_run(lab), "after")
        if re.match("move|start|record.*has ended", cut.step)
    ]
    cut_by_step = {cut.step: cut for cut in undo_cuts}
    assert len(cut_by_step) == 3  # the move, the start and the record

    def check(cut: KillPoint) -> None:
        drive.must(lab, *restore)
        kill_point = ("all", cut.step, "after")
        done = drive.run(lab, *kill_point, *undo, program=PROGRAM_KILLED_AT)
        assert done.code == KILLED, done
        rerun = drive.run(lab, *undo)
        # If the kill came after the undo had ended, the rerun rightly finds nothing to undo.
        ended = (
            cut.step.endswith("has ended") and rerun.code == exit_codes.REFUSED and "status" in rerun.commands
        )
        assert ended or rerun.code == 0, rerun
        assert {drive.get(node, "after") for node in lab.nodes} == {"the backup"}
        drive.assert_converged(lab)

    check_each(list(cut_by_step.values()), check)


def _end_a_killed_restore_with_start(lab: Lab, restore: tuple[str, ...]) -> None:
    """Kill a restore when the new data is in place and all members are still stopped.

    `status` must advise `start`, and must not advise deleting the old data.
    """
    kill_point = ("all", "write /etc/etcd/identity", "after")
    done = drive.run(lab, *kill_point, *restore, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done
    assert_start_is_advised(lab)
    assert not any("rm -r" in command for command in drive.must(lab, "status").commands)
    drive.must(lab, "start", "-y")
    assert {drive.get(node, "after") for node in lab.nodes} == {""}
    # This file is the host's record of the restore.
    assert execute(lab.nodes[0], "cat /etc/etcd/before-restore").endswith(" done\n")
    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    assert {drive.get(node, "after") for node in lab.nodes} == {"the backup"}


@pytest.mark.timeout(900)
def test_killed_recover_is_finished_by_a_rerun(lab3: Lab) -> None:
    """Lose two of three members, and kill `recover` halfway. The next run must complete it."""
    lab = lab3
    saved_cluster.restore(lab)
    drive.put(lab.nodes[0], "after", "the backup")
    others = lab.nodes[1:]
    recover = ("recover", "--confirm", lab.name)
    for _ in range(2):  # a recovery has one more step if it finds the record of an earlier one
        each(others, lambda node: execute(node, drive.MAKE_BLANK))
        drive.must(lab, *recover)
    # Keep one kill point for each step. The hosts take turns: step 0 on n1, step 1 on n2, step 2 on n3, step 3 on n1, …
    cut_by_step = {
        cut.step: cut
        for cut in kill_points(last_run(lab), "after")
        if cut.host == lab.nodes[cut.number % 3].name
    }
    for step, cut in cut_by_step.items():
        each(others, lambda node: execute(node, drive.MAKE_BLANK))
        kill_at(lab, cut, *recover)
        rerun = drive.run(lab, *recover)
        # If the kill came after the recovery had finished, the rerun rightly refuses.
        ended = (
            FINISHED in step
            and rerun.code == exit_codes.REFUSED
            and "restore --from latest" in rerun.commands
        )
        assert ended or rerun.code == 0, (cut, rerun)
        assert {drive.get(node, "after") for node in lab.nodes} == {"the backup"}, cut
        invariants.assert_consistent(lab.nodes)


def test_half_finished_restore_and_a_reboot_lose_no_write(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    backup_name = drive.document(lab3, "backup")["name"]
    drive.put(first, "after", "the backup")
    # A lock on n3's database makes the restore fail there, after it has swapped the data of n1 and n2.
    execute(third, f"setsid flock {DATABASE} sleep 300 >/dev/null 2>&1 & echo $! >/run/held")
    done = drive.run(lab3, "restore", "--from", backup_name, "--confirm", lab3.name)
    assert done.code == exit_codes.FAILED, done
    drive.assert_line(done, "n3", DATABASE)

    # All hosts start etcd, as after a reboot: n1 and n2 with the new data, and n3 with the old.
    execute(third, "pkill -g $(cat /run/held); systemctl start --no-block etcd")  # also ends the lock
    each(lab3.nodes[:2], lambda node: execute(node, "systemctl start etcd"))
    assert_start_is_advised(lab3)
    for task in ("deploy", "restart", "defrag"):
        drive.ends(lab3, exit_codes.REFUSED, task, "-y", codes="restore-unfinished")
    drive.put(first, "since", "the reboot")

    # Follow the advice of `start`.
    drive.assert_line(
        drive.run(lab3, "start", "-y"), "`sudo systemctl stop etcd`", "`replace-node --name n3`"
    )
    drive.stop_members(third)
    drive.must(lab3, "replace-node", "--name", "n3", "-y")
    assert {drive.get(node, "since") for node in lab3.nodes} == {"the reboot"}

    drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert {drive.get(node, "after") for node in lab3.nodes} == {"the backup"}
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)


def test_restore_is_finished_by_a_rerun_after_a_node_lost_power(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.shorten_connect_timeout(lab3)
    first, second, third = lab3.nodes
    drive.put(first, "before", "kept")
    backup_name = drive.document(lab3, "backup")["name"]
    drive.put(first, "after", "the backup")
    restore = ("restore", "--from", backup_name, "--confirm", lab3.name)
    # Count the runs in the journal, so that `await_event` looks only at the next one.
    earlier_runs = len(runs(read(journal_path(lab3.inventory))))

    process = drive.start(lab3, *restore)
    drive.await_event(lab3, process, "stage", "Switch to the new data", runs=earlier_runs)  # a step's title
    faults.power_off(third)
    done = drive.finish(process)
    assert done.code in STOPPED_CODES, done  # failed, unreachable or refused
    assert "restore --undo" in done.commands

    third.handle().start()  # powers the container on
    execute_once_up(third, "systemctl is-active ssh")  # the boot does not finish before there is a quorum
    drive.must(lab3, *restore)
    assert (drive.get(third, "before"), drive.get(third, "after")) == ("kept", "")
    invariants.assert_consistent(lab3.nodes)
    drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert drive.get(second, "after") == "the backup"
    drive.assert_converged(lab3)


def execute_once_up(node: LabNode, command: str) -> None:
    """Run a command on a booting node as soon as that is possible."""
    for _ in range(100):
        with suppress(Failed):
            execute(node, command)
            return
        time.sleep(0.2)
    raise AssertionError(f"{node.name} does not come up")
