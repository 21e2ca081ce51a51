"""Stop an etcd that another tool has installed but nobody has used, move it aside, and deploy ours.

Dangers, and what is done about them:

- It has data, or belongs to a cluster that has. The database and the log on every host must show that it is unused.
- A client writes between that check and the stop. So the check is repeated, and the units start again if it fails.
- The deploy could be refused after the old installation is gone. So its plan is made beforehand, and the hosts are checked
  as far as the old installation allows.
- The run is killed. Each host keeps its old unit until its data is moved, so the next run finds what is left to do.
- Nothing is deleted: every file and directory gets the date appended to its name.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from ...desired.inventory.other_installation import advise_attaching
from ...engine.confirmation import confirm_and_execute
from ...engine.preflight import checks
from ...engine.preflight.packages import package_warnings
from ...engine.rollout import apply, planner
from ...engine.rollout.checks.identity import refuse_adoption
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.verify import paths_to_observe
from ...engine.session.consent import Consent
from ...engine.session.ownership import has_our_name
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Problem, Refused, mark_unchanged
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Danger, Purpose
from ...values.groups import grouped
from ...values.quantities import join_words
from ..deploy import deploy
from ..deploy.other_units import OtherEtcd, find_others
from . import clearing, obstacles
from .examine import examine_all

IN_THE_WAY = ("ports", "service", "programs", "data")
"""The host checks that the other installation fails until it is moved aside."""


def reinstall(session: Session, consent: Consent) -> Plan:
    """Replace the other installation, and return the plan. Without one, this is a plain deploy."""
    cluster = session.cluster
    desired = deploy.make_ca_and_requests(session)
    state = session.observe(paths_to_observe(desired))
    refuse_unreachable(state)
    refuse_adoption(state.hosts)
    others = find_others(
        session, [name for name, host in state.hosts.items() if not has_our_name(cluster, host)]
    )
    _refuse(session, obstacles.in_installation(cluster, state, others))
    if not others:
        return deploy.deploy(session, consent)
    examined = examine_all(session.fleet, others)
    _refuse(session, obstacles.in_data(cluster, examined))

    stopping = clearing.stop_plan(state, others)
    moving = clearing.move_plan(cluster, state, examined, f"{datetime.now(UTC):%Y%m%dT%H%M%S}")
    cleared = clearing.state_after(cluster, state, moving)  # a forecast of the hosts after the move
    apply.refuse(desired, cleared)
    desired = apply.with_archives(session, desired, cleared, dry_run=consent.dry_run)
    package_notes = package_warnings(cluster, session.fleet)
    deploying = deploy.with_notes(planner.plan(desired, cleared), session, desired, cleared, package_notes)
    plan = Plan(deploying.title).with_dangers([_danger(others)]).then(stopping).then(moving).then(deploying)
    host_checks = checks.Scope(network=False, ignored=dict.fromkeys(moving.hosts, IN_THE_WAY))
    checks.refuse_failing(cluster, desired.generation, session.fleet, host_checks)

    def clear_and_deploy(session: ConfirmedSession) -> None:
        signed = apply.sign_certificates(session, desired)  # `desired` with its final certificates
        _stop_unless_used(session, stopping, others)
        session.execute(moving)
        _deploy(session, signed)

    confirm_and_execute(session, consent, plan, cleared, clear_and_deploy, canary=False)
    return plan


def _danger(others: Sequence[OtherEtcd]) -> Danger:
    return Danger(
        Purpose.REPLACES_INSTALLATION,
        f"the other etcd on {join_words(other.node for other in others)} is stopped for good. No key was ever written to "
        "it. The files in the plan are moved aside, also for programs that read its certificates there",
    )


def _refuse(session: Session, node_reasons: Iterable[tuple[str, str]]) -> None:
    if refusal := _refusal(session, node_reasons):
        raise mark_unchanged(refusal)


def _refusal(session: Session, node_reasons: Iterable[tuple[str, str]]) -> Refused | None:
    reasons = grouped(node_reasons)
    if not reasons:
        return None
    return Refused(
        Coded("not-replaceable", "the other installation cannot be replaced"),
        f"keep it: {advise_attaching(session.cluster)}",
        {node: "; ".join(lines) for node, lines in sorted(reasons.items())},
    )


def _stop_unless_used(session: ConfirmedSession, stopping: Plan, others: Sequence[OtherEtcd]) -> None:
    """Stop the units, and check their files again. If they have been used meanwhile, or anything fails, start them again."""
    try:
        session.execute(stopping)
        examined = examine_all(session.fleet, others)
        if refusal := _refusal(session, obstacles.in_data(session.cluster, examined)):
            raise refusal
    except Problem as problem:
        session.take_back(clearing.start_plan(others))
        problem.message = f"{problem.what}; its units were stopped, and are started again. Nothing was moved"
        raise


def _deploy(session: ConfirmedSession, desired: DesiredState) -> None:
    """Deploy to the cleared hosts. Only now are the ports free for a test of the network."""
    state = apply.observe(session, desired)
    try:
        plan = planner.plan(desired, state)
        apply.check(session, desired, state, plan)
    except Refused as refusal:
        message = f"the other installation is moved aside, but {refusal.what}"
        raise Refused(message, refusal.with_rerun("then run `deploy`"), refusal.hosts) from refusal
    apply.converge(session, desired, state, plan)
