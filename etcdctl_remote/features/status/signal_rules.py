"""Recognise from its log that something keeps telling etcd to stop, and say where to look for the sender. Pure.

People and our own tasks stop etcd too. So a stop through systemd, kubelet or a container engine counts only after our
last task on that host, and only if it repeats (a *loop*). A signal straight to a unit's process is never from our tasks.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

from ...observed.state import HostState
from ...remote.runners import Runner, StaticPod, Unit
from ...values.finding import Finding, Layer
from ...values.fix import Fix, by_hand, on_host, steps
from ...values.quantities import pluralize, seconds
from .log_events import SIGNALS, EventKind, Log

WINDOW = 1200
"""Seconds of the log that are read. kubelet waits up to five minutes before each start."""
SAME_STOP = 2.0
"""Seconds by which systemd's and etcd's lines about one stop may lie apart."""
STOPS_IN_A_LOOP = 6
"""This many stops count as a loop, even at irregular intervals."""
_ENDED_BY_SIGNAL = ("status=143", "status=15/TERM", "status=130", "status=2/INT")  # SIGTERM, SIGINT


@dataclass(frozen=True)
class Kubelet:
    """How often kubelet has restarted etcd, and the cgroup drivers of kubelet and containerd; empty if unknown."""

    restarts: int = 0
    driver: str = ""
    containerd_driver: str = ""


@dataclass(frozen=True)
class StopEvidence:
    """What is known about the stops of one member. All times are by its host's clock."""

    host: HostState
    runner: Runner
    log: Log
    excused_until: float = 0.0
    """The time before which a stop may come from a task of ours, or from a reboot."""
    kubelet: Kubelet = Kubelet()

    def times(self, *kinds: EventKind) -> list[float]:
        return [event.at for event in self.log.of(*kinds) if event.at > self.excused_until]


def _stopped(evidence: StopEvidence, symptom: str, *fix: Fix | str) -> Finding:
    return Finding("told-to-stop", symptom, steps(*fix), layer=Layer.WRITES).of(evidence.host.node)


def told_to_stop(evidence: StopEvidence) -> Finding | None:
    """Say what keeps stopping the member; None if nothing does, or if the stops have ended."""
    runner = evidence.runner
    if isinstance(runner, StaticPod):
        return _by_kubelet(evidence, runner)
    if isinstance(runner, Unit):
        suspects = (
            f"a cron job, timer or configuration manager that restarts {runner}, or a unit that it depends on"
        )
        return _by_signal(evidence) or _in_loop(evidence, [EventKind.STOPPING], suspects, ", through systemd")
    return _in_loop(evidence, SIGNALS, f"a health check, cron job or timer that restarts {runner}")


def _by_signal(evidence: StopEvidence) -> Finding | None:
    """Find signals that were sent to etcd directly.

    One is enough if it explains why etcd is down: with `Restart=on-failure`, systemd does not start etcd again.
    """
    stops = list(_direct_signals(evidence.log))
    if not stops or _crashed_or_stopped_since(evidence.log, stops[-1]):
        return None
    if evidence.host.unit.running and not _stops_continue(evidence.host, stops):
        return None
    last_but_one = min(stops[-2:])  # the only stop, if there is just one
    if any(event.at >= last_but_one for event in evidence.log.of(EventKind.TIMED_OUT)):
        return _by_timeout(evidence, stops)
    return _stopped(
        evidence,
        f"{_how_often(evidence.host, stops)}, by a signal that did not come from systemctl",
        f"look on {evidence.host.node} for a cron job, timer or watchdog that kills etcd",
        _advise_journal(evidence, stops[-1]),
    )


def _by_timeout(evidence: StopEvidence, stops: Sequence[float]) -> Finding | None:
    """Report stops after a timeout, but only for a healthy member. For an unhealthy one, `status` quotes systemd anyway."""
    if not evidence.host.health.ok:
        return None
    return _stopped(
        evidence,
        f"{_how_often(evidence.host, stops)}, by systemd after a timeout",
        f"check Type, TimeoutStartSec and RuntimeMaxSec in {evidence.runner}",
    )


def _in_loop(
    evidence: StopEvidence, kinds: Sequence[EventKind], suspects: str, way: str = ""
) -> Finding | None:
    stops = evidence.times(*kinds)
    if not (_is_loop(stops) and _stops_continue(evidence.host, stops)):
        return None
    look = f"look on {evidence.host.node} for {suspects}"
    return _stopped(
        evidence, f"{_how_often(evidence.host, stops)}{way}", look, _advise_journal(evidence, stops[-1])
    )


