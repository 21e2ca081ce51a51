"""Renew the nodes' certificates (leaves) under a running cluster: one member at a time, without a restart.

Dangers, and what is done about them:

- A wrong leaf fails only at the next handshake, maybe weeks later: each is tried against the running members before
  it is installed, and both ports get a new connection before the next member is touched.
- With a wrong clock on this computer, all leaves look expired, or new ones get dates that no member accepts: refused.
- An older copy of the store brings back other CAs, or certificates that were revoked: refused.
- The inventory may have an address that a member does not use yet, or any more: see `moved_members`.
- A member is unhealthy for another reason, so one more failure may cost the quorum: no other member is touched.

Unhealthy members get their certificates first, all at once; those that crashed are started. An unreachable
host is left out, and the task ends as incomplete. An expired CA needs an outage: see `expired_ca`.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from ...desired.inventory.reader import refuse_unknown
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import apply, switch_certificates
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.checks.safety import refuse_non_members
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.rollout.restart_member import RESTART_DEADLINE, start_steps
from ...engine.rollout.stability import look_again, observe_stable
from ...engine.rollout.trials.new_certificates import refuse_rejected_leaves
from ...engine.rollout.verify import paths_to_observe
from ...engine.session.consent import Consent
from ...engine.session.laptop_clock import refuse_wrong_clock
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Refused
from ...local.background import start_in_background
from ...observed.host.unit_state import YOUNG
from ...observed.state import ClusterState, HostState
from ...pki import rotation
from ...pki.generation import Due, Generation
from ...pki.profiles import Kind
from ...pki.reasons import Reversal, renewals
from ...plan import conditions
from ...plan.key_uploads import refuse_recorded
from ...plan.step import Note, Plan, Stage
from ...plan.steps.node import WriteFiles
from . import expired_ca
from .moved_members import refuse_moved_members


def rotate(session: Session, consent: Consent, due: Due) -> Plan:
    """Renew the leaves that are due; return the plan that was carried out (or would be)."""
    cluster = require_addresses(session.cluster)
    now = datetime.now(UTC)
    refuse_unknown(due.only or (), cluster)
    session.require_a_host()
    stored = require_certificates(session)
    if rotation.expired_ports(stored.authorities, now):
        return expired_ca.replace_expired_ca(session, consent, stored)
    desired = DesiredState(cluster, session.certs.prepare_leaves(due), applies_names=not due.like_for_like)
    state = apply.observe(session, desired)
    refuse_wrong_clock(state)
    if expired_ca.was_interrupted(desired, state):  # an earlier run began to replace an expired CA
        return expired_ca.replace_expired_ca(session, consent, stored)
    refuse_moved_members(desired, stored, state)

    planned = with_signing_notes(plan(desired, state, now), desired)
    if planned and not (due.only or due.like_for_like):  # `maintain` reports such a member once it is due
        planned = _leaving_out(planned, session.unlisted_members(state))
    sudo_log_check = start_in_background(refuse_recorded, session.fleet, planned)  # would sudo log a key?
    apply.check_signable(session, desired)
    if not desired.generation.pending_requests:
        refuse_rejected_leaves(session, desired, state, tuple(planned.hosts))
    sudo_log_check.result()
    install = partial(_install_leaves, desired=desired, state=state, planned=planned, now=now)
    if planned and (executed := confirm_and_execute(session, consent, planned, state, install)):
        return executed.result
    if not (planned or planned.incomplete or planned.notes):
        first_end = min(stored.leaf(node.name, kind).not_after for node in cluster.nodes for kind in Kind)
        text = f"no node's certificate is due; the first expires on {first_end:%Y-%m-%d}"
        note = Note.fact(f"{text}, and is due in the last third of its life. --force renews them now")
        planned = planned.with_notes([note])
    return planned


def _leaving_out(planned: Plan, unlisted: Collection[str]) -> Plan:
    if not unlisted:
        return planned
    notes = (
        f"{name} is not renewed, because this inventory lacks it: add it, and run the task again"
        for name in unlisted
    )
    return replace(planned.with_notes(notes), left_out=(*planned.left_out, *unlisted), incomplete=True)


def _install_leaves(
    session: ConfirmedSession, desired: DesiredState, state: ClusterState, planned: Plan, now: datetime
) -> Plan:
    if desired.generation.pending_requests:  # the real leaves exist only after consent, so test them now
        desired = apply.sign_certificates(session, desired)
        planned = replace(planned, stages=plan(desired, state, now).stages)
        refuse_rejected_leaves(session, desired, state, tuple(planned.hosts))
    apply.save_and_execute(session, desired, state, planned)
    verify(session, desired, now)
    return planned


def plan(desired: DesiredState, state: ClusterState, now: datetime) -> Plan:
    """Plan which members get which certificates, in which order; or refuse and say what was seen."""
    desired = switch_certificates.with_deployed_auth(desired, state)
    refuse_non_members(desired, state)
    switch_certificates.refuse_lost_revocations(desired, state)
    if with_other_cas := switch_certificates.running_with_other_cas(desired, state):
        raise _other_cas_refusal(desired, with_other_cas)
    writes = _writes(desired, state)
    reachable = [node.name for node in desired.cluster.nodes if node.name in state.hosts]
    serving = [name for name in reachable if state.hosts[name].health.ok]
    unhealthy_to_update = [name for name in writes if name not in serving]
    # The members that must serve after each switch of certificates.
    awaited = [*serving, *(name for name in unhealthy_to_update if not _stays_stopped(state.hosts[name]))]
    not_awaited = [name for name in reachable if name not in awaited]
    _refuse_unrelated_failure(desired, state, not_awaited, writes)

    crashed = _crashed_members(state, writes)
    # A crashed member whose certificates are correct is started only if there is no quorum. Otherwise it gets a note.
    to_repair = unhealthy_to_update if state.has_quorum else [*unhealthy_to_update, *crashed]
    leader_last = sorted(serving, key=lambda name: (name == state.leader, name))
    stages = list(_repair_stages(desired, state, {name: writes.get(name, ()) for name in to_repair}))
    for name in leader_last:
        if name in writes:
            node = desired.cluster.node(name)
            stages.append(switch_certificates.switch(desired, node, writes[name], awaited))
    notes = list(_notes(desired, state, unhealthy_to_update, now))
    if state.has_quorum:
        notes += map(_crashed_note, crashed)
    return Plan(
        f"rotate the certificates of {desired.cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        tuple(notes),
        left_out=tuple(state.unreachable),
        incomplete=bool(state.unreachable),
    )


def _writes(desired: DesiredState, state: ClusterState) -> dict[str, tuple[WriteFiles, ...]]:
    """Return the steps that install the desired certificates, for each host that lacks some."""
    by_node = {
        node.name: switch_certificates.write_steps(desired, desired.spec(node, host, formed=True), host)
        for node in desired.cluster.nodes
        if (host := state.hosts.get(node.name))
    }
    return {name: steps for name, steps in by_node.items() if steps}


def _other_cas_refusal(desired: DesiredState, members: Collection[str]) -> Refused:
    names = ", ".join(members)
    if desired.generation.rotation:
        return Refused(
            f"{names}: not yet restarted with the current CAs or with edited settings; "
            "a CA replacement is in progress or paused",
            "run `rotate-certs --ca` to finish the replacement, which also renews the node certificates. "
            "To renew them without continuing the replacement, run `deploy` first to restart these members",
        )
    folder = f"certs/{desired.cluster.name}"
    return Refused.unchanged(
        f"{names}: running with other CAs than those in {folder}",
        f"if {folder} is an old copy, replace it with the newer one. If a run with --back was interrupted, "
        "run `deploy` to finish it",
    )


def _refuse_unrelated_failure(
    desired: DesiredState, state: ClusterState, not_awaited: list[str], to_update: Collection[str]
) -> None:
    """Refuse to touch members while another one is unhealthy for a reason other than its certificates.

    Expired certificates anywhere may be the reason, even for a member whose own certificates are new.
    """
    expired = any(renewal.expired for renewal in renewals(desired.generation.unsaved_changes))
    unhealthy = {
        name: conditions.why_unhealthy(state, name) for name in not_awaited if state.hosts[name].unit.running
    }
    if unhealthy and state.has_quorum and to_update and not expired:
        raise Refused.unchanged(
            f"{', '.join(unhealthy)}: running but unhealthy, although the certificates are correct. "
            "No other member is touched until that is fixed",
            "find the cause with `health`, `certs` and `logs`, and fix it first",
            unhealthy,
        )


def _repair_stages(
    desired: DesiredState, state: ClusterState, writes: Mapping[str, tuple[WriteFiles, ...]]
) -> tuple[Stage, ...]:
    """Give unhealthy members their certificates, and start those that crashed."""
    awaited = [name for name in writes if not _stays_stopped(state.hosts[name])]
    down = [name for name in awaited if _needs_start(state.hosts[name])]
    ready = conditions.all_gates(
        *(switch_certificates.shows(desired, name) for name in awaited), conditions.all_serve(awaited)
    )
    write = Stage(
        "Install certificates on unhealthy members",
        tuple(step for steps in writes.values() for step in steps),
    )
    start = Stage(
        "Start the members that are down",
        start_steps(desired.cluster, state, down, desired.generation),
        gate=data_unchanged(desired, state, down),
        until=ready,
        deadline=RESTART_DEADLINE,
        probed_nodes=tuple(awaited),
    )
    if down:
        return write, start
    return (replace(write, until=ready, deadline=RESTART_DEADLINE, probed_nodes=tuple(awaited)),)


def _needs_start(host: HostState) -> bool:
    """Whether a member is down, or has just started and does not answer, as in a crash loop."""
    is_young = host.unit.age is not None and host.unit.age < YOUNG
    return not host.unit.running or (is_young and host.endpoint is None)


def _crashed_members(state: ClusterState, to_update: Collection[str]) -> tuple[str, ...]:
    """Name the crashed members whose certificates are correct, as after a run that was killed before it started them."""
    return tuple(
        name
        for name, host in state.hosts.items()
        if not (host.unit.running or _stays_stopped(host) or name in to_update)
    )


def _stays_stopped(host: HostState) -> bool:
    """Whether this member was stopped on purpose, or has lost its data. It gets its certificates but is not started."""
    on_purpose = host.unit.active == "inactive" and host.unit.result in ("", "success")
    return not host.unit.running and (on_purpose or host.has_lost_data)


def _notes(
    desired: DesiredState, state: ClusterState, unhealthy: list[str], now: datetime
) -> Iterator[str | Note]:
    """Say why each certificate is renewed or repaired, and what differs from a normal run."""
    yield from map(Note.fact, desired.generation.change_lines)
    rolls_back = any(isinstance(change, Reversal) for change in desired.generation.unsaved_changes)
    renewed_nodes = {renewal.node for renewal in renewals(desired.generation.unsaved_changes)}
    for name, host in state.hosts.items():
        spec = desired.spec(desired.cluster.node(name), host, formed=True)
        gets_new_leaves = rolls_back or name in renewed_nodes
        if damaged := list(switch_certificates.file_faults(desired, spec, host)):
            yield f"{name}: {', '.join(damaged)}"
        elif not gets_new_leaves and not switch_certificates.linked_to(desired, spec, host):
            yield (
                f"the certificates on {name} differ from the certificate store: "
                "an earlier run was interrupted, or they were changed on the host"
            )
    if unhealthy:
        verbs = "is unhealthy and gets its" if len(unhealthy) == 1 else "are unhealthy and get their"
        yield f"{', '.join(unhealthy)} {verbs} certificates first, before the other members"
    for name in unhealthy:
        if _stays_stopped(state.hosts[name]):
            yield f"{name} was stopped: it gets its certificates, but is not started"
    for name, why in state.unreachable.items():
        yield f"{name} is left out: {why}"
    yield from _ca_notes(desired.generation, now)


def _crashed_note(name: str) -> str:
    return (
        f"{name} has crashed, and this task does not start it because its certificates are correct; "
        f"check `logs --node {name}`, then run `start`"
    )


def _ca_notes(generation: Generation, now: datetime) -> Iterator[str]:
    """Warn about CAs in the last third of their lifetime, and about an unfinished replacement."""
    if generation.rotation:
        yield from map(str, rotation.unfinished_ca_notes(generation))
        return
    for ca in dict.fromkeys((generation.authorities.client, generation.authorities.peer)):
        lifetime = ca.not_after - ca.parsed.not_valid_before_utc
        if ca.not_after - now < lifetime / 3:
            yield f"the CA {ca.common_name!r} expires on {ca.not_after:%Y-%m-%d}: replace it with `rotate-certs --ca`"


def verify(session: Session, desired: DesiredState, now: datetime) -> None:
    """Observe again, and fail if any step is left or a running member does not serve its new certificates."""

    def not_served(state: ClusterState) -> dict[str, str]:
        running = (name for name, host in state.hosts.items() if host.unit.running)
        return switch_certificates.not_shown(desired, state, running)

    state = look_again(
        lambda: observe_stable(session, paths_to_observe(desired), tuple(session.fleet.hosts)),
        lambda state: switch_certificates.describe_not_shown(not_served(state)),
        session.ui.tell,
    )
    remaining = plan(replace(desired, generation=require_certificates(session)), state, now)
    mismatches = not_served(state)
    if remaining or mismatches:
        raise Failed(
            "the certificates were renewed, but the final check found differences",
            "run the task again; it continues from here",
            remaining.by_host | mismatches,
        )
