"""Read the messages of etcd 3.4's default logger as if they were the JSON of its later versions. Pure."""

from __future__ import annotations

import re

from ...observed.member.log_entry import LogEntry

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
