"""What a member's journal says of elections, restarts, slow work and rejected clients. A script on the host greps it."""

import enum
import math
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from ... import scripts
from ...observed.diagnosis import journal_lines
from ...observed.member.etcdctl import milliseconds
from ...observed.member.log_entry import LogEntry
from ...observed.member.log_secrets import without_secrets
from ...remote.host import Command, Host
from ...remote.runners import OUR_UNIT, Runner, Unit
from ...values import untrusted

SECONDS = 5
"""The time limit for reading a journal. Older lines, which are not reached in that time, are left out."""
LINES = 5000
"""How many lines are read of a log that is not in the journal, and so is filtered on this computer."""
_LINE = re.compile(r"([0-9]{1,10}\.[0-9]{6}) \S+ (\S+?)\[[0-9]+\]: (.*)")  # TIME HOST PROGRAM[PID]: MESSAGE
_PACKAGE = re.compile(r"\A(embed|etcdserver|rafthttp|wal): ")
"""The Go package's name before a message. etcd leaves it out when it writes to the journal itself."""
_RAFT = re.compile(r"raft[0-9/]{10} [0-9:]{8} INFO: (.*)")
_QUOTED = r'(?:[^"\\]|\\.)*'  # the text between two quotes, with backslash escapes
_MESSAGES = {
    "slow fdatasync": r"sync duration of (?P<took>\S+), expected less than \S+",
    "leader failed to send out heartbeat on time": (
        r"failed to send out heartbeat on time \(exceeded the \S+ timeout for (?P<took>[^ ,]+), to \w+\)"
    ),
    "apply request took too long": (
        rf'(?:read-only \w+ )?request "(?P<request>{_QUOTED})" with result "(?P<response>{_QUOTED})" '
        r"took too long \((?P<took>\S+)\) to execute"
    ),
    # 3.4 also logs "became inactive", but without the error. So we take the line before it, which has the error.
    "peer became inactive": r"failed to read (?P<peer_id>\w+) on stream [\w ]+ \((?P<error>.*)\)",
    "peer became active": r"peer (?P<peer_id>\w+) became active",
    "rejected connection": (
        rf'rejected connection from "(?P<remote_addr>[^"]*)" \(error "(?P<error>{_QUOTED})", '
        rf'ServerName "(?P<server_name>{_QUOTED})".*'
    ),
    "invalid authentication was requested": r"invalid authentication request to user (?P<user>.*) was issued",
    "failed to apply request": (
        rf'failed to apply request "(?P<request>{_QUOTED})" with response .* to execute, err is (?P<error>.*)'
    ),
}
"""The pattern of each message of 3.4, by the text that later versions log. The groups become their fields."""
TEXTS = (
    "sync duration of ",
    "failed to send out heartbeat on time",
    " took too long (",
    "failed to read & on stream ",
    " became active",
    "invalid authentication request",
)
"""What `diagnose/log.sh` searches for to find the messages that 3.4 words differently. `A&B` needs both texts."""


class EventKind(enum.Enum):
    """An event, by the text that etcd 3.4 to 3.7 or systemd writes for it."""

    LATE_HEARTBEAT = "leader failed to send out heartbeat on time"
    SLOW_SYNC = "slow fdatasync"
    SLOW_APPLY = "apply request took too long"
    SLOW_REQUEST = "request stats"
    ELECTED = " elected leader "
    LEADER_CHANGED = " changed leader from "
    TRANSFERRED = "received MsgTimeoutNow"
    CAMPAIGN = " is starting a new election"
    STEPPED_DOWN = " stepped down to follower"
    PEER_LOST = "peer became inactive"
    PEER_BACK = "peer became active"
    REJECTED = "rejected connection"
    """Left out if the connection has only opened and closed, or if etcd says that it was to the peer port."""
    LOGIN_FAILED = "invalid authentication was requested"
    WRITE_DENIED = "failed to apply request"
    """Counts only if etcd's auth has denied the request."""
    GATEWAY_FAILED = "grpc: addrConn.createTransport failed"
    """etcd's own JSON gateway could not connect to it. gRPC writes no JSON."""
    SERVER_STARTS = "starting an etcd server"
    SIGNAL = "received signal; shutting down"
    PLAIN_SIGNAL = " signal, shutting down..."
    """From the default logger of 3.4, which writes no JSON."""
    STARTING = "Starting "
    STOPPING = "Stopping "
    EXITED = "Main process exited"
    TIMED_OUT = "Failed with result 'timeout'"
    OUT_OF_MEMORY = "Failed with result 'oom-kill'"


SLOW = (EventKind.LATE_HEARTBEAT, EventKind.SLOW_SYNC, EventKind.SLOW_APPLY)
SIGNALS = (EventKind.SIGNAL, EventKind.PLAIN_SIGNAL)
_PLAIN_SIGNAL = re.compile(rf"(pkg/osutil: )?received \w+{re.escape(EventKind.PLAIN_SIGNAL.value)}")
_OF_SYSTEMD = (
    EventKind.STARTING,
    EventKind.STOPPING,
    EventKind.EXITED,
    EventKind.TIMED_OUT,
    EventKind.OUT_OF_MEMORY,
)
_ONLY_CLOSED = ("EOF", "read tcp ", "write tcp ")
"""The errors of a connection that has only opened and closed. A load balancer's checks cause them all day long."""
_DENIALS = ("auth: permission denied", "auth: user name is empty")
_TEXTS = (
    *(f"!{EventKind.REJECTED.value}&{error}" for error in _ONLY_CLOSED),
    *(f"{EventKind.WRITE_DENIED.value}&{error}" for error in _DENIALS),
    *(kind.value for kind in EventKind if kind is not EventKind.WRITE_DENIED),
    *TEXTS,
)
"""What `diagnose/log.sh` looks for. `A&B` matches a line that has both texts, and a leading `!` drops such a line."""


