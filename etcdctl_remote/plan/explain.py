"""Say why a start failed: the decisive lines of the journals, and what they mean."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from ..errors import Failed, Problem, TimedOut
from ..observed.disk import full
from ..observed.state import ClusterState
from ..remote import units
from ..remote.host import Command
from .causes import KNOWN, Cause
from .gates import silence

LINES = 400
"""How far back the journal is read: etcd logs about 60 lines until it is ready, and a panic adds 60."""
SHOWN = 2
"""Decisive lines shown for each node."""
GRAVE = ("fatal", "panic", "dpanic", "error")
ENDING = re.compile("use of closed network connection|http: Server closed|context canceled")
"""Errors that etcd logs at every normal stop."""


@dataclass(frozen=True)
class Line:
    """One entry of the journal: etcd's JSON taken apart, or plain text."""

    start: str
    """systemd's invocation id: which start of the unit it belongs to."""
    text: str
    level: str = ""
    fields: Mapping[str, object] = field(default_factory=dict)

    @property
    def tells(self) -> str:
        """The text that patterns are matched against: `msg: error` for etcd's JSON, else the whole line."""
        if not self.fields:
            return self.text
        parts = (self.fields.get("msg"), self.fields.get("error"), self.fields.get("reason"))
        return ": ".join(str(part) for part in parts if part)


def journal_command() -> Command:
    """Read etcd's latest log lines, with a short timeout in case the disk hangs."""
    return replace(units.journal(LINES), timeout=20.0)


def journal_lines(output: str) -> list[str]:
    """Split what `journal_command` printed; each line is one entry as JSON."""
    return [line for line in output.splitlines() if line.startswith("{")]


def explain(now: ClusterState, reason: str, journals: Mapping[str, Sequence[str]]) -> Problem:
    """Turn a condition that was not met into an error that says, node by node, why not and what helps."""
    hosts: dict[str, str] = {}
    fixes: dict[str, None] = {}
    for node in sorted({*journals, *now.unreachable}):
        room = full(now.hosts[node]) if node in now.hosts and not now.hosts[node].serving else ""
        told, fix = (
            (room, "follow the advice for each host above")
            if room
            else explain_node(node, journals.get(node, ()))
        )
        hosts[node] = told or silence(now, node) or "it is healthy"
        if fix:
            fixes[fix] = None
    failed = any(host.unit.active == "failed" for host in now.hosts.values())
    mend = "fix the error in etcd's log (`logs` shows all of it; settings are in the inventory), then run the task again"
    hint = "; ".join(fixes) or mend
    return (Failed if failed else TimedOut)(reason, hint, hosts)


def explain_node(node: str, journal: Iterable[str]) -> tuple[str, str]:
    """Return what one node's journal says about its last start, and the fix; both empty if it says nothing."""
    for lines in _starts(journal):
        known = _recognise(lines)
        if known:
            cause, told = known
            values = _values(cause, told, node)
            shown = "".join(f"\n      {_short(line)}" for line in told[-SHOWN:])
            return cause.means.format_map(values).rstrip(": ") + shown, cause.fix.format_map(values)
        grave = _distinct(line for line in lines if line.level in GRAVE and not ENDING.search(line.tells))
        if grave:
            return "etcd logged" + "".join(f"\n      {_short(line)}" for line in grave[-SHOWN:]), ""
    return "", ""


def _starts(journal: Iterable[str]) -> list[list[Line]]:
    """Group entries by start of the unit. Return the last start, and the one before if that failed.

    A unit in a restart loop may have only just started, so the start before has the answer. A start that
    ended with a clean stop is irrelevant. Lines of a process that exited before journald looked have no id;
    they are assigned by their position.
    """
    starts: dict[str, list[Line]] = {}
    start = ""
    for entry in journal:
        line = parse(entry)
        if line:
            start = line.start or start
            starts.setdefault(start, []).append(line)
    *before, last = starts.values() if starts else [[]]
    failed = [lines for lines in before[-1:] if any("Failed with result" in line.text for line in lines)]
    return [last, *failed]


def parse(entry: str) -> Line | None:
    """Read one journal entry; None if it carries no message."""
    try:
        said = json.loads(entry)
    except ValueError:
        return None
    message = said.get("MESSAGE")
    if isinstance(message, list):  # not UTF-8: journald gives it as numbers
        message = bytes(message).decode("utf-8", "replace")
    if not message:
        return None
    start = str(said.get("_SYSTEMD_INVOCATION_ID") or said.get("INVOCATION_ID") or "")
    if said.get("INVOCATION_ID"):  # in systemd's own lines, the other id is that of pid 1
        start = str(said["INVOCATION_ID"])
    try:
        fields = json.loads(message) if message.startswith("{") else {}
    except ValueError:
        fields = {}
    return Line(start, message, str(fields.get("level", "")), fields)


def _recognise(lines: Sequence[Line]) -> tuple[Cause, list[Line]] | None:
    """Find the most specific known cause and the distinct lines that show it."""
    decisive = [line for line in lines if line.level not in ("info", "debug")]
    for cause in KNOWN:
        told = _distinct(line for line in decisive if cause.pattern.search(line.tells))
        if told:
            return cause, told
    return None


def _distinct(lines: Iterable[Line]) -> list[Line]:
    """Drop repeated lines: Go prints a panic again after etcd has logged it."""
    return list({line.tells.removeprefix("panic: "): line for line in lines}.values())


class _Blank(dict[str, str]):
    """Leaves out what a pattern did not catch."""

    def __missing__(self, key: str) -> str:
        return ""


def _values(cause: Cause, told: Sequence[Line], node: str) -> _Blank:
    """Collect the pattern's groups: `peers` from all lines, the others from the last line that has them."""
    found = [match for line in told if (match := cause.pattern.search(line.tells))]
    values = _Blank(node=node)
    for match in found:
        for name, value in match.groupdict().items():
            if value:
                values[re.sub(r"\d$", "", name)] = value
    peers = dict.fromkeys(match["peers"] for match in found if "peers" in match.groupdict())
    if peers:
        values["peers"] = ", ".join(peers)
    return values


def _short(line: Line) -> str:
    """Show a line as a person reads it: level, message, and the fields that matter."""
    if not line.fields:
        return line.text[:300]
    more = ("remote-peer-id", "remote-addr", "ip-addresses", "dir", "path")
    extra = "".join(f" {key}={line.fields[key]}" for key in more if key in line.fields)
    return f"{line.level}: {line.tells}{extra}"[:400]
