"""Test new certificates against every member that will see them, before they are installed.

A running member trusts the CAs that it started with, whatever is on its disk now. So we connect to each member with
the new certificate, from the host that will use it.
"""

from collections.abc import Collection, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from ....errors import Refused
from ....local.background import start_in_background
from ....observed.connectivity.wire import request_port
from ....observed.diagnosis.new_address import lost_address
from ....observed.member.member_state import Served
from ....observed.member.ports import as_running
from ....observed.state import ClusterState
from ....pki import chain
from ....pki.authority import Credential
from ....pki.generation import Generation
from ....pki.inspect import Leaf, key_matches, lacking_names
from ....pki.profiles import Kind, node_profiles
from ....remote.host import Host
from ...session.laptop_clock import clock_offsets, refuse_wrong_clock
from ...session.session import Session
from ..desired_state import DesiredState


def refuse_rejected_leaves(
    session: Session,
    desired: DesiredState,
    state: ClusterState,
    nodes: Collection[str],
    restarting: Collection[str] = (),
) -> None:
    """Refuse new certificates of `nodes` that would not work. One error lists all of them.

    A node in `restarting` may keep its certificates, so it is tested only if it does not serve the desired ones yet.
    """
    all_nodes = (*nodes, *restarting)
    refuse_invalid_leaves(desired, state, all_nodes)
    stored = session.certs.load()

    def try_on(host: Host) -> list[str]:
        if host.name not in nodes and _serves_desired(desired, state, host):
            return []
        return _try_certificates(desired, stored, state, host)

    if hosts := [name for name in dict.fromkeys(all_nodes) if name in state.hosts]:
        _refuse_faults(session.fleet.each(try_on, hosts=hosts, doing="test the new certificates"))


def refuse_invalid_leaves(
    desired: DesiredState, state: ClusterState, nodes: Collection[str] | None = None
) -> None:
    """Refuse certificates that are invalid, in themselves or by their node's clock. Makes no connection."""
    hosts = {name: host for name, host in state.hosts.items() if nodes is None or name in nodes}
    if hosts:
        refuse_wrong_clock(state)
    ahead = clock_offsets(hosts)
    _refuse_faults({name: list(_node_faults(desired, name, ahead.get(name, timedelta()))) for name in hosts})


def _refuse_faults(faults: Mapping[str, list[str]]) -> None:
    if reasons := {name: "; ".join(lines) for name, lines in faults.items() if lines}:
        raise Refused(
            "the new certificates would not work; nothing was installed",
            "fix the problem shown for each host. To replace a CA, use `rotate-certs --ca`. If this certs folder is "
            "an old copy, replace it with the newer one",
            reasons,
        )


def _node_faults(desired: DesiredState, name: str, ahead: timedelta) -> Iterator[str]:
    """List what is wrong with a node's certificates, in themselves or by its clock, which is `ahead` of ours."""
    profiles = node_profiles(desired.cluster, desired.cluster.node(name))
    clock = datetime.now(UTC) + ahead
    for kind in Kind:
        leaf = desired.generation.leaf(name, kind)
        credential = desired.generation.credential(name, kind)
        yield from (f"{kind.value}: {fault}" for fault in _leaf_faults(leaf, credential, clock))
        if desired.applies_names and (lacking := lacking_names(leaf, profiles[kind])):
            yield f"{kind.value}: the certificate is not valid for {', '.join(lacking)}"
        bundle = desired.generation.peer_ca_bundle if kind is Kind.PEER else desired.generation.ca_bundle
        if not chain.leads_to(leaf.certificate, credential.intermediates, chain.load(bundle)):
            yield f"{kind.value}: the certificate is not signed by a CA in the bundle"


def _leaf_faults(leaf: Leaf, credential: Credential, clock: datetime) -> Iterator[str]:
    if not key_matches(leaf.certificate, credential.key_pem):
        yield "the key does not match the certificate"
    on_host = f"the host's clock shows {clock:%Y-%m-%d %H:%M:%S}"
    if clock < leaf.not_before:
        yield f"not valid before {leaf.not_before:%Y-%m-%d %H:%M:%S} UTC, but {on_host}"
    if clock >= leaf.not_after:
        yield f"not valid after {leaf.not_after:%Y-%m-%d %H:%M:%S} UTC, but {on_host}"


def _try_certificates(
    desired: DesiredState, stored: Generation | None, state: ClusterState, host: Host
) -> list[str]:
    """Connect from one host to every healthy member with its new certificates, and list the rejections.

    A rejection does not count if the present certificate is rejected too, for example because it has expired.
    A member that its own host cannot connect to is a failure: we could not verify the switch afterwards.
    """
    faults = []
    trials = {}
    for address, port, kind, receiver in _connections(desired, state, host.name):
        credential = desired.generation.credential(host.name, kind)
        trials[address, port, kind, receiver] = start_in_background(_connect, host, address, port, credential)
    for (address, port, kind, receiver), trial in trials.items():
        served = trial.result()
        if served.accepted:
            continue
        if not served.refused:  # the connection failed without a rejection of the certificate
            if kind is Kind.CLIENT:  # the connection to its own client port
                faults.append(f"cannot check which certificate it serves: {served.error}")
            continue
        new = desired.generation.credential(host.name, kind)
        old = stored.credentials.get((host.name, kind)) if stored else None
        if old is not None and old != new and not _connect(host, address, port, old).accepted:
            continue  # the present certificate is rejected too
        faults.append(f"{receiver} rejects the new {kind.value} certificate: {served.error}")
    return faults


def _connect(host: Host, address: str, port: int, credential: Credential) -> Served:
    served, _ = request_port(host, address, port, credential, "/version")
    return served


def _serves_desired(desired: DesiredState, state: ClusterState, host: Host) -> bool:
    """Whether a member already serves its desired certificates on both ports."""
    running = as_running(desired.cluster, state.hosts[host.name])
    ports = {Kind.SERVER: running.ports.client, Kind.PEER: running.ports.peer}
    plain = {Kind.SERVER: running.tls.plain_clients, Kind.PEER: running.tls.plain_peers}
    bind = running.node(host.name).bind_address
    return all(
        _connect(host, bind, port, desired.generation.credential(host.name, kind)).fingerprint
        == desired.generation.leaf(host.name, kind).fingerprint
        for kind, port in ports.items()
        if not plain[kind]
    )


def _connections(
    desired: DesiredState, state: ClusterState, name: str
) -> Iterator[tuple[str, int, Kind, str]]:
    """List the connections that a node makes: to its own client port, and to the other members' peer ports.

    Each has an address, a port, the kind of certificate that the node presents, and the receiver's name for messages.
    """
    for other in [node.name for node in desired.cluster.nodes]:
        if (host := state.serving.get(other)) is None:
            continue
        running = as_running(desired.cluster, host)
        node = running.node(other)
        ports = running.ports
        if other == name and not running.tls.plain_clients:
            address = node.bind_address
            if lost_address(host):  # it still listens on the loopback
                address = urlsplit(state.installed[name].endpoint).hostname or address
            yield address, ports.client, Kind.SERVER, "its own gateway"  # the JSON gateway presents this one
            yield address, ports.client, Kind.CLIENT, "its own client port"
        elif other != name and not running.tls.plain_peers:
            yield node.advertised, ports.peer, Kind.PEER, other
