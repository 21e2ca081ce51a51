"""What is wrong with each member, and which task fixes it. `status` and `members` both show it. Pure."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ...desired.host.identity import member_id
from ...desired.inventory.abilities import allows, is_managed
from ...desired.inventory.model import ClusterSpec
from ...values.codes import Coded
from ..health import StatusRow
from ..host.disk import few_inodes, hidden_data
from ..member import matching
from ..member.member_state import Member
from ..rows import outside_code, rows
from ..state import ClusterState, Data, HostState
from . import data_loss
from .copied_data import describe_copied_data
from .log_patterns import Topic
from .member_cause import describe_problem, describe_unhealthy, find_cause
from .member_lists import advise_new_list, describe_wrong_lists, nodes_with_wrong_list
from .new_address import describe_lost_address
from .other_clusters import describe_cloned_host, describe_other_data
from .remedies import Remedy, runner_on, wording_of, wording_on
from .split import serves_alone
from .start_obstacles import doubts, fails_to_start, obstacles
from .stray_data import describe_stray_data
from .vacancies import vacancies


class Fault(enum.Enum):
    COPY = enum.auto()
    """Its host is a clone of another member's, runs a copy of its data, or is a cluster of its own."""
    DATA_GONE = enum.auto()
    WRONG_LIST = enum.auto()
    """It lists former members, or other members than the rest does."""
    MEMBERSHIP = enum.auto()
    """The member list and the inventory disagree about it, or it never started."""
    IDENTITY = enum.auto()
    """It has another name or peer URL than the inventory gives its node."""
    DOWN = enum.auto()
    """It is unreachable or unhealthy, or would not start again."""
    LEARNER = enum.auto()
    RISK = enum.auto()
    """It is healthy, but will not stay so."""


@dataclass(frozen=True)
class Diagnosis:
    """One fault of one member, or of a node that should be one."""

    row: StatusRow
    fault: Fault
    advice: Coded
    """Names the member, what was seen, and the task that helps."""


_AdviceByRow = Iterator[tuple[StatusRow, Coded]]


def diagnose(cluster: ClusterSpec, state: ClusterState) -> tuple[Diagnosis, ...]:
    """List all faults. The faults of one member are in the order in which to fix them."""
    all_rows = rows(cluster, state, cert_days={})
    checks = {
        Fault.COPY: _copies,
        Fault.DATA_GONE: _data_gone,
        Fault.WRONG_LIST: _wrong_lists,
        Fault.MEMBERSHIP: _membership,
        Fault.IDENTITY: _identity,
        Fault.DOWN: _down,
        Fault.LEARNER: _learners,
        Fault.RISK: _risks,
    }
    return tuple(
        Diagnosis(row, fault, advice)
        for fault, check in checks.items()
        for row, advice in check(cluster, state, all_rows)
        if fault is Fault.COPY or not describe_cloned_host(state, row.node or "")  # no other advice
    )


def has_data_only(host: HostState) -> bool:
    """Whether a host has a member's data but nothing else of etcd, as after a reinstall of the system."""
    return host.marker is not None and host.data is Data.MEMBER and not (host.installed or host.unit.running)


def member_of_row(state: ClusterState, row: StatusRow) -> Member | None:
    return next(
        (member for member in state.members if member.id == row.id and row.role != "not a member"), None
    )


