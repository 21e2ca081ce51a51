"""What a rebuild adds to an error: how to continue, and how to go back."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from ...desired.inventory.reader import load
from ...errors import Problem, Unreachable
from ...observed.diagnosis.remedies import Remedy, wording_of

UNDO_HINT = "run `restore --undo` to get the previous data back"
"""Give this hint only once the hosts have this run's note. Before that, the command would undo an older restore."""


@contextmanager
def hint_on_failure(*undo_hints: str) -> Iterator[None]:
    """Tell the operator how to continue or undo, on any error in the block and on Ctrl-C."""
    rerun_advice = "run the task again: it continues from here"
    try:
        yield
    except Problem as problem:
        problem.hint = "; or ".join((problem.with_rerun(rerun_advice), *undo_hints))
        problem.rerun = True
        raise
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt("; or ".join((rerun_advice, *undo_hints))) from pressed


@contextmanager
def hint_on_lost_host(task: str, inventory: Path) -> Iterator[None]:
    """Add to an unreachable host's error what to do if it never comes back. Only `readdress` keeps its own hint first."""
    give_up_host = wording_of(load(inventory)).say(Remedy.GIVE_UP_HOST)
    try:
        yield
    except Unreachable as problem:
        fix = f"if a host is lost for good, {give_up_host}, then run `{task}` again"
        if task not in ("recover", "readdress"):  # after other tasks, the present data may have a quorum
            fix = f"{fix}; `start` starts the other members with the data they have now"
        if problem.hint and task == "readdress":
            fix = f"{problem.hint}; {fix}"
        elif problem.hint:
            fix = f"{fix}; if the host is not lost: {problem.hint}"
        problem.hint = fix
        raise
