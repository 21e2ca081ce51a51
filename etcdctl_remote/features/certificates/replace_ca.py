"""Replace CAs without an outage, in three states: trust both CAs, use new certificates, trust only the new CA.

etcd reads its CAs only at its start, so the first and the last state take a rolling restart. Each state is a
`Generation` of the store, and deploy's plan applies it. Dangers, and what is done about them:

- If a member gets a certificate (a *leaf*) of the new CA before all trust that CA, its next reconnect fails. So each
  state is recorded in the store, and is verified before the next begins. A killed run continues from the record.
- An application without the new CA, or with a certificate of the old one, is cut off. The inventory's clients get their
  files after each state. For others the run stops, and names the commands that help (see
  `application_lockouts`); only the cluster's name overrules that.
- A compromised host also had the secrets for etcd's auth. The first state replaces them.
- The key of a new CA is lost if this folder is lost: with `pki.shared`, the key is shared before a host trusts the CA.
- A restart breaks a link that only an old connection kept alive: new connections are tried first.
- Restarts need a quorum and every host. If the CA has expired, or cannot renew expired leaves, see `expired_ca`.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Literal

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import apply, planner, switch_certificates
from ...engine.rollout.desired_state import DesiredState, as_deployed
from ...engine.rollout.lost_certificates import refuse_lacking, require_certificates
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.rollout.stability import look_again
from ...engine.session.checkout import new_key_dangers
from ...engine.session.consent import Consent
from ...engine.session.exposed_cas import removed_recipient_has_access
from ...engine.session.laptop_clock import refuse_wrong_clock
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Refused, UsageError
from ...observed.state import ClusterState
from ...pki import rotation
from ...pki.generation import Generation, State
from ...pki.renewal import renew_leaves
from ...pki.rotation import Which
from ...plan.step import Note, Plan, Stage
from ...values.codes import Coded
from ...values.dangers import Circumstance
from ..auth import node_users
from ..clients import ca_replacement
from . import expired_ca
from .application_lockouts import Applications, Transition

Pause = Literal["", "before-leaves", "before-drop"]
PAUSES: dict[State, Pause] = {State.TRUST_BOTH: "before-leaves", State.NEW_LEAVES: "before-drop"}
NOT_FRESH = (
    "an earlier CA replacement has not finished, and whoever has had the certificate store since it began has its new "
    "CA too"
)
NEW_SECRETS = Note.loss(
    "the members' secrets for etcd's auth are replaced too, and `--back` cannot undo that"
)
ONLY_FINISHED = (
    "this run has finished an earlier replacement, and created no CA. Whoever has had the certificate store since that "
    "began keeps access: if you need to lock them out, run `rotate-certs --ca` again"
)


@dataclass(frozen=True)
class CaRequest:
    which: Collection[Which] = rotation.BOTH
    pause: Pause = ""
    fresh: bool = False
    """Whether the run must create its CAs, because someone who had the store is to be locked out."""


def replace_ca(session: Session, consent: Consent, task: CaRequest) -> Plan:
    """Replace the CAs, or continue where an earlier run stopped; return all that was planned."""
    cluster = require_addresses(session.cluster)
    stored = require_certificates(session)
    now = datetime.now(UTC)
    _refuse_bad_ca_only(cluster, stored, task.which)
    _refuse_unfinished_if_fresh(stored, task)
    if rotation.expired_ports(stored.authorities, now):
        return expired_ca.replace_expired_ca(session, consent, stored)
    if rotation.stranded_ports(stored, cluster, now) and not cluster.pki.external:
        _refuse_partial_replacement(task)
        return expired_ca.replace_lost_ca(session, consent, stored, now)
    refuse_lacking(cluster, stored)

    desired = DesiredState(cluster, session.certs.prepare(replacing=True))
    state = apply.observe(session, desired)
    refuse_wrong_clock(state)
    if expired_ca.was_interrupted(desired, state):  # an earlier run began to replace an expired CA
        return expired_ca.replace_expired_ca(session, consent, stored)
    _refuse_unready(desired, state)

    applications = Applications(
        session.certs.store().root,
        now,
        overruled=consent.accepts(Circumstance.LOCKS_OUT),
        colleague_left=task.fresh or removed_recipient_has_access(session),
    )
    requested = _cut_at_pause(task.pause, _remaining_states(desired, task.which, now))
    return _pass_through_states(session, consent, state, stored, requested, applications)


def _pass_through_states(
    session: Session,
    consent: Consent,
    state: ClusterState,
    stored: Generation,
    requested: tuple[Generation, ...],
    applications: Applications,
) -> Plan:
    """Plan, confirm and enter the `requested` states, as far as the applications allow."""
    cluster = session.cluster
    now = applications.now
    first = requested[0]
    new_login = first.login != stored.login  # our own user in etcd is replaced too
    user_plan = node_users.plan_missing(session, state, first, nodes=()) if new_login else Plan("")
    applications, route, plan = _plan_route(cluster, state, applications, requested, user_plan)
    if first.auth_secrets != stored.auth_secrets:
        plan = plan.with_notes([NEW_SECRETS])
    if plan:
        plan = plan.then(ca_replacement.check_deployed(session, stored, first))
    plan = plan.with_dangers(new_key_dangers(cluster))
    _check_first_state(session, state, route)

    def enter_states(session: ConfirmedSession) -> Generation:
        if not (stored.rotation or cluster.pki.external):
            session.guards.before_new_ca()
        if user_plan:
            session.execute(user_plan)
        reached = _enter_state(session, first)
        for _ in route.states[1:]:
            applications.refuse_lockout(reached)  # the register may have changed since the plan was made
            reached = _enter_state(session, renew_leaves(rotation.next_ca_state(reached), cluster, now))
        return reached

    if executed := confirm_and_execute(session, consent, plan, state, enter_states):
        if route.stops_early:  # end the task, and name the applications to update
            applications.refuse_lockout(executed.result)
        _conclude(session, applications, stored, executed.result)
    return replace(plan, incomplete=True) if consent.dry_run and route.stops_early else plan


def _check_first_state(session: Session, state: ClusterState, route: Transition) -> None:
    """Test the certificates of the first state before the question. Each later state is tested when it begins."""
    first = DesiredState(session.cluster, route.states[0])
    apply.check_leaves(session, first, state, _plan_state(first, state))
    if len(route.states) > 1:
        session.ui.skips("whether the members accept the certificates of the later states")
    if session.cluster.pki.shared:
        session.ui.skips("whether `pki.shared.at` takes the new CA")


def _plan_route(
    cluster: ClusterSpec,
    state: ClusterState,
    applications: Applications,
    requested: tuple[Generation, ...],
    user_plan: Plan,
) -> tuple[Applications, Transition, Plan]:
    """Plan the steps for our own etcd user (`user_plan`), then the states before the first that locks an application out.

    If none of that is left to do, plan the state that locks applications out, with an objection for the operator.
    """
    route = applications.route(requested)
    plan = _plan_all_states(cluster, route, state)
    only_lockout_left = route.stops_early and not (plan or user_plan)
    if only_lockout_left and (lockout := applications.blocking_lockout(route.states[-1])):
        hint = f"{lockout.advice}. Then continue with `rotate-certs --ca`"
        objection = Refused(lockout.message(route.states[-1]), hint)
        applications = replace(applications, accepted=lockout.applications)
        route = applications.route(requested)
        plan = _plan_all_states(cluster, route, state).with_objection(objection)
    return applications, route, replace(plan, stages=(*user_plan.stages, *plan.stages))


def _enter_state(session: ConfirmedSession, generation: Generation) -> Generation:
    """Bring the cluster to one state, with a fresh plan; return the saved state."""
    desired = apply.sign_certificates(session, DesiredState(session.cluster, generation))
    state = apply.observe(session, desired)
    _refuse_unready(desired, state)
    plan = _plan_state(desired, state)
    apply.check_leaves(session, desired, state, plan)
    apply.save_and_execute(session, desired, state, plan)
    _verify(session, desired)
    reached = require_certificates(session)
    ca_replacement.deliver_for_ca_state(session, reached)
    return reached


def _refuse_bad_ca_only(cluster: ClusterSpec, generation: Generation, which: Collection[Which]) -> None:
    """Refuse `--ca-only` if there is only one CA, or if a replacement of other CAs is unfinished."""
    rotation.refuse_ca_only_if_shared(cluster, which)
    in_progress = rotation.ports_being_replaced(generation)
    continues_it = set(which) in (rotation.BOTH, in_progress)  # no `--ca-only`, or the same CA
    if in_progress and not continues_it:
        raise Refused.unchanged(
            f"--ca-only {' '.join(sorted(which))}: "
            f"a replacement of the {' and '.join(sorted(in_progress))} CA is in progress",
            "finish it first with `rotate-certs --ca`",
        )


def _refuse_unfinished_if_fresh(generation: Generation, task: CaRequest) -> None:
    """Refuse `--fresh` during a replacement: the run would continue with CAs that an earlier run created."""
    if task.fresh and generation.rotation:
        raise Refused.unchanged(
            Coded("ca-replacement-unfinished", NOT_FRESH),
            "finish it with `rotate-certs --ca`, then run `rotate-certs --ca --fresh` again",
        )


def _refuse_partial_replacement(task: CaRequest) -> None:
    """Refuse the flags that limit a replacement, because one without valid leaves would go beyond them."""
    if task.pause or set(task.which) != rotation.BOTH:
        flag = f"--pause-{task.pause}" if task.pause else "--ca-only"
        raise Refused.unchanged(
            f"{flag} is not possible: {expired_ca.KEY_LOST}",
            f"{expired_ca.FIND_THE_KEY}. Otherwise run `rotate-certs --ca`, which replaces the CA in one step",
        )


def _refuse_unready(desired: DesiredState, state: ClusterState) -> None:
    """Refuse a host without the inventory's etcd version, all that deploy refuses, and a cluster without a quorum."""
    cluster = desired.cluster
    lacking = {
        name: f"etcd {cluster.version} is not installed there"
        for name, host in state.hosts.items()
        if str(cluster.version) not in host.releases
    }
    if lacking:
        raise Refused(
            "the hosts must match the inventory before a CA is replaced", "run `deploy` first", lacking
        )
    apply.refuse(desired, state)
    if not state.has_quorum:
        raise Refused(
            f"{cluster.name} has no quorum, so its CA cannot be replaced",
            "`health` and `logs` show why; if node certificates have expired, run `rotate-certs` first",
        )


