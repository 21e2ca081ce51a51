"""Find hosts whose etcd or data is not the member that the inventory names. Pure.

Each check returns a sentence for every host that fails it, and `@reports` gives these a code for JSON. `ownership` decides
whether a host is ours. A host has an `old_unit` while an adoption has not yet taken over its member.
"""

from collections.abc import Collection, Mapping

from ....desired.inventory.model import ClusterSpec
from ....desired.inventory.other_installation import advise_attaching, new_inventory_path
from ....errors import Refused
from ....observed.data.directory import describe_contents
from ....observed.diagnosis import data_loss
from ....observed.diagnosis.other_clusters import advise_other_clusters, describe_other_data
from ....observed.diagnosis.remedies import command_for_lost_data
from ....observed.host.disk import hidden_data
from ....observed.member.matching import member_at_url, member_of
from ....observed.state import ClusterState, Data, HostState
from ....values.codes import Coded, reports
from ....values.finding import sentences
from ...session import ownership
from ..desired_state import DesiredState
from ..membership import lost_data
from ..restore_state import read_note

ADOPTION_ADVICE = "run `adopt` to finish it, or `adopt --undo` to give the members back"


def advise_attached_repair(cluster: ClusterSpec) -> str:
    """Say how to repair a cluster whose adoption has not given every host our files."""
    inventory = new_inventory_path(cluster, "attached")
    return (
        f"repair the cluster under its old units: {advise_attaching(cluster)}. Only if no host has any data left, start "
        f"the old units before you attach, and afterwards run `restore --from FILE -i {inventory}`"
    )


def describe_adoption(hosts: Mapping[str, HostState]) -> Coded | None:
    """Say who manages each member while an adoption is unfinished; None if there is none."""
    if not any(host.old_unit for host in hosts.values()):
        return None
    ours = [name for name, host in hosts.items() if host.installed and not host.old_unit]
    theirs = [
        f"{name} ({host.old_unit or 'its own unit'})" for name, host in hosts.items() if name not in ours
    ]
    message = f"the old installation manages {', '.join(theirs)}, and etcdctl-remote {', '.join(ours) or 'no member'}"
    return Coded("adoption-unfinished", f"an adoption has not finished: {message}")


def refuse_adoption(hosts: Mapping[str, HostState]) -> None:
    """Refuse any other change while an adoption is unfinished: it would act on the wrong unit."""
    if message := describe_adoption(hosts):
        raise Refused.unchanged(message, ADOPTION_ADVICE)


def refuse_early_repair(cluster: ClusterSpec, hosts: Mapping[str, HostState]) -> None:
    """Refuse a repair during an adoption that has taken over no member yet.

    The advice is not to run `adopt`, which cannot continue while members are down.
    """
    adoption = describe_adoption(hosts)
    if adoption and not any(host.installed and not host.old_unit for host in hosts.values()):
        afterwards = "Once the cluster works, `adopt --undo` removes our files"
        raise Refused.unchanged(adoption, f"{advise_attached_repair(cluster)}. {afterwards}")


