"""What makes a deploy unsafe: all of it at once, each with the host and what was seen. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial

from ...desired.etcd import logs
from ...desired.host.hostspec import INSTALL_ROOT
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, Unreachable
from ...observed import auth
from ...observed.clusters import another, others
from ...observed.data_loss import HOLDS, data_paths, doomed, gone, hollow, rescue, scattered, way_back
from ...observed.disk import unmounted
from ...observed.foreign import STAYS
from ...observed.matching import name_back
from ...observed.quota import FLAG, LARGEST, quota, quota_of
from ...observed.state import ClusterState, Data, quorum
from ...plan import gates
from ...quantities import size
from ..ownership import anothers, foreign, identity_path, installed_by_others, kept_path, ours, token_of
from . import lost_certificates
from .desired_state import Wish, formed
from .membership import member_of
from .membership_checks import interrupted, strangers, undeployable
from .misplaced_data import misplaced
from .release_checks import other_release, unlike_others, unreleased
from .restore_state import read_note, refuse_unfinished

MASKED = "etcd.service is masked there: see why, then `sudo systemctl unmask etcd`, and `deploy`"


def refuse_unsafe(want: Wish, now: ClusterState, *, any_release: bool = False) -> None:
    """Refuse foreign data, another cluster, wiped members, version and membership differences.

    Whoever comes to change what members run takes `any_release` of them, and moves nobody to another port.
    """
    refuse_unseen(now)
    lost_certificates.refuse_lost(want, now)
    refuse_vanished(want, now)
    refuse_unfinished(want.cluster, read_note(want.cluster, now))
    checks: tuple[Callable[[Wish, ClusterState], Mapping[str, str]], ...] = (
        interrupted,
        _foreign_process,
        _foreign_data,
        _other_cluster,
        _two_clusters,
        _anothers_data,
        _wiped,
        misplaced,
        _linked,
        _blinded,
        _unguarded,
        _masked,
        _nobodys,
        _unlogged,
        _crowded,
        _outgrown,
        unreleased,
        *(() if any_release else (other_release,)),
        strangers if any_release else undeployable,
    )
    _refuse(f"deploy to {want.cluster.name} would be unsafe; nothing was changed", checks, want, now)


def refuse_strange(want: Wish, now: ClusterState) -> None:
    """Refuse to give certificates to a host that is not, or not yet, a member of this cluster."""
    checks = (_undeployed, _foreign_process, _other_cluster, _two_clusters, misplaced)
    _refuse(f"not every host is a member of {want.cluster.name}; nothing was changed", checks, want, now)


def refuse_unfit_hosts(want: Wish, now: ClusterState, names: Collection[str]) -> None:
    """Refuse to make members of hosts where something of another cluster, or of a former life, lies or runs."""
    if unseen := {name: now.unreachable.get(name, "not observed") for name in names if name not in now.hosts}:
        refuse_unseen(replace(now, unreachable=unseen))
    lost_certificates.refuse_lost(want, now)
    title = f"{', '.join(names)} cannot become a member of {want.cluster.name} so; nothing was changed"
    own = (
        _foreign_process,
        _foreign_data,
        _other_cluster,
        misplaced,
        _linked,
        _blinded,
        _unguarded,
        _masked,
        _unlogged,
        _crowded,
    )
    checks = [partial(_among, check, names) for check in own]
    known = partial(_former, names), partial(unlike_others, names)
    _refuse(title, (*checks, *known, _two_clusters, unreleased), want, now)


def refuse_wiped(want: Wish, now: ClusterState) -> None:
    """Refuse members without their data before anything is said of where they are: a blank host tells nothing."""
    _refuse(
        f"not every member of {want.cluster.name} has its data; nothing was changed", (_wiped,), want, now
    )


def refuse_unrestorable(want: Wish, now: ClusterState) -> None:
    """Refuse hosts on which a restore would touch what is not this cluster's; own data may be lost, or torn."""
    refuse_unseen(now)
    lost_certificates.refuse_lost(want, now)
    checks = (
        _foreign_process,
        _others_data,
        misplaced,
        _linked,
        _blinded,
        _unguarded,
        _masked,
        _unlogged,
        _crowded,
        unreleased,
        other_release,
    )
    _refuse(
        f"{want.cluster.name} cannot be restored onto these hosts; nothing was changed", checks, want, now
    )


