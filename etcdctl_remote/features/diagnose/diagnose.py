"""Find why a cluster is slow or down: read each host's counters twice, and its log, and apply `rules.py` to that."""

import math
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass, replace

from ... import scripts
from ...desired.etcd.logs import only_files
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...errors import error_text, message_without_host
from ...etcd.api.gateway import ERRORS, Gateway
from ...local.background import start_in_background
from ...observed.certificates.tls import HTTP1
from ...observed.connectivity.attempt import open_tunnel
from ...observed.data.wal_size import WalSize, measure
from ...observed.member import metrics
from ...observed.state import ClusterState, HostState
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.groups import grouped
from ..status import log_events
from ..status.log_events import Log
from ..status.stop_signals import find_told_to_stop, read_recent_logs
from ..status.write_trial import write_faults
from .evidence import Evidence, MemberEvidence, Samples
from .outages import with_outages, with_stop_signals
from .rules import FoundCause, causes
from .timeline import Moment, timeline

SAMPLE_SECONDS = 4  # seconds between the two samples
DEADLINE = 10.0
"""Seconds for all answers. What comes later is reported as not seen."""
SKEW = 2.0
"""Seconds by which a host's clock must differ from ours before the times in its log are corrected."""
_METRICS: dict[str, tuple[str, ...]] = {
    "sync_seconds": ("etcd_disk_wal_fsync_duration_seconds_sum",),
    "syncs": ("etcd_disk_wal_fsync_duration_seconds_count",),
    "logins": ("grpc_server_started_total", 'grpc_method="Authenticate"'),
    "requests": ("grpc_server_started_total", 'grpc_service="etcdserverpb.KV"'),
    "watches": ("etcd_debugging_mvcc_watcher_total",),
    "streams": ("etcd_debugging_mvcc_watch_stream_total",),
    "database": ("etcd_mvcc_db_total_size_in_bytes",),
    "cpu": ("process_cpu_seconds_total",),
    "memory": ("process_resident_memory_bytes",),
}


@dataclass(frozen=True)
class Findings:
    """The causes with their evidence, and the gaps in that evidence."""

    evidence: Evidence
    timeline: tuple[Moment, ...]
    causes: tuple[FoundCause, ...]
    gaps: tuple[str, ...]
    down: tuple[str, ...]
    """The nodes on which etcd does not run."""


def diagnose(session: Session, since: int) -> Findings:
    """Look at the last `since` seconds. A member that does not answer delays no other."""
    session.require_a_host()
    hosts = session.fleet.hosts
    deadline = time.monotonic() + DEADLINE
    gaps = [f"{name}: {message_without_host(name, problem)}" for name, problem in session.unreachable.items()]

    def read_all[T](subject: str, read: Callable[[Host], T]) -> dict[str, tuple[str, Future[T]]]:
        return {name: (f"{name}: {subject}", start_in_background(read, host)) for name, host in hosts.items()}

    def await_result[T](subject: str, future: Future[T], otherwise: T) -> T:
        """Wait until the deadline. A failure is noted in `gaps`; `subject` is like `node1: etcd's log`."""
        try:
            return future.result(max(0.0, deadline - time.monotonic()))
        except ERRORS as error:
            gaps.append(f"{subject}: {error_text(subject.partition(':')[0], error)}")
            return otherwise

    observing: Future[ClusterState | None] = start_in_background(
        lambda: session.observer.examine(observe_stable(session, within=SHORT_SETTLE))
    )
    session.ui.tell(f"measuring for {SAMPLE_SECONDS} s")
    placement = session.observer.placement
    counters = read_all("the host's counters", lambda host: _sample_hosts(session, host))
    metric_samples = read_all("etcd's metrics", lambda host: _sample_metrics(session, host))
    logs = read_all("etcd's log", lambda host: log_events.read(host, since, placement(host.name).runner))
    wals = read_all("the size of its write-ahead log", lambda host: measure(placement(host.name).wal, host))

    state = await_result("the members' state", observing, otherwise=None) or _last_seen(session)
    finding_signals = start_in_background(
        lambda: find_told_to_stop(session, state, read_recent_logs(session, state))
    )
    down = tuple(name for name, observed in state.hosts.items() if not observed.unit.running)
    members = tuple(
        _member(
            state.hosts.get(name, HostState(name)),
            await_result(*counters[name], Samples()),
            Samples() if name in down else await_result(*metric_samples[name], Samples()),
            await_result(*logs[name], Log(complete_since=math.inf)),  # no part of it was read
            WalSize() if name in down else await_result(*wals[name], WalSize()),
        )
        for name in hosts
    )
    evidence = Evidence(session.cluster, members, time.time() - since, time.time())
    gaps += _grouped_gaps(evidence, down)
    # Only after the samples, which would otherwise measure the test writes.
    no_writes = [
        FoundCause("a member that takes no writes", replace(fault, fix=fault.fix.without("diagnose")))
        for fault in write_faults(session, state)
    ]
    found_causes = with_outages(session.cluster, state, [*no_writes, *causes(evidence)])
    told_to_stop = await_result("the signals that etcd received", finding_signals, otherwise=[])
    found_causes = with_stop_signals(found_causes, told_to_stop)
    return Findings(evidence, tuple(timeline(evidence)), tuple(found_causes), tuple(gaps), down)


