"""Observe again, for a limited time, before a task refuses or acts on a state that may be temporary.

One late answer from a busy host, an election, or a start left by an earlier run must not be mistaken for a lost quorum,
another cluster's data, or a hung member. So a task that judges members observes with `observe_stable`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TypeVar

from ...errors import TimedOut
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan.step import Gate
from ..session.session import Session

SETTLE = 10.0
"""Seconds for an election that is under way: up to two election timeouts, and some more."""

SHORT_SETTLE = 3.0
"""The shorter wait of read-only tasks. One late answer from a busy host does not mean a hung member."""

INTERVAL = 0.3
"""Seconds between two looks."""


T = TypeVar("T")


def look_again(look: Callable[[], T], doubtful: Callable[[T], object], within: float | None = None) -> T:
    """Return the first answer that is not `doubtful`, or the last one after `within` seconds (default: `SETTLE`).

    A doubtful answer always gets a second look, even if it took all that time.
    """
    end = time.monotonic() + (SETTLE if within is None else within)
    answer = look()
    while doubtful(answer):
        time.sleep(INTERVAL)
        answer = look()
        if time.monotonic() > end:
            break
    return answer


def observe_stable(
    session: Session,
    paths: Mapping[str, Sequence[str]] | None = None,
    dials: Collection[str] = (),
    *,
    within: float | None = None,
) -> ClusterState:
    """Like `Session.observe`, but look again while the state may still change by itself."""
    node_count = len(session.cluster.nodes)
    return look_again(
        lambda: session.observe(paths, dials), lambda state: _may_still_change(state, node_count), within
    )


def wait_for_gate(look: Callable[[], ClusterState], gate: Gate, deadline: float, what: str) -> ClusterState:
    """Observe until a gate holds. After `deadline` seconds, raise TimedOut with `what` and the gate's reason."""
    state = look_again(look, gate, deadline)
    if reason := gate(state):
        raise TimedOut(
            f"{what}, but after {deadline:g} s: {reason}",
            "check with `health` that the members can reach each other, then run the task again to continue",
            rerun=True,
        )
    return state


def _may_still_change(state: ClusterState, node_count: int) -> bool:
    """Whether a leader, a log, an answer or a new process may appear at any moment.

    A member that lacks files is not waited for. Right after the others fail, the last member may still report its old
    leader.
    """
    if any(_is_in_first_start(host) or host.unit.ending for host in state.hosts.values()):
        return True
    running = sum(host.unit.running and not host.missing for host in state.hosts.values())
    awaited = [name for name in state.stalled if not state.hosts[name].missing]
    if state.has_quorum:
        return bool(awaited) or any(map(_tries_again, state.hosts.values()))
    doubtful = {name for name in state.uncertain if name in awaited and state.hosts[name].marker}
    return running >= quorum(node_count) or bool(doubtful)


def _is_in_first_start(host: HostState) -> bool:
    """Whether etcd runs and has not made its log yet: its database comes first."""
    return host.unit.running and host.data is not Data.MEMBER and host.marker is None


def _tries_again(host: HostState) -> bool:
    """Whether systemd is about to repeat a failed first start: if its cause is gone, the next try succeeds."""
    return host.unit.active == "activating" and host.data is Data.NO_LOG and host.marker is None
