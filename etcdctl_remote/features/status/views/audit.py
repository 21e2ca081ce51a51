"""`audit`: read the journal beside the inventory, and show the list of runs, or what one run did."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice

from ....console.terminal.tables import Cell, Table
from ....errors import UsageError
from ....plan.journal_entries import Entry, Tell, entries, quiet
from ....values.quantities import seconds, size

_OUTCOMES = {  # by exit code
    0: "done",
    1: "failed",
    2: "usage",
    3: "unreachable",
    4: "refused",
    5: "changes found",
    130: "interrupted",
}
OLDER_RUNS_NOTE = "there are older runs: `--last N` lists more of them"
DEFAULT_RUN_COUNT = 20
_MODE_FLAGS = "undo", "ca"
"""Flags that turn a task into a different operation."""
UNFINISHED = "unfinished"
"""The run has no final entry: it is still running, or was killed."""


@dataclass(frozen=True)
class Run:
    """One run of one task, summed up from its journal entries."""

    id: str
    at: str = ""
    who: str = ""
    task: str = ""
    task_with_mode: str = ""
    """The task, with any flag of `_MODE_FLAGS`: `restore --undo`."""
    outcome: str = UNFINISHED
    steps: int = 0  # those that succeeded
    message: str = ""
    code: str | None = None
    entries: tuple[Entry, ...] = field(default=(), repr=False)


def newest_first(lines: Iterable[str], tell: Tell = quiet) -> Iterator[Run]:
    """Read runs from `lines`, which run from the journal's end to its start. `tell` is told of lines that are damaged."""
    entries_by_run: dict[str, list[Entry]] = {}
    for entry in entries(lines, tell):
        entries_by_run.setdefault(entry["run"], []).append(entry)
        if entry["event"] == "start":  # read backwards, this completes the run
            yield _run(entries_by_run.pop(entry["run"])[::-1])
    # The remaining runs have a damaged first line.
    yield from (_run(run_entries[::-1]) for run_entries in entries_by_run.values())


def newest_runs(lines: Iterable[str], last: int | None, tell: Tell = quiet) -> tuple[list[Run], bool]:
    """Return the `last` runs (None: all) without their entries, oldest first; and whether there are older ones."""
    all_runs = newest_first(lines, tell)
    runs = [replace(run, entries=()) for run in islice(all_runs, last)]
    return runs[::-1], next(all_runs, None) is not None


def _run(run_entries: Sequence[Entry]) -> Run:
    start = next((entry for entry in run_entries if entry["event"] == "start"), {})
    end = next((entry for entry in run_entries if entry["event"] == "end"), None)
    return Run(
        id=run_entries[0]["run"],
        at=run_entries[0].get("at") or "",
        who=start.get("who") or "",
        task=start.get("task") or "",
        task_with_mode=_task_with_mode(start),
        outcome=_outcome(end),
        steps=sum(entry["event"] == "done" for entry in run_entries),
        message=(end or {}).get("message") or "",
        code=(end or {}).get("code") or None,
        entries=tuple(run_entries),
    )


def _task_with_mode(start: Entry) -> str:
    arguments = start.get("arguments") or {}
    return " ".join([start.get("task") or "", *(f"--{flag}" for flag in _MODE_FLAGS if arguments.get(flag))])


def _outcome(end: Entry | None) -> str:
    if end is None:
        return UNFINISHED
    code = end.get("exit")
    return _OUTCOMES.get(code, f"exit {code}") if isinstance(code, int) else f"exit {code}"


def find_run(lines: Iterable[str], id: str) -> Run:
    """Find a run by its id or a unique prefix of it, else raise UsageError. `lines` come newest first."""
    runs = newest_first(line for line in lines if id in line)  # a cheap filter before parsing
    matches = list(islice((run for run in runs if run.id.startswith(id)), 2))
    if len(matches) != 1:
        how_many = "several runs" if matches else "no run"
        raise UsageError(
            f"the journal has {how_many} with the id {id}", "`audit` lists the runs and their ids"
        )
    return matches[0]