def _others_data(want: Wish, now: ClusterState) -> dict[str, str]:
    """Say of hosts that are another cluster's, or nobody knows whose, what lies there.

    On a blank host a restore that was cut off leaves data, its note, and perhaps no unit yet.
    """
    token, cluster = want.generation.token, want.cluster
    strange = {
        name: _foreign(want, now, name)
        for name, host in now.hosts.items()
        if token_of(host) != token
        and (kept_path(cluster) not in host.paths or Data.UNKNOWN in (host.data, host.wal))
    }
    others = {name: anothers(cluster, host, token) for name, host in now.hosts.items()}
    return {name: what for name, what in (*strange.items(), *others.items()) if what}


def _foreign(want: Wish, now: ClusterState, name: str) -> str:
    """Say what lies on a host that is not, or may not be, ours, and what to do about it."""
    return _reinstalled(want, now, name) or foreign(want.cluster, now.hosts[name], want.generation.token)


def _reinstalled(want: Wish, now: ClusterState, name: str) -> str:
    """Name the way back of a member whose host was installed anew, and has data that is not that member's."""
    host, peer = now.hosts[name], want.cluster.peer_url(want.cluster.node(name))
    listed = now.has_quorum and any(peer in member.peer_urls for member in now.members)
    if not listed or host.data is not Data.MEMBER or host.told or host.marker or host.foreign:
        return ""
    paths = want.cluster.paths
    old = {paths.data: "member"} | ({paths.wal: "[0-9]*"} if paths.wal else {})
    aside = " && ".join(
        f"mkdir -m 700 {path}/moved-aside.old && mv {path}/{what} {path}/moved-aside.old/"
        for path, what in old.items()
    )
    return (
        f"the cluster has a member there, and what lies in {' and '.join(old)} is another's, or an older one's: keep it "
        f"aside, `sudo sh -c '{aside}'`, then `replace-node --name {name}`"
    )


def _among(
    check: Callable[[Wish, ClusterState], Mapping[str, str]],
    names: Collection[str],
    want: Wish,
    now: ClusterState,
) -> Mapping[str, str]:
    """Ask a check about these hosts only."""
    return check(want, replace(now, hosts={name: now.hosts[name] for name in names}))


def _former(names: Collection[str], want: Wish, now: ClusterState) -> dict[str, str]:
    """A member that was removed, or whose data is gone, does not come back as it was."""
    seen = {}
    for name, host in ((name, now.hosts[name]) for name in names):
        mine = next(
            (m for m in now.members if want.cluster.peer_url(want.cluster.node(name)) in m.peer_urls), None
        )
        marked = host.marker.member_id if host.marker else host.member_id
        if host.data is Data.MEMBER and marked is not None and (mine is None or mine.id != marked):
            seen[name] = (
                f"holds the data of member {marked:x}, which is not listed (any more): "
                f"`replace-node --name {name}` moves that aside and adds it anew"
            )
        elif mine and mine.started and not mine.learner and host.data is not Data.MEMBER:
            seen[name] = (
                f"was member {mine.id:x}, but {gone(want.cluster, host)}: `replace-node --name {name}`; if its disk is "
                "only not mounted, mount it"
            )
    return seen


def _refuse(
    message: str,
    checks: Iterable[Callable[[Wish, ClusterState], Mapping[str, str]]],
    want: Wish,
    now: ClusterState,
) -> None:
    seen: dict[str, list[str]] = {}
    for check in checks:
        for host, what in check(want, now).items():
            seen.setdefault(host, []).append(what)
    if seen:
        hosts = {host: "; ".join(what) for host, what in sorted(seen.items())}
        raise Refused(message, "each line names what to do", hosts)


def refuse_unseen(now: ClusterState) -> None:
    """Go no further when a host was lost since we connected: nothing is known of it."""
    if now.unreachable:
        lost = dict(sorted(now.unreachable.items()))
        ways = "; ".join(dict.fromkeys(now.ways_out.values())) or "run the task again"
        raise Unreachable("not every host could be observed; nothing was changed", ways, lost)


