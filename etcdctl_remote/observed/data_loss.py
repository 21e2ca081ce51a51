"""Whose data is gone, and what brings a silent member back: as `deploy` and `start` see it. Pure."""

from __future__ import annotations

import shlex
from urllib.parse import urlsplit

from ..desired.inventory.model import ClusterSpec
from ..installed import page
from .disk import full, unmounted
from .rows import StatusRow
from .state import ClusterState, Data, HostState, quorum

_PAGE = page("docs/operations.md")
GUIDE = f'{_PAGE}, "A member whose data is gone"'
BLANK = f'its data is lost or not mounted, and must not be begun anew: {_PAGE}, "All hosts are blank"'

CHECK = "`check`"
"""The way back where all members run: there is nobody to start."""

FALLS = 2
"""Times that an etcd may end as it starts, and come up all the same: a disk that was full for a moment, say."""

YOUNG = 30.0
"""Seconds for which a process that was started again and again counts as one that falls: systemd never forgets the times."""

HOLDS = {
    Data.ABSENT: "is absent",
    Data.EMPTY: "is empty",
    Data.NO_LOG: "holds files of etcd's, but no log with a record in it",
    Data.OTHER: "holds files, but no log of etcd's",
    Data.UNKNOWN: "cannot be read",
}
"""What to say of a directory that shows no member."""

NOT_OURS = (
    "and no unit of ours has written them: if their log is on another disk, mount it; otherwise move them away, "
    "or choose another `paths.data`"
)
"""What to add of such files on a host that this cluster was not deployed to."""


def data_paths(cluster: ClusterSpec, host: HostState) -> tuple[tuple[str, Data], ...]:
    """Name the directories the host's data states are about: the installed etcd's, else the wanted."""
    data, wal = (
        (host.told.data, host.told.wal) if host.told else (cluster.paths.data, cluster.paths.wal or "")
    )
    return ((data, host.data), (wal, host.wal)) if wal else ((data, host.data),)


def gone(cluster: ClusterSpec, host: HostState) -> str:
    """Name the directories that are proven to hold no member; empty if none is.

    A host that does not tell proves nothing.
    """
    known = (Data.MEMBER, Data.UNKNOWN)
    return " and ".join(
        f"{path} {HOLDS[what]}" for path, what in data_paths(cluster, host) if what not in known
    )