def runs_table(runs: Iterable[Run], *, older: bool = False) -> Table:
    """Show one row for each run, the newest last. With `older`, say that there are older runs."""
    rows = tuple(
        (run.id, _short_time(run.at), run.who, run.task_with_mode, _outcome_cell(run.outcome), str(run.steps))
        for run in runs
    )
    headings = ("RUN", "WHEN", "USER", "TASK", "OUTCOME", ">STEPS")
    after = () if rows else (Cell("no runs yet", "dim"),)
    optional = (">STEPS", "WHEN")  # a run's id begins with its time
    if older:
        after = (Cell(OLDER_RUNS_NOTE, "dim"),)
    return Table(headings, rows, after=after, optional=optional)


def runs_document(runs: Iterable[Run]) -> dict[str, object]:
    return {"runs": [_summary(run) for run in runs]}


def run_document(run: Run) -> dict[str, object]:
    """Return the JSON shape of `audit --run ID`: the summary and every entry."""
    return {**_summary(run), "entries": list(run.entries)}


def _summary(run: Run) -> dict[str, object]:
    return {
        "id": run.id,
        "at": run.at,
        "who": run.who,
        "task": run.task,
        "asked": run.task_with_mode,
        "outcome": run.outcome,
        "steps": run.steps,
        "message": run.message,
        "message_code": run.code,
    }


def run_table(run: Run) -> Table:
    rows = tuple(_row(entry) for entry in run.entries)
    head = f"{run.task_with_mode or 'a task'} by {run.who or 'an unknown user'}, {run.outcome}, {run.steps} steps done"
    return Table(("WHEN", "WHERE", "WHAT"), rows, before=(Cell(f"run {run.id}: {head}", "bold"),))


def _row(entry: Entry) -> tuple[Cell | str, ...]:
    when = _short_time(str(entry.get("at", "")))
    host = str(entry.get("host", ""))
    step = str(entry.get("step", ""))
    match entry.get("event"):
        case "start":
            return when, "", f"start {entry.get('task', '')} on {entry.get('cluster', '')}{_arguments(entry)}"
        case "plan":
            return when, "", f"plan {entry.get('title', '')}: {entry.get('changes', '?')} changes"
        case "stage":
            return when, "", f"stage {entry.get('number')} of {entry.get('total')}: {entry.get('title', '')}"
        case "step":
            return when, host, Cell(f"{step} …", "dim")
        case "done":
            return when, host, Cell(f"{step} … done ({seconds(float(entry.get('seconds') or 0))})", "green")
        case "said":
            return when, host, Cell(str(entry.get("text", "")), "yellow")
        case "failed":
            return when, host, Cell(f"{step} … failed: {entry.get('error', '')}", "red")
        case "canary":
            return when, "", f"canary: {_canary(entry)}"
        case "reached":
            return when, "", f"all members run etcd {entry.get('release', '')}"
        case "defragmented":
            freed = f"{size(entry.get('before') or 0)} → {size(entry.get('after') or 0)}"
            return when, host, f"{freed}, unavailable for {seconds(float(entry.get('seconds') or 0))}"
        case "revision" | "baseline":
            return when, "", f"the cluster is at revision {entry.get('revision')}"
        case "newer-data":
            return when, host, f"was seen with writes that the other members lack ({entry.get('decision')})"
        case "end":
            message = f": {entry['message']}" if entry.get("message") else ""
            return when, "", _outcome_cell(_outcome(entry), message)
        case other:
            return when, host, str(other)


def _canary(entry: Entry) -> str:
    if not entry.get("acknowledged"):
        return f"no measurement: {entry.get('why', '')}"
    lost = "not read back" if entry.get("lost") is None else f"{entry['lost']} lost"
    gap = seconds(float(entry.get("longest_gap") or 0))
    return f"{entry['acknowledged']} writes acknowledged, {lost}, longest gap {gap}"


def _arguments(entry: Entry) -> str:
    arguments = entry.get("arguments")
    if not isinstance(arguments, dict) or not arguments:
        return ""
    return f" ({', '.join(f'{name}={value}' for name, value in arguments.items())})"


def _short_time(at: str) -> str:
    """Shorten a UTC time to the second; leave any other as it is."""
    day, _, rest = at.partition("T")
    return f"{day}T{rest[:8]}Z" if rest.endswith(("+00:00", "Z")) else at


def _outcome_cell(outcome: str, message: str = "") -> Cell:
    style = {"done": "green", UNFINISHED: "yellow"}.get(outcome, "red")
    return Cell(outcome + message, style)
