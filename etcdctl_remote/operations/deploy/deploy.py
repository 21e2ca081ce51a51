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

from ...local.background import started
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...preflight.packages import package_warnings
from ..carry_out import carry_out
from ..rollout import apply, planner
from ..rollout.desired_state import DesiredState
from ..rollout.plan_notes import open_metrics, with_unsigned
from ..session.consent import Consent
from ..session.session import Session, resolved
from . import enable_tls
from .destroyed import destroyed_note
from .former_backups import backups_note


def deploy(session: Session, consent: Consent) -> Plan:
    """Deploy, and return the plan that was carried out (or would be, in a dry run)."""
    want = DesiredState(
        resolved(session.cluster), session.certs.prepare(), defer_replacements=True, enables_tls=True
    )
    packages = started(package_warnings, want.cluster, session.fleet)
    now = apply.observe(session, want)

    apply.refuse(enable_tls.first_state(want, now), now)

    want = apply.with_archives(session, want, now, dry_run=consent.dry_run)
    todo = _plan(session, want, now, packages.result())
    if consent.dry_run:
        return todo
    if not todo:
        session.certs.remember(want.generation, now)  # the run that started the cluster may have been killed
        return todo

    def run(session: Session) -> None:
        signed = apply.signed(session, want)  # the CA's key is decrypted only after a yes
        first = enable_tls.first_state(signed, now)
        as_shown = first is signed and not want.generation.pending
        steps = todo if as_shown else planner.plan(first, now)
        if want.generation.pending:  # the plan had placeholders
            apply.check_leaves(session, first, now, steps)
        apply.execute_and_verify(session, first, now, steps)
        if first is not signed:
            enable_tls.second_restart(session, replace(signed, generation=session.certs.prepare()))

    apply.check(session, enable_tls.first_state(want, now), now, todo)
    if not consent.confirm:
        enable_tls.refuse_plain_clients(session, want, now)
    carry_out(session, consent, todo, now, run)
    return todo


def _former_cluster(session: Session, want: DesiredState, now: ClusterState) -> str:
    """Say how the data of an earlier cluster comes back. Only a store with old CAs can have had one destroyed."""
    destroyed = "" if want.generation.new_authorities else destroyed_note(session, now)
    return destroyed or backups_note(want.cluster)


def _plan(session: Session, want: DesiredState, now: ClusterState, packages: Iterable[str]) -> Plan:
    """Plan, with notes on distribution packages, unsigned certificates, backups of a former cluster, and http."""
    first = enable_tls.first_state(want, now)
    todo = enable_tls.with_second_restart(planner.plan(first, now), first, want, now)
    todo = with_unsigned(todo.with_notes(packages), want)
    todo = todo.with_notes(open_metrics(want, now))
    if todo and not now.formed and (former := _former_cluster(session, want, now)):
        return todo.with_notes([former])
    return enable_tls.with_notes(todo, want, now)
