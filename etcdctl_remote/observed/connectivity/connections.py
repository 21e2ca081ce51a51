"""The connections that etcd will make, and the result of testing each."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec

DIAL_SECONDS = 2.0
"""Enough for a SYN and one retransmission. A slower network is not suitable for etcd."""

MAX_HOSTS_FOR_ALL_PAIRS = 9
"""With more hosts than this, only some connections are tested over TLS. etcd advises seven members at most."""
WITNESSES = 2
"""How many other hosts test each host over TLS in a cluster of more than `MAX_HOSTS_FOR_ALL_PAIRS`."""


@dataclass(frozen=True)
class Connection:
    """One connection that etcd, or etcdctl on a node, will make."""

    source: str
    target: str
    kind: str
    """`client` or `peer`."""
    host: str
    """The address to connect to: the target's advertised address, or the bound one on the node itself."""
    port: int

    def __str__(self) -> str:
        return f"{self.source} → {self.target} ({self.host} port {self.port})"


@dataclass(frozen=True)
class Trial:
    conn: Connection
    outcome: str
    """One of:

    - `tls`: the TLS handshake succeeded.
    - `connected`: TCP works, and no test of TLS was planned.
    - `tcp`: TCP works, but the planned test of TLS was not possible.
    - `waiting`: etcd holds the port, but does not answer yet.
    - `refused`: the connection failed with an error.
    - `lost`: the connection got no response.
    - `certificate`: the TLS handshake failed.
    - `broken`: TCP works, but the handshake got no response or was cut off.
    - `unknown`: the connection could not be tested.
    """
    reason: str = ""
    """The reason for a failure, for the operator."""


def among(cluster: ClusterSpec, nodes: Collection[str]) -> Iterator[Connection]:
    """List every connection among `nodes`: peers and clients both ways, and etcdctl on each node."""
    ports = {"client": cluster.ports.client, "peer": cluster.ports.peer}
    chosen = [node for node in cluster.nodes if node.name in nodes]
    for source in chosen:
        yield Connection(source.name, source.name, "client", source.bind_address, ports["client"])
        for target in chosen:
            if target is not source:
                for kind, port in ports.items():
                    yield Connection(source.name, target.name, kind, target.advertised, port)


def split(conns: Sequence[Connection], nodes: Sequence[str]) -> tuple[list[Connection], list[Connection]]:
    """Split the connections into those to test over TLS, and the rest."""
    with_tls = [conn for conn in conns if is_witness(conn.source, conn.target, nodes)]
    chosen = set(with_tls)
    return with_tls, [conn for conn in conns if conn not in chosen]


def is_witness(source: str, target: str, nodes: Sequence[str]) -> bool:
    """Whether to test this pair in full. In a very large cluster, only a node itself and a few before it test that node."""
    distance = (nodes.index(target) - nodes.index(source)) % len(nodes)
    return len(nodes) <= MAX_HOSTS_FOR_ALL_PAIRS or distance <= WITNESSES
