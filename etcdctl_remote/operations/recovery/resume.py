"""How a run continues an interrupted restore, recovery or undo.

It keeps the old data where the first run put it. That is wrong once the new cluster has been in use: then the current
data has the newest writes, and counts as the old data.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from ...desired.inventory.model import ClusterSpec
from ...observed.state import ClusterState, Data
from ...plan.step import Plan
from ...plan.steps.data import ASIDE
from ..backups.surviving_logs import Survivor, read_logs, refuse_unread
from ..consent import Consent
from ..deploy.start_stop import start
from ..rollout.restore_state import MovedAside, RestoreNote, is_back, mixed, moved_aside, unfinished
from ..session import Session

IN_USE = timedelta(hours=1)
"""A cluster that is up this long after its restore started is in use, even if the note says unfinished."""


def finish(session: Session, consent: Consent) -> Plan:
    """Finish a run whose data is in place: start the members that are down, and close the note."""
    return start(session, consent)


def interrupted_run(session: Session, now: ClusterState) -> RestoreNote | None:
    """Return the note of the run to continue; None if this run is a new one."""
    stopped = unfinished(session.cluster, now) and not now.has_quorum
    logs = read_logs(session, now) if stopped else {}
    return to_continue(session.cluster, now, logs, datetime.now(UTC))


def to_continue(
    cluster: ClusterSpec, now: ClusterState, logs: Mapping[str, Survivor], at: datetime
) -> RestoreNote | None:
    """Decide `interrupted_run` from the running cluster, or from the logs if there is no quorum."""
    note = unfinished(cluster, now)
    if note is None or is_back(note, now):
        return None
    if mixed(cluster, now):
        return note
    late = note.began + IN_USE
    if now.has_quorum:
        used = at >= late or note.task != "restore"
    else:
        used = at >= late and any(log.had_leader and log.written > late for log in logs.values())
    return None if used else note


def data_to_recover(session: Session, now: ClusterState) -> tuple[RestoreNote | None, ClusterState]:
    """Return the run to continue, and the hosts with the data that it found.

    If its new cluster had a leader, the data in place may have newer writes. Then this run is a new one: under the old
    stamp, a run after another interruption would go back to the older data.
    """
    note = interrupted_run(session, now)
    if note is None:
        return None, now
    before = with_old_data(now, note, moved_aside(session.cluster, note, session.observe))
    # A host without a unit cannot have started its new member.
    swapped = {name: now.hosts[name] for name in now.installed if now.hosts[name] != before.hosts[name]}
    logs = read_logs(session, replace(now, hosts=swapped))
    refuse_unread(replace(now, hosts=swapped), logs)
    return (None, now) if any(log.had_leader for log in logs.values()) else (note, before)


def with_old_data(now: ClusterState, note: RestoreNote, kept: Mapping[str, MovedAside]) -> ClusterState:
    """Return the hosts as if their data directory were the one that was moved aside, where there is one."""
    hosts, place = dict(now.hosts), f"{ASIDE}.{note.stamp}"
    for name, old in kept.items():
        host = hosts[name]
        if old.member and host.installed:
            wal = host.installed.wal and f"{host.installed.wal}/{place}"
            config = replace(host.installed, data=f"{host.installed.data}/{place}", wal=wal)
            hosts[name] = replace(host, data=Data.MEMBER, installed=config)
        else:
            hosts[name] = replace(host, data=Data.ABSENT)
    return replace(now, hosts=hosts)
