"""The causes of a slow cluster: one function each, and one table. Pure.

A rule looks at one member, and yields a `Sign` only from numbers that show the cause itself. A symptom is not enough:
etcd blames the disk for every late heartbeat. The counters in `member.host` come from `diagnose/scripts/sample.sh`, and
are read twice: `host[name]` is the second value, `rise` its growth, `rate` that per second, and `ratio` that of two rises.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import product

from ...desired.inventory.abilities import is_managed
from ...engine.preflight import latency
from ...observed.data import wal_size
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...values import untrusted
from ...values.finding import Finding
from ...values.fix import Fix, see, steps
from ...values.quantities import pluralize, seconds, size
from ..status import rejections as rejected_clients
from ..status.log_events import SLOW, EventKind, LogEvent
from .evidence import Evidence, MemberEvidence, far_end
from .links import MeasuredLink, absences, blamed_links, has_logged

SAME_TIME = 30.0  # seconds within which two signs on one host may have one cause
_MIB = 1 << 20
_RANGE = re.compile(r'key:"((?:[^"\\]|\\.)*)" +range_end:')  # `key:"/pods/" range_end:` in a logged request
_RESPONSE = re.compile(r"range_response_count:([0-9]{1,12}) size:([0-9]{1,15})")


@dataclass(frozen=True)
class Sign:
    """The numbers that show a cause, and what helps."""

    numbers: str
    help: Fix | str
    ended_at: float | None = None  # when the cause was last seen; None if it still lasts


def cpu_limit(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    host = member.host
    slow = member.log.of(*SLOW)
    if not (host["cpu.cfs_quota_us"] and host["cpu.cfs_period_us"]):
        return
    limit = f"its limit is {host['cpu.cfs_quota_us'] / host['cpu.cfs_period_us']:.0%} of a core"
    help = wording_of(evidence.cluster).say(Remedy.RAISE_CPU_LIMIT)
    if host.rise("nr_throttled") >= 5 and host.ratio("nr_throttled", "nr_periods") >= 0.25:
        periods = f"{host.rise('nr_throttled'):.0f} of {host.rise('nr_periods'):.0f} periods"
        yield Sign(f"etcd was throttled in {periods}; {limit}", help)
    elif slow and host["nr_throttled"] >= max(100, 0.1 * host["nr_periods"]):
        periods = f"{host['nr_throttled']:.0f} of {host['nr_periods']:.0f} periods since its start"
        yield Sign(f"etcd logged slow work, and was throttled in {periods}; {limit}", help, slow[-1].at)


def memory_limit(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find a lack of memory. The page cache fills any limit, which harms only if etcd then waits for its own pages."""
    host = member.host
    limits = (host[f"memory.{name}"] for name in ("max", "high", "limit_in_bytes"))
    limit = min((cap for cap in limits if 0 < cap < 1 << 50), default=0)  # huge means no limit
    used = host["memory.current"] or host["memory.usage_in_bytes"]
    free = 1024 * host["MemAvailable:"]  # /proc/meminfo counts in KiB
    help = f"{wording_of(evidence.cluster).say(Remedy.RAISE_MEMORY_LIMIT)}, add memory, or see `usage`"
    # `faults` are major page faults. The pressure is the microseconds a second spent waiting for memory.
    if host.rate("faults") >= 10 or host.rate("pressure:memory.pressure") >= 100_000:
        waits = f"it read {host.rate('faults'):.0f} pages a second back from disk"
        if limit and used >= 0.8 * limit:
            yield Sign(f"etcd uses {size(used)} of its limit of {size(limit)}, and {waits}", help)
        elif free < 0.05 * 1024 * host["MemTotal:"]:
            yield Sign(f"the host has only {size(free)} available for etcd, and {waits}", help)
    if kills := member.log.of(EventKind.OUT_OF_MEMORY):
        yield Sign(
            f"the kernel killed etcd {pluralize(len(kills), 'time')} for lack of memory", help, kills[-1].at
        )


