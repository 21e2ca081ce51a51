"""List the points at which a deploy can be killed, kill it there, and read a run's journal.

There is a kill point after every step, with the hosts taking turns: the first step on the first host, the second step on
the second. The first host also has one halfway through each step, and one before the first step of each stage. Within a
stage, "before" a step is the same as "after" the previous one.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.plan.journal_entries import journal_path
from tests.journals import read, runs

from . import drive

PROGRAM_KILLED_AT = (sys.executable, "-m", "tests.cluster.kill_at_step")
"""The program, killed at the point that its first three arguments name: see `kill_at_step.py`."""
KILLED = -9
"""The exit code after SIGKILL."""
When = Literal["before", "during", "after"]
_EARLY: tuple[When, ...] = ("before", "during")


@dataclass(frozen=True)
class KillPoint:
    """A point in a plan at which a run is killed."""

    host: str
    number: int
    """The index of the step among the host's steps, from 0."""
    step: str
    when: When
    seconds: float
    """How long the step took in an uninterrupted run."""

    @property
    def words(self) -> tuple[str, ...]:
        """The arguments for `kill_at_step`."""
        moment = f"{self.seconds / 2:.3f}" if self.when == "during" else self.when
        return self.host, str(self.number), moment

    def __str__(self) -> str:
        return f"{self.when} {self.host}: {self.step}"


def kill_points(entries: tuple[dict[str, Any], ...], when: When) -> Iterator[KillPoint]:
    """Yield a run's kill points of one kind, from its journal entries."""
    number: dict[str, int] = {}
    hosts_not_started: set[str] = set()
    for entry in entries:
        if entry["event"] == "stage":
            hosts_not_started = set(entry["hosts"])
        elif entry["event"] == "done":
            host = entry["host"]
            if when != "before" or host in hosts_not_started:
                yield KillPoint(host, number.get(host, 0), entry["step"], when, entry["seconds"])
            hosts_not_started.discard(host)
            number[host] = number.get(host, 0) + 1


def last_run(lab: Lab) -> tuple[dict[str, Any], ...]:
    """Return the journal entries of the newest run."""
    return runs(read(journal_path(lab.inventory)))[-1].entries


def last_plan(lab: Lab) -> list[dict[str, Any]]:
    """Return the planned stages of the newest run."""
    (plan,) = (entry for entry in last_run(lab) if entry["event"] == "plan")
    stages: list[dict[str, Any]] = plan["stages"]
    return stages


def restarts_in(stages: list[dict[str, Any]]) -> list[str]:
    """Return the order in which a plan restarts members, and assert that no stage restarts more than one."""
    all_steps = [stage["steps"] for stage in stages]
    rolling = [steps for steps in all_steps if any(step["step"] == "restart etcd" for step in steps)]
    assert all(len({step["host"] for step in steps}) == 1 for steps in rolling)
    return [step["host"] for steps in rolling for step in steps if step["step"] == "restart etcd"]


def points(lab: Lab) -> list[KillPoint]:
    """List the kill points of the newest run, as the module's docstring describes them."""
    entries = last_run(lab)
    hosts = [node.name for node in lab.nodes]
    early = [cut for when in _EARLY for cut in kill_points(entries, when) if cut.host == hosts[0]]
    late = [cut for cut in kill_points(entries, "after") if cut.host == hosts[cut.number % len(hosts)]]
    return [*early, *late]


def check_each(points: Sequence[KillPoint], check: Callable[[KillPoint], None]) -> None:
    """Check every point, and then fail with all errors together."""
    errors: dict[KillPoint, str] = {}
    for point in points:
        try:
            check(point)
        except Exception as error:  # reported below, with the others
            errors[point] = f"{type(error).__name__}: {error}"
    assert not errors, "\n\n".join(f"=== {point}\n{message}" for point, message in errors.items())


def kill_deploy_at(lab: Lab, cut: KillPoint) -> None:
    """Run `deploy`, and kill it at this point."""
    done = drive.run(lab, *cut.words, "deploy", "-y", program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def kill_deploy_when_all_did(lab: Lab, step: str) -> None:
    """Run `deploy`, and kill it as soon as every host of a stage has done the step with this title."""
    done = drive.run(lab, "all", step, "after", "deploy", "-y", program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def assert_kill_is_named(lab: Lab, task: str) -> None:
    """Assert that `status` names the unfinished work or the killed task, or that `plan` is empty."""
    steps = [entry["step"] for entry in last_run(lab) if entry["event"] == "done"]
    if all("accepts its settings" in step for step in steps):  # a step's title
        return  # a trial changes nothing, and the record may not be written yet
    status = drive.run(lab, "status", "-o", "json")
    said = status.out + status.err
    if "unfinished" not in said and f"`{task}" not in said:  # a part of several codes, and a command
        plan = drive.run(lab, "plan")
        assert plan.code == 0, f"{status}\n{plan}"


def assert_converges(lab: Lab) -> None:
    """Deploy again, and assert that nothing is left to do and no temporary file remains."""
    drive.deploy(lab)
    drive.assert_converged(lab)
    assert drive.leftovers(lab) == []
