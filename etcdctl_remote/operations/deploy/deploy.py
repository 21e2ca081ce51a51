"""Bring every host to what the inventory says: the first start together, later changes one member at a time.

Dangers, and what is done about them:

- A host may hold another cluster's data, or a member may have lost its own. Both are refused before
  anything is planned (`rollout/checks/`).
- A restart makes a member unavailable. Each one waits behind the quorum gate, and new certificates, links and
  settings are tried before the first.
- The run may be killed anywhere. Certificates are saved before a host gets them, and the next run
  plans the rest from what it observes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from ...engine.carry_out import carry_out
from ...engine.rollout import apply, planner
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import open_metrics, with_unsigned
from ...engine.session.consent import Consent
from ...engine.session.session import Session, require_addresses
from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...preflight.packages import package_warnings
from . import enable_tls
from .former_backups import backups_note
from .other_units import naming_other_units
from .past_destroys import destroyed_note
from .start_refusals import refuse_diverging_start


def deploy(session: Session, consent: Consent) -> Plan:
    """Deploy, and return the plan that was carried out (or would be, in a dry run)."""
    desired = desired_state(session)
    packages = start_in_background(package_warnings, desired.cluster, session.fleet)
    state = apply.observe(session, desired)

    with naming_other_units(session, state):
        apply.refuse(enable_tls.first_state(desired, state), state)

    desired = apply.with_archives(session, desired, state, dry_run=consent.dry_run)
    plan = plan_with_notes(session, desired, state, packages.result())
    refuse_diverging_start(session, state, plan)
    if consent.dry_run:
        return plan
    if not plan:
        # The run that started the cluster may have been killed before it recorded the cluster's ID.
        session.certs.remember(desired.generation, state)
        return plan

    def run(session: Session) -> None:
        signed = apply.sign_certificates(session, desired)  # the CA's key is decrypted only after a yes
        first = enable_tls.first_state(signed, state)
        restarts_twice = first is not signed
        plan_again = restarts_twice or desired.generation.pending
        first_plan = planner.plan(first, state) if plan_again else plan
        if desired.generation.pending:  # the plan that was shown had placeholders for certificates
            apply.check_leaves(session, first, state, first_plan)
        apply.execute_and_verify(session, first, state, first_plan)
        if restarts_twice:
            enable_tls.run_second_restart(session, replace(signed, generation=session.certs.prepare()))

    with naming_other_units(session, state):
        apply.check(session, enable_tls.first_state(desired, state), state, plan)
    if not consent.confirm:  # the watch takes seconds, and only serves the question
        plan = enable_tls.with_plain_clients(plan, session, desired, state)
    carry_out(session, consent, plan, state, run)
    return plan


def desired_state(session: Session) -> DesiredState:
    cluster = require_addresses(session.cluster)
    return DesiredState(cluster, session.certs.prepare(), defer_replacements=True, enables_tls=True)


def _former_cluster_note(session: Session, desired: DesiredState, state: ClusterState) -> str:
    """Say how to bring back the data of an earlier cluster. If the CAs are new, no cluster can have been destroyed."""
    destroyed = "" if desired.generation.new_authorities else destroyed_note(session, state)
    return destroyed or backups_note(desired.cluster)


def plan_with_notes(
    session: Session, desired: DesiredState, state: ClusterState, package_notes: Iterable[str]
) -> Plan:
    """Plan, with notes on distribution packages, unsigned certificates, backups of a former cluster, and http."""
    first = enable_tls.first_state(desired, state)
    plan = enable_tls.with_second_restart(planner.plan(first, state), first, desired, state)
    plan = with_unsigned(plan.with_notes(package_notes), desired)
    plan = plan.with_notes(open_metrics(desired, state))
    if plan and not state.formed and (note := _former_cluster_note(session, desired, state)):
        return plan.with_notes([note])
    return enable_tls.with_notes(plan, desired, state)
