"""The units' journals of all nodes, as streams of entries. Only observes."""

import json
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from ...desired.etcd.logs import only_files
from ...engine.session.session import Session
from ...errors import attribute_to_host
from ...observed.member.log_entry import LogEntry
from ...observed.member.log_secrets import without_secrets
from ...remote.host import Host
from ...remote.runners import OUR_UNIT, Runner
from ...values import untrusted
from .etcdctl import choose

Entry = tuple[int, str, str]
"""Microseconds since 1970 on the node's own clock, node, message."""
MAX_TIMESTAMP = 10**16 - 1
"""The latest accepted time, in the year 2286. Larger values may not fit a date."""
SEARCHED_LINES = 20_000
"""How many of a journal's last lines are searched for those of the wanted `level`."""


@dataclass(frozen=True)
class LogFilter:
    lines: int = 100
    """How many of the last matching lines are shown."""
    follow: bool = False
    level: str = ""  # the least severity that is shown; empty for all
    since: int = 0
    """How many seconds to look back; 0 for no limit."""


def streams(session: Session, log_filter: LogFilter, node: str = "") -> Mapping[str, Iterator[Entry]]:
    """Open the journal of one node, or of all that can be reached."""
    first = choose(session, node)  # also raises if no host can be reached
    names = [first] if node else list(session.fleet.hosts)
    return {
        name: entries(session.fleet.hosts[name], log_filter, session.observer.placement(name).runner)
        for name in names
    }


def log_file_notes(session: Session, names: Iterable[str]) -> Iterator[str]:
    """Name the nodes whose etcd logs only to files, and those files."""
    for name in names:
        if files := only_files(session.cluster.node(name).settings):
            yield f"{name}: etcd logs to {', '.join(files)} on that host (`log-outputs`), not to the journal"


def entries(host: Host, log_filter: LogFilter, runner: Runner = OUR_UNIT) -> Iterator[Entry]:
    """Read one node's journal, oldest first."""
    searching = bool(log_filter.level) and not log_filter.follow
    lines = max(log_filter.lines, SEARCHED_LINES) if searching else log_filter.lines
    with attribute_to_host(host.name):
        log = runner.log(host, lines, follow=log_filter.follow, since=log_filter.since)
        matching = (entry for line in log if (entry := _entry(host.name, line)))
        if log_filter.level:
            matching = (
                (at, node, text)
                for at, node, text in matching
                if LogEntry.read(text).reaches(log_filter.level)
            )
        yield from deque(matching, maxlen=log_filter.lines) if searching else matching  # only the last ones


def _entry(node: str, line: str) -> Entry | None:
    try:
        fields = json.loads(line)
        message = fields.get("MESSAGE") or ""
        # journalctl writes a message that is not plain text as a list of bytes.
        text = bytes(message).decode("utf-8", "replace") if isinstance(message, list) else str(message)
        timestamp = untrusted.digits(str(fields["__REALTIME_TIMESTAMP"]), MAX_TIMESTAMP)
        return timestamp, node, without_secrets(text)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return None
