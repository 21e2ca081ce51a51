"""Run the program, and end it by SIGKILL at one exact point of its plan.

Usage: `python -m tests.cluster.kill_at_step HOST STEP WHEN TASK …`

If HOST is a node, STEP is an index into its steps, from 0 in the order of the plan. If HOST is `any`, the steps of all
hosts are counted as they come. WHEN is one of:

- `before`: the step is announced and in the journal, but nothing has reached the host
- a number: that many seconds after the step began
- `halfway`: half of the step's bytes are sent
- `after`: the step is done

If HOST is `all`, STEP is the title of a step (`*` matches any text) or `STAGE: STEP`. WHEN is one of:

- `after`: all hosts of the stage have done the step
- `held`: the same, but a host that has done the step does not continue
"""

import os
import signal
import sys
import threading
from collections import Counter
from fnmatch import fnmatchcase
from typing import NoReturn

from etcdctl_remote.plan.events import Event, StageStarted, StepDone, StepStarted, Transferred
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.program import main


def die() -> NoReturn:
    """Kill this process with SIGKILL, so that nothing is cleaned up."""
    os.kill(os.getpid(), signal.SIGKILL)
    raise AssertionError("still alive")


def kill_at(host: str, number: int, when: str) -> None:
    """Patch the journal, which gets each event first, to kill the process at the chosen step."""
    record = Journal.__call__
    counts: Counter[type[Event]] = Counter()

    def listen(journal: Journal, event: Event) -> None:
        record(journal, event)
        if isinstance(event, StepStarted | StepDone) and host in (event.host, "any"):
            is_chosen_step = counts[type(event)] == number
            counts[type(event)] += 1
            if is_chosen_step:
                on_chosen_step(event)
        if when == "halfway" and isinstance(event, Transferred) and host in (event.host, "any"):
            in_step = counts[StepStarted] == number + 1
            if in_step and 2 * event.done >= event.total:
                die()

    def on_chosen_step(event: StepStarted | StepDone) -> None:
        if isinstance(event, StepDone) or when == "before":
            die()
        elif when not in ("after", "halfway"):
            threading.Timer(float(when), die).start()

    Journal.__call__ = listen  # type: ignore[method-assign, assignment]


def kill_when_all_did(title: str, *, held: bool) -> None:
    """Patch the journal to kill the process when a stage's last host has done the step. With `held`, no host continues."""
    record = Journal.__call__
    missing: set[str] = set()
    stage = ""

    def listen(journal: Journal, event: Event) -> None:
        nonlocal stage
        record(journal, event)
        if isinstance(event, StageStarted):
            stage = event.title
            missing.clear()
            missing.update(event.hosts)
        if isinstance(event, StepDone) and fnmatchcase(event.step, title.removeprefix(f"{stage}: ")):
            missing.discard(event.host)
            if not missing:
                die()
            if held:
                threading.Event().wait()

    Journal.__call__ = listen  # type: ignore[method-assign, assignment]


if __name__ == "__main__":
    _, target, step, moment, *words = sys.argv
    if target == "all":
        kill_when_all_did(step, held=moment == "held")
    else:
        kill_at(target, int(step), moment)
    sys.argv = ["etcdctl-remote", *words]
    main()