def _by_kubelet(evidence: StopEvidence, pod: StaticPod) -> Finding | None:
    """kubelet deletes all but the last logs. So a loop shows as a short run that a signal ended, after other restarts."""
    stops = evidence.times(*SIGNALS)
    restarts = evidence.kubelet.restarts
    if pod.stopped or not stops or restarts < 2:
        return None
    starts = evidence.times(EventKind.SERVER_STARTS)
    starts_before_stop = [at for at in starts if at < stops[-1]]
    running = evidence.host.unit.running
    # There is no loop to show if the stopped run's start is unknown, or if a later run has ended without a signal.
    if not starts_before_stop or (not running and starts[-1] > stops[-1]):
        return None
    if running and not _stops_continue(evidence.host, (starts_before_stop[-1], stops[-1])):
        return None
    return _stopped(
        evidence,
        f"was told to stop {pluralize(len(stops), 'time')} in the logs that kubelet has kept, last after running for "
        f"{seconds(stops[-1] - starts_before_stop[-1])}, and was restarted {restarts} times",
        _advise_drivers(evidence),
        _advise_probe(pod),
        _advise_journal(evidence, stops[-1]),
    )


def _advise_drivers(evidence: StopEvidence) -> Fix:
    kubelet = evidence.kubelet
    if not (kubelet.driver and kubelet.containerd_driver):
        return by_hand("check that kubelet and the container runtime have the same cgroup driver")
    if kubelet.driver == kubelet.containerd_driver:
        return by_hand(
            f"leave the cgroup driver: kubelet and containerd are both set to {kubelet.driver}, as they must be"
        )
    setting = "true" if kubelet.driver == "systemd" else "false"
    edit = by_hand(
        f"set SystemdCgroup = {setting} among runc's options in /etc/containerd/config.toml, because the cgroup drivers "
        f"differ, which makes kubelet stop pods: kubelet is set to {kubelet.driver}, "
        f"and containerd to {kubelet.containerd_driver}"
    )
    return edit.then(on_host(evidence.host.node, "sudo systemctl restart containerd kubelet"))


def _advise_probe(pod: StaticPod) -> str:
    if not pod.probes:
        return f"note that {pod.manifest} has no probe that would stop etcd"
    return f"check {' and '.join(pod.probes)}: kubelet stops etcd when a probe in {pod.manifest} fails"


def _advise_journal(evidence: StopEvidence, at: float) -> Fix:
    line = f"sudo journalctl --since @{at - 5:.0f} --until @{at + 1:.0f}"
    return on_host(evidence.host.node, line, "see").which("shows what ran before the last stop")


def _direct_signals(log: Log) -> Iterator[float]:
    """Yield the time of each signal for which systemd has logged no "Stopping" since the previous signal."""
    announced = [event.at for event in log.of(EventKind.STOPPING)]
    for previous, at in pairwise((-math.inf, *(event.at for event in log.of(*SIGNALS)))):
        earliest = min(previous + SAME_STOP, at - SAME_STOP)  # skip the previous signal's own "Stopping"
        if not any(earliest < announcement <= at + SAME_STOP for announcement in announced):
            yield at


def _crashed_or_stopped_since(log: Log, after: float) -> bool:
    later = (event for event in log.of(EventKind.EXITED, EventKind.STOPPING) if event.at > after)
    by_signal = (any(status in event.text for status in _ENDED_BY_SIGNAL) for event in later)
    return not all(by_signal)


def _is_loop(stops: Sequence[float]) -> bool:
    """Whether the stops are many, or regular. A person restarts etcd a few times too, but not at equal intervals."""
    if len(stops) < 3:
        return False
    first, second, third = stops[-3:]
    return len(stops) >= STOPS_IN_A_LOOP or math.isclose(second - first, third - second, rel_tol=0.1)


def _stops_continue(host: HostState, moments: Sequence[float]) -> bool:
    """Whether the stops continue. They count as ended once etcd was left alone for twice their recent interval."""
    intervals = [later - earlier for earlier, later in pairwise(moments[-3:])]
    calm = host.clock - moments[-1]
    if host.unit.running and host.unit.age is not None:
        calm = min(calm, host.unit.age)
    return bool(intervals) and calm < 2 * max(intervals)


def _how_often(host: HostState, stops: Sequence[float]) -> str:
    span = seconds(max(host.clock, stops[-1]) - stops[0])
    return f"was told to stop {pluralize(len(stops), 'time')} in the last {span}"
