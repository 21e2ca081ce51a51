"""Read from a unit's journal why etcd failed: the decisive lines, and what they mean. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...values import untrusted
from ...values.quantities import counted
from ..member.log_entry import LogEntry
from ..member.log_secrets import without_secrets
from .log_patterns import KNOWN, Cause, Topic

SHOWN = 2
"""Decisive lines shown for each node."""
FATAL = ("fatal", "panic", "dpanic")
NORMAL_STOP_ERRORS = re.compile("use of closed network connection|http: Server closed|context canceled")
"""Errors that etcd logs at every normal stop."""
QUOTATION = re.compile(r'\. Its log says:(?:\n +".*")+')
"""Finds what `Failure.quotation` has put into a sentence."""
_START_WARNINGS = re.compile(
    "on single port|not cryptographically signed|check file permission|[Dd]eprecated"
)
"""Warnings that etcd logs at normal starts."""
RECENT = 60.0
"""Seconds before the end of a start, or before now, in which a warning can explain a failure."""
_USUAL = {"level", "ts", "logger", "caller", "msg", "error", "reason", "stacktrace"}
"""The fields that are not appended when a fatal line is shown."""
_PLACES = {"remote-peer-id", "remote-addr", "ip-addresses", "dir", "path", "environment-variable"}
"""The only fields that are appended when a warning is shown."""
_PRIORITIES = {"2": "fatal", "3": "error", "4": "warn"}
_FAILED = re.compile("Failed with result")
_DIED = re.compile(r"panic: |fatal error: |.*(?:Main|Control) process exited")
"""What Go and systemd log when etcd dies. These lines are not JSON."""
_DECLINED = re.compile(
    r"condition check|Condition check|asserts failed|Refusing\.|configuration has fatal error"
)
"""What systemd logs instead of a start."""
_NOT_RUN = re.compile(r"status=2[0-4][0-9]/[A-Z]|Failed at step|result 'resources'|'exec-condition'")
"""What systemd logs when a start ends before etcd's program runs."""
_ROUTINE = re.compile(
    r"^(?:Start|Stopp)(?:ing|ed) |^Failed to start |Scheduled restart|Consumed |restart counter|^/"
)
_OWN_UNIT = re.compile(r"^\S+\.service: ")
_RESTARTED = "Scheduled restart"


@dataclass(frozen=True)
class Failure:
    """Why one etcd is not healthy, by its journal."""

    lines: tuple[str, ...]
    """The decisive lines."""
    means: str = ""
    """Empty if the cause is not known."""
    fix: str = ""
    kind: Topic | None = None
    ended: bool = False
    """Whether the process has exited. What a running one logs may be an effect, not the cause."""
    at: float = 0.0
    """When the last decisive line was logged, by the host's clock."""

    @property
    def symptom(self) -> str:
        """The cause, with the decisive lines below it."""
        return f"{self.means or 'the cause is not known'}{self.quotation}"

    @property
    def quotation(self) -> str:
        return ". Its log says:" + "".join(f'\n      "{line}"' for line in self.lines)


@dataclass(frozen=True)
class Excerpt:
    """The words of systemd and of etcd about the last start."""

    systemd: tuple[str, ...] = ()
    etcd: tuple[str, ...] = ()
    could_not_run: bool = False
    """Whether that start has ended before etcd's program ran."""


@dataclass(frozen=True)
class LogComplaint:
    """The last of several log lines that say the same."""

    text: str
    count: int

    def __str__(self) -> str:
        return f'"{self.text}" ({counted(self.count, "time")})'


@dataclass(frozen=True)
class Line:
    """One entry of the journal: etcd's JSON taken apart, or plain text."""

    start: str
    """systemd's invocation id: which start of the unit it belongs to."""
    text: str
    level: str = ""
    fields: Mapping[str, object] = field(default_factory=dict)
    at: float = 0.0
    """Unix time on the host."""
    by_systemd: bool = False

    @property
    def summary(self) -> str:
        """The text that patterns are matched against: `msg: error` for etcd's JSON, else the whole line."""
        if not self.fields:
            return self.text
        parts = (self.fields.get("msg"), self.fields.get("error"), self.fields.get("reason"))
        return ": ".join(str(part) for part in parts if part)


