"""What is wrong with each member, and which task fixes it. `status` and `members` both show it. Pure."""

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from ...desired.host.identity import member_id
from ...desired.inventory.abilities import allows, is_managed
from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, on_host, run, see, steps, when
from ..health import StatusRow
from ..host.disk import few_inodes, hidden_data
from ..member import matching
from ..member.member_state import Member
from ..rows import outside_code, rows
from ..state import ClusterState, Data, HostState
from . import data_loss
from .copied_data import describe_copied_data
from .member_cause import describe_cause, describe_unhealthy
from .member_lists import describe_wrong_lists, nodes_with_wrong_list
from .new_address import describe_lost_address
from .other_clusters import describe_cloned_host, describe_other_data
from .remedies import runner_on, wording_of, wording_on
from .split import serves_alone
from .start_obstacles import doubts, fails_to_start, obstacles
from .stray_data import describe_stray_data
from .vacancies import vacancies
lazy from .filling_disk import describe_filling
lazy from .next_version import describe_next_change
lazy from .unreachable import describe_unreachable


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
    finding: Finding


_FindingByRow = Iterator[tuple[StatusRow, Finding]]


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
        Diagnosis(row, fault, replace(finding, nodes=(row.node,) if row.node else ()))
        for fault, check in checks.items()
        for row, finding in check(cluster, state, all_rows)
        if fault is Fault.COPY or not describe_cloned_host(state, row.node or "")  # no other advice
    )


def has_data_only(host: HostState) -> bool:
    """Whether a host has a member's data but nothing else of etcd, as after a reinstall of the system."""
    return host.marker is not None and host.data is Data.MEMBER and not (host.installed or host.unit.running)


def member_of_row(state: ClusterState, row: StatusRow) -> Member | None:
    return next(
        (member for member in state.members if member.id == row.id and row.role != "not a member"), None
    )


def is_ejected(state: ClusterState, row: StatusRow) -> bool:
    """Whether a node was once a member, by its marker or a member's `--initial-cluster`, but is no longer listed."""
    if not (row.node and state.members) or member_of_row(state, row):
        return False
    host = state.hosts.get(row.node)
    marked = host and host.marker and host.marker.name == row.node
    units = (other.installed for other in state.serving.values() if other.installed)
    entries = (entry for unit in units for entry in unit.initial_cluster)
    return bool(marked) or any(entry.startswith(f"{row.node}=") for entry in entries)  # NAME=URL


