"""The fault matrix: under every fault, each disruptive task must complete, or stop and leave the cluster no worse.

Tasks and faults are data. A cell runs one task under one fault while clients write. Then it repairs the fault and runs
the task again, which must complete. No acknowledged write may be lost, all members must have the same data, and no member
may have restarted more often than the task needs.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

from etcdctl_remote.errors import Failed
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, LabNode, each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.journals import read
from tests.lab import faults

from . import clients, drive, short_deadlines
from .killing import KILLED, PROGRAM_KILLED_AT, last_run
from .matrix_tasks import (
    AWAIT_ANSWER,
    TASKS,
    Task,
    await_healthy,
    base,
    ensure_version,
    inventory_lab,
    second_address,
)

CELL = "cell"
"""The name of the report property that carries a verdict, as JSON: task, fault, text."""
ELECTION_TIMEOUT = 1.0
"""Seconds: etcd's election timeout in this lab."""
STOPPED_CODES = (exit_codes.FAILED, exit_codes.UNREACHABLE, exit_codes.REFUSED)
"""The exit codes of a run that met a fault: a step failed, a host is unreachable, or the gate refused."""
LONGEST_RUN = 400
"""Seconds a run may take: it waits five minutes for a member that was restarted."""
LOCK_RELEASE = 40.0
"""Seconds until a host releases the lock of a silent run: thirty, plus a margin for a busy machine."""
AWAIT_UNLOCKED = f"""n=0; until flock -n /run/etcdctl-remote.lock true
do n=$((n+1)); [ $n -lt {LOCK_RELEASE:.0f} ] || exit 1; sleep 1; done"""
"""Waits until the lock is released, also on a host that has left the inventory. The next task would be refused otherwise."""
EXITS = """journalctl -u etcd -o short-precise | grep -E 'systemd|panic|fatal|removed|IsLocal' | tail -n 50 | cut -c-300"""
"""Prints the lines of the journal that tell why etcd has exited."""
WRITE_PAUSE = 0.1
"""Seconds between a client's writes. Each makes a new connection, and shorter gaps do not matter here."""
BRIEF_FAULT = 5.0
"""Seconds that a transient fault lasts."""
AWAIT_WRITE = """n=0; until etcdctl.sh --command-timeout=2s put probe 1 >/dev/null 2>&1
do n=$((n+1)); [ $n -lt 30 ] || exit 1; sleep 0.2; done"""


def do_nothing(lab: Lab, node: LabNode) -> None:
    """Do nothing to the node."""


@dataclass(frozen=True)
class Fault:
    """A fault on one node: how to cause it and how to repair it."""

    name: str
    strike: Callable[[Lab, LabNode], None] = do_nothing
    heal: Callable[[Lab, LabNode], None] = do_nothing
    prepare: Callable[[Lab, LabNode], None] = do_nothing
    """Prepares the lab for the fault, before the clients start writing."""
    before_task: bool = False
    """Whether it strikes before the task begins."""
    starts: int | None = 0
    """How many starts of the node's etcd the fault itself causes; None if that is unpredictable."""
    partitions: bool = False
    """Whether it partitions the node from the others. A joining etcd then exits, and systemd restarts it."""
    after_each_step: bool = False
    """Whether the task is run once for each step, with a fault after that step on its host. See `STEP_FAULTS`."""

    def __str__(self) -> str:
        return self.name


@dataclass(frozen=True)
class Verdict:
    """The result of a cell: `completed` or `stopped`. Any other outcome fails the test."""

    task: str
    fault: str
    code: int
    details: str
    """What the operator saw; empty if the run succeeded."""
    steps: int = 0
    """How many steps the run completed under the fault."""

    @property
    def text(self) -> str:
        """`completed` or `stopped`, followed by what the operator saw."""
        return f"completed{self.details}" if self.code == 0 else f"stopped{self.details}"


# -- faults --------------------------------------------------------------------------------