def find_failure(
    node: str, journal: Iterable[str], running_at: float = 0.0, new_data: str = ""
) -> Failure | None:
    """Explain the last start in a journal of JSON entries; None if it says nothing.

    `running_at` is the host's time, if its etcd is well into a start. Then earlier starts explain nothing.
    `new_data` is the task that gives this member new data, if it is not `replace-node`.
    """
    starts = _starts(journal)
    if running_at:
        starts = starts[:1]
    for lines in starts:
        ended = _has_ended(lines)
        since = (running_at or max((line.at for line in lines), default=0)) - RECENT
        decisive = _decisive([line for line in lines if line.at >= since])
        if recognised := _recognise(decisive):
            cause, hits = recognised
            values = _values(cause, hits, node)
            values["new_data"] = new_data or f"`replace-node --name {node}`"
            means = cause.means.format_map(values).rstrip(": ")
            fix = cause.fix.format_map(values)
            return Failure(
                lines=tuple(map(_short, hits[-SHOWN:])),
                means=means,
                fix=fix,
                kind=cause.kind,
                ended=ended,
                at=hits[-1].at,
            )
        if _could_not_run(lines) and (said := _systemd_lines(lines)):
            fix = "mend what systemd names, then run `deploy`"
            words = tuple(map(_short, said[:SHOWN]))
            return Failure(words, "systemd cannot run etcd", fix, ended=not running_at, at=said[-1].at)
        if errors := _error_lines(decisive):
            return Failure(tuple(map(_short, errors[-SHOWN:])), ended=ended, at=errors[-1].at)
    return None


def excerpt(journal: Sequence[str], failure: Failure | None, now: float) -> Excerpt:
    """Select what systemd has said, and etcd's fatal line or else its most frequent errors."""
    starts = _starts(journal)
    lines = next(filter(_has_ended, starts), starts[0])
    own = [line for line in lines if not line.by_systemd]
    by_systemd = {_short(line) for start in starts for line in start if line.by_systemd}
    decisive = [text for text in failure.lines if text not in by_systemd] if failure else []
    if _has_ended(lines):
        now = lines[-1].at
    if fatal := [line for line in own if line.level in FATAL]:
        said = decisive or [_short(fatal[-1])]
    else:
        frequent = [each for each in _frequent(own, now) if not _START_WARNINGS.search(each.text)]
        said = [str(each) if each.count > 1 else each.text for each in frequent[:SHOWN]]
        new = [text for text in decisive[-1:] if not any(_pattern(text) in _pattern(other) for other in said)]
        said = [*new, *said][:SHOWN]
    if not said and _has_ended(lines):
        said = [_short(line) for line in own if not line.level][-1:]
    return Excerpt(tuple(map(_short, _systemd_lines(lines)[: SHOWN + 1])), tuple(said), _could_not_run(lines))


def _has_ended(lines: Sequence[Line]) -> bool:
    return any(_FAILED.search(line.text) for line in lines) or _could_not_run(lines)


def _could_not_run(lines: Sequence[Line]) -> bool:
    said = " ".join(line.text for line in lines if line.by_systemd)
    has_logged = any(line.level and not line.by_systemd for line in lines)
    failed_before = "Control process exited" in said and not has_logged
    return bool(_DECLINED.search(said) or _NOT_RUN.search(said) or failed_before)


def _systemd_lines(lines: Iterable[Line]) -> list[Line]:
    """Select what systemd says beyond its routine. Of similar lines, such as one for each variable, the first stands."""
    first: dict[str, Line] = {}
    for line in lines:
        if line.by_systemd and not _ROUTINE.search(line.text):
            first.setdefault(line.text.partition("'")[0], line)
    said = list(first.values())
    return [line for line in said if not _FAILED.search(line.text)] or said


def complaints(journal: Iterable[str], now: float) -> tuple[LogComplaint, ...]:
    """Count the warnings and errors of the last minutes, the most frequent first. Their numbers may differ."""
    return _frequent(filter(None, map(parse, journal)), now)


def _frequent(journal: Iterable[Line], now: float) -> tuple[LogComplaint, ...]:
    alike: dict[str, list[Line]] = {}
    for line in journal:
        is_trouble = (
            line.level in (*FATAL, "error", "warn") or _DIED.match(line.text) or "rejected conn" in line.text
        )
        if is_trouble and line.at >= now - 5 * RECENT and not NORMAL_STOP_ERRORS.search(line.summary):
            alike.setdefault(_pattern(line.summary), []).append(line)
    found = (LogComplaint(_short(lines[-1]), len(lines)) for lines in alike.values())
    return tuple(sorted(found, key=lambda complaint: -complaint.count))


def _pattern(text: str) -> str:
    return re.sub(r"\b[0-9a-f]*[0-9][0-9a-z.]*", "#", text)


def _error_lines(lines: Sequence[Line]) -> list[Line]:
    """Select etcd's own errors, or else what Go and systemd logged when it died."""
    errors = [
        line
        for line in lines
        if line.level in (*FATAL, "error") and not NORMAL_STOP_ERRORS.search(line.summary)
    ]
    return _distinct(errors or [line for line in lines if _DIED.match(line.text)])


