"""Test whether the members that answer reads also take writes. No key changes.

The test write is a request for the list of alarms. It goes through the log like any write, but needs no permission on a
key, and works under an alarm. It costs a log entry and a sync, so the gate's observations do not send it.
"""

import re
import time
from concurrent.futures import wait
from contextlib import suppress

from ... import scripts
from ...engine.session.session import Session
from ...errors import CommandFailed, Problem
from ...local.background import result_within, start_in_background
from ...observed.state import ClusterState
from ...plan.requests.choice import member_api
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.finding import Finding
from . import failed_writes
from .failed_writes import WAIT, WriteTimeouts

QUICK = 1.0
"""Seconds to wait for the test write over our open connection. Then the host sends another, and waits `WAIT` seconds."""
LOOK_AFTER = 2.0
"""Seconds without an answer, after which the members are observed to find the cause."""
_CUT_LOG = re.compile(r"[0-9a-f]{16}-[0-9a-f]{16}\.wal\.broken")  # etcd's copy of a log file that it has cut


def write_faults(session: Session, state: ClusterState) -> list[Finding]:
    """Send a test write through every member that serves reads, and explain those that time out."""
    if not state.has_quorum:
        return _faults_of_only_member(session, state)
    names = [name for name in session.fleet.hosts if name in state.serving and name in state.installed]
    trials = {name: start_in_background(_times_out, session, state, name) for name in names}
    if not wait(trials.values(), LOOK_AFTER).not_done:  # all have ended before a timeout was possible
        return []
    state_during = session.observe()
    waiting = {name for name, trial in trials.items() if not trial.done()}
    cut_logs = {name: _cut_log_of(session, name) for name, trial in trials.items() if trial.result()}
    return failed_writes.explain(session.cluster, WriteTimeouts(state, state_during, waiting, cut_logs))


def _faults_of_only_member(session: Session, state: ClusterState) -> list[Finding]:
    """If a cluster's only member is silent, see if etcd has cut its log. Among several, silence may be a lost quorum."""
    if len(state.up_but_not_serving) != 1 or state.voter_count(len(session.cluster.nodes)) != 1:
        return []
    (name,) = state.up_but_not_serving
    cut_log = _cut_log_of(session, name)
    if cut_log and failed_writes.waits_for_own_write(session.observer.examine(state).hosts[name]):
        return [failed_writes.silent_fault(name, cut_log)]
    return []


def _cut_log_of(session: Session, name: str) -> str:
    return find_cut_log(session.fleet.hosts[name], session.observer.placement(name).wal)


def find_cut_log(host: Host, directory: str) -> str:
    """Return the path under which etcd kept a log file that it has cut; empty if none is seen."""
    command = Command(scripts.load("status/cut_log"), (directory,), "list the log", writes=False, timeout=10)
    with suppress(Problem):
        if name := untrusted.matching(_CUT_LOG, host.run(command).text.strip()):
            return f"{directory}/{name}"
    return ""


def _times_out(session: Session, state: ClusterState, name: str) -> bool:
    """Whether no test write is answered in time. A refusal by etcd's auth or a lost host proves nothing."""
    host = session.fleet.hosts[name]
    direct = start_in_background(_answers_directly, session, host)
    if result_within(QUICK, direct):
        return False
    began = time.monotonic()
    try:
        member_api(host, state.installed[name].client, "test a write").pass_through_log(WAIT)
    except Problem as problem:
        late = isinstance(problem, CommandFailed) and time.monotonic() - began >= WAIT
        return late and not result_within(0, direct)  # unless the first write was answered meanwhile
    return False


def _answers_directly(session: Session, host: Host) -> bool:
    connections = session.contact.connections
    if connections is None:
        return False
    return connections.passes_through_log(host, *session.observer.client_listener(host.name))
