"""Look again while what is seen changes by itself: an election, a start, a restart, a first log.

A start or restart that a former run left behind, or a host that just booted, is neither a lost
quorum nor foreign data, nor a member that hangs.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from ...errors import TimedOut
from ...observed.data_loss import silent
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan.step import Gate

SETTLE = 10.0
"""Seconds for an election that is under way: up to two election timeouts, and some more."""

GLANCE = 3.0
"""Seconds for who only asks how things are: one late answer of a busy host is no member that hangs."""

INTERVAL = 0.3
"""Seconds between two looks."""


def settled(look: Callable[[], ClusterState], nodes: int, within: float | None = None) -> ClusterState:
    """Return what is seen of `nodes` nodes once it stands still, or after so many seconds: `SETTLE`."""
    end = time.monotonic() + (within or SETTLE)
    while True:
        now = look()
        if time.monotonic() > end or not _moves(now, nodes):
            return now
        time.sleep(INTERVAL)


def awaited(look: Callable[[], ClusterState], gate: Gate, deadline: float, what: str) -> ClusterState:
    """Look until a gate holds; TimedOut with its last reason where it does not within so many seconds."""
    end = time.monotonic() + deadline
    while True:
        now = look()
        reason = gate(now)
        if reason is None:
            return now
        if time.monotonic() > end:
            raise TimedOut(
                f"{what}, but within {deadline:g} s: {reason}",
                "`health` says whether all can reach each other; then run the task again: it goes on from here",
                rerun=True,
            )
        time.sleep(INTERVAL)


def _moves(now: ClusterState, nodes: int) -> bool:
    """Whether a leader, a log, an answer or another process may come any moment; whoever lacks the means gives none.

    Right after the others fell, a member alone may still name the leader that it had.
    """
    if any(_begins(host) or host.unit.ending for host in now.hosts.values()):
        return True
    running = sum(host.unit.running and not host.missing for host in now.hosts.values())
    waited = [name for name in silent(now) if not now.hosts[name].missing]
    if now.has_quorum:
        return bool(waited) or any(map(_tries_again, now.hosts.values()))
    doubtful = {name for name in now.uncertain if name in waited and now.hosts[name].marker}
    return running >= quorum(nodes) or bool(doubtful)


def _begins(host: HostState) -> bool:
    """Whether etcd runs and has not made its log yet: its database comes first."""
    return host.unit.running and host.data is not Data.MEMBER and host.marker is None


def _tries_again(host: HostState) -> bool:
    """Whether systemd is about to repeat a failed first start: if its cause is gone, the next try succeeds."""
    return host.unit.active == "activating" and host.data is Data.NO_LOG and host.marker is None
