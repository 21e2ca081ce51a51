"""Check that a host has free space for etcd, and that the files already there may stay.

The checks only judge facts that were collected before. The *marker* is the file that shows that a host has had a member.
"""

import shlex
from collections.abc import Iterator

from ...desired.host import sandbox
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.data.directory import describe_contents
from ...observed.data.quota import DEFAULT_QUOTA, FLAG, parse_quota
from ...observed.diagnosis.data_loss import FOREIGN_FILES_ADVICE, describe_shared_directory
from ...observed.diagnosis.remedies import command_for_lost_member
from ...observed.diagnosis.start_obstacles import chown_command
from ...observed.host.findings import CheckResult, Grade
from ...observed.host.foreign import LEAVE_UNTOUCHED
from ...observed.state import Data
from ...values.fix import by_hand, on_host, run, see, steps, when
from ...values.groups import grouped
from ...values.quantities import size
from .checked_host import GIB, MIB, CheckedHost
from .facts import DataDirOverride, Facts, FileSystem
from .facts_command import sandbox_paths, writable_paths

INSTALL_SPACE = 256 * MIB
"""Bytes needed to install etcd: the archive (25 MB) and the release (80 MB), twice while a broken one is replaced."""
DATA_SPACE = 256 * MIB
"""The least free bytes for etcd's data: two preallocated WAL segments of 64 MB, a snapshot and a first database."""


def data(host: CheckedHost) -> Iterator[CheckResult]:
    """Check that neither the data directory nor a separate WAL directory holds another cluster's data."""
    facts = host.facts
    paths = host.cluster.paths
    for override in facts.data_dir_overrides:  # a unit or drop-in that sets another data directory
        if host.deployed and (override.has_member_data or facts.data == "member"):
            yield _other_data_dir(host, override)
            return
    for path, content in ((paths.data, facts.data), (paths.wal, facts.wal)):
        if path is not None:
            yield _grade_directory(host, path, content)


def _grade_directory(host: CheckedHost, path: str, content: Data) -> CheckResult:
    facts = host.facts
    paths = host.cluster.paths
    user = host.cluster.user
    holds = f"{path} holds the data of this member"
    if content is not Data.MEMBER:
        holds = describe_contents(path, content, facts.moved_aside)
    # `OTHER`: files, but none of etcd's. They are a problem if they belong to another user than etcd's.
    if content is Data.OTHER and (path in facts.misowned or not facts.user_exists):
        return host.finding("data", Grade.FAIL, describe_shared_directory(host.cluster, path))
    if content is Data.NO_LOG and not host.deployed:  # etcd's files, but no record in a log
        return host.finding("data", Grade.FAIL, f"{holds}, {FOREIGN_FILES_ADVICE}")
    if content == "member" and not (host.deployed or host.has_our_log):  # another cluster's data
        owner = (
            f"the cluster {facts.marker}" if facts.marker else "an etcd that etcdctl-remote did not install"
        )
        if_ours = when("if the data is this cluster's and the host was reinstalled", see("plan"))
        fix = steps(LEAVE_UNTOUCHED, "" if facts.marker else if_ours)
        return host.finding("data", Grade.FAIL, f"{path} holds the data of {owner}", fix)
    if facts.marker is not None and content != "member" and path == paths.data:
        replacement = command_for_lost_member(facts.node, len(host.cluster.nodes))
        fix = steps(by_hand("mount its disk").or_else(replacement), "never start the member without its data")
        return host.finding("data", Grade.FAIL, f"{holds}, but this host had a member", fix)
    if facts.misowned and facts.user_exists and content == "member":
        places = " ".join(f"{directory}/" for directory in paths.directories)
        fix = on_host("", f"sudo chown {user}: {places} && {chown_command(user, paths)}").then(run("deploy"))
        # A running member works with these files, so a deploy may continue. Its next start may fail.
        grade = Grade.WARN if facts.runs_our_etcd else Grade.FAIL
        return host.finding("data", grade, f"{facts.misowned[0]} is not owned by {user}", fix)
    return host.finding("data", Grade.PASS, holds)


