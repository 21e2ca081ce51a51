"""Lead an adopted cluster to TLS without an outage: the parts of `deploy` that a change of `tls` adds.

Dangers, and what is done about them:

- A member that listens on https is cut off from members that have no peer certificate. So a first rolling restart gives
  all members their files. Only the second changes each peer URL, one member at a time.
- Ending http locks out the clients that still use it. They are looked for first, and each is a danger of the plan.
"""

from dataclasses import replace
from typing import get_args
from urllib.parse import urlsplit

from ...desired.host.listeners import client_urls
from ...desired.inventory.model import ClientTls, ClusterSpec
from ...engine.rollout import apply, planner
from ...engine.rollout.desired_state import DesiredState, as_deployed
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused
from ...observed.member.ports import ports_of
from ...observed.state import ClusterState
from ...plan.step import Note, Plan
from ...remote.host import Host
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
lazy from .plain_clients import SECONDS, ObservedClients, plain_clients, watch


def moves_peers(desired: DesiredState, state: ClusterState) -> bool:
    """Whether the inventory asks for TLS between members that all still use http."""
    urls = [url for member in state.members for url in member.peer_urls]
    return desired.cluster.tls.peers == "on" and bool(urls) and all(url.startswith("http://") for url in urls)


def with_peers_on_http(desired: DesiredState) -> DesiredState:
    """Return the state after the first restart, `tls.peers: ready`: the peers have certificates, but still use http."""
    return replace(desired, cluster=replace(desired.cluster, tls=replace(desired.cluster.tls, peers="ready")))


def plan_second_restart(first: DesiredState, final: ClusterSpec, state: ClusterState) -> Plan:
    """Plan the restarts that move the peers to https, as if the `first` state were reached."""
    later = planner.plan(replace(first, cluster=final), as_deployed(first, state)).stages
    stages = (replace(stage, title=f"Peers to https: {stage.title}") for stage in later)
    return Plan(
        "", tuple(stages), ("TLS between members cannot be turned off again, and ends `adopt --undo`",)
    )


def run_second_restart(session: ConfirmedSession, desired: DesiredState) -> None:
    """Move the peers to https, with a plan from a new observation."""
    state = apply.observe(session, desired)
    apply.converge(session, desired, state, planner.plan(desired, state))


def members_ending_http(desired: DesiredState, state: ClusterState) -> list[str]:
    """Name the members that serve http to clients now, and will not afterwards."""
    modes = {name: host.unit.tls for name, host in state.hosts.items()}
    return [
        name
        for name, tls in modes.items()
        if tls and tls.clients != "on" and desired.cluster.tls.clients == "on"
    ]


def with_notes(plan: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Say what changes for clients. Less TLS must be confirmed with the cluster's name: the inventory may be an old copy."""
    order = get_args(ClientTls)  # off, both, preferred, on
    new_mode = desired.cluster.tls.clients
    running_modes = [tls.clients for host in state.hosts.values() if (tls := host.unit.tls)]
    if any(order.index(mode) > order.index(new_mode) for mode in running_modes):
        effect = "serve http to all that reach it"
        if new_mode == "off":
            effect = "serve only http, so clients with https are locked out"
        danger = Danger(
            Circumstance.NO_TLS, f"`tls.clients: {new_mode}` is a step back: the client port will {effect}"
        )
        return plan.with_dangers([danger])
    if members_ending_http(desired, state):
        note = Note.loss("the client port stops serving http: clients without TLS are locked out")
        return plan.with_notes([note])
    return plan


def with_plain_clients(plan: Plan, session: Session, desired: DesiredState, state: ClusterState) -> Plan:
    """Object to ending http while clients are seen to use it."""
    cluster = desired.cluster
    names = members_ending_http(desired, state)
    if not names:
        return plan

    def watch_host(host: Host) -> ObservedClients:
        observed = state.hosts[host.name]
        port = ports_of(observed, cluster.ports).client
        urls = client_urls(cluster, cluster.node(host.name))
        still_http = {  # the addresses that keep serving http, so their clients are not affected
            urlsplit(url.replace("localhost", "127.0.0.1")).hostname or ""
            for url in urls
            if url.startswith("http:")
        }
        return watch(host, port, observed.unit.pid, still_http)

    session.ui.tell(f"watching for clients without TLS, for {SECONDS} s")
    by_node = plain_clients(session.fleet.each(watch_host, names, doing="watch for clients without TLS"))
    clients_by_member = {name: f"http from {', '.join(clients)}" for name, clients in by_node.items()}
    if not clients_by_member:
        return plan
    objection = Refused.unchanged(
        Coded("plain-clients", f"clients still use {cluster.name} without TLS"),
        "while the cluster runs with `tls.clients: both`, give each client a certificate and https. Patroni follows "
        "the advertised URLs, so it leaves http only after a deploy with `tls.clients: preferred`, within ten times its "
        "ttl",
        clients_by_member,
    )
    dangers = (
        Danger(Circumstance.PLAIN_CLIENTS, f"will be locked out of {name}: {clients}")
        for name, clients in clients_by_member.items()
    )
    return plan.with_dangers(dangers).with_objection(objection)
