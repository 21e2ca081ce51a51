"""What is wrong with each member, and the task that helps: `status` and `members` both tell it. Pure."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ..desired.host.identity import member_id
from ..desired.inventory.model import ClusterSpec
from . import data_loss, matching
from .clusters import another
from .disk import full, unmounted
from .replacement import vacancies
from .rows import StatusRow, rows
from .state import ClusterState, Data, HostState, Member


class Fault(enum.Enum):
    """The kinds of trouble that a member can have."""

    DATA_GONE = enum.auto()
    MEMBERSHIP = enum.auto()
    """The member list and the inventory differ on it, or it never started."""
    IDENTITY = enum.auto()
    """It has another name or peer URL than the inventory gives its node."""
    DOWN = enum.auto()
    """It cannot be reached, does not serve, or would not start again."""
    LEARNER = enum.auto()


@dataclass(frozen=True)
class Diagnosis:
    """One fault of one member, or of a node that should be one."""

    row: StatusRow
    fault: Fault
    advice: str
    """Names the member, what was seen, and the task that helps."""


_Found = Iterator[tuple[StatusRow, str]]


def diagnose(cluster: ClusterSpec, now: ClusterState) -> tuple[Diagnosis, ...]:
    """List all faults. Of those of one member, the first is the one to mend first."""
    seen = rows(cluster, now, {})
    checks = {
        Fault.DATA_GONE: _data_gone,
        Fault.MEMBERSHIP: _membership,
        Fault.IDENTITY: _identity,
        Fault.DOWN: _down,
        Fault.LEARNER: _learners,
    }
    return tuple(
        Diagnosis(row, fault, advice)
        for fault, check in checks.items()
        for row, advice in check(cluster, now, seen)
    )


def has_data_only(host: HostState) -> bool:
    """Whether a host has a member's data and nothing else of etcd: it got a new system."""
    return (
        host.told is None and host.marker is not None and host.data is Data.MEMBER and not host.unit.running
    )


def listed(now: ClusterState, row: StatusRow) -> Member | None:
    """Return a row's entry in the member list, if it has one."""
    return next(
        (member for member in now.members if member.id == row.id and row.role != "not a member"), None
    )


def _data_gone(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> _Found:
    """Members that run on come first: they look well until they restart."""
    found = [
        (row, now.hosts[row.node], what)
        for row in seen
        if row.node and (what := data_loss.lost(cluster, now, row))
    ]
    for row, host, what in found:
        if host.unit.running:
            yield row, f"{host.node} {data_loss.runs_without_data_advice(host.node, what)}"
    for row, host, what in found:
        if way := unmounted(host):
            yield row, f"{host.node} is down: {way}"
        elif not host.unit.running:
            way = f"it must be replaced, never started: `replace-node --name {host.node}`"
            if not (now.has_quorum or now.denied):
                way = f"it must never be started; get the quorum back first: {data_loss.advise_start(cluster, now)}"
            mount = "if its disk is only not mounted, mount it, then `start`"
            yield row, f"{host.node} was a member, but {what}: its data is gone, so {way}; {mount}"


def _membership(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> _Found:
    """A new node that can take a lost member's place comes first: one replacement settles both."""
    paired = {name: str(place) for place in vacancies(cluster, now, seen) for name in (place.lost, place.new)}
    names = {row: row.node or matching.name_argument(cluster, now, row.id or 0) for row in seen}
    yield from ((row, paired[name]) for row, name in names.items() if name in paired)
    for row, name in names.items():
        if name in paired:
            continue
        if row.node is None:
            yield row, f"member {row.id or 0:x}: {row.error}; add it there, or `remove-node --name {name}`"
        elif row.role == "unstarted" and not data_loss.lost(cluster, now, row):
            yield row, f"{name} is in the member list but never started: {_first_start(cluster, now, row)}"
        elif row.role == "not a member":
            task = data_loss.joining(now.hosts.get(name))
            yield (
                row,
                f"{name} is in the inventory but not in the member list: `{task} --name {name}` adds it",
            )


def _first_start(cluster: ClusterSpec, now: ClusterState, row: StatusRow) -> str:
    """`deploy` starts a founding member, whose id comes from its URL and the token, and one that has data."""
    host = now.hosts[row.node or ""]
    if host.holds not in (None, row.id):
        return f"what lies there is another member's, {host.holds:x}: `replace-node --name {row.node}`"
    url = matching.peer_url(cluster, cluster.node(host.node))
    token = next((each.told.token for each in now.hosts.values() if each.told and each.told.token), "")
    if host.data is Data.MEMBER or (url and token and row.id == member_id([url], token)):
        return "run `deploy`"
    going_on = f"`add-node --name {row.node}` goes on with it"
    return (
        going_on
        if url and token
        else f"run `deploy` if a deploy was cut off; if it was added later, {going_on}"
    )


def _identity(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> _Found:
    for row in seen:
        if row.node and (member := listed(now, row)):
            node, host = cluster.node(row.node), now.hosts.get(row.node)
            name = host.marker.name if host and host.marker else member.name
            if name not in ("", node.name):
                yield row, f"it is the member {name}: {matching.advise_name(cluster, node.name, name)}"
            elif (wanted := matching.peer_url(cluster, node)) not in ("", *member.peer_urls):
                yield (
                    row,
                    f"the inventory gives it {wanted}: {matching.advise_peer_url(cluster, node, member)}",
                )


def _down(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> _Found:
    replaced = {place.lost for place in vacancies(cluster, now, seen)}
    for row in seen:
        if row.role == "unreachable":
            way = now.ways_out.get(row.node or "")
            if not way and now.has_quorum and row.node not in replaced and listed(now, row):
                way = f"if it never comes back: a new machine at its address, then `replace-node --name {row.node}`"
            yield row, "; ".join(filter(None, (f"nothing is known of {row.node}: {row.error}", way)))
        elif row.node and not data_loss.lost(cluster, now, row):
            host = now.hosts[row.node]
            if advice := full(host) or _ailing(cluster, now, row, host):
                yield row, advice


def _ailing(cluster: ClusterSpec, now: ClusterState, row: StatusRow, host: HostState) -> str:
    """Say why a member on a host that was seen does not serve, or would not start again; empty if neither."""
    name, way = host.node, data_loss.advise_start(cluster, now)
    silent = name in data_loss.silent(now)
    if silent and (now.has_quorum or host.missing or (row.down and way == data_loss.CHECK)):
        return f"{name} {data_loss.silence(now, name)}"
    if not row.down:
        return f"{name} serves, and would not start again: {data_loss.lacking(host)}" if host.astray else ""
    if lacking := _lacking(now, host):
        return f"{name} {lacking}"
    if name in (blank := data_loss.never_deployed(now)):
        first = f"get the quorum back first: {way}" if now.formed else "`deploy`"
        return f"etcd is not installed on {name}: {first}" if len(blank) < len(now.hosts) else ""
    state = "runs and does not serve" if silent else "is down"
    return (
        ""
        if name in data_loss.unowned_data(now)
        else f"{name} {state}: {row.error}; see `logs --node {name}`, then {way}"
    )


def _lacking(now: ClusterState, host: HostState) -> str:
    """Say what a member that is down needs before it may start: files, its own data, or etcd itself."""
    if host.missing:
        return f"is down, and would not start: {data_loss.lacking(host)}"
    return another(now, host) or (
        "has its data, but no etcd: `deploy` installs it" if has_data_only(host) else ""
    )


def _learners(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> _Found:
    for row in seen:
        if row.node and row.role == "learner":
            yield row, f"`add-node --name {row.node}` promotes it once it has caught up"