def _remaining_states(
    present: DesiredState, which: Collection[Which], now: datetime
) -> tuple[Generation, ...]:
    """List the states up to the last one. Start with the present state, or with the first if none has begun."""
    cluster = present.cluster
    generation = present.generation
    states = [generation if generation.rotation else rotation.trust_both(generation, cluster, now, which)]
    while rotation.require_rotation(states[-1]).state is not State.TRUST_NEW:
        states.append(
            renew_leaves(rotation.next_ca_state(replace(states[-1], unsaved_changes=())), cluster, now)
        )
    return tuple(states)


def _cut_at_pause(pause: Pause, states: tuple[Generation, ...]) -> tuple[Generation, ...]:
    """Keep the states up to a pause; UsageError if the replacement is already past it."""
    if not pause:
        return states
    for number, generation in enumerate(states, 1):
        if PAUSES.get(rotation.require_rotation(generation).state) == pause:
            return states[:number]
    raise UsageError(
        f"--pause-{pause}: the replacement is already past that point, in {rotation.ca_state_title(states[0])}",
        "leave it out",
    )


def _plan_state(desired: DesiredState, state: ClusterState) -> Plan:
    """Plan one state, with its name in the title of each stage."""
    plan = planner.plan(desired, state)
    name = rotation.ca_state_title(desired.generation).replace("state", "State", 1)
    stages = tuple(replace(stage, title=f"{name}: {stage.title}") for stage in plan.stages)
    return replace(plan, stages=stages)


