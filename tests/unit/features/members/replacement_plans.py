"""Plan the replacement of a member as `replace-node` does."""

from etcdctl_remote.engine.change import ChangeRun
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.features.members.ending import MemberNotesPart
from etcdctl_remote.features.members.hosts.ours import OurHosts
from etcdctl_remote.features.members.replace import plan, refuse
from etcdctl_remote.features.members.replaced_member import identify
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan
from tests.unit.features.members.removal_plans import leaving_member


def run_and_end_note(operation, session, consent, *arguments) -> Plan:
    """Run a member change, and then the part that deletes its note."""
    return ChangeRun(session, consent, [MemberNotesPart()]).run_in_order(
        lambda *args: operation(*args, *arguments)
    )


def plan_replacement(desired: DesiredState, state: ClusterState, name: str, by: str) -> Plan:
    """Plan to replace the member `name` by the node `by`. If `by` is empty, the new member gets the same host."""
    hosts = OurHosts(desired)
    change = identify(
        hosts.is_joining, state, leaving_member(desired, state, name), desired.cluster.node(by or name)
    )
    refuse(hosts, state, change)
    return plan(hosts, state, change)