SHRINK_DISK = """run=$(systemctl is-active etcd); systemctl stop etcd 2>/dev/null; set -e
mkdir -p /var/lib/etcd; mv /var/lib/etcd /var/lib/etcd.big; mkdir /var/lib/etcd
mount -t tmpfs -o size=400m tmpfs /var/lib/etcd; cp -a /var/lib/etcd.big/. /var/lib/etcd/
chown --reference=/var/lib/etcd.big /var/lib/etcd; chmod --reference=/var/lib/etcd.big /var/lib/etcd
[ "$run" != active ] || systemctl start etcd"""
RESTORE_DISK = """run=$(systemctl is-active etcd); systemctl stop etcd 2>/dev/null; set -e
rm -rf /var/lib/etcd.big; cp -a /var/lib/etcd /var/lib/etcd.big; umount /var/lib/etcd
rmdir /var/lib/etcd; mv /var/lib/etcd.big /var/lib/etcd
[ "$run" = inactive ] || { systemctl reset-failed etcd; systemctl start --no-block etcd; }"""
AWAIT_HEALTHY = f"systemctl is-enabled -q etcd 2>/dev/null || exit 0; ({AWAIT_ANSWER}) || :"
"""Waits until a member is healthy, for a limited time. A node whose unit is not enabled is skipped."""
AWAIT_PEER_LINKS = """n=0; while ss -Hti state established '( sport = :2380 or dport = :2380 )' | grep -q backoff:
do n=$((n+1)); [ $n -lt 130 ] || exit 1; sleep 1; done"""
"""Waits for the connections between members.

etcd keeps them through a partition, and each resumes only at its next retransmission, up to two minutes later. So a
member may reach its leader again, but not yet the third member.
"""


def _cut_ssh(lab: Lab, node: LabNode) -> None:
    """Kill all SSH connections, but not the commands that they started. New connections work."""
    execute(node, "pkill -KILL '^sshd'; systemctl reset-failed ssh; systemctl restart ssh")


def _pull_cable(lab: Lab, node: LabNode) -> None:
    """Drop all SSH packets silently, as a pulled cable does."""
    faults.close(node, 22)


def _power_off(lab: Lab, node: LabNode) -> None:
    faults.power_off(node)


def _power_on(lab: Lab, node: LabNode) -> None:
    faults.power_on(node)


def _reboot(lab: Lab, node: LabNode) -> None:
    faults.reboot(node)


def _partition(lab: Lab, node: LabNode) -> None:
    faults.close(node, 2380)


def _partition_briefly(lab: Lab, node: LabNode) -> None:
    faults.close(node, 2380)
    time.sleep(BRIEF_FAULT)
    faults.rejoin(lab)


def _rejoin(lab: Lab, node: LabNode) -> None:
    faults.rejoin(lab)


def _rejoin_peers(lab: Lab, node: LabNode) -> None:
    faults.rejoin(lab)
    each(lab.nodes, lambda node: execute(node, AWAIT_PEER_LINKS))


def _shrink_disks(lab: Lab, node: LabNode) -> None:
    """Give each node's data a small disk, one member at a time."""
    for other in lab.nodes:
        execute(other, SHRINK_DISK)
        execute(other, AWAIT_HEALTHY)


def _fill_disk(lab: Lab, node: LabNode) -> None:
    faults.fill(node, "/var/lib/etcd")


def _restore_disks(lab: Lab, node: LabNode) -> None:
    faults.free(node, "/var/lib/etcd")
    for other in (node, *(other for other in lab.nodes if other != node)):
        execute(other, RESTORE_DISK)
        execute(other, AWAIT_HEALTHY)


def _freeze(lab: Lab, node: LabNode) -> None:
    faults.freeze(node, "etcd.service")
    time.sleep(2 * ELECTION_TIMEOUT)
    with suppress(Failed):  # `reboot` may be shutting the node down, which also ends the freeze
        faults.thaw(node, "etcd.service")


