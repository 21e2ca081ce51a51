"""Find the members that something (such as kubelet) keeps stopping, though no task or boot did. Only observes."""

import re
from collections.abc import Mapping
from dataclasses import replace

from ... import scripts
from ...desired.layout import Layout
from ...engine.session.session import Session
from ...observed.state import ClusterState, HostState
from ...remote.host import Command, Host
from ...remote.lock import busy_file
from ...remote.runners import StaticPod
from ...values import untrusted
from ...values.finding import Finding
from . import log_events
from .log_events import Log
from .signal_rules import WINDOW, Kubelet, StopEvidence, told_to_stop

MINUTE = 60
HOUR = 60 * MINUTE
"""Seconds for which a crash is reported. `diagnose` looks back as far."""
RECENT_LOG = 11 * MINUTE
"""Seconds of log to read: enough for two starts of a crashing client, as kubelet waits up to five minutes before each."""
TASK_DELAY = 5.0
"""Seconds from the start of a task's command to the stop that it causes."""


def read_recent_logs(session: Session, state: ClusterState) -> dict[str, Log]:
    """Read the last `RECENT_LOG` seconds of each member's log, and more after a stop or a crash."""

    def read(observed: HostState) -> Log:
        seconds = WINDOW if _stopped_lately(observed) else RECENT_LOG
        if observed.unit.crashes and (observed.unit.age or 0) < HOUR:
            seconds = HOUR
        return log_events.read(
            session.fleet.hosts[observed.node], seconds, session.observer.placement(observed.node).runner
        )

    logs, _ = session.fleet.ask(state.hosts, read, "read etcd's log")
    return logs


def find_told_to_stop(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[Finding]:
    """Report the members that something keeps stopping. An etcd that has run for `WINDOW` seconds is left out."""
    suspects = {name: state.hosts[name] for name in logs if _stopped_lately(state.hosts[name])}
    findings, _ = session.fleet.ask(
        suspects, lambda host: _examine(session, host, logs[host.node]), "look for stop signals"
    )
    return list(filter(None, findings.values()))


def _stopped_lately(host: HostState) -> bool:
    return host.installed is not None and (not host.unit.running or (host.unit.age or 0) < WINDOW)


def _examine(session: Session, observed: HostState, log: Log) -> Finding | None:
    host = session.fleet.hosts[observed.node]
    runner = session.observer.placement(observed.node).runner
    evidence = StopEvidence(observed, runner, log)
    if isinstance(runner, StaticPod) and evidence.times(*log_events.SIGNALS):
        evidence = replace(evidence, kubelet=_read_kubelet(host))
    if told_to_stop(evidence) is None:  # a cheap first test, before the host is asked for its last task
        return None
    booted_at = 0.0 if observed.booted is None else observed.clock - observed.booted  # `booted` is an age
    return told_to_stop(replace(evidence, excused_until=max(booted_at, last_task(host) + TASK_DELAY)))


def last_task(host: Host) -> float:
    """Return when a task last began to write on a host, by that host's clock; 0 if none has since its boot."""
    files = (busy_file(Layout.LOCK),)
    read = Command(
        scripts.load("status/diagnose/last_task"),
        files,
        "read when a task last ran",
        writes=False,
        timeout=10,
    )
    return untrusted.seconds(host.run(read).text.strip()) or 0.0


def _read_kubelet(host: Host) -> Kubelet:
    read = Command(
        scripts.load("status/diagnose/kubelet"), (), "read kubelet's settings", writes=False, timeout=10
    )
    return parse_kubelet(host.run(read).text)


def parse_kubelet(text: str) -> Kubelet:
    """Read the output of `diagnose/kubelet.sh`."""
    restarts = re.search(r"^restarts=([0-9]{1,9})$", text, re.M)
    drivers = dict(re.findall(r"^(\w+)=(systemd|cgroupfs)$", text, re.M))
    return Kubelet(
        int(restarts[1]) if restarts else 0, drivers.get("kubelet", ""), drivers.get("containerd", "")
    )
