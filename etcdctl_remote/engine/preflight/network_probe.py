"""Test the network as etcd will use it: every node connects to every other, before etcd exists.

Each node's sshd opens a TCP connection to a listener on the other node, so the connection has the real source
address and passes the real firewalls. We run both TLS ends, with the certificates that etcd will use. While the
connections are open, the kernels' tables show each node's source address. That matters because etcd rejects a
peer whose certificate does not include that address.

Each handshake costs this computer 15 ms. So with many hosts, the hosts test most connections by themselves,
without TLS (see `connections.split`).
"""

import ssl
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from http.client import RemoteDisconnected

from ...desired.inventory.model import ClusterSpec
from ...errors import Problem
from ...observed.certificates.tls import Contexts, contexts
from ...observed.connectivity.attempt import Destination, PortRequest, Reach, Reply, kept_open, opens_for_etcd
from ...observed.connectivity.bash_dial import dial, retry_with_bash, trial_from_bash
from ...observed.connectivity.connections import DIAL_SECONDS, Connection, Trial, among, split
from ...observed.host.owners_files import Reader
from ...pki.generation import Generation
from ...pki.profiles import Address
from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Host
from . import source_addresses
from .facts import Facts
from .latency import Trips
from .listeners import TLS_SECONDS, Listeners, open_listeners
from .source_addresses import Sources

_NAME_MISMATCH_CODES = (62, 64)
"""OpenSSL's `X509_V_ERR_HOSTNAME_MISMATCH` and `X509_V_ERR_IP_ADDRESS_MISMATCH`."""


@dataclass(frozen=True)
class Probe:
    """The results of the probe. `network_checks` turns them into findings."""

    trials: tuple[Trial, ...] = ()
    sources: Sources = field(default_factory=dict)  # by source and target: the address that the target sees
    unprobed: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """By node and kind of port ("client", "peer"): why that port could not be tried."""
    resolved: Mapping[str, frozenset[Address]] = field(default_factory=dict)
    """By target node: the addresses to which that node resolves the DNS names in its peers' certificates."""
    table_errors: Mapping[str, str] = field(default_factory=dict)
    """By node: why its table of connections could not be read."""
    trips: Trips = field(default_factory=dict)  # the round-trip times between the nodes

    def __or__(self, other: Probe) -> Probe:
        """Join the results of two probes of different connections."""
        return Probe(
            trials=(*self.trials, *other.trials),
            sources={**self.sources, **other.sources},
            unprobed={**self.unprobed, **other.unprobed},
            table_errors={**self.table_errors, **other.table_errors},
            trips={**self.trips, **other.trips},
        )


Attempt = Callable[[Sequence[Connection], Mapping[str, Listeners], ExitStack], list[Trial]]
"""Tests connections, given each node's listeners. The connections stay open until the stack is closed."""


def probe(
    cluster: ClusterSpec,
    generation: Generation,
    fleet: Fleet,
    facts: Mapping[str, Facts],
    on_done: Callable[[], None] = lambda: None,
    skips: Callable[[str], bool] = lambda check: False,
) -> Probe:
    """Test every connection between the nodes that we have facts of. Takes about 0.3 s, and 2 s more if some fail.

    `on_done` is called after each connection. If `skips` says so, only the ports of running members are tested.
    """
    hosts = {name: host for name, host in fleet.hosts.items() if name in facts}
    tls_contexts = contexts(generation, hosts)

    def try_tls(
        conns: Sequence[Connection], listeners: Mapping[str, Listeners], stack: ExitStack
    ) -> list[Trial]:
        def try_one(conn: Connection) -> Trial:
            listener = listeners[conn.target].open[conn.kind]
            try:
                return _run_trial(conn, hosts[conn.source], listener, tls_contexts[conn.source], stack)
            finally:
                on_done()

        trials = _try_all(fleet, conns, try_one)
        return retry_with_bash(fleet, hosts, trials, stack)

    def try_tcp(conns: Sequence[Connection], _: Mapping[str, Listeners], stack: ExitStack) -> list[Trial]:
        answers = dial(fleet, hosts, conns, stack)
        for _conn in conns:
            on_done()
        return [trial_from_bash(conn, answers.get(conn)) for conn in conns]

    conns = list(among(cluster, hosts))
    with_tls, without_tls = split(conns, list(hosts))
    network = _Network(cluster, fleet, hosts, facts, skips)
    result = network.test(with_tls, tls_contexts, try_tls)
    if without_tls:
        result |= network.test(without_tls, tls_contexts={}, attempt=try_tcp)
        if unconfirmed := _missing_from_tables(result):
            confirmed = tuple(trial for trial in result.trials if trial.conn not in unconfirmed)
            result = replace(result, trials=confirmed) | network.test(unconfirmed, tls_contexts, try_tls)
        position = {conn: number for number, conn in enumerate(conns)}
        result = replace(result, trials=tuple(sorted(result.trials, key=lambda trial: position[trial.conn])))
    return replace(result, resolved=source_addresses.resolve(generation, fleet, hosts, result.sources))


def _missing_from_tables(result: Probe) -> list[Connection]:
    """List the connections that opened but are not in the target's TCP table. Another machine may have answered them."""
    conns = [trial.conn for trial in result.trials if trial.outcome == "connected"]
    return [conn for conn in conns if (conn.source, conn.target) not in result.sources]


