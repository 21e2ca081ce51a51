"""Helpers for changes of the member list. A gate is a function of the state: it says why to wait, or returns None."""

from collections.abc import Callable, Collection, Sequence

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, Refused, mark_unchanged
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.member_lists import describe_wrong_lists
from ...observed.health import MemberView
from ...observed.member.matching import member_at_url, member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan.permit import risks
from ...plan.quorum_view import quorum_view
from ...plan.step import Gate, Plan

CONFIRM_SECONDS = 60.0
"""Seconds for a majority to see a change of the member list. An election may delay that."""


def claimed_ids(host: HostState | None) -> set[int]:
    """Return the member ids that a host claims, in its etcd's answer and in its marker."""
    ids = set()
    if host and host.member_id is not None:
        ids.add(host.member_id)
    if host and host.marker:
        ids.add(host.marker.member_id)
    return ids


def lost_data(member: Member, host: HostState) -> bool:
    """Whether a member had data, and its host now has none. The leader still assumes that the member has it."""
    return host.data is not Data.MEMBER and (member.started or member.id in claimed_ids(host))


def silent_voters(state: ClusterState) -> list[str]:
    """Name the voters that do not serve."""
    serving = {host.member_id for host in state.serving.values()}
    return [voter.name or f"{voter.id:x}" for voter in state.voters if voter.id not in serving]


def nodes_by_id(cluster: ClusterSpec, state: ClusterState) -> dict[int, NodeSpec]:
    pairs = ((member_of(cluster, state, node), node) for node in cluster.nodes)
    return {member.id: node for member, node in pairs if member}


def member_label(state: ClusterState, member: Member) -> str:
    """Name a member as the quorum's safety check (`plan/quorum_gate.py`) does."""
    return views_by_id(state)[member.id].name


def views_by_id(state: ClusterState) -> dict[int, MemberView]:
    """Map the id of each member to what the quorum's safety check knows of it."""
    ids = [member.id for member in state.members]
    return dict(zip(ids, quorum_view(state).members, strict=True))


def refuse_no_quorum(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse without a quorum: the member list can be neither read nor changed."""
    if not state.has_quorum:
        why = {
            name: host.endpoint_error or host.members_error or f"etcd is {host.unit.active}"
            for name, host in state.hosts.items()
        }
        why |= state.unreachable
        raise Refused.unchanged(
            f"{cluster.name}: no member responds to a linearizable read, so the member list is unknown",
            f"`status` shows what is wrong. Get the quorum back first: {data_loss.advise_start_or_replace(cluster, state)}",
            why,
        )


def refuse_wrong_lists(state: ClusterState) -> None:
    """Refuse while a member has a wrong list: a change of the members or of their version could crash them all."""
    if wrong := describe_wrong_lists(state):
        raise mark_unchanged(Refused.of(wrong))


def refuse_unchangeable_list(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse a change of the member list unless the members have a quorum, and the right list."""
    refuse_no_quorum(cluster, state)
    refuse_wrong_lists(state)


# -- what a majority confirms ------------------------------------------------------------------


def why_unconfirmed(
    state: ClusterState, check: Callable[[Sequence[Member]], str | None], but: str = ""
) -> str | None:
    """Say why a majority of the voters does not confirm a check of the member list; None if it does.

    Only members that have answered a linearizable read themselves count. The node `but` is left out.
    """
    lists = {name: host.members for name, host in state.serving.items() if host.members and name != but}
    for name, members in sorted(lists.items()):
        if reason := check(members):
            return f"according to {name}, {reason}"
    voter_counts = (sum(not member.learner for member in members) for members in lists.values())
    voters = max(voter_counts, default=0)
    if not lists or len(lists) < quorum(voters):
        return f"only {len(lists)} of {voters} voters report the member list"
    return None


def no_longer_listed(member: Member, name: str) -> Gate:
    """Require that a majority of the voters no longer lists `member`. The answer of its node `name` does not count."""

    def check(members: Sequence[Member]) -> str | None:
        listed = any(entry.id == member.id for entry in members)
        return f"{name} ({member.id:x}) is still in the member list" if listed else None

    return lambda state: why_unconfirmed(state, check, but=name)


def voter_at(url: str, name: str) -> Gate:
    """Require that a majority lists a voter at this peer URL."""

    def check(members: Sequence[Member]) -> str | None:
        member = member_at_url(members, url)
        if member is None:
            return f"{name} is not in the member list at {url}"
        return f"{name} is still a learner" if member.learner else None

    return lambda state: why_unconfirmed(state, check)


def listed_at(url: str, name: str, state: ClusterState) -> Gate:
    """Require that a majority lists a member at this peer URL.

    The member's own answer counts only if it is the only voter.
    """

    def check(members: Sequence[Member]) -> str | None:
        return None if member_at_url(members, url) else f"{name} is not yet in the member list at {url}"

    return lambda later: why_unconfirmed(later, check, but=name if len(state.voters) > 1 else "")


def not_leading(name: str, member: int | None) -> Gate:
    """Require that the members report a leader other than `member`, whose own host may be unreachable."""

    def gate(state: ClusterState) -> str | None:
        leaders = {endpoint.leader for endpoint in state.endpoints.values()} - {0}  # 0: no leader
        if not leaders:
            return "no member reports a leader"
        return f"{name} is still the leader" if member in leaders else None

    return gate


def choose_voter(state: ClusterState, but: Collection[str] = ()) -> tuple[str, tuple[str, ...]]:
    """Choose the voter that gets a request, the leader if possible. Return its node and its etcdctl call."""
    candidates = [name for name, host in sorted(state.serving.items()) if host.installed and name not in but]
    # Hosts with all their files come first, because etcdctl needs them. Among those, the leader.
    candidates.sort(key=lambda name: (bool(state.hosts[name].missing_files), name != state.leader))
    config = state.hosts[candidates[0]].installed if candidates else None  # its installed etcd
    if config is None:
        message = "no other member responds, so the request cannot be sent"
        raise Refused.unchanged(message, "see `status`")
    return candidates[0], config.argv


# -- before and after the change ---------------------------------------------------------------


def with_risks(plan: Plan) -> Plan:
    """Add the plan's severe risks to its notes."""
    return plan.with_notes(risk.value for risk in risks(plan) if risk.severe)


def verify_done(remaining: Plan, message: str) -> None:
    """Fail if a plan that was made after the change still has steps."""
    if remaining:
        raise Failed(message, "run the task again to continue", remaining.by_host)
