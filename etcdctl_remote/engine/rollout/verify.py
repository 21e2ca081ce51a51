"""Observe again after a change: a plan is done when nothing is left to do."""

from dataclasses import replace

from ...desired.host.build_host_spec import REVOCATION_LISTS
from ...desired.host.spec import HostSpec
from ...desired.layout import Layout
from ...errors import Failed, Refused
from ...observed.diagnosis.member_cause import describe_unhealthy
from ...observed.state import ClusterState, HostState
from ...plan.step import Plan
from ...values.codes import Coded
from ..session.session import Session
from .desired_state import DesiredState
from .planner import plan
from .stability import look_again, observe_stable
from .switch_certificates import bundle_paths, list_path


def paths_to_observe(desired: DesiredState) -> dict[str, tuple[str, ...]]:
    """Name, by node, the paths that a plan depends on, including the notes that interrupted tasks leave."""
    # A blank `HostState` is enough here: only the paths of each spec are used.
    specs = [desired.spec(node, HostState(node.name), formed=True) for node in desired.cluster.nodes]
    on_every_node = (
        *(f"{path}/." for path in desired.cluster.paths.directories),  # `/.` follows a link
        *(list_path(desired, name) for name in REVOCATION_LISTS.values()),
        *bundle_paths(desired),
        desired.cluster.paths.restore_note,
        Layout.PENDING_CHANGE,
    )
    return {spec.node: (*_paths_in(spec), *on_every_node) for spec in specs}


def _paths_in(spec: HostSpec) -> list[str]:
    return [item.path for group in (spec.dirs, spec.files, spec.links) for item in group]


def verify_converged(desired: DesiredState, session: Session) -> ClusterState:
    """Observe again and return the observation. Success is reported only when nothing is left to do.

    Events during the run may leave work behind, for example if someone stopped a member. Nobody has confirmed that
    work, so it is left to the next run.
    """
    desired = replace(desired, generation=session.certs.prepare())  # as the run has saved them
    state, remaining = look_again(lambda: _observe_and_plan(desired, session), _what_differs, session.ui.tell)
    if remaining:
        raise Failed(
            Coded("not-in-plan", "the plan ran, but some hosts still differ from the inventory"),
            "these steps were not confirmed, so they were not run. See `status`, then run the task again; "
            "if it has nothing to do, run `deploy`",
            remaining.by_host,
            rerun=True,
        )
    return state


def refuse_stalled(session: Session, state: ClusterState) -> None:
    """Fail if a member is running but unhealthy."""
    state = session.observer.examine(state)
    reasons = {name: describe_unhealthy(session.cluster, state, name) for name in state.up_but_not_serving}
    if reasons:
        raise Failed(
            "the deploy ran, but not every member is healthy", "follow the advice for each host", reasons
        )


def _what_differs(outcome: tuple[ClusterState, Plan]) -> str:
    _, remaining = outcome
    return f"the inventory is not yet in effect on {', '.join(remaining.hosts)}" if remaining else ""


def _observe_and_plan(desired: DesiredState, session: Session) -> tuple[ClusterState, Plan]:
    """Observe, and plan what is left. If the planner refuses, reword that to say that the deploy has already run."""
    state = observe_stable(session, paths_to_observe(desired))
    try:
        return state, plan(desired, state)
    except Refused as refusal:
        message = "the deploy finished its plan, but the remaining changes would be unsafe"
        raise Refused(message, refusal.hint, refusal.hosts) from refusal
