"""Test the hosts, the network and the new units before a plan runs."""

from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...pki.store_trial import refuse_unsuitable_folder
from ...plan.key_uploads import refuse_recorded
from ...plan.step import Plan
from ...plan.steps.node import InstallUnit, RestartEtcd, StartEtcd
from ..preflight import checks, unit
from ..session.session import Session
from .checks.member_list import moving_voters
from .desired_state import DesiredState
from .trials.new_settings import refuse_unstartable
from .trials.peer_links import refuse_partitioned


def refuse_unready(session: Session, desired: DesiredState, state: ClusterState, plan: Plan) -> None:
    """Refuse hosts, units and networks on which the plan would not succeed."""
    if desired.generation.new_authorities and not state.formed:
        _refuse_unsavable(session)
    with_new_unit = {step.host for step in plan.steps if isinstance(step, InstallUnit)}
    members_move = bool(moving_voters(desired, state))
    scope = checks.Scope(
        network=not state.formed or members_move,  # formed: it has had a leader
        moving=members_move,
        units=unit.customised_nodes(desired.cluster, with_new_unit),
        skips=session.ui.skips,
    )
    sudo_check = start_in_background(refuse_recorded, session.fleet, plan)
    checks.refuse_failing(desired.cluster, desired.generation, session.fleet, scope)
    sudo_check.result()  # raises if sudo would record a private key that we upload
    if state.formed:
        refuse_partitioned(session, state)
        started = {step.host for step in plan.steps if isinstance(step, StartEtcd | RestartEtcd)}
        refuse_unstartable(session, desired, state, with_new_unit & started)


def _refuse_unsavable(session: Session) -> None:
    """Refuse if this computer could not save a new cluster's certificates, which happens only after the question."""
    if not session.ui.skips("whether this computer can save the new certificates"):
        store = session.certs.store()
        refuse_unsuitable_folder(store.root)
        store.keys.refuse_missing_secret(f"for the CA keys of {session.cluster.name}")
