"""Look for unfinished changes when a session ends, whether its task has succeeded or not.

The full search asks every host. So it runs only after a failed change, or a *trace*: a cheap sign, such as a learner.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ...engine.session.session import Session
from ...errors import Problem
from ...local.background import result_within, start_in_background
from ...values.codes import Coded
from .in_etcd import has_trace_in_etcd

SECONDS = 8.0
"""How long the end of a task waits for a host that hangs."""
ETCD_SECONDS = 1.0
"""How long the end of a task waits for `has_trace_in_etcd`, which has run since the task began."""


@contextmanager
def report_unfinished_after(session: Session) -> Iterator[None]:
    """After the block, report the unfinished changes to `session.ui`. After Ctrl-C, report nothing and ask no host."""
    report = session.ui.unfinished
    if report is None:  # the caller wants no such report
        yield
        return
    trace_in_etcd = start_in_background(has_trace_in_etcd, session)

    def report_changes(*, failed_half_way: bool) -> None:
        is_due = failed_half_way or _saw_traces(session) or result_within(ETCD_SECONDS, trace_in_etcd)
        report(_unfinished_in_time(session) if is_due else ())

    try:
        yield
    except Problem:
        report_changes(failed_half_way=session.journal is not None)  # only tasks that write have a journal
        raise
    report_changes(failed_half_way=False)


def _saw_traces(session: Session) -> bool:
    generation = session.certs.readable()
    if session.found_unfinished or session.records.unfinished or (generation and generation.rotation):
        return True
    if not session.contact.last_seen:
        return False
    from ...engine.rollout.traces import has_traces  # noqa: PLC0415 (only for a task that has observed the hosts)

    return has_traces(session.cluster, session.observer.last_seen)


def _unfinished_in_time(session: Session) -> list[Coded]:
    """List the unfinished changes, and never fail. If a host hangs, use the task's last observation."""
    from ...engine.rollout.traces import trace_paths  # noqa: PLC0415
    from .changes import last_lines  # noqa: PLC0415 (slow to load)

    paths = dict.fromkeys(session.fleet.hosts, trace_paths(session.cluster))
    with suppress(Problem):
        observed = result_within(SECONDS, start_in_background(session.observe, paths))
        state = observed or session.observer.last_seen
        changes = result_within(SECONDS, start_in_background(last_lines, session, state))
        if changes is not None:
            return changes
    session.ui.warn("the hosts could not be checked for unfinished changes: see `status`")
    return []
