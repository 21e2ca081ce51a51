"""How a run continues an interrupted restore, recovery or undo.

A run that continues another leaves the old data where the first run put it. Once the new cluster has been in use, a run
starts afresh instead: the current data then has the newest writes, so it is the data that an undo must bring back.
A run is known by its `note` on the hosts. It is *switching* from that note until its new data serves.
"""

from collections.abc import Mapping
from dataclasses import replace

from ...engine.installation.interface import Installation
from ...engine.rollout.restore_state import MovedAside, RestoreNote, is_back, mixed_cluster_ids
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...observed.state import ClusterState, Data, quorum
from ...plan.step import Plan
from ..backups.surviving_logs import Survivor, read_logs, refuse_unread
from ..deploy.start_stop import start


def finish(session: Session, consent: Consent, note: RestoreNote) -> Plan:
    """Finish a run whose data is in place: start the members that are down. The parts of `ending.py` follow."""
    session.ui.tell(f"{note} has not finished. This run only finishes it, and keeps any writes since")
    return start(session, consent)


def is_in_place(session: Session, note: RestoreNote, state: ClusterState) -> bool:
    """Whether the data of this run serves or can start again, and clients may have written to it."""
    switched = {
        name: host
        for name, host in state.hosts.items()
        if host.data is Data.MEMBER
        and host.installed
        and host.marker
        and host.marker.cluster_id == note.cluster_id
    }
    if state.has_quorum:
        return not switched.keys().isdisjoint(state.serving or state.denied)  # one of them answers
    can_start = len(switched) >= quorum(len(state.hosts)) and not mixed_cluster_ids(session.cluster, state)
    return can_start and had_leader(session, replace(state, hosts=switched))


def had_leader(session: Session, state: ClusterState) -> bool:
    """Whether restored data has been in use."""
    return state.has_quorum or any(log.had_leader for log in read_logs(session, state).values())


def interrupted_run(installation: Installation, state: ClusterState) -> RestoreNote | None:
    """Return the note of the run to continue; None if this run is a new one."""
    stopped = installation.switching(state) and not state.has_quorum
    logs = read_logs(installation.session, state) if stopped else {}
    return note_to_continue(installation, state, logs)


def note_to_continue(
    installation: Installation, state: ClusterState, logs: Mapping[str, Survivor]
) -> RestoreNote | None:
    """Return the note of the run to continue; None if there is none, or if its new cluster has been in use.

    Without a quorum, the `logs` show whether that cluster has had a leader.
    """
    note = installation.switching(state)
    if note is None or is_back(note, state):
        return None
    moved_aside = installation.moved_aside(note, state)
    any_started_empty = any(old.started_empty for old in moved_aside.values())
    if mixed_cluster_ids(installation.cluster, state) or any_started_empty:  # the switch broke off
        return note
    was_used = any(state.has_quorum or (name in logs and logs[name].had_leader) for name in moved_aside)
    return None if was_used else note


def find_data_to_recover(
    installation: Installation, state: ClusterState
) -> tuple[RestoreNote | None, ClusterState]:
    """Return the interrupted run to continue, if any, and the state of the data that the recovery starts from.

    A continued run starts from the data that the interrupted run has moved aside. But if that run's new cluster had a
    leader, the data in place may have newer writes. Then this run starts afresh, with its own note: with the old note, a
    run after another interruption would go back to the older data.
    """
    note = interrupted_run(installation, state)
    if note is None:
        return None, state
    moved_aside = installation.moved_aside(note, state)
    old_state = with_old_data(state, note, moved_aside)
    # Only these hosts can have run the new cluster: they have a unit, and the new data has replaced the old.
    swapped = [
        name for name in state.installed if name in moved_aside and not moved_aside[name].started_empty
    ]
    swapped_state = state.among(swapped)
    logs = read_logs(installation.session, swapped_state)
    refuse_unread(swapped_state, logs)
    if any(log.had_leader for log in logs.values()):
        return None, state
    return note, old_state


def with_old_data(
    state: ClusterState, note: RestoreNote, moved_aside: Mapping[str, MovedAside]
) -> ClusterState:
    """Return the hosts as if their data directory were the one that was moved aside, where there is one."""
    hosts = dict(state.hosts)
    for name, old in moved_aside.items():
        host = hosts[name]
        if old.had_data and host.installed:
            wal = host.installed.wal and f"{host.installed.wal}/{note.aside}"  # stays empty if it has none
            config = replace(host.installed, data=f"{host.installed.data}/{note.aside}", wal=wal)
            hosts[name] = replace(host, data=Data.MEMBER, installed=config)
        else:
            hosts[name] = replace(host, data=Data.ABSENT)
    return replace(state, hosts=hosts)