@dataclass(frozen=True)
class LogEvent:
    """One line. `at` is in seconds since 1970."""

    at: float
    kind: EventKind
    text: str = ""
    fields: Mapping[str, object] = field(default_factory=dict)

    def get(self, name: str) -> str:
        """Return a field as one short line; empty if it is missing."""
        return untrusted.line(self.fields.get(name, ""), 400)

    @property
    def seconds(self) -> float:
        """How long the slow work took."""
        took = self.get("took") or self.get("exceeded-duration") or self.get("time spent")
        return (milliseconds(took) or 0) / 1000


@dataclass(frozen=True)
class Log:
    """Events, oldest first. If one kind is very frequent, the host sends only some of its lines."""

    events: tuple[LogEvent, ...] = ()
    complete_since: float = 0.0
    """Older events may be missing. Infinite if nothing could be read."""
    other_lines: int = 0
    """How many recent lines are no event, and may be warnings."""

    def of(self, *kinds: EventKind) -> list[LogEvent]:
        return [event for event in self.events if event.kind in kinds]


def read(host: Host, since: int, runner: Runner = OUR_UNIT) -> Log:
    """Read the last `since` seconds of a member's log."""
    if not isinstance(runner, Unit):
        lines = list(filter(None, map(journal_lines.parse, runner.log(host, LINES, since=since))))
        events = filter(None, (_event_at(line.at, line.text, systemd=False) for line in lines))
        warnings = sum(line.level not in ("", "info") for line in lines)
        return Log(tuple(events), lines[0].at if len(lines) == LINES else 0.0, other_lines=warnings)
    words = (str(since), str(SECONDS), "|".join(_TEXTS), runner.name)
    command = Command(
        scripts.load("status/diagnose/log"), words, "read etcd's log", writes=False, timeout=SECONDS + 3
    )
    return parse(untrusted.unpack_text(host.run(command).stdout))


def parse(text: str) -> Log:
    """Read the output of `diagnose/log.sh`; lines that are no event are skipped."""
    events = filter(None, map(_event, reversed(text.split("\n"))))
    cut = re.search(r"^incomplete before ?(.*)$", text, re.M)  # the script has left out older lines
    complete_since = (untrusted.seconds(cut[1]) or math.inf) if cut else 0.0
    others = re.search(r"^other lines ([0-9]{1,12})$", text, re.M)
    return Log(
        tuple(sorted(events, key=lambda event: event.at)), complete_since, int(others[1]) if others else 0
    )


def is_event(text: str) -> bool:
    """Whether a line of etcd is an event, or tells of a connection that has only opened and closed."""
    return EventKind.REJECTED.value in text or _event_at(0, text, systemd=False) is not None


def _event(line: str) -> LogEvent | None:
    match = _LINE.fullmatch(line)
    if not match:
        return None
    at, program, text = match.groups()
    return _event_at(float(at), without_secrets(text), systemd=program == "systemd")


def _event_at(at: float, text: str, *, systemd: bool) -> LogEvent | None:
    """Recognise an event by its message alone: a client's key in the other fields could contain any of our texts."""
    entry = to_structured(LogEntry.read(text))
    if _PLAIN_SIGNAL.fullmatch(entry.text):
        return LogEvent(at, EventKind.PLAIN_SIGNAL)
    if EventKind.GATEWAY_FAILED.value in entry.text:
        return LogEvent(at, EventKind.GATEWAY_FAILED)
    for kind in EventKind:
        has_right_author = systemd if kind in _OF_SYSTEMD else bool(entry.fields)  # only etcd logs fields
        if kind.value in entry.text and has_right_author:
            event = LogEvent(at, kind, untrusted.line(entry.text, 200), entry.fields)
            return None if _is_left_out(event) else event
    return None


def _is_left_out(event: LogEvent) -> bool:
    error = event.get("error")
    if event.kind is EventKind.REJECTED:
        return "peer endpoint" in event.text or any(text in error for text in _ONLY_CLOSED)
    return event.kind is EventKind.WRITE_DENIED and error not in _DENIALS


def to_structured(entry: LogEntry) -> LogEntry:
    """Give a message of 3.4 the text and fields of later versions. Any other entry is returned as it is."""
    if entry.fields:
        return entry
    if raft := _RAFT.fullmatch(entry.text):
        return LogEntry(entry.level, raft[1], {"logger": "raft"})
    text = _PACKAGE.sub("", entry.text.rstrip())
    for message, pattern in _MESSAGES.items():
        if match := re.fullmatch(pattern, text):
            fields = {name.replace("_", "-"): _unescape(value) for name, value in match.groupdict().items()}
            return LogEntry(entry.level, message, fields)
    return entry


def _unescape(text: str) -> str:
    return re.sub(r'\\(["\\])', r"\1", text)
