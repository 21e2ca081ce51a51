"""Look for unfinished changes when a session ends, whether its task has succeeded or not."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ...errors import Interrupted, Problem
from ...local.background import result_within, started
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..session.session import Session
from .our_pause import has_our_pause
from .traces import has_traces, trace_paths

SECONDS = 10.0
"""A host that hangs delays the end of a task by no more than this."""
PAUSE_SECONDS = 1.0
"""The question for Patroni has had the whole task's time already."""


@contextmanager
def reporting_unfinished(session: Session) -> Iterator[None]:
    """Give `session.ui` what is unfinished after the block. After Ctrl-C, no host is asked any more."""
    report = session.ui.unfinished
    if report is None:
        yield
        return
    paused = started(has_our_pause, session)

    def look(*, failed_half_way: bool) -> None:
        if failed_half_way or _saw_traces(session) or result_within(PAUSE_SECONDS, paused):
            with suppress(Problem):  # the task's own result matters more
                report(result_within(SECONDS, started(_observe_unfinished, session)) or ())

    try:
        yield
    except Interrupted:
        raise
    except Problem:
        look(failed_half_way=session.journal is not None)
        raise
    look(failed_half_way=False)


def _saw_traces(session: Session) -> bool:
    held = session.certs.readable()
    last_seen = ClusterState(dict(session.contact.listening))
    return bool(
        session.found_unfinished or (held and held.rotation) or has_traces(session.cluster, last_seen)
    )


def _observe_unfinished(session: Session) -> list[Coded]:
    from .changes import unfinished_changes  # noqa: PLC0415 (slow to load)

    paths = dict.fromkeys(session.fleet.hosts, trace_paths(session.cluster))
    return unfinished_changes(session, session.observe(paths))
