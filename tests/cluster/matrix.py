"""The fault matrix: under every fault, each disruptive task must complete, or stop and leave the cluster no worse.

Tasks and faults are data. A cell runs one task under one fault while clients write. Then it repairs the fault and runs
the task again, which must complete. No acknowledged write may be lost, all members must have the same data, and no member
may have restarted more often than the task needs.
"""

import json
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

from etcdctl_remote.engine.session.progress import LAPTOP
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.journals import read

from . import clients, drive, short_deadlines
from .killing import KILLED, PROGRAM_KILLED_AT, assert_kill_is_named, last_run
from .matrix_faults import FAULTS, KILLED_TOOL, NO_FAULT, PARTITIONED, STEP_FAULTS, Fault
from .matrix_tasks import TASKS, Task, await_healthy, base, ensure_version, inventory_lab

CELLS = tuple(product(TASKS, FAULTS))
CELL = "cell"
"""The name of the report property that carries a verdict, as JSON: task, fault, text."""
REAL_DEADLINES = {(task, PARTITIONED.name) for task in ("restart", "rotate-certs", "defrag")}
"""One cell for each deadline that a fault outlasts. Elsewhere, the run under the fault has short deadlines."""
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
AWAIT_WRITE = """n=0; until etcdctl.sh --command-timeout=2s put probe 1 >/dev/null 2>&1
do n=$((n+1)); [ $n -lt 30 ] || exit 1; sleep 0.2; done"""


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
        if done.code == KILLED:
            assert_kill_is_named(lab, task.command_line(lab)[0])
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
        done = drive.run(lab, *task.command_line(lab, again=True), "-o", "json")
        if "locked" not in done.codes or time.monotonic() > end:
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

    Return its node. Return None if it ran on this computer, or if the task ends first.
    """
    end = time.monotonic() + 120
    while process.poll() is None and time.monotonic() < end:
        entries = list(_complete_entries(read(journal_path(lab.inventory))[earlier_lines:]))
        if isinstance(step, int):
            matching = [entry for entry in entries if entry["event"] == "done"][step:]
        else:
            matching = [entry for entry in entries if entry["event"] == "step" and step in entry["step"]]
        if matching:
            host = str(matching[0]["host"])
            return None if host == LAPTOP else host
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
