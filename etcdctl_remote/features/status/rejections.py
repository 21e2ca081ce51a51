"""The clients that a member turns away, by its log. Only observes."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...etcd.api.stream import PROBE_NAME
from ...observed.connectivity.setup import MemberSetup
from ...observed.connectivity.sockets import as_address
from ...observed.state import ClusterState
from ...values import untrusted
from ...values.finding import Finding, Layer
from ...values.fix import NO_FIX, Fix, run, see, steps
from ...values.groups import grouped
from ...values.quantities import pluralize, seconds
from .log_events import EventKind, Log, LogEvent
from .stop_signals import TASK_DELAY, last_task

RECENT = 30.0
"""A client counts as still trying for this many seconds after its last rejection, plus twice its longest pause."""
SAME_ATTEMPT = 0.5
"""Within this many seconds, etcd logs both ends of a failed connection to itself."""
SHOWN = 5
"""How many clients a report names."""
_CERTIFICATE_REASON = re.compile(r"certificate: x509: (.*?)(?:: | \(|$)")
"""The reason in the error about a client's certificate, without details such as the time of the attempt."""
_USER = re.compile(r'username:"([^"]*)"')
_FIXES = {
    "private key|PEM data": "etcd cannot load its own certificate{served} with its key: correct those files",
    "remote error|bad record MAC": "that client rejects etcd's certificate{served}: check its CA, and its endpoints' names",
    "certificate": "give that client a valid certificate from a CA that the members trust{trusted}",
    "not look like a TLS": "that client speaks http: give it https endpoints, and etcd's CA",
    "version|cipher": "that client and etcd share no TLS version or cipher: update the client, or allow more in etcd",
    "user name is empty": "give that client a login",
    "authentication failed": "correct that client's user and password",
    "permission denied": "give that user a role for these keys",
}
"""The fix for each pattern in etcd's reason. The first match counts."""


@dataclass(frozen=True)
class Rejection:
    """One rejected connection, login or write. `at` is by the clock of the log."""

    node: str
    at: float
    reason: str
    who: str
    address: str = ""
    """The address of the client's host; empty if etcd does not log it."""


@dataclass(frozen=True)
class RejectedClient:
    """The rejections of one client for one reason, oldest first."""

    rejections: tuple[Rejection, ...]

    @property
    def last(self) -> Rejection:
        return self.rejections[-1]

    @property
    def count(self) -> int:
        """The number of rejections. All members log the same denied write, so without an address we count on one."""
        by_node = Counter(rejection.node for rejection in self.rejections)
        return by_node.total() if self.last.address else max(by_node.values())

    def goes_on(self, now: float) -> bool:
        """Whether it is still trying. kubelet and gRPC double their pause after each failure."""
        pause = max((later.at - earlier.at for earlier, later in pairwise(self.rejections)), default=0.0)
        return now - self.last.at < RECENT + 2 * pause

    def describe(self, now: float) -> str:
        last = self.last
        ago = seconds(max(now - last.at, 0.0))
        return f"rejected {last.who} at least {pluralize(self.count, 'time')}, last {ago} ago: {last.reason}"

    def known_fix(self, setup: MemberSetup | None = None) -> str:
        """Empty for a reason that we do not know. The member's own file or setting may be the wrong one, so name it."""
        fix = next((fix for pattern, fix in _FIXES.items() if re.search(pattern, self.last.reason)), "")
        served = f" {setup.flags['cert-file']}" if setup and "cert-file" in setup.flags else ""
        trusted = f" by {setup.place('trusted-ca-file')}" if setup and not setup.from_inventory else ""
        return fix.format(served=served, trusted=trusted)

    def fix(self, setup: MemberSetup | None = None) -> Fix:
        address = self.last.address
        from_there = run("check", from_=address).which("tests that host") if address else NO_FIX
        return steps(self.known_fix(setup), see("check").which("says what a client needs"), from_there)


def rejections(cluster: ClusterSpec, node: str, log: Log) -> Iterator[Rejection]:
    """List a member's rejections, without those of our own probes."""
    yield from _connections(cluster, node, log)
    for event in log.of(EventKind.LOGIN_FAILED, EventKind.WRITE_DENIED):
        user = event.get("user") or "".join(_USER.findall(event.get("request"))[:1])
        reason = _quote(event.get("error") or "auth: authentication failed")
        is_ours = user.startswith(PROBE_NAME) or PROBE_NAME in event.get("request")
        if not is_ours:
            yield Rejection(node, event.at, reason, f'the user "{_quote(user)}"' if user else "a client")


