"""Read from a unit's journal why etcd failed: the decisive lines, and what they mean. Pure."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from ...values.commands import ShellLine, TaskCall
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, run, steps, when
from ...values.quantities import pluralize
from .journal_lines import (
    FATAL,
    Line,
    could_not_run,
    format_line,
    has_ended,
    last_starts,
    quote_log,
    systemd_lines,
)
from .log_patterns import KNOWN_CAUSES, Cause, Topic

SHOWN = 2
"""Decisive lines shown for each node."""
NORMAL_STOP_ERRORS = re.compile("use of closed network connection|http: Server closed|context canceled")
"""Errors that etcd logs at every normal stop."""
RECENT = 60.0
"""Seconds before the end of a start, or before now, in which a warning can explain a failure."""
CRASH = re.compile(r"panic: |fatal error: |runtime(?:/cgo)?: |SIG[A-Z]+: ")
"""How the report of a crashed Go program begins."""
_DIED = re.compile(rf"{CRASH.pattern}|.*(?:Main|Control) process exited")
"""What Go and systemd log when etcd dies. These lines are not JSON."""


@dataclass(frozen=True)
class Failure:
    """Why one etcd is not healthy, by its journal."""

    lines: tuple[str, ...]
    """The decisive lines."""
    means: str = ""
    """Empty if the cause is not known."""
    fix: Fix = NO_FIX
    kind: Topic | None = None
    ended: bool = False
    """Whether the process has exited. What a running one logs may be an effect, not the cause."""
    at: float = 0.0
    """When the last decisive line was logged, by the host's clock."""

    @property
    def finding(self) -> Finding:
        code = "data-lost" if self.kind is Topic.DATA else "unhealthy"
        return Finding(code, self.means or "the cause is not known", self.fix, log=self.lines)


@dataclass(frozen=True)
class LogComplaint:
    """The last of several log lines that say the same."""

    text: str
    count: int

    def __str__(self) -> str:
        return f'"{self.text}" ({pluralize(self.count, "time")})'


def find_failure(
    node: str,
    journal: Iterable[str],
    running_at: float = 0.0,
    *,
    new_data: Fix = NO_FIX,
    attached_start: Fix = NO_FIX,
) -> Failure | None:
    """Explain the last start in a journal of JSON entries; None if it says nothing.

    `running_at` is the host's present time if its etcd has run for a while, else 0. Earlier starts are then ignored.
    `new_data` gives this member new data, if `replace-node` does not. `attached_start` starts it, if it is another tool's.
    """
    starts = last_starts(journal)
    if running_at:
        starts = starts[:1]
    for lines in starts:
        ended = has_ended(lines)
        since = (running_at or max((line.at for line in lines), default=0)) - RECENT
        decisive = _decisive([line for line in lines if line.at >= since])
        if recognised := _recognise(decisive):
            cause, hits = recognised
            values = _values(cause, hits, node)
            return Failure(
                lines=tuple(map(format_line, hits[-SHOWN:])),
                means=cause.means.format_map(values).rstrip(": "),
                fix=_fix(cause, values, new_data or run("replace-node", name=node), attached_start),
                kind=cause.kind,
                ended=ended,
                at=hits[-1].at,
            )
        if could_not_run(lines) and (of_systemd := systemd_lines(lines)):
            words = tuple(map(format_line, of_systemd[:SHOWN]))
            return Failure(words, "systemd cannot run etcd", ended=not running_at, at=of_systemd[-1].at)
        if errors := _error_lines(decisive):
            return Failure(tuple(map(format_line, errors[-SHOWN:])), ended=ended, at=errors[-1].at)
    return None


def complaints(journal: Iterable[str], now: float, *, runs: bool) -> tuple[LogComplaint, ...]:
    """Count the recent warnings and errors, the most frequent first. Lines that differ only in numbers count as one kind.

    For a member that `runs`, the errors of earlier starts do not count.
    """
    starts = last_starts(journal)  # the newest first
    relevant = starts[:1] if runs else starts
    return frequent_complaints((line for start in reversed(relevant) for line in start), now)