@dataclass(frozen=True)
class _Network:
    cluster: ClusterSpec
    fleet: Fleet
    hosts: Mapping[str, Host]
    facts: Mapping[str, Facts]
    skips: Callable[[str], bool]

    def test(
        self, conns: Sequence[Connection], tls_contexts: Mapping[str, Contexts], attempt: Attempt
    ) -> Probe:
        """Open all ports, try these connections, and read the hosts' TCP tables while the connections are open."""
        with ExitStack() as stack:
            listeners = self._open(tls_contexts, stack)
            to_open_ports = [conn for conn in conns if conn.kind in listeners[conn.target].open]
            trials = attempt(to_open_ports, listeners, stack)
            result = self._read_tables(trials)
            trials = self._retry_as_etcd(trials)
        unprobed = {
            (name, kind): why
            for name, node_listeners in listeners.items()
            for kind, why in node_listeners.unprobed_reasons.items()
        }
        return replace(result, trials=tuple(trials), unprobed=unprobed)

    def _retry_as_etcd(self, trials: Sequence[Trial]) -> list[Trial]:
        """Repeat the blocked connections to peers, because a firewall may admit only etcd's user."""
        blocked = {
            str(trial.conn): trial.conn
            for trial in trials
            if trial.outcome in ("refused", "lost")
            and trial.conn.kind == "peer"
            and self.facts[trial.conn.source].user_exists
        }

        def opens(conn: Connection) -> bool:
            etcd_user = Reader(self.cluster.user, pid=self.facts[conn.source].unit.pid)
            return opens_for_etcd(
                self.hosts[conn.source], etcd_user, Destination(conn.host, conn.port, DIAL_SECONDS)
            )

        answers = self.fleet.spread(blocked, opens) if blocked else {}  # each True, False or an exception
        return [
            Trial(trial.conn, "connected") if answers.get(str(trial.conn)) is True else trial
            for trial in trials
        ]

    def _open(self, tls_contexts: Mapping[str, Contexts], stack: ExitStack) -> dict[str, Listeners]:
        ports = {"client": self.cluster.ports.client, "peer": self.cluster.ports.peer}

        def open_one(host: Host) -> Listeners:
            return open_listeners(
                host, self.cluster, self.facts[host.name], tls_contexts.get(host.name), self.skips
            )

        answers = self.fleet.spread(self.hosts, open_one, HOSTS)
        listeners: dict[str, Listeners] = {}
        for name, answer in answers.items():
            if isinstance(answer, Exception):
                listeners[name] = Listeners(unprobed_reasons=dict.fromkeys(ports, reason(answer)))
            else:
                listeners[name] = answer
        stack.callback(
            lambda: self.fleet.spread(listeners, lambda node_listeners: node_listeners.close(), HOSTS)
        )
        return listeners

    def _read_tables(self, trials: Sequence[Trial]) -> Probe:
        port = self.cluster.ports.peer
        closed = ("refused", "lost", "unknown")
        opened = [trial.conn for trial in trials if trial.conn.kind == "peer" and trial.outcome not in closed]
        tables = source_addresses.read_tables(self.fleet, self.hosts, port) if opened else {}
        lines = {name: table for name, table in tables.items() if not isinstance(table, Exception)}
        sources, trips = source_addresses.read(port, opened, lines, self.facts)
        unread = {name: reason(error) for name, error in tables.items() if isinstance(error, Exception)}
        return Probe(sources=sources, table_errors=unread, trips=trips)


def reason(error: Exception) -> str:
    return error.message if isinstance(error, Problem) else f"{type(error).__name__}: {error}"


def _try_all(
    fleet: Fleet, conns: Sequence[Connection], try_one: Callable[[Connection], Trial]
) -> list[Trial]:
    answers = fleet.spread({str(number): conn for number, conn in enumerate(conns)}, try_one)
    return [
        Trial(conn, "unknown", reason(result)) if isinstance(result, Exception) else result
        for conn, result in zip(conns, answers.values(), strict=True)
    ]


def _run_trial(
    conn: Connection, host: Host, listener: str, tls_contexts: Contexts, stack: ExitStack
) -> Trial:
    """Connect, then do the TLS handshake. The connection stays open as long as the stack, so that the tables show it."""
    has_tls = listener not in ("plain", "http")
    request = PortRequest(tls_contexts.dial[conn.kind], seconds=TLS_SECONDS) if has_tls else None
    destination = Destination(conn.host, conn.port, DIAL_SECONDS, may_relay=False)
    reply = stack.enter_context(kept_open(host, destination, request))
    return Trial(conn, *_judge(reply, listener))


def _judge(reply: Reply, listener: str) -> tuple[str, str]:
    """Give a trial's outcome (see `Trial.outcome`) and reason. `listener` is what holds the port: see `Listeners.open`."""
    error = reply.error
    if reply.outcome is Reach.OK:
        return {"plain": "tcp", "http": "connected"}.get(listener, "tls"), ""
    if reply.outcome is Reach.TIMEOUT:
        return "lost", f"no response in {DIAL_SECONDS:g} s"
    if not reply.connected:
        return ("refused" if reply.outcome is Reach.REFUSED else "unknown"), reply.detail
    if reply.outcome is Reach.SILENT:
        outcome = "waiting" if listener in ("etcd", "former") else "broken"
        return outcome, "the TLS handshake got no response"
    if isinstance(error, ssl.SSLCertVerificationError):
        # A member that is about to move does not have its new address in its certificate yet.
        is_expected = listener == "former" and error.verify_code in _NAME_MISMATCH_CODES
        return ("tls", "") if is_expected else ("certificate", error.verify_message)
    if isinstance(error, ssl.SSLError):
        return "certificate", error.reason or str(error)
    if isinstance(error, RemoteDisconnected):
        return "broken", "the connection was closed after the TLS handshake"
    return "broken", reply.detail
