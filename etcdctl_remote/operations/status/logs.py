"""The units' journals of all nodes, as streams of entries. Only observes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping

from ... import untrusted
from ...desired.etcd.logs import only_files
from ...errors import at
from ...remote import units
from ...remote.host import Host
from ..session import Session
from .etcdctl import choose

Entry = tuple[int, str, str]
"""Microseconds since 1970 on the node's own clock, node, message."""
LATEST = 10**16 - 1
"""The latest accepted time, in the year 2286. Larger values may not fit a date."""


def streams(
    session: Session, *, node: str = "", lines: int = 100, follow: bool = False
) -> Mapping[str, Iterator[Entry]]:
    """Open the journal of one node, or of all that can be reached: the last `lines` of each."""
    first = choose(session, node)
    names = [first] if node else list(session.fleet.hosts)
    return {name: entries(session.fleet.hosts[name], lines, follow) for name in names}


def elsewhere(session: Session, names: Iterable[str]) -> Iterator[str]:
    """Name the nodes whose etcd logs only to files, and those files."""
    for name in names:
        if found := only_files(session.cluster.node(name).settings):
            yield f"{name}: etcd logs to {', '.join(found)} on that host (`log-outputs`), not to the journal"


def entries(host: Host, lines: int, follow: bool) -> Iterator[Entry]:
    """Read one node's journal, oldest first."""
    with at(host.name):
        for line in host.lines(units.journal(lines, follow=follow)):
            if entry := _entry(host.name, line):
                yield entry


def _entry(node: str, line: str) -> Entry | None:
    try:
        fields = json.loads(line)
        message = fields.get("MESSAGE") or ""
        text = bytes(message).decode("utf-8", "replace") if isinstance(message, list) else str(message)
        return untrusted.digits(str(fields["__REALTIME_TIMESTAMP"]), LATEST), node, text
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return None
