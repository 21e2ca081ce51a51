"""Find differences between `tls` in the inventory and the running members that a task cannot resolve. Pure.

Each check returns a sentence for every host that fails it. Only `deploy` turns TLS on: see `deploy/enable_tls.py`.
"""

from typing import get_args

from ....desired.etcd import versions
from ....desired.inventory.model import ClientTls, TlsSpec, Version
from ....observed.state import ClusterState, HostState
from ....values.codes import reports
from ..desired_state import DesiredState

FIRST_WITH_TWO_SCHEMES = {"3.4": Version(3, 4, 25), "3.5": Version(3, 5, 8)}
"""The first patches that start reliably with http and https on one port."""


@reports("tls-differs")
def tls_differs(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return {name: _difference(desired, state, host) for name, host in state.hosts.items()}


def tls_differs_everywhere(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Report the hosts whose TLS differs from the inventory's, but only if every serving member differs.

    So a lost host can still be replaced while a deploy has turned TLS on for only some members.
    """
    reasons = tls_differs(desired, state)
    return reasons if all(reasons[name] for name in state.serving) else {}


def _difference(desired: DesiredState, state: ClusterState, host: HostState) -> str:
    desired_tls = desired.cluster.tls
    running = host.unit.tls
    listed = host.installed.initial_cluster if host.installed else ()  # entries of NAME=PEER_URL
    if not state.has_quorum and desired_tls.peers == "on" and any("=http://" in entry for entry in listed):
        return "its peers do not use TLS, and turning it on needs a quorum: set `tls.peers: off`, then run `start`"
    if running is None:
        return ""
    if running.peers == "on" and desired_tls.peers == "off":
        return "uses TLS with its peers, and that cannot be turned off again: set `tls.peers: on`"
    peers_gain_tls = running.peers == "off" and desired_tls.peers == "on"
    if not desired.enables_tls and (running.clients != desired_tls.clients or peers_gain_tls):
        return (
            f"runs with `tls.clients: {running.clients}` and peers {running.peers}, "
            "unlike the inventory: run `deploy` first"
        )
    return ""


@reports("tls-differs")
def new_without_tls(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    plain = not state.formed and desired.cluster.tls != TlsSpec()  # the default `TlsSpec()` is all TLS
    reason = "a new cluster always has TLS: remove `tls` from the inventory. For a running etcd, use `adopt`"
    return dict.fromkeys(state.hosts if plain else (), reason)


@reports("tls-differs")
def loses_tls(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find members that would lose TLS in a rebuild, which writes all units anew from a possibly old inventory.

    Nothing is reported if fewer than half of the installed members would.
    """
    desired_tls = desired.cluster.tls
    order = get_args(ClientTls)  # from no TLS to only TLS: off, both, preferred, on
    reasons = {}
    for name, config in state.installed.items():
        present = state.hosts[name].unit.tls or TlsSpec(  # without a process, judge by its unit's URLs
            clients="both" if config.endpoint.startswith("https:") else "off",
            peers="on" if any("=https:" in entry for entry in config.initial_cluster) else "off",
        )
        clients_lose = order.index(present.clients) > order.index(desired_tls.clients)
        peers_lose = desired_tls.plain_peers and not present.plain_peers
        if clients_lose or peers_lose:
            peers = "off" if present.plain_peers else "on"
            reasons[name] = (
                f"has more TLS than the inventory: set `tls: {{clients: {present.clients}, peers: {peers}}}`"
            )
    at_least_half = 2 * len(reasons) >= len(state.installed)
    return reasons if at_least_half else {}


@reports("known-bugs")
def two_schemes(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    version = desired.cluster.version
    clients = desired.cluster.tls.clients
    first_reliable = FIRST_WITH_TWO_SCHEMES.get(version.minor_version, version)  # later minors all are
    broken = clients in ("both", "preferred") and version < first_reliable  # these serve http and https
    reason = (
        f"etcd {version} can fail to start with http and https on one port: set `tls.clients: off` again, run "
        f"`upgrade --to {versions.newest(version.minor_version)}`, then set `tls.clients: {clients}`"
    )
    return dict.fromkeys(state.hosts if broken else (), reason)