def _other_data_dir(host: CheckedHost, override: DataDirOverride) -> CheckResult:
    """Report that the unit names another data directory than the inventory. At least one of the two holds data."""
    path = host.cluster.paths.data
    if host.facts.data != "member":
        text = f"{override.by} points etcd to the data in {override.path}, but the inventory says {path}"
        return host.finding("data", Grade.FAIL, text, "change `paths.data` back, or move the data first")
    if override.has_member_data:
        text = f"{override.by} points etcd to the data in {override.path}, but {path} holds data too"
    else:
        text = f"{override.by} points etcd to {override.path}, but its data is in {path}"
    return host.finding("data", Grade.WARN, text, run("deploy").which("fixes this, or shows what to do"))


def access(host: CheckedHost) -> Iterator[CheckResult]:
    """Check that etcd's user can enter every directory above its own. Those whose mode a deploy sets do not count."""
    cluster = host.cluster
    facts = host.facts
    managed = {
        facts.real_paths.get(path, path) for path in sandbox_paths(cluster) if path != cluster.paths.bin
    }
    closed = [path for path in facts.impassable_dirs if path not in managed]
    if not closed:
        yield host.finding("access", Grade.PASS, f"the user {cluster.user} can reach its directories")
        return
    text = f"the user {cluster.user} cannot pass {', '.join(closed)}, so etcd would not start"
    fix = on_host(facts.node, f"sudo chmod a+x {shlex.join(closed)}").then("run the task again")
    unit_options = (*cluster.service, *dict(facts.dropins))
    may_pass_by_group = "SupplementaryGroups" in unit_options
    yield host.finding("access", Grade.WARN if may_pass_by_group else Grade.FAIL, text, fix)


