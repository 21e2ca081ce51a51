"""Read a unit's journal into lines, tell etcd's from systemd's, and group them by start. Pure."""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile

from ...etcd.api.stream import PROBE_USER
from ...values import untrusted
from ..member.log_entry import LogEntry
from ..member.log_secrets import is_shell_trace, without_secrets

FATAL = ("fatal", "panic", "dpanic")
_USUAL = {"level", "ts", "logger", "caller", "msg", "error", "reason", "stacktrace"}
"""The fields that are not appended when a fatal line is shown."""
_PLACES = {"remote-peer-id", "remote-addr", "ip-addresses", "dir", "path", "environment-variable"}
"""The only fields that are appended when a warning is shown."""
_PRIORITIES = {"2": "fatal", "3": "error", "4": "warn"}  # syslog's numbers
_FAILED = re.compile("Failed with result")
_DECLINED = re.compile(
    r"condition check|Condition check|asserts failed|Refusing\.|configuration has fatal error|Dependency failed"
)
"""What systemd logs instead of a start."""
_NOT_RUN = re.compile(r"status=2[0-4][0-9]/[A-Z]|Failed at step|result 'resources'|'exec-condition'")
"""What systemd logs when a start ends before etcd's program runs. Its own exit codes are 200 and up: `203/EXEC`."""
_ROUTINE = re.compile(
    r"^(?:Start|Stopp)(?:ing|ed) |^Failed to start |Scheduled restart|Consumed |restart counter|^/"
)
_OWN_UNIT = re.compile(r"^\S+\.service: ")
_GRPC_ADDRESS = re.compile(
    r'\{\s*"?Addr"?: ("[^"]*").*\}(?=\. Err)'
)  # a Go struct, of which only the address matters
_STOPPING = re.compile("Stopping ")
_RESTARTED = "Scheduled restart"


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


def has_ended(lines: Sequence[Line]) -> bool:
    return any(_FAILED.search(line.text) for line in lines) or could_not_run(lines)


def could_not_run(lines: Sequence[Line]) -> bool:
    messages = " ".join(line.text for line in lines if line.by_systemd)
    has_logged = any(line.level and not line.by_systemd for line in lines)
    pre_start_failed = "Control process exited" in messages and not has_logged  # an ExecStartPre command
    return bool(_DECLINED.search(messages) or _NOT_RUN.search(messages) or pre_start_failed)


def systemd_lines(lines: Iterable[Line]) -> list[Line]:
    """Select systemd's lines that are not routine. Of similar lines, such as one for each variable, keep the first."""
    first: dict[str, Line] = {}
    for line in lines:
        if line.by_systemd and not _ROUTINE.search(line.text):
            first.setdefault(line.text.partition("'")[0], line)  # lines are similar up to the first quote
    distinct = list(first.values())
    return [line for line in distinct if not _FAILED.search(line.text)] or distinct


def last_starts(journal: Iterable[str]) -> list[list[Line]]:
    """Group the entries by start of the unit, and return the one or two starts that may show the cause, newest first.

    Usually that is the last start. But in a restart loop it may have only just begun, so the one before counts too.
    After a start by a person it does not, because the cause may be a new one.
    A process that exits at once leaves lines without an id, which stay in their place. A declined start begins a group.
    """
    starts: list[list[Line]] = [[]]
    start = ""
    for line in filter(None, map(parse, journal)):
        is_declined = line.by_systemd and _DECLINED.search(line.text)
        has_new_id = start and line.start not in ("", start)
        if starts[-1] and (is_declined or has_new_id):
            starts.append([])
        start = line.start or start
        starts[-1].append(line)
    *before, last = map(_until_stop, starts)
    in_restart_loop = bool(before) and any(_RESTARTED in line.text for line in (*before[-1], *last))
    follows_failed_start = in_restart_loop and has_ended(before[-1])
    if not follows_failed_start or could_not_run(last):
        return [last]
    if not has_ended(last):
        return [last, before[-1]]
    # journald misses the lines of a process that ends at once.
    has_lost_its_lines = all(line.by_systemd for line in last)
    return [before[-1] if has_lost_its_lines else last]


def _until_stop(start: list[Line]) -> list[Line]:
    """Cut off what follows a request to stop. An exit there, even by a kill, says nothing about a start."""
    return list(takewhile(lambda line: not (line.by_systemd and _STOPPING.match(line.text)), start))


def parse(entry: str) -> Line | None:
    """Read one journal entry; None if it has no message, only tells of our own test login, or is a shell's trace."""
    try:
        record = json.loads(entry)
        message = record["MESSAGE"]
        if isinstance(message, list):  # not UTF-8: journald gives it as numbers
            message = bytes(message).decode("utf-8", "replace")
        at = untrusted.digits(record.get("__REALTIME_TIMESTAMP", "0")) / 1e6
    except ValueError, LookupError, TypeError, RecursionError:
        return None
    if not (message and isinstance(message, str)) or PROBE_USER in message or is_shell_trace(message):
        return None
    message = without_secrets(message)
    start = str(record.get("_SYSTEMD_INVOCATION_ID") or "")
    try:
        fields = json.loads(message) if message.startswith("{") else {}
    except ValueError, RecursionError:
        fields = {}
    if "INVOCATION_ID" in record or record.get("_PID") == "1":  # systemd's own line about the unit
        return Line(str(record.get("INVOCATION_ID", "")), message, at=at, by_systemd=True)
    level = str(fields.get("level", "")) if fields else _plain_level(message, record)
    return Line(start, message, level, fields, at)


def _plain_level(message: str, record: Mapping[str, object]) -> str:
    """Find the level of a warning or error of etcd 3.4. It gives the level to journald, or else writes it as a letter."""
    plain = LogEntry.read(message)
    if plain.text != message:  # a prefix with the level's letter was cut off
        return plain.level if plain.reaches("warn") else ""
    return _PRIORITIES.get(str(record.get("PRIORITY")), "")


def format_line(line: Line) -> str:
    """Show a line as a person reads it: level, message, and the fields that matter."""
    if not line.fields:
        text = _OWN_UNIT.sub("", line.text) if line.by_systemd else _GRPC_ADDRESS.sub(r"\1", line.text)
        return quote_log(text, most=300)
    shown_fields = line.fields.keys() - _USUAL if line.level in FATAL else line.fields.keys() & _PLACES
    extra = "".join(f" {key}={line.fields[key]}" for key in sorted(shown_fields))
    return quote_log(f"{line.level}: {line.summary}{extra}", most=400)


def quote_log(text: str, most: int) -> str:
    """Make text from the log safe to show. Backticks would make it look like a command of ours."""
    return untrusted.line(text, most).replace("`", "'")