def runs_without_data(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether a member of ours runs on although its data was removed: it votes until it restarts.

    One that was never ready is starting, and has no data yet.
    """
    was_ready = host.endpoint is not None or host.serving or host.marker is not None
    return host.unit.running and was_ready and host.told is not None and bool(gone(cluster, host))


def runs_without_data_advice(name: str, what: str) -> str:
    """Say of a member that is hollow, by what `gone` told, what becomes of it and what to do."""
    return (
        f"runs, but {what}: it will not come back after a restart: do not restart it, save a `backup` and replace it now, "
        f"while the cluster serves: `replace-node --name {name}`"
    )


def lost(cluster: ClusterSpec, now: ClusterState, row: StatusRow) -> str:
    """Say what is gone of a host that was a member, by its own marker or by the member list."""
    host = now.hosts.get(row.node or "")
    if host is None or row.role == "not a member":
        return ""
    marked = host.marker is not None and (row.role != "unstarted" or row.id == host.marker.member_id)
    listed = any(member.id == row.id and member.started for member in now.members)
    proven = runs_without_data(cluster, host) if host.unit.running else marked or listed
    return gone(cluster, host) if proven else ""


def joining(host: HostState | None) -> str:
    """Name the task that takes a node that is not listed: who was a member has to forget that first."""
    return "replace-node" if host and (host.data is Data.MEMBER or host.marker) else "add-node"


def never_deployed(now: ClusterState) -> tuple[str, ...]:
    """Name the hosts where no etcd is installed, and none ever was a member."""
    return tuple(
        name
        for name, host in now.hosts.items()
        if host.told is None
        and host.marker is None
        and not host.unit.running
        and host.data is not Data.MEMBER
    )


def unowned_data(now: ClusterState) -> tuple[str, ...]:
    """Name the hosts with a member's data and no word of whose it is, as long as no member of the cluster was ever seen."""
    return tuple(
        name
        for name, host in now.hosts.items()
        if host.told is None and host.marker is None and host.data is Data.MEMBER and not now.formed
    )


def silent(now: ClusterState) -> tuple[str, ...]:
    """Name the members that run, are not being stopped, and do not serve, as far as they may tell."""
    return tuple(
        name
        for name, host in sorted(now.hosts.items())
        if host.unit.running
        and host.unit.active in ("active", "activating")
        and not host.serving
        and "member list" not in host.denied
        and not (host.endpoint and host.endpoint.learner)
    )


def silence(now: ClusterState, node: str) -> str:
    """Say of a silent member what was seen and what to do: no task restarts what runs as wanted.

    Where the others are a quorum, restarting it by hand costs nothing.
    """
    host = now.hosts[node]
    if host.missing:
        missing = missing_parts(host)
        return f"runs and cannot be asked: {missing}; do not restart it, it would not come back: {put_back(host)}"
    if room := full(host):
        return f"runs and does not serve: {room}"
    why = host.endpoint_error or host.members_error or f"etcd gives no answer ({host.unit.active})"
    if host.unit.active == "activating" and host.unit.fell > FALLS and (host.unit.age or 0) < YOUNG:
        return f"starts, ends and is started again ({host.unit.fell} times so far): `logs --node {node}` says why"
    if host.unit.active == "activating":
        return (
            f"has been started and is not ready: {why}; loading a large database takes minutes, and without a "
            f"quorum it waits: see `logs --node {node}` and `check`, and do not restart it"
        )
    spare = now.has_quorum and (now.tolerates or 0) >= 0
    way = "the others keep the quorum" if spare else "one node at a time, as it may be needed for a quorum"
    return (
        f"runs and does not serve: {why}; see `logs --node {node}` and `check`, then "
        f"`sudo systemctl restart --no-block etcd` there ({way}): no task restarts what runs as wanted"
    )


def put_back(host: HostState) -> str:
    """Say what mends a host that lacks something; what a drop-in says is its author's to change."""
    astray, told = host.astray, host.told
    if astray is None or told is None:
        return "`deploy` puts back what is missing"
    if not astray.by:
        return "`deploy` puts that right"
    file = shlex.quote(astray.by)
    return f"name the right ones there, or move it away, `sudo mv {file} {file}.off` on {host.node}; then `deploy`"


def lacking(host: HostState) -> str:
    """Say both."""
    return f"{missing_parts(host)}; {put_back(host)}"


def missing_parts(host: HostState) -> str:
    """Say what an installed etcd lacks to start, or for us to ask it."""
    if host.astray and host.told:
        place = " and ".join(filter(None, (host.told.data, host.told.wal)))
        return (
            f"{host.astray.by or 'etcd.service'} sends it to {host.astray.sent}, and its data is in {place}"
        )
    more = f" and {len(host.missing) - 2} more" if len(host.missing) > 2 else ""
    return f"{', '.join(host.missing[:2])}{more} {'is' if len(host.missing) == 1 else 'are'} gone"


def quorum_has_data(cluster: ClusterSpec, now: ClusterState) -> bool:
    """Whether as many members as a quorum takes are seen to have their data."""
    return _alive(cluster, now) >= quorum(now.size(len(cluster.nodes)))


def _alive(cluster: ClusterSpec, now: ClusterState) -> int:
    return sum(
        runs_without_data(cluster, host) or (host.data is Data.MEMBER and not gone(cluster, host))
        for host in now.hosts.values()
    )


def peer_of(host: HostState) -> str:
    """Return the peer URL that its unit gives a host's own member; empty if it does not tell."""
    name = host.marker.name if host.marker else host.node
    listed = dict(pair.split("=", 1) for pair in host.told.listed) if host.told else {}
    return listed.get(name, "")


def moved(cluster: ClusterSpec, now: ClusterState) -> tuple[str, ...]:
    """Name the members that, by their units, are at another address than the inventory has for them."""
    return tuple(
        node.name
        for node in cluster.nodes
        if (host := now.hosts.get(node.name))
        and host.data is Data.MEMBER
        and (peer := urlsplit(peer_of(host)).hostname)
        and (node.address or node.advertise)
        and peer != urlsplit(cluster.peer_url(node)).hostname
    )


def majority_readdressed(cluster: ClusterSpec, now: ClusterState) -> bool:
    """Whether there is no quorum, and no majority of the data is where the inventory has its members."""
    away, size = moved(cluster, now), now.size(len(cluster.nodes))
    alive = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    return not now.has_quorum and len(alive) - len(away) < quorum(size) <= len(alive)


def advise_start(cluster: ClusterSpec, now: ClusterState) -> str:
    """Say which task brings back members that are down."""
    if waiting := [way for host in now.hosts.values() if (way := unmounted(host))]:
        return waiting[0]
    if not now.unreachable and any(host.missing and not host.serving for host in now.hosts.values()):
        return "`deploy`"
    if now.has_quorum:
        return "`start`" if now.unreachable or now.denied else "`deploy` or `start`"
    if majority_readdressed(cluster, now):
        anew = f"`readdress --confirm {cluster.name}`"
        if all(now.hosts[name].unit.active == "inactive" for name in moved(cluster, now)):
            return (
                "`start`, then `readdress`: the members are only stopped, and move one by one. Are the addresses gone that "
                f"they had? Then {anew}"
            )
        return f"{anew}: it takes the members to where the inventory has them"
    alive, size = _alive(cluster, now), now.size(len(cluster.nodes))
    task = "`start`" if now.formed or now.unreachable else "`deploy`"
    waiting = [name for name, host in now.hosts.items() if host.unit.running and not host.serving]
    if alive >= quorum(size) and len(waiting) >= max(size, alive):
        return CHECK
    if alive >= quorum(size) or not (now.formed or now.unreachable):
        return task
    if now.unreachable:
        if alive + len(now.unreachable) < quorum(size):
            task = f"`recover --confirm {cluster.name}`"
        return f"make {' '.join(sorted(now.unreachable))} reachable, then {task}"
    return advise_recovery(cluster, now)


def advise_start_or_replace(cluster: ClusterSpec, now: ClusterState) -> str:
    """Say the same, and what to do where a host that it takes never comes back."""
    way = advise_start(cluster, now)
    if quorum_has_data(cluster, now) or not now.unreachable:
        return way
    return f"{way}; if a host is lost for good, {INSTEAD}, then {advise_recovery(cluster, now)}"


INSTEAD = "put a blank machine at its address, or take it out of the inventory"


def advise_recovery(cluster: ClusterSpec, now: ClusterState) -> str:
    """Say which task brings a cluster back whose quorum is lost for good."""
    if any(host.data is Data.MEMBER for host in now.hosts.values()):
        return f"`recover --confirm {cluster.name}`: it takes what the members that are left still have"
    return "`restore --from latest`"
