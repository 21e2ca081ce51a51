"""Recover a cluster whose CA has expired, so that no new connection can be made.

An expired CA cannot be trusted next to a new one, so the new CA is installed everywhere and all members restart
together. That interrupts the existing connections, so the operator has to confirm with the cluster's name.
`rotate` and `replace_ca` both lead here. A `Generation` is one version of the store's CAs and node certificates (leaves).

Expired leaves whose CA has lost its key need the same repair. But the key may still turn up, and the applications'
certificates may still be valid. So only `rotate-certs --ca` does that, and it is a danger.

The units are written anew, and the inventory may have edits that `deploy` has refused meanwhile. So each member keeps
its release, edited flags are refused, and a running member's new unit gets a trial start.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from ...desired.etcd import settings
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import apply
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.checks.release import version_of
from ...engine.rollout.checks.safety import refuse_non_members
from ...engine.rollout.desired_state import DesiredState, flags_in_unit, runs_outdated
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.rollout.restart_member import RESTART_DEADLINE
from ...engine.rollout.switch_certificates import (
    refuse_other_secrets,
    running_with_other_cas,
    with_deployed_auth,
)
from ...engine.rollout.trials.new_certificates import refuse_invalid_leaves
from ...engine.rollout.trials.new_settings import refuse_unstartable
from ...engine.session.checkout import new_key_dangers
from ...engine.session.consent import Consent
from ...engine.session.laptop_clock import refuse_wrong_clock
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...observed.diagnosis.data_loss import readdressed_nodes
from ...observed.member.ports import LOOPBACK, outdated_binds
from ...observed.state import ClusterState, HostState
from ...pki import rotation
from ...pki.generation import Generation, State
from ...pki.renewal import renew_leaves
from ...plan import conditions
from ...plan.permit import permit
from ...plan.quorum_gate import Act, Intent, Risk
from ...plan.reconcile import files
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.node import RestartEtcd, StartEtcd
from ...values import untrusted
from ...values.dangers import Circumstance, Danger
from ...values.quantities import join_first

COST = Note.loss(
    "all members restart together: clients that are still connected lose service for some seconds",
    restates=Risk.OUTAGE.value,
)
LEFT_OUT = "{name} is left out: {why}; run the task again when it is back"
SECRETS_STAY = (
    "the nodes' secrets for etcd's auth stay; if a host was compromised, run `rotate-certs --ca` afterwards"
)
KEY_LOST = "node certificates have expired, and the key of their CA is not on this computer"
FIND_THE_KEY = (
    "if there is a copy of the certificate store, run `certs.restore --from FILE`. If another tool created the CA, "
    "run `adopt --import CERT,KEY`. Then `rotate-certs` renews the certificates, and no application needs new files"
)
AFTER_A_MOVE = (
    "A host that has lost its old address is left out. Afterwards enter the new one, and run `readdress`"
)
NEW_FILES = "until it has the new ca.crt and a new certificate (`certs.issue --name NAME --out FOLDER`)"


def replace_expired_ca(session: Session, consent: Consent, generation: Generation) -> Plan:
    """Replace expired CAs, or finish an interrupted replacement; return the plan that was carried out."""
    cluster = session.cluster
    now = datetime.now(UTC)
    if rotation.expired_ports(generation.authorities, now):
        generation = renew_leaves(rotation.replace_at_once(generation, cluster, now), cluster, now)
    return _switch_at_once(session, consent, generation, Plan(f"replace the expired CA of {cluster.name}"))


def replace_lost_ca(session: Session, consent: Consent, stored: Generation, now: datetime) -> Plan:
    """Replace the CAs that cannot renew their expired leaves; return the plan that was carried out."""
    cluster = session.cluster
    replaced = rotation.replace_at_once(stored, cluster, now, rotation.stranded_ports(stored, cluster, now))
    preface = Plan(f"replace the lost CA of {cluster.name}")
    preface = preface.with_objection(Refused.unchanged(KEY_LOST, FIND_THE_KEY))
    if "client" in rotation.ports_being_replaced(replaced):
        lockout = f"will be locked out: every application outside `clients`, {NEW_FILES}"
        preface = preface.with_dangers([Danger(Circumstance.LOCKS_OUT, lockout)])
    return _switch_at_once(session, consent, renew_leaves(replaced, cluster, now), preface)


def _switch_at_once(session: Session, consent: Consent, generation: Generation, preface: Plan) -> Plan:
    """Bring all members to `generation`. `preface` has the plan's title, and what the operator must know first."""
    desired = DesiredState(session.cluster, generation)
    state = apply.observe(session, desired)
    desired = with_deployed_auth(desired, state)
    refuse_wrong_clock(state)
    planned = preface.then(with_signing_notes(plan(desired, state), desired))
    planned = planned.with_dangers(new_key_dangers(session.cluster))
    apply.check_signable(session, desired)
    if not generation.pending_requests:
        refuse_invalid_leaves(desired, state)
    if consent.dry_run:  # it only names the trial as skipped
        _try_settings(session, desired, state, planned)
    install = partial(_install_new_ca, desired=desired, state=state, planned=planned)
    # No canary (a client that keeps writing, to measure the disruption): it could not connect with an expired CA.
    if planned and (executed := confirm_and_execute(session, consent, planned, state, install, canary=False)):
        desired, planned = executed.result
        _verify_and_conclude(session, desired, state)
    return planned


def _try_settings(session: Session, desired: DesiredState, state: ClusterState, planned: Plan) -> None:
    """Refuse if a member that runs would not start from its new unit."""
    for step in planned.steps:
        if isinstance(step, RestartEtcd):
            refuse_unstartable(session, _at_own_release(desired, state.hosts[step.host]), state, [step.host])