def _data_gone(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    """Report the members that lost their data. Running ones come first, because they look healthy until they restart."""
    losses = [
        (row, state.hosts[row.node], loss)
        for row in all_rows
        if row.node and (loss := data_loss.describe_loss(cluster, state, row))
    ]
    for row, host, _ in losses:
        if host.unit.running:
            fix = data_loss.runs_without_data_advice(cluster, state, host)
            yield row, Coded("data-lost", f"{host.node} {fix}")
    for row, host, loss in losses:
        if fix := hidden_data(host):
            yield row, Coded("disk-unmounted", f"{host.node} is down: {fix}")
        elif not host.unit.running:
            fix = data_loss.advise_replacement(cluster, state, host.node)
            lost = Coded("data-lost", f"{host.node} has no data: {loss}")
            yield row, lost.with_fix(f"{data_loss.NEVER_START} {fix}", joint=". ")


def _wrong_lists(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    if wrong := describe_wrong_lists(state):
        advice = wrong.with_fix(advise_new_list(state))
        nodes = nodes_with_wrong_list(state)
        yield from ((row, advice) for row in all_rows if row.node in nodes)


def _membership(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    """Report where the member list and the inventory disagree.

    A new node that can replace a lost member comes first, because one replacement fixes both.
    """
    if nodes_with_wrong_list(state):  # every member change is refused until they are repaired
        return
    say = wording_of(cluster, state).say
    replacement_advice = {
        name: str(vacancy)
        for vacancy in vacancies(cluster, state, all_rows)
        for name in (vacancy.lost, vacancy.new)
    }
    names = {row: row.node or matching.name_argument(cluster, state, row.id or 0) for row in all_rows}
    yield from (
        (row, Coded("replaceable", replacement_advice[name]))
        for row, name in names.items()
        if name in replacement_advice
    )
    for row, name in names.items():
        if name in replacement_advice:
            continue
        if row.role == "unstarted" and not is_managed(cluster):
            host = state.hosts.get(name)
            if host and fails_to_start(host) and not _must_join_again(cluster, row, host):
                continue  # its own error is the finding
            fix = say(Remedy.REPLACE, name) if row.node else f"`remove-node --name {name}`"
            message = f"{name} was added but never started. If its join has failed, run {fix}"
            if host and _has_former_identity(row, host):
                message = f"{name} was added but never started: {_describe_former_identity(host)}. Run {fix}"
            yield row, Coded("never-started", message)
        elif row.node is None:
            fix = f"Add it to the inventory, or run `remove-node --name {name}`"
            if any(name in config.fellow_members for config in state.installed.values()):
                fix = "It may well be healthy: tasks ask only one member on each host"
            yield row, Coded("not-in-inventory", f"{row.name}: {row.error}. {fix}")
        elif row.role == "unstarted" and not data_loss.describe_loss(cluster, state, row):
            fix = _advise_first_start(cluster, state, row)
            yield row, Coded("never-started", f"{name} is in the member list but never started: {fix}")
        elif row.role == "not a member":
            fix = say(Remedy.JOIN, name, task=data_loss.task_to_join(state.hosts.get(name)))
            if name in state.hosts and state.hosts[name].data is Data.MEMBER:
                fix += ". Keep the data that this moves aside: an ejected member may have writes that the cluster lacks"
            yield row, Coded("not-a-member", f"{name} is in the inventory but not in the member list: {fix}")


def _must_join_again(cluster: ClusterSpec, row: StatusRow, host: HostState) -> bool:
    """Whether `start` cannot help an unstarted member, whatever its last exit was: it has another's data, or none."""
    is_stopped_empty = row.role == "unstarted" and host.data.blank and host.unit.stopped_cleanly
    return _has_former_identity(row, host) or (is_stopped_empty and not is_managed(cluster))


def _has_former_identity(row: StatusRow, host: HostState) -> bool:
    """Whether a member was added, but its host's data belongs to another member ID."""
    return row.role == "unstarted" and host.data_member_id not in (None, row.id)


def _describe_former_identity(host: HostState) -> str:
    symptom = (
        f"its data is that of the former member {host.data_member_id:x}. A member joins only without data"
    )
    if "--initial-cluster-state=existing" in (host.unit.flags or ()):
        return symptom
    return f"{symptom}, and with initial-cluster-state existing. Here it is new, with which even an empty etcd does not join"


def _advise_first_start(cluster: ClusterSpec, state: ClusterState, row: StatusRow) -> str:
    """Name the task that starts a listed member which has never started.

    `deploy` starts one that has data, or one of the first members: their ids follow from the peer URL and the token.
    """
    host = state.hosts[row.node or ""]
    if _has_former_identity(row, host):
        return f"its host has the data of another member ({host.data_member_id:x}). Run `replace-node --name {row.node}`"
    url = matching.peer_url(cluster, cluster.node(host.node))
    token = next((other.token for other in state.hosts.values() if other.token), "")
    if host.data is Data.MEMBER or (url and token and row.id == member_id([url], token)):
        return "run `deploy`"
    resume = f"run `add-node --name {row.node}` to finish adding it"
    if url and token:  # its id is not that of a founding member, so it was added later
        return resume
    return f"run `deploy` if a deploy was interrupted. If the member was added later, {resume}"


def _identity(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    for row in all_rows:
        if row.node and allows(cluster, "readdress") and (member := member_of_row(state, row)):
            node = cluster.node(row.node)
            host = state.hosts.get(row.node)
            name = host.marker.name if host and host.marker else member.name
            if name not in ("", node.name):
                fix = matching.advise_name(cluster, node.name, name)
                yield row, Coded("wrong-name", f"its member is named {name}: {fix}")
            elif (desired_url := matching.peer_url(cluster, node)) not in ("", *member.peer_urls):
                fix = matching.advise_peer_url(cluster, node, member)
                yield row, Coded("new-address", f"its peer URL in the inventory is {desired_url}: {fix}")


def _down(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    replaceable = {vacancy.lost for vacancy in vacancies(cluster, state, all_rows)}  # `_membership` has these
    for row in all_rows:
        if row.role == "unreachable":
            hint = state.hints.get(row.name)
            parts = [f"the state of {row.node} is unknown: {row.error}", hint]
            # On a managed cluster, only a host that answers gets a hint. Do not advise giving up such a host.
            host_answers = hint and is_managed(cluster)
            may_be_given_up = not host_answers and state.has_quorum and row.node not in replaceable
            if may_be_given_up and member_of_row(state, row):
                fix = wording_of(cluster).say(Remedy.GIVE_UP_MEMBER, row.name)
                parts.append(f"if it never comes back, {fix}")
            yield row, Coded("unreachable", "; ".join(filter(None, parts)))
        elif (host := state.hosts.get(row.name)) and (advice := _why_down(cluster, state, row, host)):
            yield row, advice


def _why_down(cluster: ClusterSpec, state: ClusterState, row: StatusRow, host: HostState) -> Coded | None:
    """Explain why a member on a reachable host is unhealthy or would not start again; None if it is fine."""
    name = host.node
    if stray_data := describe_stray_data(cluster, state, host):
        return stray_data
    fix = data_loss.advise_start(cluster, state, name)
    a_copy_runs = any(other.copy_of for other in state.hosts.values())
    disturbed_by_copy = name in state.up_but_not_serving and a_copy_runs
    # `_copies` and `_data_gone` report these cases.
    if disturbed_by_copy or serves_alone(host) or data_loss.describe_loss(cluster, state, row):
        return None
    if description := describe_other_data(state, host):
        return Coded("wrong-data", f"{name} {description}")
    if _must_join_again(cluster, row, host) and not obstacles(host):  # `_membership` reports it
        return None
    if allows(cluster, "readdress") and (lost := describe_lost_address(cluster.node(name), host)):
        return lost
    if cause := find_cause(cluster, state, name):
        return _coded_cause(host, f"{name} {describe_problem(host, cause)}").with_fix(cause.fix)
    if host.may_be_serving:
        return Coded("unhealthy", f"{name} runs, but could not be asked: {host.endpoint_error}")
    all_members_run = isinstance(fix, data_loss.NoneToStart)
    if name in state.up_but_not_serving and (state.has_quorum or (row.unresponsive and all_members_run)):
        return Coded("unhealthy", f"{name} {describe_unhealthy(cluster, state, name)}")
    if not row.unresponsive or name in data_loss.unowned_data(state):
        return None
    if has_data_only(host):
        return Coded("not-installed", f"{name} has its data, but etcd is not installed: run `deploy`")
    if name in (blank := data_loss.never_deployed(state)):
        first = f"get the quorum back first: {fix}" if state.formed else "run `deploy`"
        message = Coded("not-installed", f"etcd is not installed on {name}: {first}")
        return message if len(blank) < len(state.hosts) else None  # if all are blank, `status` says so once
    condition = "is running but unhealthy" if name in state.up_but_not_serving else "is down"
    return Coded("unhealthy", f"{name} {condition}: {row.error}").with_fix(
        f"See `logs --node {name}`, then {fix}", joint=". "
    )


def _coded_cause(host: HostState, message: str) -> Coded:
    """Give the message about a member's trouble its code for JSON."""
    if host.health.ok or host.denied or obstacles(host) or host.missing_files:
        return Coded("needs-repair", message)
    if host.unit.frozen == "signal":
        return Coded("frozen", message)
    if host.failure and host.failure.kind is Topic.DATA:
        return Coded("data-lost", message)
    return Coded("unhealthy", message)


def _risks(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    for row in all_rows:
        if (host := state.hosts.get(row.node or "")) and host.installed:
            if warning := few_inodes(host):
                yield row, Coded("few-inodes", warning)
            possible_obstacles = doubts(host) if host.health.ok else ()
            for doubt in possible_obstacles:
                yield row, Coded("needs-repair", f"{host.node} may not start again: {doubt}")
            if host.health.ok and host.unit.enabled == "disabled":
                message = f"{host.node} would not start after a reboot, because {runner_on(host)} is disabled"
                fix = wording_of(cluster, state).say(Remedy.ENABLE, host.node)
                yield row, Coded("unit-disabled", f"{message}: {fix}")
            member = member_of_row(state, row)
            restart_is_safe = len(state.serving) == len(state.voters)
            if host.installed.unused_settings and host.health.ok and not obstacles(host):
                yield row, _advise_loading(host, host.installed.unused_settings)
            if member and member.listed_as and restart_is_safe:
                message = (
                    f"{host.node} is listed with the name and client URL of its copy on {member.listed_as}"
                )
                yield row, Coded("wrong-name", f"{message}: run `restart --node {host.node}`")


def _advise_loading(host: HostState, settings: Sequence[str]) -> Coded:
    message = (
        f"{host.node} was started before its settings changed, and does not use these: {'; '.join(settings)}"
    )
    fix = f"if they are right, {wording_on(host).say(Remedy.RESTART, host.node)}"
    return Coded("restart-pending", message).with_fix(fix)


def _copies(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    for row in all_rows:
        if code := outside_code(state, row.node or ""):
            message = f"{row.node} is outside the cluster: {row.error}"
            yield row, Coded(code, f"{message}. {state.hints[row.name]}")
        elif copy := describe_cloned_host(state, row.node or ""):
            yield row, Coded("cloned-host", f"{row.node} {copy}")
        elif (host := state.hosts.get(row.node or "")) and host.copy_of:
            yield row, Coded("wrong-data", f"{row.node} {describe_copied_data(state, host)}")
        elif host and serves_alone(host):
            yield row, _advise_rejoin(cluster, state, host.node)


def _advise_rejoin(cluster: ClusterSpec, state: ClusterState, name: str) -> Coded:
    rejoin = wording_of(cluster, state).say(Remedy.REPLACE, name)
    return Coded(
        "serves-alone",
        f"{name} runs as a cluster of its own, so its clients see other data than the majority has. Its settings list "
        f"only itself, and it started without its data, or was restored alone. Run {rejoin}, which moves that data aside. "
        f"To give all members that data instead, stop etcd on the others, and run `recover --node {name}`",
    )


def _learners(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _AdviceByRow:
    for row in all_rows:
        if row.node and row.role == "learner":
            yield row, Coded("learner", wording_of(cluster, state).say(Remedy.PROMOTE, row.node))
