"""Read elections and leadership transfers from etcd's log in the journals of all nodes."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode

JOURNAL = "journalctl --sync; journalctl -q -u etcd.service -o json --no-pager"
BECAME_LEADER = re.compile(r"\w+ became leader at term (\d+)")
TRANSFER_RECEIVED = re.compile(r"\w+ \[term (\d+)\] received MsgTimeoutNow from \w+ and starts an election")
STOPPED_AS_FOLLOWER = re.compile(r"skipped leadership transfer; local server is not leader")
"""What a follower logs when it stops."""


@dataclass(frozen=True)
class Elections:
    """The elections that the members have logged since some time."""

    terms: frozenset[int]
    """The terms in which a leader was elected."""
    transferred: frozenset[int]
    """The terms that began with a leadership transfer."""
    followers: tuple[str, ...]
    """A node's name for each time that it stopped as a follower."""

    @property
    def without_transfer(self) -> frozenset[int]:
        """The terms that began without a transfer, as happens when a busy machine misses heartbeats."""
        return self.terms - self.transferred


def elections(lab: Lab, since: float) -> Elections:
    entries = [(node.name, line) for node in lab.nodes for line in _lines(node, since)]
    terms = frozenset(int(match[1]) for _, line in entries if (match := BECAME_LEADER.match(line)))
    # A transfer is logged with the old term, and its election begins the next.
    transferred = frozenset(
        int(match[1]) + 1 for _, line in entries if (match := TRANSFER_RECEIVED.match(line))
    )
    followers = tuple(sorted(name for name, line in entries if STOPPED_AS_FOLLOWER.match(line)))
    return Elections(terms, terms & transferred, followers)


def _lines(node: LabNode, since: float) -> Iterator[str]:
    """Yield what etcd logged since then, without systemd's own lines."""
    for line in execute(node, JOURNAL).splitlines():
        entry = json.loads(line)
        message = entry["MESSAGE"]
        is_recent = int(entry["__REALTIME_TIMESTAMP"]) > since * 1e6
        is_from_etcd = isinstance(message, str) and message.startswith("{")
        if is_recent and is_from_etcd:
            yield str(json.loads(message)["msg"])