def busy_neighbour(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    host = member.host
    waited = host.rate("waited") / 1e9  # seconds per second that etcd's threads waited for a CPU
    stolen = host.ratio("steal", "ticks")
    name, ticks = host.fastest("ticks")  # the busiest other program; 100 ticks a second are one core
    if stolen >= 0.2:
        description = f"the hypervisor gave {stolen:.0%} of this host's CPU time to other machines (steal)"
        yield Sign(description, "move the VM, or give it dedicated cores")
    elif waited >= 0.5 and host.ratio("waited", "ran") >= 4 and ticks >= 30:
        description = f"etcd's threads waited {seconds(waited)} a second for a CPU, while {name} used {ticks:.0f}% of a core"
        help = f"move {name} to another host, or {wording_of(evidence.cluster).say(Remedy.MORE_CPU)}"
        yield Sign(description + _pressure(member, "cpu"), help)


def paused_process(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    if member.frozen or member.host["stopped"]:
        yield Sign("its process is stopped or frozen now", see("status").which("shows how to continue it"))
    help = "a VM snapshot or migration does that, or a signal: do those to one member at a time, and never to the leader"
    for absence in absences(member, evidence):
        if not absence.running and absence.ended < evidence.now:
            description = (
                f"{absence.witness} heard nothing from it for {seconds(absence.ended - absence.began)}"
            )
            yield Sign(f"{description}, in which it logged nothing and did not restart", help, absence.ended)
    for late in member.log.of(EventKind.LATE_HEARTBEAT):
        slow_sync = any(abs(sync.at - late.at) < 1 for sync in member.log.of(EventKind.SLOW_SYNC))
        due_at = late.at - late.seconds
        if late.seconds >= 2 and not slow_sync and not has_logged(member, due_at, late.at - 0.5):
            yield Sign(f"it sent no heartbeat and logged nothing for {seconds(late.seconds)}", help, late.at)


def slow_disk(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    metrics = member.metrics
    host = member.host
    name, rate = host.fastest("wrote")
    heavy_writer = f"; {name} writes {size(rate)} a second" if rate >= 10 * _MIB else ""
    other_load = _pressure(member, "io") + heavy_writer
    help = "give etcd a local SSD of its own"
    if is_managed(evidence.cluster):  # on an attached cluster, `check` writes nothing
        help += "; `check` measures a disk"
    if metrics.ratio("sync_seconds", "syncs") >= 0.05:
        sync_ms = {peer.node: peer.metrics.ratio("sync_seconds", "syncs") * 1000 for peer in evidence.members}
        on_other_nodes = ", ".join(
            f"{node} {took:.1f} ms" for node, took in sync_ms.items() if took and node != member.node
        )
        description = f"a sync of its log takes {sync_ms[member.node]:.0f} ms, where etcd needs under 10"
        if on_other_nodes:
            description += f" ({on_other_nodes})"
        yield Sign(description + other_load, help)
    # `blocked` counts etcd's threads that wait for the disk.
    elif host["blocked"] and host.first.get("blocked") and metrics["syncs"] and not metrics.rise("syncs"):
        yield Sign(
            f"etcd waited for the disk in both samples, and finished no sync between them{other_load}", help
        )
    if slow := member.log.of(EventKind.SLOW_SYNC):
        longest = seconds(max(sync.seconds for sync in slow))
        yield Sign(
            f"it logged {pluralize(len(slow), 'sync')} of over a second, up to {longest}", help, slow[-1].at
        )


def large_lists(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find clients that list many keys. etcd logs the range of a request that takes 100 ms, and its client from 300 ms."""
    by_prefix: dict[str, list[tuple[LogEvent, int, int]]] = defaultdict(list)  # event, keys, bytes
    clients: dict[str, set[str]] = defaultdict(set)
    for event in member.log.of(EventKind.SLOW_APPLY, EventKind.SLOW_REQUEST):
        if request := _RANGE.match(event.get("request") or event.get("request content")):
            prefix = request[1]
            clients[prefix] |= {untrusted.key(far_end(event.get("remote")).encode())} - {""}
            if response := _RESPONSE.match(event.get("response")):
                keys, response_bytes = map(int, response.groups())
                if keys >= 1000 or response_bytes >= 4 * _MIB:
                    by_prefix[prefix].append((event, keys, response_bytes))
    ends, rate = member.host.fastest("client.bytes_acked")  # the connection that receives most
    for prefix, lists in by_prefix.items():
        event, keys, response_bytes = lists[-1]
        if len(lists) >= 3:
            lasts = evidence.now - event.at < 10  # the client is still at it
            client_names = ", ".join(sorted(clients[prefix])[:5]) or "a client whose address etcd did not log"
            busiest = f"; {far_end(ends)} receives {size(rate)} a second" if lasts and rate >= _MIB else ""
            description = (
                f"{client_names} listed {untrusted.key(prefix.encode())} at least {len(lists)} times"
            )
            numbers = f"{keys:,} keys and {size(response_bytes)} in {seconds(event.seconds)}{busiest}"
            help = "let that client watch the prefix, or read it in pages with a limit"
            yield Sign(f"{description}: {numbers}", help, None if lasts else event.at)


def many_logins(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find frequent logins. Each costs a password hash, which is slow on purpose. A sound client waits minutes."""
    metrics = member.metrics
    if metrics.rate("logins") >= 2:
        yield Sign(
            f"{metrics.rise('logins'):.0f} logins for {metrics.rise('requests'):.0f} reads and writes in "
            f"{seconds(metrics.rise('uptime'))}, while etcd used {metrics.rate('cpu'):.0%} of a core",
            "each login hashes a password: let clients keep their connection and token, or log in by certificate",
        )


def many_watches(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find very many watches. A watch with its own stream costs far more memory than one that shares a stream."""
    metrics = member.metrics
    if metrics["watches"] >= 3000 or metrics["streams"] >= 1000:
        streams = pluralize(int(metrics["streams"]), "stream")
        description = f"{metrics['watches']:,.0f} watches are open in {streams}, and etcd uses {size(metrics['memory'])}"
        for client, count in Counter(map(far_end, member.host.items("client.bytes_acked"))).most_common(1):
            if count >= 100:
                description += f"; {client} has {count:,} connections"
        yield Sign(
            description,
            "let clients cancel the watches that they no longer need, and watch a prefix instead of each key",
        )


def client_rejected(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find the clients that etcd turns away. For them the cluster is down, however healthy it is."""
    rejections = rejected_clients.rejections(evidence.cluster, member.node, member.log)
    if clients := rejected_clients.group_by_client(rejections)[: rejected_clients.SHOWN]:
        described = "; ".join(client.describe(evidence.now) for client in clients)
        lasts = any(client.goes_on(evidence.now) for client in clients)
        ended_at = None if lasts else max(client.last.at for client in clients)
        yield Sign(f"it {described}", clients[0].fix(), ended_at)


def large_log(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    """Find a large write-ahead log.

    Every cluster reaches etcd's usual six files in time. Six are a finding only if they were filled in the examined period.
    """
    wal = member.wal
    database = int(member.metrics["database"])
    unusual = wal.size >= 7 * wal_size.FILE_BYTES or wal.age < evidence.now - evidence.since
    if database and unusual and wal.outgrows(database):
        yield Sign(
            f"its log takes {size(wal.size)}, beside a database of {size(database)}",
            wal.advise_shrinking(wording_of(evidence.cluster)),
        )


def short_timeouts(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    far_links = blamed_links(
        member, evidence, lambda link: latency.is_too_far(evidence.cluster, link.min_rtt)
    )
    if far_links:
        link = max(far_links, key=lambda link: link.min_rtt)
        heartbeat, election = latency.timeouts(evidence.cluster)
        better_heartbeat = latency.heartbeat_for(link.min_rtt)
        settings = f"heartbeat-interval: {better_heartbeat}, election-timeout: {10 * better_heartbeat}"
        yield Sign(
            f"no round trip to {link.other} took less than {link.min_rtt:.0f} ms, with heartbeat-interval {heartbeat} and "
            f"election-timeout {election}",
            f"if that distance is normal, {wording_of(evidence.cluster).say(Remedy.SET, settings=settings)}",
        )


def bad_link(member: MemberEvidence, evidence: Evidence) -> Iterator[Sign]:
    help = "look at this host's interface (`ip -s link`), its traffic limits and its switch port; `check` tests the ports"
    for bad, describe in _LINK_FAULTS:
        if bad_links := blamed_links(member, evidence, bad):
            yield Sign("; ".join(map(describe, bad_links)), help)
    while_running = [absence for absence in absences(member, evidence) if absence.running]
    witnesses = {absence.witness for absence in while_running}
    if len(witnesses) != len(evidence.others(member)):  # the member is blamed only if all peers lost it
        return
    for absence in while_running:
        description = f"it ran, but {absence.witness} heard nothing from it for {seconds(absence.ended - absence.began)}"
        yield Sign(description, help, absence.ended if absence.ended < evidence.now else None)


# For each fault of a link, its test and its description.
_LINK_FAULTS: tuple[tuple[Callable[[MeasuredLink], bool], Callable[[MeasuredLink], str]], ...] = (
    (
        lambda link: link.resent >= max(3, 0.02 * link.sent),
        lambda link: f"{link.resent:.0f} of {link.sent:.0f} packets to and from {link.other} were sent again",
    ),
    (
        lambda link: link.round_trip >= max(80, 2 * link.min_rtt),
        lambda link: (
            f"a round trip to {link.other} takes {link.round_trip:.0f} ms, and took {link.min_rtt:.1f} before"
        ),
    ),
)


def _pressure(member: MemberEvidence, resource: str) -> str:
    share = member.host.rate(f"pressure:{resource}") / 1e6  # the counter is in microseconds
    return f"; the host's {resource} pressure is {share:.0%}" if share >= 0.1 else ""


@dataclass(frozen=True)
class Rule:
    """A cause of slowness, and the function that finds its signs."""

    code: str
    title: str
    signs: Callable[[MemberEvidence, Evidence], Iterator[Sign]]
    explained_by: tuple[str, ...] = ()
    """The earlier rules whose cause, on the same host and at the same time, would give the same signs."""


_STARVED = ("cpu-limit", "memory-limit", "busy-neighbour")
RULES = (
    Rule("cpu-limit", "a CPU limit", cpu_limit),
    Rule("memory-limit", "too little memory", memory_limit),
    Rule("busy-neighbour", "a busy neighbour", busy_neighbour, explained_by=("cpu-limit",)),
    Rule("paused", "a paused process", paused_process, explained_by=_STARVED),
    Rule("large-lists", "a client that lists a large prefix", large_lists),
    Rule("many-logins", "clients that log in again and again", many_logins),
    Rule("slow-disk", "a slow disk", slow_disk, explained_by=(*_STARVED, "paused")),
    Rule("short-timeouts", "timeouts too short for the distance", short_timeouts),
    Rule("bad-link", "a slow or lossy link", bad_link, explained_by=(*_STARVED, "paused")),
    Rule("many-watches", "very many watches", many_watches),
    Rule("large-log", "a large write-ahead log", large_log),
    Rule("client-rejected", "a client that etcd turns away", client_rejected),
)


@dataclass(frozen=True)
class FoundCause:
    """A finding on one node, the kind of cause that it is, and when it has ended. None: it still lasts."""

    title: str
    finding: Finding
    ended_at: float | None = None


def causes(evidence: Evidence) -> list[FoundCause]:
    """Apply every rule to every member, and keep its latest sign that no earlier rule explains. The latest come first."""

    def last_seen(sign: Sign | FoundCause) -> float:
        return evidence.now if sign.ended_at is None else sign.ended_at

    found: dict[tuple[str, str], FoundCause] = {}  # by code and node
    for rule, member in product(RULES, evidence.members):
        explained_at = [
            last_seen(cause) for code in rule.explained_by if (cause := found.get((code, member.node)))
        ]
        signs = rule.signs(member, evidence)
        unexplained = (
            sign for sign in signs if all(abs(last_seen(sign) - at) > SAME_TIME for at in explained_at)
        )
        if sign := max(unexplained, key=last_seen, default=None):
            finding = Finding(rule.code, sign.numbers, steps(sign.help), nodes=(member.node,))
            found[rule.code, member.node] = FoundCause(rule.title, finding, sign.ended_at)
    return sorted(found.values(), key=lambda cause: -last_seen(cause))
