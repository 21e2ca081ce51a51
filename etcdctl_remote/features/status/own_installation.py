"""What `status` says of a cluster that we have installed: its hosts, our store and our unfinished tasks."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import node_of_address
from ...desired.layout import Layout
from ...engine.rollout import lost_certificates
from ...engine.rollout.checks.host_setup import unguarded_starts
from ...engine.rollout.checks.member_list import misnamed_nodes
from ...engine.session.histories import find_doubt
from ...engine.session.session import Session
from ...errors import NotOurs
from ...observed.diagnosis.data_loss import never_deployed
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings
from ...observed.diagnosis.other_clusters import describe_cloned_host
from ...observed.state import ClusterState
from ...pki.generation import Generation, State
from ...pki.rotation import unfinished_ca_notes
from ...values.codes import Coded, with_code
from ..deploy.former_backups import backups_note
from ..deploy.past_destroys import destroyed_note
from ..team import inventory_check, store_check


def not_ours(session: Session, state: ClusterState) -> list[Coded]:
    """Name another installation's hosts, unless our cluster has formed. This replaces the usual advice to deploy."""
    theirs = [str(problem) for problem in session.unreachable.values() if isinstance(problem, NotOurs)]
    return [] if state.formed else [Coded("not-ours", " ".join(line.split())) for line in theirs]


def with_own_advice(
    session: Session, state: ClusterState, findings: list[StatusFinding]
) -> list[StatusFinding]:
    """Add what concerns our installation, our store and our unfinished tasks."""
    doubt = find_doubt(session.cluster, session.records, state)
    if doubt and doubt.expulsion:  # all other advice takes the members that answer for the cluster
        return seen_findings(Layer.DATA, [doubt.advice])
    moved = inventory_check.moved_elsewhere(session)
    findings = [finding for finding in findings if not _follows_old_address(finding, moved)]
    generation = session.with_usable_store().certs.readable()
    ca_reminders = with_code("ca-replacement-unfinished", _rotation_reminders(generation))
    urgent = (*moved.values(), *_first_advice(session, state))
    if any(line.code == "destroyed" for line in urgent):  # that line also says what `deploy` would do
        findings = [finding for finding in findings if finding.advice.code != "not-installed"]
    warnings = (*_schedule_advice(session, state), *_without_tls(session.cluster), *_folder_advice(session))
    return [
        *seen_findings(Layer.INSTALLATION, urgent),
        *findings,
        *seen_findings(Layer.WARNING, (*ca_reminders, *warnings)),
    ]


def _follows_old_address(finding: StatusFinding, moved: Collection[str]) -> bool:
    """Whether a finding only says that members are not where this outdated inventory has them."""
    return bool(moved) and finding.advice.code == "new-address"


def _folder_advice(session: Session) -> Iterator[Coded]:
    """Say where this folder, or the shared store, is behind the hosts."""
    last = session.records.last  # the hosts' record of the last change
    if session.access.outdated_parts:
        yield Coded(
            "store-outdated", f"{store_check.describe(session)}. To catch up, {store_check.advise(session)}"
        )
    elif session.cluster.pki.shared and last and last.unshared:
        yield Coded(
            "store-not-shared", "`pki.shared.at` lacks the newest certificate store: `deploy` writes it"
        )
    reverts = (
        revert for revert in inventory_check.unseen_changes(session) if not node_of_address(revert.key)
    )
    yield from with_code("inventory-outdated", map(str, reverts))  # a move comes first instead


def _schedule_advice(session: Session, state: ClusterState) -> Iterator[Coded]:
    if any(host.has_backup_timer for host in state.hosts.values()):
        from .schedule import schedule_faults  # noqa: PLC0415 (slow to load)

        yield from schedule_faults(session, state)


def _without_tls(cluster: ClusterSpec) -> Iterator[Coded]:
    """Warn of an adopted cluster's plain ports, and name the next step."""
    if cluster.tls.plain_peers:
        message = (
            "members talk without TLS, so anything that reaches the peer port can read and change the data"
        )
        yield Coded("no-tls", f"{message}: set `tls.peers: on` in the inventory, then run `deploy`")
    if cluster.tls.clients != "on":
        step = (
            "set `tls.clients: both`"
            if cluster.tls.plain_clients
            else "once all clients use https, set `tls.clients: on`"
        )
        message = "clients can connect without TLS, so anything that reaches the client port can read and change the data"
        yield Coded("no-tls", f"{message}: {step} in the inventory, then run `deploy`")


def _rotation_reminders(generation: Generation | None) -> tuple[str, ...]:
    """Remind the operator of a CA replacement in which the new CAs are trusted, but do not sign yet.

    There is no reminder once the new CAs sign, because the old ones may be kept on purpose.
    """
    if generation and generation.rotation and generation.rotation.state is State.TRUST_BOTH:
        return unfinished_ca_notes(generation)
    return ()


def _first_advice(session: Session, state: ClusterState) -> Iterator[Coded]:
    """Yield the most urgent advice: wrong names, lost certificates, blank hosts with backups."""
    wrong_names = misnamed_nodes(session.cluster, state).items()
    yield from (
        Coded("wrong-name", f"{name} {problem}")
        for name, problem in wrong_names
        if not describe_cloned_host(state, name)  # a cloned host gets other advice
    )
    yield from (
        Coded("start-unguarded", f"{name}: {problem}") for name, problem in unguarded_starts(state).items()
    )
    yield from (
        Coded("node-leaving", f"{name} has `remove: true`, and is not removed yet: run `deploy`")
        for name in session.cluster.leaving
        if state.has_quorum
    )
    if state.formed and lost_certificates.store_is_lost(session):
        fix = lost_certificates.advise_restore(session.cluster)
        message = f"the certificates of {session.cluster.name} are missing on this computer"
        yield Coded("store-missing", f"{message}: {fix}")
    if state.has_quorum and lost_certificates.ca_key_is_lost(session):
        message = "the CA keys are lost, or were never imported, so no certificate can be issued"
        adopted = session.cluster.paths.config == Layout.ADOPTED_CONFIG
        how_to_keep = (
            ". To keep the present CA instead, give its key to `adopt --import CERT,KEY`" if adopted else ""
        )
        yield Coded("ca-keys-lost", f"{message}: {lost_certificates.NEW_KEYS}{how_to_keep}")
    all_blank = state.hosts and len(never_deployed(state)) == len(state.hosts)
    if all_blank and (destroyed := destroyed_note(session, state)):
        yield Coded("destroyed", destroyed)
    elif all_blank and (backups := backups_note(session.cluster)):
        yield Coded("backups-exist", backups)