NO_FAULT = Fault("no fault")
"""Not a column of its own: `run_with_fault_after_each_step` begins with such a run."""
PARTITIONED = Fault("2380 partitioned", _partition, _rejoin_peers, partitions=True)
REBOOTED = Fault("node rebooted", _reboot, starts=1)
KILLED_TOOL = Fault("kill -9")
STEP_FAULTS = (KILLED_TOOL, Fault("cable pulled", _pull_cable, _rejoin), REBOOTED)
"""The faults that strike after a step. They take turns by step, and each task starts with a different one."""
FAULTS = (
    Fault("SSH cut", _cut_ssh),
    Fault("one other node down", _power_off, _power_on, before_task=True, starts=1),
    REBOOTED,
    Fault("2380 partitioned for 5 s", _partition_briefly, partitions=True),
    Fault("disk full", _fill_disk, _restore_disks, prepare=_shrink_disks, starts=None),
    Fault("etcd stopped for 2 election timeouts", _freeze),
    PARTITIONED,
    Fault(
        "disk full from the start",
        _fill_disk,
        _restore_disks,
        prepare=_shrink_disks,
        before_task=True,
        starts=None,
    ),
    Fault("struck after each step", after_each_step=True),
)
REAL_DEADLINES = {(task, PARTITIONED.name) for task in ("restart", "rotate-certs", "defrag")}
"""One cell for each deadline that a fault outlasts. Elsewhere, the run under the fault has short deadlines."""


CLEAN_UP = """systemctl stop etcd 2>/dev/null; umount /var/lib/etcd 2>/dev/null; rm -rf /var/lib/etcd.big
ip addr del "$1/24" dev eth0 2>/dev/null; true"""


def clean_up(lab: Lab) -> None:
    """Remove what a failed cell may have left and a reset of the lab does not remove."""
    for node in lab.nodes:
        if node.handle().status == "running":
            execute(node, CLEAN_UP, second_address(lab))


# -- a cell --------------------------------------------------------------------------------


def run_cell(lab: Lab, task: Task, fault: Fault, folder: Path, point: int | None = None) -> Verdict:
    """Run a task under a fault, optionally after step number `point`. Repair, run the task again, and check the result."""
    ensure_version(lab, task.version)
    fault.prepare(lab, lab.node(task.down_node))
    task.prepare(lab)
    clients.equip(lab, folder)
    starts = _clear_and_count_starts(lab)
    with clients.writing(base(lab), folder, retry=True, pause=WRITE_PAUSE) as logs:
        if fault is KILLED_TOOL:
            done = drive.run(
                lab, "any", str(point), "after", *task.command_line(lab), program=PROGRAM_KILLED_AT
            )
            struck = ""
        else:
            done, struck = _run_under_fault(lab, task, fault, point)
        allowed = [0] if fault is NO_FAULT else [0, *STOPPED_CODES]
        if fault is KILLED_TOOL:
            allowed.append(KILLED)
        assert done.code in allowed, done
        assert last_run(lab)[-1].get("code") != "bug", done
        failure = _describe_failure(lab, done)
        steps = sum(entry["event"] == "done" for entry in last_run(lab))
        if fault is NO_FAULT:  # check what the canary reported to the operator
            losses = [entry["lost"] for entry in last_run(lab) if entry["event"] == "canary"]
            assert losses == ([0] if task.disturbs else [])

        # The members that neither the fault nor the task has touched still accept writes, if they have a quorum.
        if not task.has_bare_quorum or struck in ("", task.subject):
            assert_serving(lab, but=(struck, task.subject, task.removed_node))

        # Repair the fault, and finish the task.
        fault.heal(lab, lab.node(struck or task.down_node))
        await_healthy(lab, but=(task.subject, task.removed_node))
        if done.code != 0:
            if not task.resumes:
                _assert_no_extra_starts(lab, task, fault, starts, struck)
                starts = drive.start_counts(lab)
            run_again(lab, task)

    # No write is lost, no start was needless, and nothing is left behind.
    await_healthy(lab)
    _assert_no_extra_starts(lab, task, fault, starts, struck)
    assert clients.lost_writes(inventory_lab(lab), logs) == []
    assert_same_hash(inventory_lab(lab))
    task.assert_settled(lab)
    assert drive.leftovers(lab) == []
    each(lab.nodes, lambda node: execute(node, AWAIT_UNLOCKED))
    task.undo(lab)
    return Verdict(task.name, fault.name, done.code, failure, steps)