def _plan_all_states(cluster: ClusterSpec, route: Transition, state: ClusterState) -> Plan:
    """Plan the first state from the observation, and each later one as if the earlier states were done."""
    stages: list[Stage] = []
    notes: list[str | Note] = [*cluster.warnings]
    for generation in route.states:
        desired = DesiredState(cluster, generation)
        stages += _plan_state(desired, state).stages
        notes += (Note("detail", line) for line in generation.change_lines)
        state = as_deployed(desired, state)
    notes.append("the order of the members may change, because the leader restarts last in each state")
    last = route.states[-1]
    title = f"replace the CA of {cluster.name}"
    if rotation.require_rotation(last).state is not State.TRUST_NEW:
        title += f", up to {rotation.ca_state_title(last)}"
    plan = Plan(title, tuple(stages), tuple(notes))
    plan = with_signing_notes(plan, DesiredState(cluster, route.states[0]), *route.states[1:])
    pause = (f"--pause-{PAUSES[rotation.require_rotation(last).state]}",) if route.stops_early else ()
    for_applications = Plan("", notes=route.notes, limiting_flags=pause).with_dangers(route.left_behind)
    if not plan:
        return plan
    return plan.then(for_applications).then(ca_replacement.notes(cluster, route.states[0]))


def _verify(session: Session, desired: DesiredState) -> None:
    """Observe again: nothing may be left to do for this state, and no member serves an old leaf."""
    apply.verify(session, desired)

    def not_served() -> dict[str, str]:
        state = session.observe(dials=tuple(session.fleet.hosts))
        return switch_certificates.not_shown(desired, state, state.hosts)

    if mismatches := look_again(not_served, switch_certificates.describe_not_shown, session.ui.tell):
        raise Failed(
            "some members do not serve the expected certificates",
            "check `certs`, then run the task again",
            mismatches,
        )


def _conclude(session: Session, applications: Applications, stored: Generation, reached: Generation) -> None:
    """Record the end of the replacement, or say how to continue after a pause."""
    if rotation.require_rotation(reached).state is State.TRUST_NEW:
        session.certs.save(rotation.next_ca_state(reached))
        session.ui.tell("run `certs.backup` now: older copies of the certificate store lack the new CA")
        if stored.rotation:
            session.ui.warn(ONLY_FINISHED)
    elif lockout := applications.next_lockout(reached):
        session.ui.tell(f"{lockout.message(reached)}. {lockout.hint}")
    else:
        session.ui.tell(
            f"paused after {rotation.ca_state_title(reached)}: run `rotate-certs --ca` to continue"
        )