def refuse_vanished(want: Wish, now: ClusterState) -> None:
    """A cluster that has served, and of which no host knows, is lost or not mounted: never new."""
    ran = want.generation.formed
    if ran is None or formed(now):
        return
    config = want.cluster.paths.config
    raise Refused(
        f"certs/{want.cluster.name} knows {want.cluster.name} as {ran}, and no host says that it was ever a member "
        f"({config}/member): a deploy would begin with an empty history; nothing was changed",
        "not mounted? mount it. Lost? `restore --from latest`. A new, empty cluster: "
        f"`destroy --confirm {want.cluster.name}` first, or move certs/{want.cluster.name} aside",
        {
            name: "; ".join(
                f"{path} {HOLDS.get(data, 'holds a member of nobody knows which cluster')}"
                for path, data in data_paths(want.cluster, host)
            )
            for name, host in sorted(now.hosts.items())
        },
    )


def _undeployed(want: Wish, now: ClusterState) -> dict[str, str]:
    return {
        name: "no etcd of ours is installed there: `deploy` first"
        for name, host in now.hosts.items()
        if host.told is None
    }


def _foreign_process(want: Wish, now: ClusterState) -> dict[str, str]:
    installed = {name: installed_by_others(want.cluster, host) for name, host in now.hosts.items()}
    return {
        name: f"{what}: {STAYS}"
        for name, host in now.hosts.items()
        if (what := installed[name])
        or (
            host.unit.running
            and host.unit.digest is None
            and token_of(host) != want.generation.token
            and (
                what := f"etcd runs from a unit that is not ours ({host.unit.fragment}, {host.unit.program})"
            )
        )
    }


def _foreign_data(want: Wish, now: ClusterState) -> dict[str, str]:
    return {name: what for name in now.hosts if (what := _foreign(want, now, name))}


def _other_cluster(want: Wish, now: ClusterState) -> dict[str, str]:
    identity, seen = identity_path(want.cluster), {}
    fresh = want.generation.new_authorities
    for name, host in now.hosts.items():
        marker = host.marker
        if marker and not marker.cluster:
            seen[name] = (
                f"{identity} is gone or unreadable, so nobody knows whose member it is: put the file back, or write it anew "
                "with the ids that `status` shows"
            )
        elif marker and marker.cluster != want.cluster.name:
            seen[name] = anothers(want.cluster, host, None)
        elif marker and marker.name != name:
            seen[name] = (
                f"is the member {marker.name}, not {name}: {name_back(want.cluster, name, marker.name)}"
            )
        elif marker and not _known(want, now, name) and [host.cluster_id] != [marker.cluster_id]:
            seen[name] = (
                f"answers as cluster {host.cluster_id:x}, {identity} says {marker.cluster_id:x}: if it was restored "
                f"from a snapshot, `sudo sed -i s/{marker.cluster_id:x}/{host.cluster_id:x}/ {identity}` there; "
                "if not, stop etcd there and move its data aside"
            )
        elif not fresh and (whose := anothers(want.cluster, host, want.generation.token)):
            seen[name] = whose
    return seen


def _known(want: Wish, now: ClusterState, name: str) -> bool:
    """Whether the one cluster that answers on a host is known for ours by others: its own note is put right then."""
    id, held = now.hosts[name].cluster_id, want.generation.formed
    others = {host.marker.cluster_id for other, host in now.hosts.items() if host.marker and other != name}
    return list(now.cluster_ids) != [id] or (held is not None and held.cluster_id == id) or others == {id}


def _anothers_data(want: Wish, now: ClusterState) -> dict[str, str]:
    return {name: what for name, host in now.hosts.items() if (what := another(now, host))}


def _two_clusters(want: Wish, now: ClusterState) -> dict[str, str]:
    return others(now)