def _data_gone(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    """Report the members that lost their data. Running ones come first, because they look healthy until they restart."""
    losses = [
        (row, state.hosts[row.node], loss)
        for row in all_rows
        if row.node and (loss := data_loss.describe_loss(cluster, state, row))
    ]
    for row, host, _ in losses:
        if host.unit.running:
            yield row, data_loss.runs_without_data_advice(cluster, state, host).of(host.node)
    for row, host, loss in losses:
        if hidden := hidden_data(host):
            yield row, hidden.of(host.node, " is down: ")
        elif not host.unit.running:
            fix = data_loss.never_start(data_loss.advise_replacement(cluster, state, host.node))
            yield row, Finding("data-lost", f"{host.node} has no data: {loss}", fix)


def _wrong_lists(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    if wrong := describe_wrong_lists(state):
        nodes = nodes_with_wrong_list(state)
        yield from ((row, wrong) for row in all_rows if row.node in nodes)


def _membership(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    """Report where the member list and the inventory disagree.

    A new node that can replace a lost member comes first, because one replacement fixes both.
    """
    if nodes_with_wrong_list(state):  # every member change is refused until they are repaired
        return
    replacements = {
        name: vacancy.finding
        for vacancy in vacancies(cluster, state, all_rows)
        for name in (vacancy.lost, vacancy.new)
    }
    names = {row: row.node or matching.name_argument(cluster, state, row.id or 0) for row in all_rows}
    yield from ((row, replacements[name]) for row, name in names.items() if name in replacements)
    for row, name in names.items():
        if name not in replacements and (finding := _disagreement(cluster, state, row, name)):
            yield row, finding


def _disagreement(cluster: ClusterSpec, state: ClusterState, row: StatusRow, name: str) -> Finding | None:
    if row.role == "unstarted" and not is_managed(cluster):
        return _failed_join(cluster, state, row, name)
    if row.node is None:
        problem = f"{row.name}: {row.error}"
        if any(name in config.fellow_members for config in state.installed.values()):
            harmless = ("It may well be healthy: tasks ask only one member on each host",)
            return Finding("not-in-inventory", problem, details=harmless)
        votes = row.role == "voter"
        return Finding(
            "not-in-inventory",
            problem,
            _advise_listing(cluster, name),
            topic=f"nodes.{name}" if votes else "",
            traits=Trait.CAN_WAIT if votes else Trait.NONE,
        )
    if name in cluster.leaving:  # `deploy` removes it, however far it has joined
        return None
    if row.role == "unstarted" and not data_loss.describe_loss(cluster, state, row):
        fix = _advise_first_start(cluster, state, row)
        return Finding("never-started", f"{name} is in the member list but never started", fix)
    if row.role == "not a member":
        problem = f"{name} is in the inventory but not in the member list"
        return Finding("not-a-member", problem, _advise_join(cluster, state, name))
    return None


def _advise_listing(cluster: ClusterSpec, name: str) -> Fix:
    """Advise on a member that the inventory lacks. `remove-node` cannot reach its host, where our keys would stay."""
    removal = run("remove-node", name=name)
    if not is_managed(cluster):
        return by_hand("add it to the inventory").or_else(removal)
    listing = by_hand("add it to the inventory, with `remove: true` if it is to leave").then(run("deploy"))
    return steps(listing, when("if it has no host that you can list", removal))


def _failed_join(cluster: ClusterSpec, state: ClusterState, row: StatusRow, name: str) -> Finding | None:
    """Describe an unstarted member of an attached cluster."""
    host = state.hosts.get(name)
    if host and fails_to_start(host) and not _must_join_again(cluster, row, host):
        return None  # its own error is the finding
    problem = f"{name} was added but never started"
    fix = wording_of(cluster, state).replace(name) if row.node else run("remove-node", name=name)
    if host and _has_former_identity(row, host):
        problem += f": its data is that of the former member {host.data_member_id:x}"
        return Finding("never-started", problem, fix, details=(_describe_joining(host),))
    return Finding("never-started", problem, when("if its join has failed", fix))


def _advise_join(cluster: ClusterSpec, state: ClusterState, name: str) -> Fix:
    host = state.hosts.get(name)
    fix = run(data_loss.task_to_join(host), name=name).remark("to add it")
    if not is_managed(cluster):
        removal = when("if it was removed on purpose", run("remove-node", name=name))
        fix = steps(removal, when("otherwise, to add it", wording_of(cluster, state).replace(name)))
    keep = "keep the data that this moves aside: an ejected member may have writes that the cluster lacks"
    return steps(fix, keep) if host and host.data is Data.MEMBER and not fix.has_task("add-node") else fix


def _must_join_again(cluster: ClusterSpec, row: StatusRow, host: HostState) -> bool:
    """Whether `start` cannot help an unstarted member, whatever its last exit was: it has another's data, or none."""
    is_stopped_empty = row.role == "unstarted" and host.data.blank and host.unit.stopped_cleanly
    return _has_former_identity(row, host) or (is_stopped_empty and not is_managed(cluster))


def _has_former_identity(row: StatusRow, host: HostState) -> bool:
    """Whether a member was added, but its host's data belongs to another member ID."""
    return row.role == "unstarted" and host.data_member_id not in (None, row.id)


def _describe_joining(host: HostState) -> str:
    rule = "A member joins only without data"
    if "--initial-cluster-state=existing" in (host.unit.flags or ()):
        return rule
    return f"{rule}, and with initial-cluster-state existing. Here it is new, with which even an empty etcd does not join"


def _advise_first_start(cluster: ClusterSpec, state: ClusterState, row: StatusRow) -> Fix:
    """Name the task that starts a listed member which has never started.

    `deploy` starts one that has data, or one of the first members: their ids follow from the peer URL and the token.
    """
    host = state.hosts[row.node or ""]
    if _has_former_identity(row, host):
        reason = f"because its host has the data of another member ({host.data_member_id:x})"
        return when(reason, run("replace-node", name=host.node))
    url = matching.peer_url(cluster, cluster.node(host.node))
    token = next((other.token for other in state.hosts.values() if other.token), "")
    if host.data is Data.MEMBER or (url and token and row.id == member_id([url], token)):
        return run("deploy")
    resume = run("add-node", name=host.node).remark("to finish adding it")
    if url and token:  # its id is not that of a founding member, so it was added later
        return resume
    return steps(
        run("deploy").remark("if a deploy was interrupted"), when("if the member was added later", resume)
    )


def _identity(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    for row in all_rows:
        if row.node and allows(cluster, "readdress") and (member := member_of_row(state, row)):
            node = cluster.node(row.node)
            host = state.hosts.get(row.node)
            name = host.marker.name if host and host.marker else member.name
            if name not in ("", node.name):
                fix = matching.advise_name(cluster, node.name, name)
                yield row, Finding("wrong-name", f"its member is named {name}", fix)
            elif (desired_url := matching.peer_url(cluster, node)) not in ("", *member.peer_urls):
                fix = matching.advise_peer_url(cluster, node, member)
                yield row, Finding("new-address", f"its peer URL in the inventory is {desired_url}", fix)


def _down(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    replaceable = {vacancy.lost for vacancy in vacancies(cluster, state, all_rows)}  # `_membership` has these
    for row in all_rows:
        if row.role == "unreachable":
            is_listed = member_of_row(state, row) is not None  # the list needs a quorum
            may_be_given_up = is_listed and row.node not in replaceable
            yield row, describe_unreachable(cluster, state, row.name, may_be_given_up=may_be_given_up)
        elif (host := state.hosts.get(row.name)) and (finding := _why_down(cluster, state, row, host)):
            yield row, finding


def _why_down(cluster: ClusterSpec, state: ClusterState, row: StatusRow, host: HostState) -> Finding | None:
    """Explain why a member on a reachable host is unhealthy or would not start again; None if it is fine."""
    name = host.node
    if stray_data := describe_stray_data(cluster, state, host):
        return stray_data
    a_copy_runs = any(other.copy_of for other in state.hosts.values())
    disturbed_by_copy = name in state.up_but_not_serving and a_copy_runs
    # `_copies` and `_data_gone` report these cases.
    if disturbed_by_copy or serves_alone(host) or data_loss.describe_loss(cluster, state, row):
        return None
    if other_data := describe_other_data(state, host):
        return other_data.of(name)
    if _must_join_again(cluster, row, host) and not obstacles(host):  # `_membership` reports it
        return None
    if _is_outside_without_quorum(cluster, state, host):
        problem = f"{name} has no data, and has never run a member, as far as the last member list shows"
        return Finding("not-a-member", problem, details=("Leave it stopped until the others have a quorum",))
    if allows(cluster, "readdress") and (lost := describe_lost_address(cluster.node(name), host)):
        return lost
    if cause := describe_cause(cluster, state, name):
        return cause.of(name)
    return _without_cause(cluster, state, row, host)


def _is_outside_without_quorum(cluster: ClusterSpec, state: ClusterState, host: HostState) -> bool:
    has_run = any(member.started for member in state.last_members)
    is_blank = host.data.blank and not is_managed(cluster)
    return has_run and is_blank and data_loss.never_joined(cluster, state, host.node)


def _without_cause(
    cluster: ClusterSpec, state: ClusterState, row: StatusRow, host: HostState
) -> Finding | None:
    name = host.node
    if host.may_be_serving:
        return Finding("unhealthy", f"{name} runs, but could not be asked: {host.endpoint_error}")
    fix = data_loss.advise_start(cluster, state, name)
    all_members_run = fix.only_reads  # there is nothing to start or to rebuild
    if name in state.up_but_not_serving and (state.has_quorum or (row.unresponsive and all_members_run)):
        return describe_unhealthy(cluster, state, name).of(name)
    if not row.unresponsive or name in data_loss.unowned_data(state):
        return None
    if has_data_only(host):
        return Finding("not-installed", f"{name} has its data, but etcd is not installed", run("deploy"))
    if name in (blank := data_loss.never_deployed(state)):
        fix = data_loss.quorum_first(fix) if state.formed else run("deploy")
        are_all_blank = len(blank) == len(state.hosts)  # `status` then says so once
        return None if are_all_blank else Finding("not-installed", f"etcd is not installed on {name}", fix)
    condition = "is running but unhealthy" if name in state.up_but_not_serving else "is down"
    return Finding("unhealthy", f"{name} {condition}: {row.error}", see("logs", node=name).then(fix))


def _risks(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    for row in all_rows:
        if (host := state.hosts.get(row.node or "")) and host.installed:
            yield from ((row, warning) for warning in few_inodes(host))
            if (disk := host.disk) and disk.is_mostly_used and (filling := describe_filling(host, disk)):
                yield row, filling
            if host.health.ok:
                yield from (
                    (row, risk)
                    for risk in _risks_of_next_start(cluster, host, host.installed.unused_settings)
                )
            member = member_of_row(state, row)
            restart_is_safe = len(state.serving) == len(state.voters)
            if member and member.listed_as and restart_is_safe:
                problem = (
                    f"{host.node} is listed with the name and client URL of its copy on {member.listed_as}"
                )
                yield row, Finding("wrong-name", problem, run("restart", node=host.node))


def _risks_of_next_start(cluster: ClusterSpec, host: HostState, unused: Sequence[str]) -> Iterator[Finding]:
    """Warn of what the next start of a healthy member would meet. `unused` are the settings that it has not loaded."""
    name = host.node
    yield from (doubt.of(name, " may not start again: ") for doubt in doubts(host))
    if host.next_start.version and (other_version := describe_next_change(host)):
        yield other_version
    if host.unit.enabled == "disabled":
        fix = (
            run("deploy")
            if is_managed(cluster)
            else on_host(name, f"sudo systemctl enable {runner_on(host)}")
        )
        yield Finding(
            "unit-disabled",
            f"{name} would not start after a reboot, because {runner_on(host)} is disabled",
            fix,
        )
    if unused and not obstacles(host):
        problem = (
            f"{name} was started before its settings changed, and does not use these: {'; '.join(unused)}"
        )
        yield Finding("restart-pending", problem, when("if they are right", wording_on(host).restart(name)))


def _copies(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    for row in all_rows:
        if outside_code(state, row.node or ""):
            problem = f"{row.node} is outside the cluster: {row.error}"
            yield row, replace(state.hints[row.name], problem=problem)
        elif copy := describe_cloned_host(state, row.node or ""):
            yield row, copy.of(row.name)
        elif (host := state.hosts.get(row.node or "")) and host.copy_of:
            yield row, describe_copied_data(state, host).of(row.name)
        elif host and serves_alone(host):
            yield row, _advise_rejoin(cluster, state, host.node)


def _advise_rejoin(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding:
    problem = f"{name} runs as a cluster of its own, so its clients see other data than the majority has"
    cause = "Its settings list only itself, and it started without its data, or was restored alone"
    rejoin = wording_of(cluster, state).replace(name).which("moves that data aside")
    instead = when("to give all members that data instead", "stop etcd on the others").also(
        run("recover", node=name)
    )
    return Finding("serves-alone", problem, steps(rejoin, instead), details=(cause,))


def _learners(cluster: ClusterSpec, state: ClusterState, all_rows: Sequence[StatusRow]) -> _FindingByRow:
    for row in all_rows:
        if row.node and row.role == "learner" and row.node not in cluster.leaving:
            fix = wording_of(cluster, state).promote(row.node)
            yield row, Finding("learner", f"{row.node} is a learner, and does not vote", fix)
