"""Whether a host has room for etcd, and whether what lies there may stay. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ..desired.host import sandbox
from ..desired.host.hostspec import INSTALL_ROOT
from ..observed.data_loss import HOLDS, NOT_OURS
from ..observed.findings import Finding, Result
from ..observed.foreign import STAYS
from ..observed.state import Data
from ..quantities import size
from .checked_host import GIB, MIB, CheckedHost
from .facts import DataDirOverride, FileSystem
from .facts_command import sandbox_paths, written

INSTALL_SPACE = 256 * MIB
"""Archive (25 MB) and unpacked release (80 MB), and the same again while a broken one is replaced."""
DATA_SPACE = 256 * MIB
"""Two WAL segments of 64 MB, which are preallocated, a snapshot and a first database."""
QUOTA = 2 * GIB
"""etcd's default for quota-backend-bytes."""


def data(host: CheckedHost) -> Iterator[Finding]:
    """Empty, or this cluster's; the same for a WAL directory of its own."""
    facts, paths = host.facts, host.cluster.paths
    marked = facts.marker is not None
    found = (sent for sent in facts.sent if host.deployed and (sent.holds or facts.data == "member"))
    if away := next(found, None):
        yield _sent_away(host, away)
        return
    for path, holds in ((paths.data, facts.data), (paths.wal, facts.wal)):
        if path is None:
            continue
        if holds == "other":
            text = f"{path} holds files that are not etcd's: choose another `paths.data`"
            yield host.says("data", Result.FAIL, text)
        elif holds is Data.NO_LOG and not host.deployed:
            yield host.says("data", Result.FAIL, f"{path} {HOLDS[holds]}, {NOT_OURS}")
        elif holds == "member" and not (host.deployed or host.kept):
            whose = f"of the cluster {facts.marker}" if facts.marker else "of an etcd that is not ours"
            text = f"{path} holds the data {whose}: {STAYS}"
            if not facts.marker:
                text += "; if it was ours, and the host was installed anew, `plan` names the way back"
            yield host.says("data", Result.FAIL, text)
        elif marked and holds != "member" and path == paths.data:
            way = f"mount its disk, or `replace-node --name {facts.node}`"
            text = f"{path} {HOLDS[holds]}, but a member lived here: {way}; never start it"
            yield host.says("data", Result.FAIL, text)
        elif facts.strange and facts.user_exists and holds == "member":
            way = f"`sudo chown -R {host.cluster.user}: {path}`, then `deploy`"
            text = f"{facts.strange[0]} is not {host.cluster.user}'s: {way}"
            # It runs with them: a deploy may go on, the next start may not.
            yield host.says("data", Result.WARN if facts.ours else Result.FAIL, text)
        else:
            yield host.says("data", Result.PASS, f"{path} {HOLDS.get(holds, 'is this member’s')}")


def _sent_away(host: CheckedHost, away: DataDirOverride) -> Finding:
    """Whoever looks at the wanted directory alone takes a member's data for gone, or for where etcd has it."""
    path, here = host.cluster.paths.data, host.facts.data == "member"
    text = f"{away.by} sends etcd to {away.path}, and its data is in {path}"
    if here and away.holds:
        text = f"{away.by} has etcd's data in {away.path}, and there is some in {path}, too"
    if here:
        return host.says("data", Result.WARN, f"{text}: `deploy` puts that right, or names what does")
    text = f"{away.by} has etcd's data in {away.path}, the inventory in {path}"
    return host.says(
        "data", Result.FAIL, f"{text}: put back `paths.data`; a cluster keeps it until its `destroy`"
    )


def config(host: CheckedHost) -> Iterator[Finding]:
    """A directory that others use keeps owner and mode: root's files have to be safe there, and etcd to get at them."""
    path, user = host.cluster.paths.config, host.cluster.user
    for place in host.facts.occupied:
        names = ", ".join(place.names[:3]) + (" and more" if len(place.names) > 3 else "")
        seen = f"{place.path} is somebody else's, too: it holds {names}, and stays {place.rights}"
        if place.state.holds_files_for(user):
            yield host.says("config", Result.PASS, seen)
        else:
            why = f"but our files in it have to be root's, and {user} has to get at them"
            yield host.says(
                "config", Result.FAIL, f"{seen}; {why}: choose a directory of etcd's own for `paths.config`"
            )
    if not host.facts.occupied:
        yield host.says("config", Result.PASS, f"{path} is nobody else's")