def _wiped(want: Wish, now: ClusterState) -> dict[str, str]:
    """Members whose data or log is gone: by their own marker, or, reinstalled, by the member list."""
    paths, seen = want.cluster.paths, {}
    for name, host in now.hosts.items():
        lost = [(paths.data, host.data)] if host.data is not Data.MEMBER else []
        lost += [(paths.wal, host.wal)] if paths.wal and host.wal is not Data.MEMBER else []
        id = host.marker.member_id if host.marker else _published(want, now, name)
        if lost and hollow(want.cluster, host):
            seen[name] = doomed(name, gone(want.cluster, host))
        elif lost and (way := unmounted(host)):
            seen[name] = f"was a member, and {way}"
        elif lost and id is not None:
            what = " and ".join(f"{path} {HOLDS[data]}" for path, data in lost)
            way = f"be replaced, never started (`replace-node --name {name}`)"
            if not (now.has_quorum or now.uncertain):
                way = f"never be started; get the quorum back first: {way_back(want.cluster, now)}"
            seen[name] = (
                f"was member {id:x}, but {what}: a member without its data must {way}; if its disk is only not mounted, "
                "mount it"
            )
    return seen


def _linked(want: Wish, now: ClusterState) -> dict[str, str]:
    """A data directory behind a link: what it holds and what is renamed would be two things."""
    places = [path for path in (want.cluster.paths.data, want.cluster.paths.wal) if path]
    return {
        name: f"{path} is a symbolic link to {host.paths[path].target}: name the directory itself in `paths`"
        for name, host in now.hosts.items()
        for path in places
        if path in host.paths and host.paths[path].kind == "link"
    }


def _blinded(want: Wish, now: ClusterState) -> dict[str, str]:
    """Without the digest in its environment nobody knows what a process was started with."""
    return {
        name: f"etcd runs without ETCDCTL_REMOTE_DIGEST in its environment: a drop-in clears it "
        f"({' '.join(host.dropins)}); take the empty `Environment=` out of it"
        for name, host in now.hosts.items()
        if host.unit.running
        and host.unit.digest is None
        and token_of(host) == want.generation.token
        and host.dropins
    }


def _masked(want: Wish, now: ClusterState) -> dict[str, str]:
    """Somebody does not want etcd to start here: writing the unit would undo that without a word."""
    return {name: MASKED for name, host in now.hosts.items() if host.unit.enabled == "masked"}


def _nobodys(want: Wish, now: ClusterState) -> dict[str, str]:
    """A user that is made anew may get another number, and etcd loses its files while it runs."""
    user = want.cluster.user
    return {
        name: f"etcd runs there, and its user or group {user} cannot be found: a directory service may be away "
        f"(`getent passwd {user}; getent group {user}`). If they were deleted, make them with the numbers that "
        f"`ps -o gid=,uid= -C etcd` prints: `sudo groupadd -r -g GID {user}; sudo useradd -r -u UID -g GID {user}`"
        for name, host in now.hosts.items()
        if host.unit.running and not host.user_exists
    }


def _unlogged(want: Wish, now: ClusterState) -> dict[str, str]:
    """Where etcd cannot make its log it does not start, and others' directories are not ours to change."""
    user = want.cluster.user
    found = [
        (node.name, path, seen)
        for node in want.cluster.nodes
        if (host := now.hosts.get(node.name))
        for path in logs.directories(node.settings)
        if (seen := host.paths.get(path)) and not seen.takes_files_of(user)
    ]
    return {
        name: f"{path} is {seen.owner}:{seen.group} {seen.mode:04o}, and {user} cannot make its log there: name another "
        f"directory in `log-outputs`; or, if only etcd is to log there, `sudo rmdir {path}` (deploy makes it anew) or, with "
        f"logs of etcd in it, `sudo chown -R {user}: {path}`"
        for name, path, seen in found
    }


def _crowded(want: Wish, now: ClusterState) -> dict[str, str]:
    """Where others had files before us a directory stays as it is: so it has to do for ours as well."""
    config, user, token = want.cluster.paths.config, want.cluster.user, want.generation.token
    found = [
        (name, path, seen)
        for name, host in now.hosts.items()
        if not ours(want.cluster, host, token)
        for path in (INSTALL_ROOT, config, f"{config}/pki")
        if (seen := host.paths.get(path)) and seen.others and not (seen.orphan or seen.holds_files_for(user))
    ]
    return {
        name: f"{path} has files of others in it ({', '.join(seen.others)}), so it stays {seen.owner}:{seen.group} "
        f"{seen.mode:04o}, and our files in it have to be root's, and {user} has to get at them: "
        + (
            "`sudo chown root:` and `sudo chmod 755` it"
            if path == INSTALL_ROOT
            else "choose another `paths.config`"
        )
        for name, path, seen in found
    }