def frequent_complaints(journal: Iterable[Line], now: float) -> tuple[LogComplaint, ...]:
    alike: dict[str, list[Line]] = {}
    for line in journal:
        has_bad_level = line.level in (*FATAL, "error", "warn")
        is_trouble = has_bad_level or _DIED.match(line.text) or "rejected conn" in line.text
        if is_trouble and line.at >= now - 5 * RECENT and not NORMAL_STOP_ERRORS.search(line.summary):
            alike.setdefault(without_numbers(line.summary), []).append(line)
    groups = (LogComplaint(format_line(lines[-1]), len(lines)) for lines in alike.values())
    return tuple(sorted(groups, key=lambda complaint: -complaint.count))


def without_numbers(text: str) -> str:
    return re.sub(r"\b[0-9a-f]*[0-9][0-9a-z.]*", "#", text)  # also hex ids, and values such as `1.5s`


def _error_lines(lines: Sequence[Line]) -> list[Line]:
    errors = [
        line
        for line in lines
        if line.level in (*FATAL, "error") and not NORMAL_STOP_ERRORS.search(line.summary)
    ]
    return _distinct(errors or [line for line in lines if _DIED.match(line.text)])


def _decisive(lines: Sequence[Line]) -> list[Line]:
    """Keep the lines that can show the cause. Beside a fatal line, etcd's warnings are about something else."""
    # Plain text, such as systemd's lines, has the empty level. A rejection "on client endpoint" is a client's trouble.
    levels = ("", *FATAL) if any(line.level in FATAL for line in lines) else ("", "warn", "error")
    return [line for line in lines if line.level in levels and "on client endpoint" not in line.summary]


def _recognise(lines: Sequence[Line]) -> tuple[Cause, list[Line]] | None:
    for cause in KNOWN_CAUSES:
        if hits := _distinct(line for line in lines if re.search(cause.pattern, line.summary)):
            return cause, hits
    return None


def _distinct(lines: Iterable[Line]) -> list[Line]:
    """Drop repeated lines: Go prints a panic again after etcd has logged it."""
    return list({line.summary.removeprefix("panic: "): line for line in lines}.values())


class _Blank(dict[str, str]):
    """Values for `format_map`, in which a group that a pattern did not capture is empty."""

    def __missing__(self, key: str) -> str:
        return ""


def _fix(cause: Cause, values: _Blank, new_data: Fix, attached_start: Fix) -> Fix:
    fix = by_hand(cause.by_hand.format_map(values))
    if not attached_start or cause.kind is Topic.CLUSTER:
        fix = steps(fix, _filled(cause.if_ours, values))
    elif fix and cause.kind not in (Topic.DATA, Topic.PEERS):
        fix = fix.then(attached_start)
    return steps(fix, cause.new_data and when(cause.new_data, new_data))


def _filled(template: Fix, values: _Blank) -> Fix:
    def fill(action: TaskCall | ShellLine | str) -> TaskCall | ShellLine | str:
        if isinstance(action, TaskCall):
            return TaskCall(
                action.task, tuple((flag, value.format_map(values)) for flag, value in action.flags)
            )
        return action.format_map(values) if isinstance(action, str) else action

    return Fix(tuple(replace(step, action=fill(step.action)) for step in template.steps))


def _values(cause: Cause, hits: Sequence[Line], node: str) -> _Blank:
    """Collect the pattern's groups: `peers` from all lines, the others from the last line that has them."""
    matches = [match for line in hits if (match := re.search(cause.pattern, line.summary))]
    values = _Blank(node=node)
    for match in matches:
        for name, value in match.groupdict().items():
            if value:
                values[re.sub(r"\d$", "", name)] = quote_log(value, 200)  # the group `path2` fills `path`
    if peers := dict.fromkeys(match["peers"] for match in matches if "peers" in match.groupdict()):
        values["peers"] = quote_log(", ".join(peers), most=200)
    return values