def run_again(lab: Lab, task: Task) -> None:
    """Run a task again, which must complete. Retry while the previous run's lock is still held."""
    end = time.monotonic() + LOCK_RELEASE
    while True:
        done = drive.run(lab, *task.command_line(lab, again=True))
        if "the cluster is locked" not in done.err or time.monotonic() > end:
            break
        time.sleep(1)
    assert done.code == 0, done


def run_with_fault_after_each_step(lab: Lab, task: Task, fault: Fault, folder: Path) -> Verdict:
    """Run a task without a fault, and then once for each of its steps, with a fault after that step."""
    points = range(run_cell(lab, task, NO_FAULT, folder).steps)
    first = TASKS.index(task)
    step_faults = [STEP_FAULTS[(first + point) % len(STEP_FAULTS)] for point in points]
    codes = [
        run_cell(lab, task, step_fault, folder, point).code for point, step_fault in enumerate(step_faults)
    ]
    stopped = sum(code != 0 for code in codes)
    killed = [code for code, step_fault in zip(codes, step_faults, strict=True) if step_fault is KILLED_TOOL]
    assert any(killed) or not killed, f"{task}: no run was killed at {list(points)}"
    summary = f": cut off after {stopped} of {len(codes)} steps; run again, it completed each time"
    return Verdict(task.name, fault.name, max(map(abs, codes)), summary if stopped else "")


def _run_under_fault(lab: Lab, task: Task, fault: Fault, point: int | None) -> tuple[drive.Done, str]:
    """Run a task while a fault strikes. Return the run, and the name of the struck node or an empty string."""
    words = task.command_line(lab)
    node = lab.node(task.down_node)
    if fault is NO_FAULT:
        return drive.finish(drive.start(lab, *words), LONGEST_RUN), ""
    program = drive.PROGRAM if (task.name, fault.name) in REAL_DEADLINES else short_deadlines.PROGRAM
    if fault.before_task:
        fault.strike(lab, node)
        return drive.finish(drive.start(lab, *words, program=program), LONGEST_RUN), node.name
    journal = journal_path(lab.inventory)
    earlier_lines = len(read(journal)) if journal.is_file() else 0
    process = drive.start(lab, *words, program=program)
    struck = _await_step(lab, task.step if point is None else point, process, earlier_lines) or node.name
    fault.strike(lab, lab.node(struck))
    return drive.finish(process, LONGEST_RUN), struck


def _await_step(lab: Lab, step: str | int, process: drive.Started, earlier_lines: int) -> str | None:
    """Wait until a step with this title begins, or the step with this index is done.

    Return its host, or None if the task ends first.
    """
    end = time.monotonic() + 120
    while process.poll() is None and time.monotonic() < end:
        entries = list(_complete_entries(read(journal_path(lab.inventory))[earlier_lines:]))
        if isinstance(step, int):
            matching = [entry for entry in entries if entry["event"] == "done"][step:]
        else:
            matching = [entry for entry in entries if entry["event"] == "step" and step in entry["step"]]
        if matching:
            return str(matching[0]["host"])
        time.sleep(0.01)
    return None


