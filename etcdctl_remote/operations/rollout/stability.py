"""Observe again while the state is still changing by itself: an election, a start, a restart, a first log.

A start left by an earlier run, or a host that has just booted, must not be mistaken for a lost quorum, another
cluster's data, or a hung member.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from ...errors import TimedOut
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan.step import Gate

SETTLE = 10.0
"""Seconds for an election that is under way: up to two election timeouts, and some more."""

SHORT_SETTLE = 3.0
"""The shorter wait of read-only tasks. One late answer from a busy host does not mean a hung member."""

INTERVAL = 0.3
"""Seconds between two looks."""


def settled(look: Callable[[], ClusterState], nodes: int, within: float | None = None) -> ClusterState:
    """Return an observation of `nodes` nodes once it is stable, or after `within` seconds (default: `SETTLE`)."""
    end = time.monotonic() + (within or SETTLE)
    while True:
        now = look()
        if time.monotonic() > end or not _moves(now, nodes):
            return now
        time.sleep(INTERVAL)


def awaited(look: Callable[[], ClusterState], gate: Gate, deadline: float, what: str) -> ClusterState:
    """Observe until a gate holds. After `deadline` seconds, raise TimedOut with the gate's last reason."""
    end = time.monotonic() + deadline
    while True:
        now = look()
        reason = gate(now)
        if reason is None:
            return now
        if time.monotonic() > end:
            raise TimedOut(
                f"{what}, but after {deadline:g} s: {reason}",
                "check with `health` that the members can reach each other, then run the task again to continue",
                rerun=True,
            )
        time.sleep(INTERVAL)


def _moves(now: ClusterState, nodes: int) -> bool:
    """Whether a leader, a log, an answer or a new process may appear at any moment.

    A member that is frozen or lacks files is not waited for. Right after the others fail, the last member may still report
    its old leader.
    """
    if any(_begins(host) or host.unit.ending for host in now.hosts.values()):
        return True
    running = sum(host.unit.running and not host.missing for host in now.hosts.values())
    waited = [name for name in now.stalled if not (now.hosts[name].missing or now.hosts[name].unit.frozen)]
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
