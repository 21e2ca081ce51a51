"""Foresee the cluster after a phase, so that the next one can be planned before the first has run. Pure.

Such a state serves only the plan that is shown. When its turn comes, each phase observes again, and passes its own gates.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from ...desired.inventory.model import NodeSpec, Version
from ...engine.rollout.desired_state import DesiredState, as_deployed, paths_of
from ...observed.host.file_state import Marker
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, Data, HostState
from ...plan.step import Plan
from ...plan.steps.node import InstallUnit, WriteFiles


def without(state: ClusterState, names: Collection[str], members: Collection[Member]) -> ClusterState:
    """Return the state without these nodes' hosts, and without these members."""
    hosts = {name: host for name, host in state.hosts.items() if name not in names}
    unreachable = {name: why for name, why in state.unreachable.items() if name not in names}
    staying = [member for member in state.members if member not in members]
    return _with_members(replace(state, hosts=hosts, unreachable=unreachable), staying)


def with_voter(desired: DesiredState, state: ClusterState, node: NodeSpec) -> ClusterState:
    """Return the state with a node as a healthy follower. Its member is modelled on one that serves."""
    cluster = desired.cluster
    model = next(iter(state.serving.values()))
    url = cluster.peer_url(node)
    member = Member(desired.bootstrap_member_id(node), node.name, (url,), (cluster.client_url(node),))
    host = replace(
        state.hosts[node.name],
        unit=model.unit,
        installed=model.installed,
        releases=state.hosts[node.name].releases | {str(cluster.version)},
        data=Data.MEMBER,
        marker=Marker(cluster.name, model.cluster_id or 0, member.id, node.name),
        endpoint=model.endpoint and replace(model.endpoint, member_id=member.id),
        members=model.members,
    )
    joined = as_deployed(desired, ClusterState({node.name: host}))
    others = (other for other in state.members if url not in other.peer_urls)
    return _with_members(replace(state, hosts={**state.hosts, **joined.hosts}), (*others, member))


def at_version(desired: DesiredState, state: ClusterState) -> ClusterState:
    """Return the state after all members have restarted with the desired version."""
    version = str(desired.cluster.version)

    def upgraded(host: HostState) -> HostState:
        endpoint = host.endpoint and replace(host.endpoint, version=version)
        return replace(host, releases=host.releases | {version}, endpoint=endpoint)

    return as_deployed(
        desired, replace(state, hosts={name: upgraded(host) for name, host in state.hosts.items()})
    )


def with_releases(state: ClusterState, names: Collection[str], versions: Iterable[Version]) -> ClusterState:
    """Return the state with these versions installed on the named hosts."""
    added = set(map(str, versions))
    changed = {
        name: replace(state.hosts[name], releases=state.hosts[name].releases | added) for name in names
    }
    return replace(state, hosts={**state.hosts, **changed})


def with_files(state: ClusterState, plan: Plan) -> ClusterState:
    """Return the state with the files that a plan writes."""
    hosts = dict(state.hosts)
    for step in plan.steps:
        if isinstance(step, WriteFiles | InstallUnit) and step.host in hosts:
            entries = (
                (step.dirs, step.files, step.links)
                if isinstance(step, WriteFiles)
                else ((), (step.unit,), ())
            )
            hosts[step.host] = replace(
                hosts[step.host], paths={**hosts[step.host].paths, **paths_of(*entries)}
            )
    return replace(state, hosts=hosts)


def _with_members(state: ClusterState, members: Iterable[Member]) -> ClusterState:
    """Give each serving host this member list. The links that were observed belong to the old one."""
    listed = tuple(members)
    hosts = {
        name: replace(host, members=host.members and listed, wire=None) for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)