def _complete_entries(lines: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Parse the lines of a journal that is being written, and stop at a half-written one."""
    for line in lines:
        try:
            yield json.loads(line)
        except ValueError:
            return


def _clear_and_count_starts(lab: Lab) -> dict[str, int]:
    """Delete the keys of earlier clients, and return how often each member has started so far."""
    for prefix in ("fresh/", "kept/"):
        execute(lab.nodes[0], 'etcdctl.sh del --prefix "$1" >/dev/null', prefix)
    return drive.start_counts(lab)


def assert_serving(lab: Lab, but: Collection[str]) -> None:
    """Assert that every node except those in `but` accepts a write."""
    members = [node for node in base(lab).nodes if node.name not in but]
    each(members, lambda node: execute(node, AWAIT_WRITE))


def assert_same_hash(lab: Lab) -> None:
    """Assert that all members have the same hash at one revision."""
    reply = execute(lab.nodes[0], "etcdctl.sh get probe -w json")
    revision = json.loads(reply)["header"]["revision"]
    script = 'etcdctl.sh get probe >/dev/null && etcdctl.sh endpoint hashkv --rev="$1" -w json'
    hashes = each(
        lab.nodes, lambda node: json.loads(execute(node, script, str(revision)))[0]["HashKV"]["hash"]
    )
    assert len(set(hashes)) == 1, (revision, hashes)


def _assert_no_extra_starts(
    lab: Lab, task: Task, fault: Fault, before: Mapping[str, int], struck: str
) -> None:
    """Assert that no member was started more often than the task and the fault account for.

    A joining member is exempt if it was partitioned or rebooted: its etcd exits, and systemd restarts it.
    """
    for name, count in drive.start_counts(lab).items():
        is_struck_subject = name == struck == task.subject
        is_exempt = is_struck_subject and (fault.starts or (fault.partitions and task.subject_starts))
        if is_exempt or fault.starts is None:
            continue
        fault_starts = fault.starts if name == struck else 0
        subject_starts = task.subject_starts if name == task.subject else 0
        assert count - before[name] <= task.restarts + fault_starts + subject_starts, (
            f"{name} was started {count - before[name]} times:\n{execute(lab.node(name), EXITS)}"
        )


def _describe_failure(lab: Lab, done: drive.Done) -> str:
    """Describe a failed run for the table: its exit code, and the journal's last message or its last line of output."""
    if done.code == 0:
        return ""
    end = last_run(lab)[-1]
    message = str(end.get("message", "")) or (done.err or done.out).strip().rpartition("\n")[2]
    return f", exit {done.code}: {message.strip().partition(chr(10))[0]}"


# -- the table -----------------------------------------------------------------------------

CELLS = tuple(product(TASKS, FAULTS))


INTRODUCTION = """# The fault matrix

This page shows what happens when something fails in the middle of a task. For example, if SSH is cut during
`restart`, the task stops and the cluster keeps serving. You then run `restart` again.

A test runs each task in the table under every fault, while applications write to the cluster.
Two results are allowed:

- **done**: the task completed despite the fault.
- **stop**: the task stopped, and the other members still accepted writes. After the fault was removed, the same task
  completed.

In both cases every acknowledged write is there, all members hold the same data, and no member was restarted more often
than the task needs. "Struck after each step" stands for several runs. Each run is interrupted after a different step,
by `kill -9`, a cut link or a reboot. In that column, **stop** means that at least one run stopped.

`make matrix PART=faults` writes this page (etcd {version}, Debian 12). In most cells, it shortens the task's waits.
"""


def table(verdicts: Iterable[Sequence[str]], before: str, *, version: str) -> str:
    """Write the page: a row for each task, a column for each fault. Cells that did not run keep their result."""
    results = _results(before) | {(task, fault): _table_word(text) for task, fault, text in verdicts}
    faults = [fault.name for fault in FAULTS]
    rows = [["task", *faults], ["---"] * (len(faults) + 1)]
    rows += [[task.name, *(results.get((task.name, fault), "") for fault in faults)] for task in TASKS]
    lines = [f"| {' | '.join(row)} |" for row in rows]
    return "\n".join([INTRODUCTION.format(version=version), *lines, ""])


def _table_word(text: str) -> str:
    if text.startswith("completed"):
        return "done"
    return "stop" if text.startswith("stopped") else "**FAILED**"


def _results(page: str) -> dict[tuple[str, str], str]:
    """Read the table of a page, by task and fault. Its first row names the faults, and its second is a rule."""
    rows = [[part.strip() for part in line.split("|")[1:-1]] for line in page.splitlines() if line[:1] == "|"]
    return {
        (task, fault): result
        for task, *results in rows[2:]
        for fault, result in zip(rows[0][1:], results, strict=True)
    }
