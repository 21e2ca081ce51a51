"""Revoke certificates, and verify that every member refuses them before reporting success.

Revocations are stored and uploaded with the nodes' certificates (the `Generation`). Dangers, and what is done about them:

- etcd refuses every connection while the list is missing or unreadable: the list is parsed before it is
  uploaded, it is installed before the flag, and nodes get it one by one.
- A member whose own certificate is revoked is cut off: refused.
- An open connection outlives its certificate: every new list restarts the members, one at a time.
- A restart may have to wait, or be impossible: members that already read a list get the new one first.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import check_reconnection, confirm_and_execute, refuse_unfinishable
from ...engine.rollout import apply, planner, switch_certificates
from ...engine.rollout.checks.quorum_refusals import lost_quorum
from ...engine.rollout.desired_state import DesiredState, as_paths
from ...engine.rollout.plan_notes import ENCRYPTED_KEY_NOTE, with_signing_notes
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Refused
from ...observed.state import ClusterState
from ...pki import crl
from ...pki.clients import client_certificates
from ...pki.crl import ToRevoke
from ...pki.generation import Generation
from ...pki.keyring import Sealed
from ...pki.revoking import with_revocations
from ...pki.store import Store
from ...plan import conditions
from ...plan.step import Plan, Stage, StageKind
from ...values.dangers import Circumstance, Danger
from ..clients import endpoint_change
from .revocation_check import verify_revocation
from .revocation_targets import RevokeOptions, build_revocations, find_targets, with_listed_ports

RESTARTS = (
    "every member restarts, one at a time, which closes the open connections of the revoked certificate"
)
NO_RESTARTS = "the members cannot restart now, so the open connections of the revoked certificate stay open"
UNKNOWN = (
    "no certificate with this serial is known: check it with `openssl x509 -noout -serial`. "
    "If it is mistyped, "
    "the certificate that you meant is still accepted. A revocation cannot be undone"
)
DRIFT = "the hosts do not match the inventory, so this plan also includes the changes of `deploy`"
KNOWN_THERE = "every node already has this list: it is only imported into the certificate store"


def revoke(session: Session, consent: Consent, options: RevokeOptions) -> Plan:
    """Revoke, distribute the list, and verify; return the plan that was carried out (or would be)."""
    cluster = require_addresses(session.cluster)
    before = session.certs.prepare()
    now = datetime.now(UTC)
    targets = find_targets(session.certs.store().root, before, options, now)
    revocations = build_revocations(before, targets, options, now, planned=True)
    targets = with_listed_ports(before, targets, revocations, options)
    after = with_revocations(before, revocations)
    desired = DesiredState(cluster, after)
    state = apply.observe(session, desired, DesiredState(cluster, before))
    apply.refuse(desired, state)
    endpoint_change.refuse_pending(session)

    desired = apply.with_archives(session, desired, state, dry_run=consent.dry_run)
    planned = plan(desired, state, before, targets)
    obstacle = _obstacle_to_restarts(session, planned, state)
    planned = with_signing_notes(_without_restarts(planned) if obstacle else planned, desired)
    signers = before.authorities.by_port.values()
    needs_sealed_key = not options.crl and any(isinstance(ca.key, Sealed) for ca in signers)  # encrypted
    if planned and needs_sealed_key:
        planned = planned.with_notes([ENCRYPTED_KEY_NOTE]).without_repeated_notes()
    coverage = [_coverage(session, options.name, targets)] if options.name else []

    def install_lists(session: ConfirmedSession) -> Plan:
        signed, signed_plan = desired, planned
        if needs_sealed_key:  # the plan's list had a stand-in signer: the real key is decrypted only now
            real_lists = build_revocations(before, targets, options, now)
            signed = replace(desired, generation=replace(after, revocations=real_lists))
        if needs_sealed_key or after.pending_requests:
            signed = apply.sign_certificates(session, signed)
            signed_plan = plan(signed, state, before, targets)
            apply.check_leaves(session, signed, state, signed_plan)
        if obstacle:
            apply.save_and_execute(session, signed, state, _without_restarts(signed_plan))
            raise _not_restarted(obstacle)
        apply.converge(session, signed, state, signed_plan)
        return signed_plan

    is_installed = not planned
    if planned:
        apply.check(session, desired, state, planned)
        if executed := confirm_and_execute(session, consent, planned, state, install_lists):
            planned = executed.result
    if consent.dry_run:  # with an obstacle, the real run fails after its last step
        return replace(planned.with_notes(coverage), incomplete=planned.incomplete or obstacle is not None)
    if options.crl and is_installed:  # the nodes have the list already; only the store lacks it
        session.certs.save(after)
    verify_revocation(session, session.certs.load() or after, targets)
    if planned and coverage:  # the notes of an empty plan are shown with its result
        session.ui.warn(coverage[0])
    return planned.with_notes(coverage)


def describe_success(cluster: ClusterSpec) -> str:
    """Return the task's last line. It names the inventory's clients that are now shut out."""
    store = Store.beside(cluster)
    line = "every member rejects the revoked certificate and accepts a valid one"
    if names := client_certificates.revoked(cluster, store.load(), client_certificates.newest(store)):
        return f"{line}. Only `deploy` gives {', '.join(names)} a new certificate, and it asks first"
    return line


def _obstacle_to_restarts(session: Session, planned: Plan, state: ClusterState) -> Refused | None:
    """Return why the members cannot restart now. None also if the plan is of no use without its restarts."""
    if not _without_restarts(planned):
        return None
    try:
        refuse_unfinishable(session, planned, state)
        check_reconnection(session, planned, state)
    except Refused as refusal:
        return refusal
    return None


def _without_restarts(planned: Plan) -> Plan:
    """Keep the switches. None waits for links to peers, because a missing link may be what prevents the restarts."""

    def without_links(stage: Stage) -> Stage:
        reachable = map(conditions.takes_connections, stage.hosts)
        return replace(stage, until=conditions.all_gates(*reachable, conditions.all_serve(stage.hosts)))

    switches = tuple(
        without_links(stage) for stage in planned.stages if stage.kind is StageKind.SWITCH_CERTIFICATES
    )
    return replace(planned, stages=switches, notes=(*planned.dangers, NO_RESTARTS))


def _not_restarted(obstacle: Refused) -> Failed:
    return Failed(
        f"the list is installed, but the revoked certificate's open connections still work: {obstacle.what}",
        "fix what `status` reports, then run `deploy`, which restarts the members",
        obstacle.hosts,
    )


def _coverage(session: Session, name: str, targets: Sequence[ToRevoke]) -> str:
    """Say which certificates a revocation by name covers, and which it cannot know."""
    serials = ", ".join(target.revoked.serial for target in targets)
    condition = "and not shared" if session.cluster.pki.shared else "since the store was copied"
    return (
        f"this covers the certificates of {name} that this folder knows: {serials}. Any that another folder has issued "
        f"{condition} stays valid: revoke it from that folder, or with `certs.revoke --serial SERIAL`"
    )


def plan(desired: DesiredState, state: ClusterState, before: Generation, targets: Sequence[ToRevoke]) -> Plan:
    """Plan as deploy does, one node after the other. `before` is the store before this revocation."""
    if not state.formed:
        raise Refused.unchanged(f"{desired.cluster.name} is not running yet", "run `deploy` first")
    if not state.has_quorum:
        raise lost_quorum(desired, state)
    drift = planner.plan(replace(desired, generation=before), state)  # what a plain deploy would change
    # A certificate that is not an application's may be a node's old one. The node uses it until the next deploy.
    unregistered = [target.revoked.serial for target in targets if not target.in_register]
    if drift and any(_is_newly_refused(desired, state, serial) for serial in unregistered):
        switch_certificates.refuse_lost_revocations(replace(desired, generation=before), state)
        raise Refused.unchanged(
            "the nodes do not match the inventory and may still use the certificate, "
            "which is not in the register of applications",
            "run `deploy`, then run the task again",
        )
    title = f"revoke {', '.join(map(str, targets))} in {desired.cluster.name}"
    switches, switched = _switch_lists(desired, state, before)
    rollout = planner.plan(desired, switched)
    planned = replace(rollout, title=title, stages=(*switches, *rollout.stages))
    if not planned:
        imports_list = desired.generation.revocations != before.revocations
        return planned.with_notes([KNOWN_THERE]) if imports_list else planned
    planned = replace(planned, dangers=_unknown_serial_dangers(desired, state, targets))
    notes = (*planned.dangers, *planned.notes, RESTARTS)
    return replace(planned, notes=(*notes, DRIFT) if drift else notes)


def _switch_lists(
    desired: DesiredState, state: ClusterState, before: Generation
) -> tuple[list[Stage], ClusterState]:
    """Give the new lists to the members that already read one. Return these stages, and the state after them."""
    stages = []
    hosts = dict(state.hosts)
    present = replace(desired, generation=before)
    for name, host in state.serving.items():
        node = desired.cluster.node(name)
        if not (before.revocations.files and switch_certificates.runs_as_desired(present, name, host)):
            continue  # it gets its files with its restart
        certificates, _ = switch_certificates.split_off_pki(desired, desired.spec(node, host, formed=True))
        if steps := switch_certificates.write_steps(desired, certificates, host):
            stage = switch_certificates.switch(desired, node, steps, list(state.serving))
            stages.append(replace(stage, title=f"Switch {name} to its new list of revoked certificates"))
            hosts[name] = replace(host, paths={**host.paths, **as_paths(certificates)})
    return stages, replace(state, hosts=hosts)


def _unknown_serial_dangers(
    desired: DesiredState, state: ClusterState, targets: Sequence[ToRevoke]
) -> tuple[Danger, ...]:
    """Warn of a serial that neither the store nor a node knows."""
    on_nodes = {
        serial
        for host in state.hosts.values()
        for file in crl.FILES.values()
        for serial in switch_certificates.revoked_on_host(desired, host, file)
    }
    unknown = [target for target in targets if not target.known and target.revoked.serial not in on_nodes]
    return (Danger(Circumstance.UNKNOWN_SERIAL, UNKNOWN),) if unknown else ()


def _is_newly_refused(desired: DesiredState, state: ClusterState, serial: str) -> bool:
    """Whether some node still accepts the serial on a port that will refuse it."""
    files = [
        file for file, der in desired.generation.revocations.files.items() if serial in crl.parse_serials(der)
    ]
    return not files or any(
        serial not in switch_certificates.revoked_on_host(desired, host, file)
        for file in files
        for host in state.hosts.values()
    )
