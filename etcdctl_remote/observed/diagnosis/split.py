"""Recognise members that no longer form one cluster, although their IDs may say so. Pure.

A plain `etcdutl snapshot restore` gives every host a cluster of one, all with the same IDs. `--force-new-cluster` keeps the
IDs too. kubeadm's first member lists only itself, so without its data it starts again as an empty cluster of one. After
our restore of an attached cluster, the old and the new ID both count as the cluster's. So we compare member lists instead.
A *side* is one part of a split cluster. A split is recorded in `no_answer`, and described in `endpoint_error`.
"""

from dataclasses import replace
from itertools import combinations, permutations

from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, run, steps, when
from ...values.quantities import join_words
from ..state import ClusterState, HostState, NoAnswer, quorum
from .first_identity import FIRST_DATA

_SPLIT = "several-clusters"


def sides_with_quorum(state: ClusterState) -> tuple[tuple[str, ...], ...]:
    """Group the serving nodes into sides that each have a quorum of their own list. Empty unless there are several.

    Cluster IDs are not compared, so the etcd of a stranger is a side too.
    """
    sides: list[list[HostState]] = []
    for _, host in sorted(state.serving.items()):
        if side := next((side for side in sides if not _serve_apart(side[0], host)), None):
            side.append(host)
        else:
            sides.append([host])
    return tuple(tuple(host.node for host in side) for side in sides) if len(sides) > 1 else ()


def _serve_apart(one: HostState, other: HostState) -> bool:
    return _has_quorum_outside(one, other) or _has_quorum_outside(other, one)


def _has_quorum_outside(host: HostState, other: HostState) -> bool:
    """Whether `other` lists neither `host` nor a majority of the voters that `host` lists.

    A member change never causes that, even if it falls between the two answers: it changes only one member.
    """
    listed_by_other = {member.id for member in other.members or ()}
    voters = {member.id for member in host.members or () if not member.learner}
    return host.member_id not in listed_by_other and len(voters - listed_by_other) >= quorum(len(voters))


def is_split_under_one_id(state: ClusterState) -> bool:
    """Whether members serve apart, and no cluster ID tells the sides from each other. For our own clusters."""
    ids = [state.hosts[side[0]].cluster_id for side in sides_with_quorum(state)]
    return len(set(ids)) < len(ids) or several_serve_alone(state)


def several_serve_alone(state: ClusterState) -> bool:
    """Whether two hosts each serve a cluster of one, and their IDs do not tell which cluster is the inventory's."""
    if any(host.cluster_id == state.inventory_cluster_id for host in state.serving.values()):
        return False
    alone = [host for host in state.serving.values() if len(host.members or ()) == 1]
    # Two nodes with equal markers are the same machine, listed twice in the inventory.
    return any(one.marker != other.marker for one, other in combinations(alone, 2))


def _is_split(state: ClusterState) -> bool:
    """Whether the members of an attached cluster are split. Unlike ours, they can start without data, as a new cluster."""
    node_count = len(state.hosts) + len(state.unreachable)
    # A member that lists fewer than half of the nodes shows a split, even if the other side does not answer.
    minority_serves = any(2 * len(host.members) < node_count for host in state.hosts.values() if host.members)
    one_has_left = any(_has_left(one, other) for one, other in permutations(state.hosts.values(), 2))
    return minority_serves or one_has_left or several_serve_alone(state)


def without_answers(state: ClusterState) -> ClusterState:
    """Replace each answer by a description of its side. We cannot know which is right, so no task may act on any."""
    hosts = {
        name: _without_answer(host, NoAnswer.SPLIT, Coded(_SPLIT, _describe_side(host)))
        for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)


def _without_answer(host: HostState, kind: NoAnswer, why: Coded) -> HostState:
    silent = replace(host, endpoint=None, members=None, listed_by=None, own_members=())
    return replace(silent, no_answer=kind, endpoint_error=why, unasked=True)


def describe_split(state: ClusterState) -> Finding | None:
    """Name the sides that `without_answers` has described, and say what to do; None if there is no split."""
    sides = [host.endpoint_error for host in state.hosts.values() if host.no_answer is NoAnswer.SPLIT]
    if not sides:
        return None
    causes = (
        "A member was restored on its own, or started without its data or with --force-new-cluster, or it keeps the "
        "identity of a first start before it was configured"
    )
    never_formed = _has_never_formed(state)
    if never_formed:
        causes = "No member's initial-cluster names the others, so each has founded a cluster of its own"
    fix = steps(
        "delete no data",
        "list all members in each one's initial-cluster" if never_formed and _is_attached(state) else "",
        _advise_on_firewall(state),
        _advise_on_outsiders(state),
        run("recover", node="NODE").which(
            "gives all members the data of one, and saves the other sides as backups"
        ),
        when("if members were removed on purpose", "delete them from the inventory instead"),
    )
    return Finding(_SPLIT, f"the cluster is split: {'; '.join(sides)}", fix, details=(causes,))