def _sample_hosts(session: Session, host: Host) -> Samples:
    ports = session.cluster.ports
    pid = session.observer.placement(host.name).pid
    args = tuple(map(str, (SAMPLE_SECONDS, ports.peer, ports.client, pid)))
    command = Command(scripts.load("diagnose/sample"), args, "read counters", writes=False, timeout=DEADLINE)
    return Samples.parse(untrusted.unpack_text(host.run(command).stdout))


def _sample_metrics(session: Session, host: Host) -> Samples:
    listener = session.observer.metrics_listener(host.name)
    context = None if listener.plain else session.observer.tls_context(host.name, HTTP1)
    with closing(open_tunnel(host, listener.address, listener.port)) as tunnel:
        member = Gateway(tunnel, context, listener.address, SAMPLE_SECONDS)
        first = _metrics(member.get("/metrics"))
        time.sleep(SAMPLE_SECONDS)
        return Samples(first, _metrics(member.get("/metrics")))


def _metrics(page: str) -> dict[str, float]:
    """Read the metrics that the rules need. `uptime` is the time of this reading, by which `Samples.rate` divides."""
    return {"uptime": time.monotonic()} | {
        name: metrics.total(page, *series) for name, series in _METRICS.items()
    }


def _last_seen(session: Session) -> ClusterState:
    """Return the answers that have arrived so far, for when a slow host holds up the observation."""
    hosts = dict(session.contact.last_seen)
    late = {name: "no answer in time" for name in session.fleet.hosts if name not in hosts}
    state = session.observer.cluster_state(hosts, failed={}, began=0.0)
    return replace(state, unreachable={**late, **state.unreachable})


def _member(observed: HostState, host: Samples, measured: Samples, log: Log, wal: WalSize) -> MemberEvidence:
    skew = observed.clock - observed.asked_at
    if observed.clock and abs(skew) > SKEW:
        log = replace(log, events=tuple(replace(event, at=event.at - skew) for event in log.events))
    id = observed.member_id or (observed.marker.member_id if observed.marker else None)
    booted_at = None if observed.booted is None else observed.asked_at - observed.booted
    return MemberEvidence(
        node=observed.node,
        id=f"{id:x}" if id else "?",
        host=host,
        metrics=measured,
        log=log,
        booted_at=booted_at,
        frozen=bool(observed.unit.frozen),
        wal=wal,
    )


def _grouped_gaps(evidence: Evidence, down: tuple[str, ...]) -> list[str]:
    """List each gap in the evidence once, with the nodes that have it. The nodes that are `down` are left out."""
    running = (member for member in evidence.members if member.node not in down)
    nodes_by_gap = grouped((gap, member.node) for member in running for gap in _gaps(evidence, member))
    return [f"{' '.join(nodes)}: {gap}" for gap, nodes in nodes_by_gap.items()]


def _gaps(evidence: Evidence, member: MemberEvidence) -> Iterator[str]:
    settings = evidence.cluster.node(member.node).settings
    host = member.host
    if only_files(settings):
        yield "etcd's log: it is read only from the journal, and `log-outputs` names only files"
    elif member.log.complete_since == math.inf:
        yield "etcd's log: `journalctl` gave no line in time"
    elif read_from := member.log.complete_since:  # 0 if the log is complete
        yield f"etcd's log is long: all of it was read only for the last {evidence.now - read_from:.0f} s"
    if host.first and not host["uptime"]:  # `host[...]` reads the second sample
        yield "the host's counters: the second sample is missing"
    elif host["uptime"] and len(evidence.members) > 1 and not any(host.items("peer.rtt")):
        yield "its links: `ss` is missing, or it has no connection to a peer"
    if member.metrics.second and not member.metrics.rise("syncs"):
        yield "the speed of the disk now: nothing was written"
