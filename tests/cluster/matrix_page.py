"""The page `docs/fault-matrix.md`, written from the results of the fault matrix."""

from collections.abc import Iterable, Sequence

from .matrix_faults import FAULTS
from .matrix_tasks import TASKS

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
