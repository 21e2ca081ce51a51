"""What `status` says of a cluster that we have installed: its hosts, our store and our unfinished tasks."""

from collections.abc import Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import node_of_address
from ...desired.layout import Layout
from ...engine.rollout import lost_certificates
from ...engine.rollout.checks.host_setup import unguarded_starts
from ...engine.rollout.checks.member_list import misnamed_nodes
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...errors import NotOurs
from ...observed.diagnosis.data_loss import never_deployed
from ...observed.state import ClusterState
from ...pki.generation import State
from ...pki.rotation import unfinished_ca_notes
from ...values.finding import ANY_MEMBER_FAULT, Finding, Layer, Trait, anywhere, consequences, in_layer
from ...values.fix import Fix, by_hand, run, steps, when
from ..deploy.former_backups import backups_note
from ..deploy.past_destroys import destroyed_note
from ..team import inventory_check, store_check


def installation_findings(session: Session, state: ClusterState) -> Iterator[Finding]:
    urgent = (*_other_owners(session, state), *_on_hosts(session, state), *_in_store(session, state))
    yield from in_layer(Layer.INSTALLATION, urgent)
    generation = session.with_usable_store().certs.readable()
    # Once the new CAs sign, there is no reminder, because the old ones may be kept on purpose.
    if generation and generation.rotation and generation.rotation.state is State.TRUST_BOTH:
        yield from in_layer(Layer.WARNING, unfinished_ca_notes(generation))
    yield from in_layer(Layer.WARNING, (*_without_tls(session.cluster), *_outdated_folder(session)))


def _other_owners(session: Session, state: ClusterState) -> Iterator[Finding]:
    """Name another installation's hosts, unless our cluster has formed. This replaces the usual advice to deploy."""
    for problem in session.unreachable.values():
        if isinstance(problem, NotOurs) and not state.formed:
            hosts = tuple(f"{host}: {text}" for host, text in problem.hosts.items())
            yield Finding(
                "not-ours", problem.message, by_hand(problem.hint), hosts, explains=anywhere(ANY_MEMBER_FAULT)
            )


def _on_hosts(session: Session, state: ClusterState) -> Iterator[Finding]:
    for move in inventory_check.moved_elsewhere(session).values():
        yield replace(move, traits=Trait.CAN_WAIT)
    for name, finding in misnamed_nodes(session.cluster, state).items():
        yield replace(finding.of(name), yields_to=consequences([name], "cloned-host"))
    yield from (finding.on(name) for name, finding in unguarded_starts(state).items())
    for name in session.cluster.leaving if state.has_quorum else ():
        yield Finding(
            "node-leaving",
            f"{name} has `remove: true`, and is not removed yet",
            run("deploy"),
            topic=f"nodes.{name}",
            explains=consequences([name], ANY_MEMBER_FAULT),  # nobody wants it repaired
            traits=Trait.CAN_WAIT,
        )


def _in_store(session: Session, state: ClusterState) -> Iterator[Finding]:
    """Report lost certificates, and blank hosts whose cluster can come back."""
    cluster = session.cluster
    if state.formed and lost_certificates.store_is_lost(session):
        problem = f"the certificates of {cluster.name} are missing on this computer"
        yield Finding("store-missing", problem, lost_certificates.advise_restore(cluster))
    if state.has_quorum and lost_certificates.ca_key_is_lost(session):
        is_adopted = cluster.paths.config == Layout.ADOPTED_CONFIG
        keep = (
            "to keep the present CA instead, give its key to `adopt --import CERT,KEY`" if is_adopted else ""
        )
        problem = "the CA keys are lost, or were never imported, so no certificate can be issued"
        yield Finding("ca-keys-lost", problem, steps(lost_certificates.NEW_KEYS, keep))
    all_blank = state.hosts and len(never_deployed(state)) == len(state.hosts)
    if all_blank and (past := destroyed_note(session, state) or backups_note(cluster)):
        yield past


def _outdated_folder(session: Session) -> Iterator[Finding]:
    """Say where this folder, or the shared store, is behind the hosts."""
    last = session.records.last  # the hosts' record of the last change
    if session.access.outdated_parts:
        yield Finding(
            "store-outdated", store_check.describe(session), when("to catch up", store_check.advise(session))
        )
    elif session.cluster.pki.shared and last and last.unshared:
        problem = "`pki.shared.at` lacks the newest certificate store"
        traits = Trait.NONE if last.recipients else Trait.CAN_WAIT  # `pki.shared` is not deployed yet
        yield Finding("store-not-shared", problem, run("deploy").which("writes it"), traits=traits)
    for revert in inventory_check.unseen_changes(session):
        if not node_of_address(revert.key):  # a move comes first instead
            yield Finding("inventory-outdated", str(revert), _advise_fetching(revert), traits=Trait.CAN_WAIT)


def _advise_fetching(revert: inventory_check.Revert) -> Fix:
    if not revert.removes_node:
        return by_hand(FETCH)
    removal = by_hand("add it to this one with `remove: true`").then(run("deploy"))
    return steps(FETCH, when("if that node is to leave", removal))


def _without_tls(cluster: ClusterSpec) -> Iterator[Finding]:
    """Warn of an adopted cluster's plain ports, and name the next step."""
    if cluster.tls.plain_peers:
        problem = (
            "members talk without TLS, so anything that reaches the peer port can read and change the data"
        )
        yield Finding("no-tls", problem, by_hand("set `tls.peers: on` in the inventory").then(run("deploy")))
    if cluster.tls.clients != "on":
        step = (
            "set `tls.clients: both`"
            if cluster.tls.plain_clients
            else "once all clients use https, set `tls.clients: on`"
        )
        problem = "clients can connect without TLS, so anything that reaches the client port can read and change the data"
        yield Finding("no-tls", problem, by_hand(f"{step} in the inventory").then(run("deploy")))