def disk(host: CheckedHost) -> Iterator[CheckResult]:
    """Check the free space where etcd is installed and where it writes."""
    paths = host.cluster.paths
    by_path = host.facts.file_systems
    quota = parse_quota(host.node.settings.get(FLAG, "0")) or DEFAULT_QUOTA
    # Each need is a path, the bytes required there, the bytes recommended, and their purpose.
    needs = []
    if not host.facts.installed:
        needs.append((Layout.RELEASES, INSTALL_SPACE, INSTALL_SPACE, "to install etcd"))
    for_database = f"for a database of {size(quota)} (quota-backend-bytes) and the log"
    needs.append((paths.data, DATA_SPACE, quota + GIB // 2, for_database))
    if paths.wal:
        needs.append((paths.wal, DATA_SPACE, GIB // 2, "for the write-ahead log"))
    problems = [finding for need in needs for finding in _check_room(host, *need)]
    yield from problems
    if not problems:
        free = dict.fromkeys((by_path[path].mount, by_path[path].free) for path, *_ in needs)
        yield host.finding(
            "disk", Grade.PASS, ", ".join(f"{size(left)} free on {mount}" for mount, left in free)
        )


def room_to_join(cluster: ClusterSpec, facts: Facts, database: int) -> Iterator[CheckResult]:
    """Check that a new member has room for the whole database. Without room, the leader sends it again and again."""
    place = facts.file_systems.get(cluster.paths.data)
    needed = database + DATA_SPACE
    if place and place.free < needed:
        need = f"a new member needs {size(needed)} for the database of {size(database)} and its log"
        fix = by_hand("free up space").or_else(run("defrag").remark("to shrink the database"))
        if facts.data == "member":
            fix = steps(fix, "the old member's data stays on that disk")
        yield CheckResult(
            facts.node, "disk", Grade.FAIL, f"only {size(place.free)} free on {place.mount}, but {need}", fix
        )


def _check_room(
    host: CheckedHost, path: str, required: int, recommended: int, purpose: str
) -> Iterator[CheckResult]:
    place = host.facts.file_systems.get(path)
    if place is None:
        yield host.finding("disk", Grade.WARN, f"the free space at {path} cannot be determined")
        return
    # A member's files exist already, and a deploy must be able to start it, as `start` would.
    grade = Grade.WARN if path != Layout.RELEASES and host.has_member else Grade.FAIL
    where = f"free on {place.mount} for {path}"
    if place.free < required:
        need = f"free up space {purpose}" if grade is Grade.WARN else f"{size(required)} are needed {purpose}"
        yield host.finding("disk", grade, f"only {size(place.free)} {where}: {need}")
    elif place.inodes is not None and place.inodes < 100:
        yield host.finding("disk", grade, f"only {place.inodes} inodes {where}")
    elif place.free < recommended:
        yield host.finding(
            "disk", Grade.WARN, f"{size(place.free)} {where}: {size(recommended)} are recommended {purpose}"
        )


def sandbox_findings(host: CheckedHost) -> Iterator[CheckResult]:
    """Find directories that the unit's sandbox would hide or make read-only, also through symbolic links.

    This check is only our model of systemd. So for a running member it only warns: the deploy later tries the new unit
    on a temporary etcd. That one keeps its data in memory and would not notice a hidden data directory, which always fails.
    """
    from_dropins = grouped(host.facts.dropins)
    options = {
        key: (*host.cluster.service.get(key, ()), *from_dropins.get(key, ())) for key in sandbox.OPTIONS
    }
    restricted = False
    for path in sandbox_paths(host.cluster):
        real = host.facts.real_paths.get(path, path)
        writes = path in writable_paths(host.cluster)
        restrictions = [sandbox.restriction(place, options, writes=writes) for place in (path, real)]
        if restriction := next(filter(None, restrictions), None):
            restricted = True
            where = f"{path} resolves to {real}, and " if real != path else f"{path}: "
            by = (
                "in the drop-in in etcd.service.d"
                if restriction.option in from_dropins
                else "under `service`"
            )
            fix = "choose another directory under `paths`"
            if restriction.option != "PrivateTmp":  # systemd-tmpfiles deletes unused files there
                fix += f", or change {restriction.option} {by}"
            trial_start_decides = host.facts.runs_our_etcd and path not in host.cluster.paths.directories
            grade = Grade.WARN if trial_start_decides else Grade.FAIL
            yield host.finding("sandbox", grade, f"{where}{restriction}", fix)
    if not restricted:
        yield host.finding("sandbox", Grade.PASS, "the unit lets etcd use its directories")


def mounts(host: CheckedHost) -> Iterator[CheckResult]:
    """Find file systems whose type or mount options do not suit etcd."""
    paths = host.cluster.paths
    by_path = host.facts.file_systems
    problems = [finding for place in by_path.values() for finding in _check_mount(host, place)]
    yield from problems
    if not problems and by_path:
        data_mount = f"{by_path[paths.data].type} at {paths.data}" if paths.data in by_path else ""
        yield host.finding("mounts", Grade.PASS, f"writable, binaries can run; {data_mount}")


def _advise_writable(host: CheckedHost, place: FileSystem) -> str:
    """Advise on a read-only mount. /usr may be so on purpose; if /opt (the releases) is too, the disk is likely at fault."""
    releases = host.facts.file_systems.get(Layout.RELEASES)
    is_opt_writable = releases is not None and "ro" not in releases.options
    if host.deployed:
        return "repair and remount it"
    if place.path == host.cluster.paths.bin and place.path.startswith("/usr/") and is_opt_writable:
        return "set `paths: {bin: /opt/bin}` in the inventory, or remount it if it should be writable"
    return "repair and remount it, or choose another directory under `paths`"


def _check_mount(host: CheckedHost, place: FileSystem) -> Iterator[CheckResult]:
    paths = host.cluster.paths
    if "ro" in place.options:
        text = f"{place.mount} is mounted read-only, so {place.path} is not writable"
        yield host.finding("mounts", Grade.FAIL, text, _advise_writable(host, place))
    if "noexec" in place.options and place.path == Layout.RELEASES:
        text = f"{place.mount} is mounted noexec, so etcd in {Layout.RELEASES} cannot run"
        yield host.finding("mounts", Grade.FAIL, text, "mount it with exec")
    if "noexec" in place.options and place.path == paths.bin:
        text = f"{place.mount} is mounted noexec, so etcdctl.sh in {paths.bin} cannot run"
        yield host.finding("mounts", Grade.WARN, text, "choose another `paths.bin`")
    if place.path in paths.directories:
        if place.type in ("tmpfs", "ramfs"):
            text = f"{place.path} is in memory ({place.type}): this member loses its data at every reboot"
            yield host.finding("mounts", Grade.WARN, text)
        elif place.type.startswith(("nfs", "cifs", "smb", "fuse", "9p")):
            text = f"{place.path} is on {place.type}, where etcd's locks and syncs are not safe"
            yield host.finding("mounts", Grade.WARN, text, "use a local disk")