def _outgrown(want: Wish, now: ClusterState) -> dict[str, str]:
    """A quota that is lowered below what a database has already: no member would take a write any more."""
    seen = {}
    for node in want.cluster.nodes:
        host, wanted = now.hosts.get(node.name), quota(node.settings.get(FLAG, "0"))
        if host is None or host.endpoint is None or wanted is None:
            continue
        runs = quota_of(node, host)
        if host.endpoint.db_size + LARGEST >= wanted and (runs is None or wanted < runs):
            seen[node.name] = (
                f"its database has {size(host.endpoint.db_size)}, and with a `{FLAG}` of {size(wanted)} it would take no "
                "write: name more, or `defrag` first if that is enough"
            )
    return seen


def refuse_beyond_quota(cluster: ClusterSpec, what: str, database: int) -> None:
    """Refuse to make members of a database that fills their quota: all would serve, and take no write."""
    quotas = {node.name: quota(node.settings.get(FLAG, "0")) for node in cluster.nodes}
    small = {name: limit for name, limit in quotas.items() if limit and database + LARGEST >= limit}
    if small:
        raise Refused(
            f"{what} has a database of {size(database)}, and members with a `{FLAG}` of {size(min(small.values()))} would "
            "take no write with it; nothing was changed",
            f"more than {database + LARGEST} as `{FLAG}` in the inventory's `settings`, then run this again",
            {name: f"`{FLAG}` is {size(limit)}" for name, limit in small.items()},
        )


def _unguarded(want: Wish, now: ClusterState) -> dict[str, str]:
    """A member that nothing marks, or whose marker is not looked at, would start without its data."""
    return {
        name: f"a drop-in clears what keeps a member without its data from starting: take {' and '.join(host.emptied)} "
        "out of it (lines that are added need no empty one before them)"
        for name, host in now.hosts.items()
        if host.emptied
    }


def _published(want: Wish, now: ClusterState, name: str) -> int | None:
    """Return the id of a node's listed member, wherever that is listed, if it has ever been ready."""
    member = member_of(want.cluster, now, want.cluster.node(name))
    return member.id if member and member.started else None


def denied(want: Wish, now: ClusterState) -> Refused:
    """Say that nobody sees who has caught up: so members cannot be restarted one after the other."""
    return Refused(
        f"{want.cluster.name}: members have to restart, and etcd's auth does not let us see how they fare; "
        "nothing was changed",
        auth.way_out(now.denied, want.cluster.paths.etcdctl),
        {name: auth.denial(name, now.hosts[name]) for name in now.denied},
    )


def lost_quorum(want: Wish, now: ClusterState) -> Refused:
    """Say who is silent and why, and whose task that is; what cannot be told is said to be so."""
    reasons = {name: why for name in sorted(now.hosts) if (why := gates.silence(now, name))}
    if now.uncertain:
        hint = "`health` and `logs` tell more; a client certificate, a permission or time may be missing"
        if now.denied:
            hint = f"`start` starts who is down; {auth.way_out(now.denied, want.cluster.paths.etcdctl)}"
        return Refused(
            f"{want.cluster.name}: it cannot be told whether there is a quorum; nothing was changed",
            hint,
            reasons,
        )
    if scattered(want.cluster, now):
        hint = way_back(want.cluster, now)
        return Refused(f"{want.cluster.name} has lost its quorum; nothing was changed", hint, reasons)
    alive = sum(host.data is Data.MEMBER for host in now.hosts.values())
    enough = alive >= quorum(now.size(len(want.cluster.nodes)))
    hint = "`start`" if enough else rescue(want.cluster, now)
    if enough and any(host.data is Data.MEMBER and host.told is None for host in now.hosts.values()):
        gone = " ".join(sorted(name for name, host in now.hosts.items() if host.data is not Data.MEMBER))
        hint = (
            f"put back the data of {gone}, then `deploy`; if it is lost, take {gone} out of the inventory for one "
            "deploy, which installs and starts the others, and replace that member then"
        )
    return Refused(f"{want.cluster.name} has lost its quorum; nothing was changed", hint, reasons)
