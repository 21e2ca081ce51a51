"""Observe again, for a limited time, before a task refuses or acts on a state that may be temporary.

One late answer from a busy host, an election, or a start left by an earlier run must not be mistaken for a lost quorum,
another cluster's data, or a hung member. So a task that judges members observes with `observe_stable`.
"""

import time
from collections.abc import Callable, Collection, Mapping, Sequence

from ...observed.diagnosis.member_lists import lists_differ
from ...observed.diagnosis.other_clusters import describe_other_data
from ...observed.state import ClusterState, Data, HostState, quorum
from ..session.session import Session

SETTLE = 10.0
"""Seconds for an election that is under way: up to two election timeouts, and some more."""

SHORT_SETTLE = 3.0
"""The shorter wait of read-only tasks. One late answer from a busy host does not mean a hung member."""

INTERVAL = 0.3
"""Seconds between two observations."""


def look_again[T](
    look: Callable[[], T],
    doubt: Callable[[T], object],
    tell: Callable[[str], None],
    within: float | None = None,
) -> T:
    """Return the first answer without a `doubt`, or the last one after `within` seconds (default: `SETTLE`).

    A doubtful answer always gets a second look, even if it took all that time. If the doubt remains after that,
    the operator is told why we wait. `doubt` returns that reason, or nothing.
    """
    seconds = SETTLE if within is None else within
    end = time.monotonic() + seconds
    answer = look()
    looks = 1
    while reason := doubt(answer):
        if looks == 2:
            tell(f"waiting up to {seconds:g} s: {reason}")
        time.sleep(INTERVAL)
        answer = look()
        looks += 1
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
        lambda: session.observe(paths, dials),
        lambda state: _why_unstable(state, node_count),
        session.ui.tell,
        within,
    )


def _why_unstable(state: ClusterState, node_count: int) -> str:
    """Say why the state may change at any moment, as during a start or an election; empty if it is stable.

    A member that lacks files, or has another cluster's data, is not waited for. Without a quorum, an `uncertain` member
    is: it was ready once, and right after the others fail it may still report its old leader.
    """
    if changing := [name for name, host in state.hosts.items() if _starts_or_stops(host, state)]:
        return f"etcd is starting or stopping on {', '.join(changing)}"
    if lists_differ(state):
        return "the members have different member lists"
    running_count = sum(host.unit.running and not host.missing_files for host in state.hosts.values())
    # A stalled member is a voter that runs, but serves no reads.
    awaited = [name for name in state.up_but_not_serving if not state.hosts[name].missing_files]
    if not state.has_quorum:
        if running_count >= quorum(node_count):
            return "enough members run, but they have no quorum yet"
        awaited = [name for name in awaited if name in state.uncertain and state.hosts[name].marker]
    awaited = [name for name in awaited if not describe_other_data(state, state.hosts[name])]
    return f"etcd runs on {', '.join(awaited)}, but does not serve yet" if awaited else ""


def _starts_or_stops(host: HostState, state: ClusterState) -> bool:
    return _is_in_first_start(host) or host.unit.ending or (state.has_quorum and _retries_first_start(host))


def _is_in_first_start(host: HostState) -> bool:
    """Whether etcd runs but has no log yet. At its first start, it creates the database before the log."""
    return host.unit.running and host.data is not Data.MEMBER and host.marker is None


def _retries_first_start(host: HostState) -> bool:
    """Whether systemd is about to repeat a failed first start: if its cause is gone, the next try succeeds."""
    return host.unit.active == "activating" and host.data is Data.NO_LOG and host.marker is None