def _has_never_formed(state: ClusterState) -> bool:
    """Different members with one cluster ID were one cluster, whose `initial-cluster` may have been removed since."""
    hosts = state.hosts.values()
    identities = {host.ids_in_log for host in hosts if host.ids_in_log}
    are_strangers = len({cluster_id for cluster_id, _ in identities}) == len(identities)
    return len(hosts) > 1 and all(map(lists_only_itself, hosts)) and are_strangers


def _is_attached(state: ClusterState) -> bool:
    return any(host.installed and host.installed.connect for host in state.hosts.values())


def _advise_on_firewall(state: ClusterState) -> Fix:
    """Warn of sides that would take each other's messages. Members with different cluster IDs reject them."""
    cluster_ids = [host.ids_in_log[0] for host in state.hosts.values() if host.ids_in_log]
    are_known = len(cluster_ids) == len(state.hosts) and not state.unreachable
    if are_known and (len(set(cluster_ids)) == len(cluster_ids) or _has_never_formed(state)):
        return NO_FIX
    stop = by_hand("stop etcd on all hosts") if _is_attached(state) else run("stop")
    return when(
        "if a firewall keeps the sides apart",
        stop.remark("before you open it, or one side can stop the other"),
    )


def _advise_on_outsiders(state: ClusterState) -> Fix:
    """Say what must precede `recover`, which refuses a host whose cluster ID is not the inventory's."""
    outsiders = sorted(name for name, hint in state.hints.items() if hint.code == "first-identity")
    if not outsiders:
        return NO_FIX
    return steps(
        f"to give up the data of {join_words(outsiders)}, which no task replaces or saves, first stop etcd there, and "
        f"rename member in its data directory to {FIRST_DATA}",
        f"later, `restore --from NODE:{FIRST_DATA} --foreign --prefix /` can fetch its v3 keys",
    )


def _describe_side(host: HostState) -> str:
    if host.endpoint is None:
        return f"{host.node} does not respond"
    if host.members is None:
        return f"{host.node} is at revision {host.endpoint.revision}, without a quorum"
    return f"{host.node} serves at revision {host.endpoint.revision} in a cluster of {len(host.members)}"


def _has_left(host: HostState, other: HostState) -> bool:
    """Whether `host` has left the cluster of `other`. Their leaders must differ: lists also differ in a member change."""
    if not (host.members and host.endpoint and other.endpoint):
        return False
    if host.endpoint.leader == other.endpoint.leader:
        return False
    if host.cluster_id != other.cluster_id:
        return True
    has_dropped_other = all(member.id != other.member_id for member in host.members)
    is_listed_by_other = any(member.id == host.member_id for member in other.own_members)
    return has_dropped_other and is_listed_by_other


def lists_only_itself(host: HostState) -> bool:
    """Whether --initial-cluster has one name. False with --force-new-cluster, which isolates even a member with data."""
    flags = host.unit.settings
    names = {entry.partition("=")[0] for entry in flags.get("initial-cluster", "").split(",")}
    return bool(flags) and len(names) == 1 and flags.get("force-new-cluster") != "true"


def serves_alone(host: HostState) -> bool:
    """Whether `without_split` has dropped this host's answers, in favour of a majority's."""
    return host.no_answer is NoAnswer.SERVES_ALONE


def _drop_answer_if_started_empty(state: ClusterState, host: HostState) -> HostState:
    """Drop the answers of a member that has started empty, as a cluster of its own.

    A member that is ahead of the others did not start empty: it may be the side that clients have used.
    """
    alone = lists_only_itself(host) and [member.id for member in host.own_members] == [host.member_id]
    majority_revision = max(
        (endpoint.revision for name, endpoint in state.endpoints.items() if name != host.node), default=0
    )
    if not (alone and host.endpoint and host.endpoint.revision <= majority_revision):
        return host
    error = (
        f"it runs as a cluster of its own at revision {host.endpoint.revision}, "
        f"and the majority is at {majority_revision}"
    )
    return _without_answer(host, NoAnswer.SERVES_ALONE, Coded("serves-alone", error))


def without_split(state: ClusterState) -> ClusterState:
    """Drop the answers of an attached cluster's members if they are split.

    If a majority serves, and the only split is a member that has started empty, only that member's answers are dropped.
    """
    hosts = {name: _drop_answer_if_started_empty(state, host) for name, host in state.hosts.items()}
    without_loners = replace(state, hosts=hosts)
    majority_serves = 2 * len(without_loners.serving) > len(state.hosts) + len(state.unreachable)
    if majority_serves and not _is_split(without_loners):
        return without_loners
    return without_answers(state) if _is_split(state) else state
