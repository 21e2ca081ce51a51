"""Check a plan and ask the operator. A yes gives the task a `ConfirmedSession`, which can execute the plan.

A dry run takes the same path, up to the question. So no task leaves a check out for it. A check that has to write asks
`session.ui.skips`, which names it in the result.
"""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from typing import cast

from ..errors import mark_unchanged
from ..observed.state import ClusterState
from ..plan.confirmed import ConfirmedPlan
from ..plan.key_uploads import refuse_recorded
from ..plan.permit import refuse_closed_gates
from ..plan.step import Plan
from ..plan.unsafe_starts import planned_copies, unsafe_start
from .rollout.canary import with_canary
from .rollout.checks.left_behind import refuse_unlinked_log
from .rollout.trials.peer_links import refuse_unreachable_peers
from .session.consent import Consent
from .session.session import ConfirmedSession, Session

Operation = Callable[[Session, Consent], Plan]


@dataclass(frozen=True)
class Executed[T]:
    """A plan has run. This is true even if its procedure's `result` is not, such as an empty plan."""

    result: T


def confirm_and_execute[T](
    session: Session,
    consent: Consent,
    plan: Plan,
    state: ClusterState,
    procedure: Callable[[ConfirmedSession], T] | None = None,
    *,
    canary: bool = True,
) -> Executed[T] | None:
    """Refuse a plan that cannot finish, have it confirmed, and run it. None in a dry run; Declined after a no.

    `procedure` is for a task that does more than execute `plan`, such as signing first or verifying afterwards.
    The canary is a client that writes test keys during the plan. Pass `canary=False` if the cluster takes no writes anyway.
    """
    refuse_unfinishable(session, plan, state)
    refuse_unreachable_peers(session, state, plan, dry_run=consent.dry_run)
    refuse_recorded(session.fleet, plan)  # if sudo would record a private key that we upload
    if consent.dry_run:
        return None
    if plan or plan.dangers:  # a plan without steps is false
        consent.obtain(plan)
    absent = {node.name for node in session.cluster.nodes} - state.endpoints.keys()
    measurement = with_canary(session, plan, on=canary and state.has_quorum, absent=absent)
    with ExitStack() as stack:
        # Each change calls `begin`, and `cache` lets only the first call start the canary: not while a passphrase is typed.
        begin = cache(lambda: stack.enter_context(measurement))
        confirmed = session.with_confirmed_plan(ConfirmedPlan(plan), begin)
        if procedure:
            return Executed(procedure(confirmed))
        confirmed.execute(plan)
        return Executed(cast(T, None))


def check_reconnection(session: Session, plan: Plan, state: ClusterState, *, tell: bool = False) -> None:
    """Only test that restarted members could reconnect. With `tell`, a test that passes is reported too."""
    refuse_unreachable_peers(session, state, plan, dry_run=tell)


def refuse_unfinishable(session: Session, plan: Plan, state: ClusterState) -> None:
    """Refuse a plan that is unsafe or would stop half-way, also one that the operator is to carry out by hand."""
    if refusal := unsafe_start(plan.steps, state):
        raise mark_unchanged(refusal)
    refuse_unlinked_log(plan, state)
    refuse_closed_gates(plan)
    _refuse_without_room(session, plan)


def _refuse_without_room(session: Session, plan: Plan) -> None:
    """Refuse, before any stop, if a planned copy of a member's data would not fit twice: a restore also adds new data."""
    for name, copy in planned_copies(plan.steps).items():
        copy.require_room(session.fleet.hosts[name], times=2)