def disk(host: CheckedHost) -> Iterator[Finding]:
    """Free space where we install and where etcd writes."""
    paths, places = host.cluster.paths, host.facts.places
    quota = int(host.node.settings.get("quota-backend-bytes", "0") or 0) or QUOTA
    wanted = [
        (
            paths.data,
            DATA_SPACE,
            quota + GIB // 2,
            f"for a database of {size(quota)} (quota-backend-bytes) and the log",
        ),
    ]
    if not host.facts.installed:
        wanted.insert(0, (INSTALL_ROOT, INSTALL_SPACE, INSTALL_SPACE, "to install a release"))
    if paths.wal:
        wanted.append((paths.wal, DATA_SPACE, GIB // 2, "for the write-ahead log"))
    bad = [finding for wish in wanted for finding in _room(host, *wish)]
    yield from bad
    if not bad:
        free = dict.fromkeys((places[path].mount, places[path].free) for path, *_ in wanted)
        yield host.says(
            "disk", Result.PASS, ", ".join(f"{size(left)} free on {mount}" for mount, left in free)
        )


def _room(host: CheckedHost, path: str, least: int, enough: int, purpose: str) -> Iterator[Finding]:
    place = host.facts.places.get(path)
    if place is None:
        yield host.says("disk", Result.WARN, f"the free space at {path} cannot be told")
    elif place.free < least and path != INSTALL_ROOT and host.lives:
        # A member has its log already, and a deploy may be what frees the space, or starts it: as `start` does.
        text = f"only {size(place.free)} free on {place.mount} for {path}: free some {purpose}"
        yield host.says("disk", Result.WARN, text)
    elif place.free < least:
        text = f"only {size(place.free)} free on {place.mount} for {path}: {size(least)} are needed {purpose}"
        yield host.says("disk", Result.FAIL, text)
    elif place.inodes is not None and place.inodes < 100:
        result = Result.WARN if path != INSTALL_ROOT and host.lives else Result.FAIL
        yield host.says("disk", result, f"only {place.inodes} inodes free on {place.mount} for {path}")
    elif place.free < enough:
        text = f"{size(place.free)} free on {place.mount} for {path}: {size(enough)} would do {purpose}"
        yield host.says("disk", Result.WARN, text)


def sandbox_findings(host: CheckedHost) -> Iterator[Finding]:
    """What the unit's sandbox would hide from etcd, or close to it, also where a link leads there."""
    extra: dict[str, list[str]] = {}
    for option, value in host.facts.dropins:
        extra.setdefault(option, []).append(value)
    options = {key: (*host.cluster.service.get(key, ()), *extra.get(key, ())) for key in sandbox.OPTIONS}
    bad = False
    for path in sandbox_paths(host.cluster):
        real, writes = host.facts.links.get(path, path), path in written(host.cluster)
        found = [one for at in (path, real) if (one := sandbox.restriction(at, options, writes=writes))]
        if found:
            bad = True
            where = f"{path} leads to {real}, and " if real != path else f"{path}: "
            by = "in the drop-in of etcd.service.d" if found[0].option in extra else "under `service`"
            way = "choose another directory under `paths`"
            if found[0].option != "PrivateTmp":  # what lies there unused, systemd-tmpfiles deletes
                way += f", or change {found[0].option} {by}"
            yield host.says("sandbox", Result.FAIL, f"{where}{found[0]}; {way}")
    if not bad:
        yield host.says("sandbox", Result.PASS, "the unit lets etcd use its directories")


def mounts(host: CheckedHost) -> Iterator[Finding]:
    """File systems that cannot do what we want of them."""
    paths, places = host.cluster.paths, host.facts.places
    bad = [finding for place in places.values() for finding in _mount(host, place)]
    yield from bad
    if not bad and places:
        kinds = ", ".join(dict.fromkeys(f"{places[p].type} at {p}" for p in (paths.data,) if p in places))
        yield host.says("mounts", Result.PASS, f"writable, programs may run; {kinds}")


def _mount(host: CheckedHost, place: FileSystem) -> Iterator[Finding]:
    paths = host.cluster.paths
    if "ro" in place.options:
        text = f"{place.mount} is mounted read-only: {place.path} cannot be written; choose another under `paths`"
        yield host.says("mounts", Result.FAIL, text)
    if "noexec" in place.options and place.path == INSTALL_ROOT:
        text = f"{place.mount} is mounted noexec: etcd in {INSTALL_ROOT} could not run; mount it with exec"
        yield host.says("mounts", Result.FAIL, text)
    if "noexec" in place.options and place.path == paths.bin:
        text = f"{place.mount} is mounted noexec: etcdctl.sh in {paths.bin} will not run; choose another `paths.bin`"
        yield host.says("mounts", Result.WARN, text)
    if place.path in (paths.data, paths.wal):
        if place.type in ("tmpfs", "ramfs"):
            text = f"{place.path} is in memory ({place.type}): a reboot takes this member's data"
            yield host.says("mounts", Result.WARN, text)
        elif place.type.startswith(("nfs", "cifs", "smb", "fuse", "9p")):
            text = f"{place.path} is on {place.type}: etcd wants a local disk, its locks and syncs are not safe there"
            yield host.says("mounts", Result.WARN, text)
