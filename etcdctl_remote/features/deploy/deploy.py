"""Bring every host to what the inventory says: the first start together, later changes one member at a time.

Dangers, and what is done about them:

- A host may hold another cluster's data, or a member may have lost its own. Both are refused before
  anything is planned (`rollout/checks/`).
- Blank hosts may be those of a cluster that has lost its data, and a CI job throws its store away: see `founding.py`.
- A restart makes a member unavailable. Each one waits behind the quorum gate, and new certificates, links and
  settings are tried before the first.
- The run may be killed anywhere. Certificates are saved before a host gets them, and the next run
  plans the rest from what it observes.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from ...engine.confirmation import check_reconnection, confirm_and_execute
from ...engine.preflight.packages import package_warnings
from ...engine.rollout import apply, planner
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import open_metrics, with_signing_notes
from ...engine.rollout.rolling import plan_rolling
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...pki.generation import EXPIRED, Due
from ...plan.step import Plan
from ...plan.unsafe_starts import hosts_to_start
from ...values.dangers import Circumstance
from . import enable_tls
from .departures import Departures, find_departures
from .other_units import naming_other_units


@dataclass(frozen=True)
class DeployBasis:
    """What a deploy plans from."""

    desired: DesiredState
    state: ClusterState
    package_notes: Callable[[], Iterable[str]]
    title: str = ""
    """Replaces the planner's title, which names the version and the number of nodes."""


def deploy(session: Session, consent: Consent, *, revokes: bool = True) -> Plan:
    """Make the CA and the signing requests, ship binaries, certificates and units, start all members, check their health.

    Returns the plan that ran, or would in a dry run. It also `revokes` the clients that have left the inventory.
    """
    return carry_out(session, consent, look(session), revokes=revokes)


def look(session: Session, due: Due = EXPIRED) -> DeployBasis:
    """Prepare the certificates, with new ones for those that are `due`, and observe the hosts."""
    desired = make_ca_and_requests(session, due)
    package_check = start_in_background(package_warnings, desired.cluster, session.fleet)
    return DeployBasis(desired, apply.observe(session, desired), package_check.result)


def carry_out(session: Session, consent: Consent, basis: DeployBasis, *, revokes: bool = True) -> Plan:
    """Plan, check, ask and execute."""
    desired = basis.desired
    state = basis.state
    if enable_tls.moves_peers(desired, state):
        return _deploy_with_move_to_tls(session, consent, desired, state, basis.package_notes())
    departures = find_departures(session, desired, state) if revokes else Departures(desired.generation)
    if departures.targets:
        desired = departures.as_planned(desired)
        state = apply.observe(session, desired)  # new lists have new paths
    desired = _fetch_binaries(session, consent, desired, state)
    plan = with_notes(planner.plan(desired, state), session, desired, state, basis.package_notes())
    plan = replace(departures.shown_in(plan), title=basis.title or plan.title)

    def procedure(confirmed: ConfirmedSession) -> None:
        signed = departures.as_signed(desired)
        signed_plan = planner.plan(signed, state) if departures.signs_after_consent else plan
        ship_start_and_check_health(confirmed, signed, state, signed_plan)

    return _check_and_confirm(session, consent, desired, state, plan, procedure)


def forecast(session: Session, consent: Consent, desired: DesiredState, expected: ClusterState) -> Plan:
    """Plan a deploy to a cluster with a quorum, as other changes will leave it. Only to show it."""
    departures = find_departures(session, desired, expected)
    if departures.targets:
        desired = departures.as_planned(desired)
    desired = apply.with_archives(session, desired, expected, dry_run=consent.dry_run)
    return departures.shown_in(plan_rolling(desired, expected).with_notes(open_metrics(desired, expected)))


def ship_start_and_check_health(
    session: ConfirmedSession, desired: DesiredState, state: ClusterState, plan: Plan
) -> None:
    """Run the confirmed plan. An encrypted or external CA signs only now, after the operator's yes."""
    signed = apply.sign_certificates(session, desired)
    if desired.generation.pending_requests:  # the plan that was shown had placeholders for certificates
        plan = planner.plan(signed, state)
        apply.check_leaves(session, signed, state, plan)
    apply.save_and_execute(session, signed, state, plan)  # for a new cluster, see `first_start.bootstrap`
    apply.verify(session, signed)