def _install_new_ca(
    session: ConfirmedSession, desired: DesiredState, state: ClusterState, planned: Plan
) -> tuple[DesiredState, Plan]:
    _try_settings(session, desired, state, planned)
    if desired.generation.pending_requests:  # the plan had placeholders: the real leaves are signed only now
        desired = apply.sign_certificates(session, desired)
        planned = replace(planned, stages=plan(desired, state).stages)
        refuse_invalid_leaves(desired, state)
    apply.save_and_execute(session, desired, state, planned)
    return desired, planned


def _verify_and_conclude(session: Session, desired: DesiredState, state: ClusterState) -> None:
    if remaining := plan(desired, apply.observe(session, desired)):
        raise Failed(
            "the CA was replaced, but some steps are still left", "run the task again", remaining.by_host
        )
    saved = session.certs.load()
    if saved and saved.rotation and not state.unreachable:  # every host has the new CA
        session.certs.save(rotation.next_ca_state(saved))  # after the last state, this ends the replacement


def was_interrupted(desired: DesiredState, state: ClusterState) -> bool:
    """Whether the replacement of an expired CA was interrupted.

    In that case the store trusts only the new CA, members still run with the old one, and there is no quorum.
    """
    replacement = desired.generation.rotation
    in_last_state = replacement is not None and replacement.state is State.TRUST_NEW
    return in_last_state and not state.has_quorum and bool(running_with_other_cas(desired, state))


def plan(desired: DesiredState, state: ClusterState) -> Plan:
    """Write all files, then restart members with an old configuration and start those that are down."""
    refuse_non_members(desired, state)
    refuse_other_secrets(desired, state)
    specs = {
        name: _at_own_release(desired, host).spec(desired.cluster.node(name), host, formed=True)
        for name, host in state.hosts.items()
    }
    _refuse_edited_flags(desired.cluster, specs.values(), state)
    writes = [
        step for name, spec in specs.items() for step in files(spec, state.hosts[name], ["the new CAs"])
    ]
    starts: list[Step] = []
    for name, spec in specs.items():
        host = state.hosts[name]
        if not host.unit.running:
            starts.append(StartEtcd(name))
        elif runs_outdated(spec, host.unit):
            starts.append(RestartEtcd(name))
    stages = (
        Stage("Write files", tuple(writes)),
        Stage(
            "Restart all members together",
            tuple(starts),
            gate=permit(
                *(Intent(Act.RESTART, name) for name in state.hosts),
                accepted=(Risk.OUTAGE,),
                also=data_unchanged(desired, state, tuple(state.hosts)),
            ),
            until=conditions.all_serve(tuple(state.hosts)),
            deadline=RESTART_DEADLINE,
        ),
    )
    secrets_note = [SECRETS_STAY] if desired.generation.auth_secrets else []
    left_out_notes = [LEFT_OUT.format(name=name, why=why) for name, why in state.unreachable.items()]
    return Plan(
        f"replace the CA of {desired.cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*desired.generation.change_lines, COST, *secrets_note, *left_out_notes),
        left_out=tuple(state.unreachable),
        incomplete=bool(state.unreachable),
    )


def _at_own_release(desired: DesiredState, host: HostState) -> DesiredState:
    """Keep a member's release. Only `upgrade` and `downgrade` install another one, and check that the data suits it."""
    cluster = desired.cluster
    version = version_of(cluster.paths.etcd, host)
    if version is None or version == cluster.version:
        return desired
    return replace(desired, cluster=settings.at_release(cluster, version))


def _refuse_edited_flags(cluster: ClusterSpec, specs: Iterable[HostSpec], state: ClusterState) -> None:
    """Refuse addresses, TLS or settings that were never deployed: the checks for such a change need a quorum.

    After an interrupted deploy no inventory fits all members, so it must fit only half of them. No deploy changes an
    address, so those must all fit.
    """
    differences = {
        spec.node: _other_flags(cluster.paths, spec, unit.text)
        for spec in specs
        if (unit := state.hosts[spec.node].paths.get(Layout.UNIT)) and unit.text
    }
    reasons = {name: difference for name, difference in differences.items() if difference}
    most_differ = 2 * len(reasons) > len(differences)
    moved = reasons.keys() & _edited_addresses(cluster, state)
    if most_differ or moved:
        afterwards = AFTER_A_MOVE if moved else "Afterwards you can make that change"
        raise Refused.unchanged(
            "the members must keep their addresses and settings while the CA is replaced",
            f"make the inventory agree with these units, and run the task again. {afterwards}",
            reasons,
        )


def _edited_addresses(cluster: ClusterSpec, state: ClusterState) -> Iterator[str]:
    """Name the members with another peer URL, or another address to bind. One that the host has reported is no edit."""
    yield from readdressed_nodes(cluster, state)
    for name, bound in outdated_binds(cluster, state).items():
        node = cluster.node(name)
        if bound not in LOOPBACK and not (node.interface or node.dns_name):
            yield name


def _other_flags(paths: Layout, spec: HostSpec, unit: str) -> str:
    """Say how a unit's flags differ from the desired ones. Those that name a file of the store may come and go."""
    new_unit = next(file.data.decode() for file in spec.files if file.path == Layout.UNIT)
    installed, wanted = (
        {flag for flag in flags_in_unit(text) if f"={paths.certificates}/" not in flag}
        for text in (unit, new_unit)
    )
    if installed == wanted:
        return ""
    verb, flags = ("has", installed - wanted) if installed - wanted else ("lacks", wanted - installed)
    return f"its unit {verb} {untrusted.line(join_first(sorted(flags), 3))}, unlike the inventory"
