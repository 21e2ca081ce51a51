"""Observe the cluster for all phases, and refuse what its present members would make any of them refuse later."""

from dataclasses import replace

from ...desired.etcd.settings import at_release
from ...engine.rollout import apply, planner
from ...engine.rollout.checks.member_list import refuse_misplaced
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.membership import refuse_unchangeable_list
from ...engine.rollout.switch_certificates import refuse_lost_revocations, with_deployed_auth
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused, UsageError
from ...observed.member.ports import as_running
from ...observed.state import ClusterState
from ...pki.generation import Due, Generation
from ...values.codes import Coded
from ..members.target import find
from ..releases.release_change import refuse_unsafe_change
from . import foresight
from .gap import Gap
from .phases import Outlook
from .signing import why_cannot_save, why_locked


def first_outlook(session: Session, consent: Consent, gap: Gap) -> Outlook:
    """Until the upgrade, the cluster keeps its version, also for new members. Auth is turned on last."""
    generation = require_certificates(session)
    if not consent.only_differences:
        _refuse_unusable_store(session, generation, gap)
    cluster = at_release(session.cluster, gap.old_version) if gap.old_version else session.cluster
    desired = DesiredState(cluster, session.certs.prepare_leaves(Due(only=(*gap.joining, *gap.uncertified))))
    state = apply.observe(session, desired, links=True, leaving=cluster.leaving)
    if cluster.auth:
        members = foresight.without(state, gap.joining, members=())
        desired = with_deployed_auth(desired, members)
    refuse_unchangeable_list(cluster, state)
    _refuse_new_endpoints(desired, state)
    refuse_misplaced(cluster, state)
    today = _present_members(desired, state, gap)
    _refuse_unsafe(session.among(today.hosts), consent, desired, today, gap)
    return Outlook(session, consent, today, desired.cluster, desired.generation, state)


def _refuse_unusable_store(session: Session, generation: Generation, gap: Gap) -> None:
    """A join and a revocation need the CA's key. They and a removal also change the store."""
    store = session.certs.store()
    signs = bool(gap.joining or gap.uncertified or gap.clients or gap.exposed)
    obstacle = why_cannot_save(store) if signs or gap.leaving else ""
    if obstacle := obstacle or (why_locked(store, generation) if signs else ""):
        message = f"this plan changes the certificates, but {obstacle}"
        raise UsageError.unchanged(message, "fix that, or run `deploy` in a folder that can")


def _present_members(desired: DesiredState, state: ClusterState, gap: Gap) -> ClusterState:
    """Return the state of the members that stay. If none does, take those that serve until the new ones have joined."""
    others = {*gap.dead, *gap.joining}
    if state.serving.keys() - others - set(gap.alive):
        others.update(gap.alive)
    members = (find(desired.cluster, state, name).member for name in others)
    return foresight.without(state, others, [member for member in members if member])


def _refuse_new_endpoints(desired: DesiredState, state: ClusterState) -> None:
    """A new member would look for the others at ports that they do not have yet."""
    cluster = desired.cluster
    running = {name: as_running(cluster, host) for name, host in state.serving.items()}
    if any((other.ports, other.tls) != (cluster.ports, cluster.tls) for other in running.values()):
        text = "the inventory changes `ports` or `tls` together with members, the version, or a removal from `clients`"
        raise Refused.unchanged(
            Coded("separate-changes", text), "make one of these changes, run `deploy`, then make the other"
        )


def _refuse_unsafe(
    session: Session, consent: Consent, desired: DesiredState, today: ClusterState, gap: Gap
) -> None:
    """A new version must be installed for its trial, so that is a phase."""
    names = [node.name for node in desired.cluster.nodes if node.name not in today.hosts]
    desired = replace(desired, cluster=desired.cluster.without(names))
    if gap.old_version:
        refuse_unsafe_change(desired, today)
        refuse_lost_revocations(desired, today)
        return
    apply.refuse(desired, today)
    if not consent.only_differences:
        desired = apply.with_archives(session, desired, today, dry_run=consent.dry_run)
        apply.check(session, desired, today, planner.plan(desired, today))