@reports("not-installed")
def undeployed_hosts(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return {
        name: "etcdctl-remote has not installed etcd on this host: run `deploy` first"
        for name, host in state.hosts.items()
        if host.installed is None
    }


@reports("not-ours")
def foreign_process(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    cluster = desired.cluster
    token = desired.generation.token
    return {
        name: ownership.foreign_process_reason(cluster, host, token) for name, host in state.hosts.items()
    }


@reports("not-ours")
def other_cluster(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    cluster = desired.cluster
    generation = desired.generation
    return {name: ownership.wrong_identity_reason(cluster, generation, state, name) for name in state.hosts}


@reports("unknown-data")
def foreign_data(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return {name: _describe_foreign_data(desired, state, name) for name in state.hosts}


@reports("unknown-data")
def foreign_to_restore(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Describe the data on hosts that belong to another cluster, or to an unknown one.

    An interrupted restore onto a blank host leaves data and its note, but perhaps no unit yet.
    """
    token = desired.generation.token
    cluster = desired.cluster
    note = read_note(cluster, state)
    reasons = {}
    for name, host in state.hosts.items():
        is_being_restored = note and name in note.hosts and Data.UNKNOWN not in (host.data, host.wal)
        is_ours = host.token == token or is_being_restored
        data_reason = "" if is_ours else _describe_foreign_data(desired, state, name)
        reasons[name] = ownership.other_cluster_reason(cluster, host, token) or data_reason
    return reasons


def _describe_foreign_data(desired: DesiredState, state: ClusterState, name: str) -> str:
    """Describe data that is not, or may not be, ours. The reinstalled host of a member gets advice of its own."""
    host = state.hosts[name]
    peer = desired.cluster.peer_url(desired.cluster.node(name))
    listed = member_at_url(state.members, peer)
    has_only_data = host.data is Data.MEMBER and not (host.installed or host.marker or host.foreign)
    if not (listed and has_only_data):
        return ownership.foreign_data_reason(desired.cluster, host, desired.generation.token)
    paths = desired.cluster.paths
    old_files = {paths.data: "member"}  # for each directory, a shell pattern of etcd's files
    if paths.wal:
        old_files[paths.wal] = "*wal"
    move_command = " && ".join(
        f"mkdir -m 700 {path}/moved-aside.old && mv {path}/{pattern} {path}/moved-aside.old/"
        for path, pattern in old_files.items()
    )
    return (
        f"the cluster has a member on this host, but the data in {' and '.join(old_files)} belongs to another or an older "
        f"member. Move it aside with `sudo sh -c '{move_command}'`, then run `replace-node --name {name}`"
    )


def other_members_data(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return sentences({name: describe_other_data(state, host) for name, host in state.hosts.items()})


def two_clusters(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return sentences(advise_other_clusters(state))


@reports("wrong-data")
def former_member(names: Collection[str], desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find hosts whose member was removed or has lost its data. It cannot rejoin under its old id."""
    reasons = {}
    for name in names:
        host = state.hosts[name]
        listed = member_at_url(state.members, desired.cluster.peer_url(desired.cluster.node(name)))
        claimed_id = host.marker.member_id if host.marker else host.member_id
        is_listed = listed is not None and listed.id == claimed_id
        if host.data is Data.MEMBER and claimed_id is not None and not is_listed:
            reasons[name] = (
                f"has the data of member {claimed_id:x}, which is not in the member list: run "
                f"`replace-node --name {name}` to move this data aside and add it as a new member"
            )
        elif listed and lost_data(listed, host):
            reasons[name] = (
                f"was member {listed.id:x}, but {data_loss.describe_missing(desired.cluster, host)}. "
                f"Run `replace-node --name {name}`. If its disk is just not mounted, mount it instead"
            )
    return reasons


def _former_id(cluster: ClusterSpec, state: ClusterState, name: str) -> int | None:
    """Return the id under which a node's member has run; None if it never ran."""
    if marker := state.hosts[name].marker:
        return marker.member_id
    member = member_of(cluster, state, cluster.node(name))
    return member.id if member and member.started else None


@reports("data-lost")
def wiped_members(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find members that lost their data or log. A reinstalled host has no marker, so the member list counts too."""
    paths = desired.cluster.paths
    reasons: dict[str, str] = {}
    for name, host in state.hosts.items():
        lost = [(paths.data, host.data)] if host.data is not Data.MEMBER else []
        if paths.wal and host.wal is not Data.MEMBER:
            lost.append((paths.wal, host.wal))
        member_id = _former_id(desired.cluster, state, name)
        if lost and data_loss.runs_without_data(desired.cluster, host):
            reasons[name] = data_loss.runs_without_data_advice(desired.cluster, state, host).sentence
        elif lost and (hidden := hidden_data(host)):  # such as on a disk that is not mounted
            reasons[name] = f"was a member, but {hidden}"
        elif lost and member_id is not None:
            contents = " and ".join(describe_contents(path, data, host.moved_aside) for path, data in lost)
            fix = data_loss.advise_replacement(desired.cluster, state, name)
            if state.uncertain:  # some members may have a quorum that we cannot see
                fix = command_for_lost_data(host)
            reasons[name] = f"was member {member_id:x}, but {contents}; {data_loss.never_start(fix)}"
    return reasons