def _decisive(lines: Sequence[Line]) -> list[Line]:
    """Keep the lines that can show the cause. Beside a fatal line, etcd's warnings are about something else."""
    levels = ("", *FATAL) if any(line.level in FATAL for line in lines) else ("", "warn", "error")
    return [line for line in lines if line.level in levels and "on client endpoint" not in line.summary]


def _starts(journal: Iterable[str]) -> list[list[Line]]:
    """Group entries by start of the unit. Return the last start, and the one before if systemd has repeated that.

    A unit in a restart loop may have only just started, so the start before has the answer. If a person has started it
    since, the cause may be another one. Lines of a process that exited before journald looked have no id; they are
    assigned by their position. A start that systemd declines gets no id of its own.
    """
    starts: list[list[Line]] = [[]]
    start = ""
    for line in filter(None, map(parse, journal)):
        is_declined = line.by_systemd and _DECLINED.search(line.text)
        if starts[-1] and (is_declined or (start and line.start not in ("", start))):
            starts.append([])
        start = line.start or start
        starts[-1].append(line)
    *before, last = starts
    is_repeated = bool(before) and any(_RESTARTED in line.text for line in (*before[-1], *last))
    if not (is_repeated and _has_ended(before[-1])) or _could_not_run(last):
        return [last]
    if not _has_ended(last):
        return [last, before[-1]]
    has_lost_its_lines = all(
        line.by_systemd for line in last
    )  # journald misses those of a process that ends at once
    return [before[-1] if has_lost_its_lines else last]


def parse(entry: str) -> Line | None:
    """Read one journal entry; None if it carries no message."""
    try:
        record = json.loads(entry)
        message = record["MESSAGE"]
        if isinstance(message, list):  # not UTF-8: journald gives it as numbers
            message = bytes(message).decode("utf-8", "replace")
        at = untrusted.digits(record.get("__REALTIME_TIMESTAMP", "0")) / 1e6
    except (ValueError, LookupError, TypeError, RecursionError):
        return None
    if not (message and isinstance(message, str)):
        return None
    message = without_secrets(message)
    start = str(record.get("_SYSTEMD_INVOCATION_ID") or "")
    try:
        fields = json.loads(message) if message.startswith("{") else {}
    except (ValueError, RecursionError):
        fields = {}
    if "INVOCATION_ID" in record or record.get("_PID") == "1":
        return Line(str(record.get("INVOCATION_ID", "")), message, at=at, by_systemd=True)
    level = str(fields.get("level", "")) if fields else _plain_level(message, record)
    return Line(start, message, level, fields, at)


def _plain_level(message: str, record: Mapping[str, object]) -> str:
    """Find the level of a warning or error of etcd 3.4. It gives the level to journald, or else writes it as a letter."""
    plain = LogEntry.read(message)
    if plain.text != message:
        return plain.level if plain.reaches("warn") else ""
    return _PRIORITIES.get(str(record.get("PRIORITY")), "")


def _recognise(lines: Sequence[Line]) -> tuple[Cause, list[Line]] | None:
    """Find the most specific known cause and the distinct lines that show it."""
    for cause in KNOWN:
        if hits := _distinct(line for line in lines if cause.pattern.search(line.summary)):
            return cause, hits
    return None


def _distinct(lines: Iterable[Line]) -> list[Line]:
    """Drop repeated lines: Go prints a panic again after etcd has logged it."""
    return list({line.summary.removeprefix("panic: "): line for line in lines}.values())


class _Blank(dict[str, str]):
    """Values for `format_map`, in which a group that a pattern did not capture is empty."""

    def __missing__(self, key: str) -> str:
        return ""


def _values(cause: Cause, hits: Sequence[Line], node: str) -> _Blank:
    """Collect the pattern's groups: `peers` from all lines, the others from the last line that has them."""
    matches = [match for line in hits if (match := cause.pattern.search(line.summary))]
    values = _Blank(node=node)
    for match in matches:
        for name, value in match.groupdict().items():
            if value:
                values[re.sub(r"\d$", "", name)] = quoted(value, 200)
    if peers := dict.fromkeys(match["peers"] for match in matches if "peers" in match.groupdict()):
        values["peers"] = quoted(", ".join(peers), 200)
    return values


def _short(line: Line) -> str:
    """Show a line as a person reads it: level, message, and the fields that matter."""
    if not line.fields:
        return quoted(_OWN_UNIT.sub("", line.text) if line.by_systemd else line.text, 300)
    shown_fields = line.fields.keys() - _USUAL if line.level in FATAL else line.fields.keys() & _PLACES
    extra = "".join(f" {key}={line.fields[key]}" for key in sorted(shown_fields))
    return quoted(f"{line.level}: {line.summary}{extra}", 400)


def quoted(text: str, most: int) -> str:
    """Take text from the log. Backticks would make it look like a command of ours."""
    return untrusted.line(text, most).replace("`", "'")