def _connections(cluster: ClusterSpec, node: str, log: Log) -> Iterator[Rejection]:
    """List the rejected connections. etcd 3.4 logs both ports alike, so there the other members' hosts are left out."""
    others = (other for other in cluster.nodes if other.name != node)
    peers = {
        as_address(name or "") for other in others for name in (other.address, other.advertise, *other.names)
    }
    own_address = cluster.node(node).address or node
    for event in log.of(EventKind.REJECTED):
        address = as_address(event.get("remote-addr").rpartition(":")[0].strip("[]"))  # IP:PORT or [IP]:PORT
        surely_client = "client endpoint" in event.text  # only versions after 3.4 say which port it was
        may_be_peer = address in peers and not surely_client
        if not address or event.get("server-name") == PROBE_NAME or may_be_peer:
            continue
        who = f"{'the client' if surely_client else 'a client or peer'} at {address}"
        is_own_host = address.is_loopback or address == as_address(own_address)
        if not is_own_host:
            yield Rejection(node, event.at, _reason(event), who, str(address))
        elif not _may_be_gateway(event, log, names_port=surely_client):
            yield Rejection(node, event.at, _reason(event), f"{who} (on {node})", own_address)


def _may_be_gateway(event: LogEvent, log: Log, *, names_port: bool) -> bool:
    """Whether a connection from the member's host may be from etcd's own JSON gateway, which logs its failure too.

    etcd 3.4 often omits that line. There, a certificate counts as the gateway's unless it has expired: the gateway
    presents the server's, which need not be valid for a client.
    """
    if any(abs(failure.at - event.at) < SAME_ATTEMPT for failure in log.of(EventKind.GATEWAY_FAILED)):
        return True
    error = event.get("error")
    return not names_port and bool(_CERTIFICATE_REASON.search(error)) and "expired" not in error


def _reason(event: LogEvent) -> str:
    about_certificate = _CERTIFICATE_REASON.search(event.get("error"))
    return _quote(about_certificate[1] if about_certificate else event.get("error"))


def _quote(text: str) -> str:
    return untrusted.quotable(text, 100)


def group_by_client(all_rejections: Iterable[Rejection]) -> list[RejectedClient]:
    """Group by client and reason, the most frequent first. A single rejection is dropped: it may be somebody's test."""
    oldest_first = sorted(all_rejections, key=lambda rejection: rejection.at)
    groups = grouped(((each.address or each.who, each.reason), each) for each in oldest_first)
    clients = (RejectedClient(tuple(group)) for group in groups.values())
    return sorted((client for client in clients if client.count > 1), key=lambda client: -client.count)


def rejected_clients(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[Finding]:
    findings = []
    for client in still_rejected(session, state, logs)[:SHOWN]:
        setup = session.observer.member_setup(client.last.node, state.hosts[client.last.node])
        findings.append(describe_rejected(client, state, client.fix(setup)))
    return findings


def still_rejected(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[RejectedClient]:
    """List the clients that are still rejected, the most frequent first.

    Rejections up to `TASK_DELAY` after our last task are left out: that task may have caused or mended them. The hosts are
    asked for the time of that task only if some client is still rejected.
    """
    logged = (entry for node, log in logs.items() for entry in rejections(session.cluster, node, log))
    recurring = [entry for client in _still_trying(logged, state) for entry in client.rejections]
    if not recurring:
        return []
    hosts = {entry.node: session.fleet.hosts[entry.node] for entry in recurring}
    last_tasks, _ = session.fleet.ask(hosts, last_task, "read when a task last ran")
    since_task = (entry for entry in recurring if entry.at > last_tasks.get(entry.node, 0.0) + TASK_DELAY)
    return _still_trying(since_task, state)


def _still_trying(rejected: Iterable[Rejection], state: ClusterState) -> list[RejectedClient]:
    return [
        client for client in group_by_client(rejected) if client.goes_on(state.hosts[client.last.node].clock)
    ]


def describe_rejected(client: RejectedClient, state: ClusterState, fix: Fix) -> Finding:
    nodes = ", ".join(sorted({rejection.node for rejection in client.rejections}))
    problem = f"{nodes} {client.describe(state.hosts[client.last.node].clock)}"
    return Finding("client-rejected", problem, fix, layer=Layer.WARNING)
