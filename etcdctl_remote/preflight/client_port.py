"""Find healthy members whose client port no other host reaches.

Tasks ask each member from its own host, so they would not notice a blocked port otherwise.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import ExitStack
from urllib.parse import urlsplit

from ..desired.inventory.model import ClusterSpec
from ..observed.certificates.wire import LINK_SECONDS
from ..observed.connectivity.bash_dial import dial, trial_from_bash
from ..observed.connectivity.connections import Connection
from ..observed.state import ClusterState
from ..remote.fleet import Fleet
from .checks import explain_blocked
from .network_checks import CHECK


def find_suspect_ports(cluster: ClusterSpec, fleet: Fleet) -> list[str]:
    """Name the nodes whose port the next host does not reach at once. That takes one round trip, and no command."""
    names = list(fleet.hosts)
    next_host = dict(zip(names, (*names[1:], *names[:1]), strict=True))

    def connect(name: str) -> None:
        source = fleet.hosts[next_host[name]]
        source.dial(cluster.node(name).advertised, cluster.ports.client, LINK_SECONDS).close()

    answers = fleet.spread({name: name for name in names}, connect)
    return [name for name, answer in answers.items() if isinstance(answer, Exception)]


def check_client_ports(
    cluster: ClusterSpec, fleet: Fleet, state: ClusterState, names: Collection[str]
) -> Iterator[str]:
    """Try these members from all other healthy ones. Warn of each that no host reaches, and say what helps."""
    urls = {
        state.node_of(member): urlsplit(member.client_urls[0])
        for member in state.members
        if member.started and not member.listed_as
    }
    conns = []
    for name in names:
        url = urls.get(name)
        if name in state.serving and url and url.hostname and url.port:
            sources = [source for source in state.serving if source != name]
            conns += [Connection(source, name, "client", url.hostname, url.port) for source in sources]
    with ExitStack() as stack:
        results = dial(fleet, fleet.hosts, conns, stack)
    trials = [trial_from_bash(conn, results.get(conn)) for conn in conns]
    reached = {trial.conn.target for trial in trials if trial.outcome not in ("refused", "lost")}
    blocked = [trial for trial in trials if trial.conn.target not in reached]
    findings = explain_blocked(cluster, fleet, blocked) if blocked else ()
    fixes = {
        finding.node: f"{finding.node}: {finding.message}" for finding in findings if finding.check == CHECK
    }
    if fixes:
        targets = ", ".join(dict.fromkeys(trial.conn.target for trial in blocked))
        yield (
            f"no other host of the cluster reaches port {blocked[0].conn.port} of {targets}, so clients may not reach it "
            "either. Open it for their addresses too"
        )
        yield from fixes.values()