def make_ca_and_requests(session: Session, due: Due = EXPIRED) -> DesiredState:
    """Return the inventory's cluster with its certificates. Missing CAs, keys and requests are made in memory."""
    cluster = require_addresses(session.cluster)
    return DesiredState(cluster, session.certs.prepare(due), defer_replacements=True, enables_tls=True)


def _fetch_binaries(
    session: Session, consent: Consent, desired: DesiredState, state: ClusterState
) -> DesiredState:
    """Add etcd's release for the hosts that lack it. Unsafe hosts are refused before anything is downloaded."""
    with naming_other_units(session, state):
        apply.refuse(desired, state)
    return apply.with_archives(session, desired, state, dry_run=consent.dry_run)


def _check_and_confirm(
    session: Session,
    consent: Consent,
    desired: DesiredState,
    state: ClusterState,
    plan: Plan,
    procedure: Callable[[ConfirmedSession], None],
) -> Plan:
    """Test the hosts and the network, ask the operator, and run `procedure`. Return the plan as it was shown."""
    if hosts_to_start(plan.steps):
        from .start_refusals import refuse_diverging_start  # noqa: PLC0415 (loads the readers of etcd's log)

        refuse_diverging_start(session, state, plan)
    if consent.only_differences:
        check_reconnection(session, plan, state, tell=True)
        return plan
    if not plan:
        # The run that started the cluster may have been killed before it recorded the cluster's ID.
        if not consent.dry_run:
            session.certs.record_formed(desired.generation, state)
        return plan
    with naming_other_units(session, state):
        apply.check(session, desired, state, plan)
    if not consent.accepts(Circumstance.PLAIN_CLIENTS):  # watching for them takes seconds
        plan = enable_tls.with_plain_clients(plan, session, desired, state)
    confirm_and_execute(session, consent, plan, state, procedure)
    return plan


def _deploy_with_move_to_tls(
    session: Session, consent: Consent, final: DesiredState, state: ClusterState, package_notes: Iterable[str]
) -> Plan:
    """Deploy an adopted cluster whose peers use http: one rollout for their files, and a second one for https."""
    first = _fetch_binaries(session, consent, enable_tls.with_peers_on_http(final), state)
    first_plan = planner.plan(first, state)
    both_plans = first_plan.then(enable_tls.plan_second_restart(first, final.cluster, state))

    def roll_out_twice(confirmed: ConfirmedSession) -> None:
        ship_start_and_check_health(confirmed, first, state, first_plan)
        second = replace(first, cluster=final.cluster, generation=confirmed.certs.prepare())
        enable_tls.run_second_restart(confirmed, second)

    plan = with_notes(both_plans, session, first, state, package_notes)
    plan = plan.with_notes(find_departures(session, final, state).notes)
    return _check_and_confirm(session, consent, first, state, plan, roll_out_twice)


def _about_first_deploy(session: Session, desired: DesiredState, state: ClusterState) -> Plan:
    """Name the dangers, and how to bring back a destroyed cluster. `destroy` keeps the CAs, so new ones have no undo."""
    from .former_backups import backups_note  # noqa: PLC0415 (only a first deploy needs them)
    from .founding import founding_dangers  # noqa: PLC0415
    from .past_destroys import destroyed_note  # noqa: PLC0415

    plan = founding_dangers(session)
    destroyed = None if desired.generation.new_authorities else destroyed_note(session, state)
    way_back = destroyed or (None if plan.objection else backups_note(desired.cluster))
    return plan.with_notes([str(way_back)] if way_back else [])


def with_notes(
    plan: Plan, session: Session, desired: DesiredState, state: ClusterState, package_notes: Iterable[str]
) -> Plan:
    """Add notes on distribution packages, unsigned certificates and http, and the dangers of a first deploy."""
    plan = with_signing_notes(plan.with_notes(package_notes), desired)
    plan = plan.with_notes(open_metrics(desired, state))
    if plan and not state.formed:
        plan = plan.then(_about_first_deploy(session, desired, state))
    return enable_tls.with_notes(plan, desired, state)
