"""Find what an operator has set up on a host that keeps etcd from running safely. Pure.

Each check returns a sentence for every host that fails it. A drop-in clears a key of our unit with an empty `Key=` line.
"""

from collections.abc import Iterator, Mapping

from ....desired.etcd import logs
from ....desired.host.render import guards_by_command
from ....desired.inventory.model import ClusterSpec
from ....desired.inventory.value_checks import SYSTEM
from ....desired.layout import Layout
from ....observed.data.location import is_link
from ....observed.diagnosis.start_obstacles import describe_masked, missing_account
from ....observed.host.unit_state import ClearedKey
from ....observed.state import ClusterState, Data, HostState
from ....values.codes import reports
from ....values.finding import Finding, Trait, sentences
from ....values.fix import by_hand, on_host
from ...session.ownership import may_change
from ..desired_state import DesiredState

FIRST_START_KEYS = ("ExecStartPre", "EnvironmentFile")
"""The keys by which a founding member's unit tells etcd that its cluster is new."""


def unfit_data_directory(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return {
        name: why
        for name, host in state.hosts.items()
        for why in data_directory_faults(desired.cluster, host)
    }


def data_directory_faults(cluster: ClusterSpec, host: HostState) -> Iterator[str]:
    """Say why a directory cannot be given to etcd's user.

    A directory of another user that also holds other files is refused in two cases. Its path lacks "etcd": it may be
    mainly for those files. Or neither user is root: all files of the present owner would get a new one.
    The missing target of a link is never created: its disk may just not be mounted.
    """
    user = cluster.user
    for path in cluster.paths.directories:
        folder = host.paths.get(f"{path}/.")  # the directory itself, even if `path` is a link to it
        if not is_link(host, path):
            if folder is None or folder.owner == user or folder.has_deleted_owner:
                continue
            # `foreign_entries` are files that no task creates.
            if folder.foreign_entries and ("etcd" not in path or "root" not in (folder.owner, user)):
                yield (
                    f"{path} belongs to {folder.owner} and also holds {folder.foreign_entries[0]}, so it is not "
                    f"given to {user}: move all that is not etcd's elsewhere"
                )
            continue
        link = f"{path} is a symbolic link to {host.paths[path].target}"
        if folder is None:
            yield (
                f"{link}, but there is no such directory: mount its disk. If the disk is lost, run "
                f"`sudo rm {path}`, then run the task again"
            )
        elif folder.owner != user and (folder.foreign_entries or host.paths[path].target in SYSTEM):
            yield (
                f"{link}, which is not only etcd's, and etcd needs it to itself (owner {user}, mode 0700): put the "
                "data into a directory of its own there, and link to that"
            )
        elif folder.owner not in (user, "root") and not folder.has_deleted_owner:
            yield (
                f"{link}, which belongs to {folder.owner}: if that directory is only for etcd, run "
                f"`sudo chown -R {user}: {path}/`, then run the task again"
            )


def digest_cleared(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find drop-ins that clear `ETCDCTL_REMOTE_DIGEST`, the variable that shows what a process was started with.

    Only a ready process counts: one that keeps failing may have exited before its environment was read.
    """
    return {
        name: f"etcd runs without ETCDCTL_REMOTE_DIGEST in its environment, because a drop-in clears it "
        f"({' '.join(host.dropins)}). Remove the empty `Environment=` line from the drop-in"
        for name, host in state.hosts.items()
        if host.unit.running
        and host.unit.active == "active"
        and host.unit.digest is None
        and host.token == desired.generation.token
        and host.dropins
    }


def guard_cleared(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Return `unguarded_starts`, with the signature that all checks in `SETUP` have."""
    return sentences(unguarded_starts(state))


def unguarded_starts(state: ClusterState) -> dict[str, Finding]:
    """Find the drop-ins that would let a member start without its data."""
    reasons = {}
    for name, host in state.hosts.items():
        if cleared := [line for line in host.cleared_keys if _checks_marker(line.key, host)]:
            problem = "a drop-in disables the check that keeps a member from starting without its data"
            reasons[name] = Finding("start-unguarded", problem, by_hand(_advise_removal(cleared)))
    return reasons


def first_start_cleared(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find drop-ins that clear `FIRST_START_KEYS`: a founding member would look for a cluster to join."""
    reasons = {}
    for name, host in state.hosts.items():
        if host.data is Data.MEMBER or host.marker:
            continue
        if cleared := [line for line in host.cleared_keys if line.key in FIRST_START_KEYS]:
            reasons[name] = (
                f"a drop-in clears the setting that etcd needs for its first start: {_advise_removal(cleared)}"
            )
    return reasons


def _checks_marker(key: str, host: HostState) -> bool:
    """Whether this key of our unit keeps a member that has run before from starting without its data."""
    if key == "ExecStartPre":  # only on some hosts; the others rely on the `Assert…` keys
        return guards_by_command(host.systemd, selinux=host.selinux)
    return key not in FIRST_START_KEYS


def _advise_removal(lines: list[ClearedKey]) -> str:
    return f"remove the empty setting {' and '.join(map(str, lines))} (it is not needed for adding lines)"


@reports("needs-repair")
def overridden(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find settings outside our unit. They outlast a deploy, and would change the member at its next start."""
    reasons = {}
    for name, host in state.hosts.items():
        lasting = [str(override) for override in host.overrides if not override.has(Trait.MENDED_BY_DEPLOY)]
        if lasting:
            reasons[name] = "; ".join(lasting)
    return reasons


def masked_units(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find hosts where etcd is masked. That was done on purpose, and writing the unit would silently undo it."""
    return {
        name: describe_masked(host) for name, host in state.hosts.items() if host.unit.enabled == "masked"
    }


def user_missing(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find members that run without their user. A new user may get another id, which would lock etcd out."""
    running = (host for host in state.hosts.values() if host.unit.running)
    return {host.node: str(obstacle) for host in running for obstacle in missing_account(host)}


def log_directory_unwritable(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    return {
        node.name: why
        for node in desired.cluster.nodes
        if node.name in state.hosts
        for why in log_directory_faults(desired.cluster.user, node.settings, state.hosts[node.name])
    }


def log_directory_faults(user: str, settings: Mapping[str, str], host: HostState) -> Iterator[str]:
    """Name the log directories in which etcd's user cannot create a file.

    etcd does not start without its log file, and we do not change other programs' directories.
    """
    for path in logs.directories(settings):
        if (folder := host.paths.get(path)) and not folder.takes_files_of(user):
            yield (
                f"the user {user} cannot create a log file in {path} ({folder.owner}:{folder.group} {folder.mode:04o}). Set "
                f"another directory in `log-outputs`. Or, if the directory is only for etcd, run `sudo rmdir {path}` "
                f"(deploy creates it again), or `sudo chown -R {user}: {path}` if it already holds etcd's logs"
            )


def shared_directory_unfit(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    token = desired.generation.token
    return sentences(
        {name: shared_directory_fault(desired.cluster, host, token) for name, host in state.hosts.items()}
    )


def shareable_directories(cluster: ClusterSpec) -> tuple[str, ...]:
    return cluster.paths.pki, cluster.paths.config, Layout.RELEASES


def shared_directory_fault(cluster: ClusterSpec, host: HostState, token: str | None) -> Finding | None:
    """Find a directory that holds other programs' files and does not suit ours. We never change its owner or mode."""
    if may_change(cluster, host, token):  # the host is ours already
        return None
    for path in shareable_directories(cluster):
        folder = host.paths.get(path)
        if (
            folder
            and folder.foreign_entries
            and not (folder.has_deleted_owner or folder.holds_files_for(cluster.user))
        ):
            problem = (
                f"{path} holds other files ({', '.join(folder.foreign_entries)}), so etcdctl-remote does not change "
                f"its owner and mode ({folder.owner}:{folder.group} {folder.mode:04o})"
            )
            rule = f"It must be owned by root, writable only by root, and accessible to {cluster.user}"
            fix = by_hand("choose another `paths.config`")
            if path == Layout.RELEASES:
                fix = on_host("", f"sudo chown root: {path}").also(on_host("", f"sudo chmod 755 {path}"))
            return Finding("needs-repair", problem, fix, details=(rule,))
    return None


SETUP = (
    overridden,
    unfit_data_directory,
    digest_cleared,
    guard_cleared,
    masked_units,
    log_directory_unwritable,
    shared_directory_unfit,
)
"""What every host has to pass before etcd is installed or started there."""
