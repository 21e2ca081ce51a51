"""Find what an operator has set up on a host that keeps etcd from running safely. Pure.

Each check returns a sentence for every host that fails it.
"""

from __future__ import annotations

from ...desired.etcd import logs
from ...desired.host.hostspec import INSTALL_ROOT
from ...desired.host.render import ASSERTS
from ...observed.state import ClearedKey, ClusterState, Data, HostState
from ..ownership import ours, token_of
from .desired_state import DesiredState

MASKED = "etcd.service is masked there: see why, then `sudo systemctl unmask etcd`, and `deploy`"
FIRST_START_KEYS = ("ExecStartPre", "EnvironmentFile")
"""The keys by which a founding member's unit tells etcd that its cluster is new."""


def data_is_link(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A data directory behind a link: what it holds and what is renamed would be two things."""
    places = [path for path in (want.cluster.paths.data, want.cluster.paths.wal) if path]
    return {
        name: f"{path} is a symbolic link to {host.paths[path].target}: name the directory itself in `paths`"
        for name, host in now.hosts.items()
        for path in places
        if path in host.paths and host.paths[path].kind == "link"
    }


def digest_cleared(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Without the digest in its environment nobody knows what a process was started with.

    Only a ready process counts: one that fails again and again may have ended before its environment was read.
    """
    return {
        name: f"etcd runs without ETCDCTL_REMOTE_DIGEST in its environment: a drop-in clears it "
        f"({' '.join(host.dropins)}); take the empty `Environment=` out of it"
        for name, host in now.hosts.items()
        if host.unit.running
        and host.unit.active == "active"
        and host.unit.digest is None
        and token_of(host) == want.generation.token
        and host.dropins
    }


def guard_cleared(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A member that nothing marks, or whose marker is not looked at, would start without its data."""
    return {
        name: f"a drop-in clears what keeps a member without its data from starting: {_take_out(lines)}"
        for name, host in now.hosts.items()
        if (lines := [line for line in host.emptied if _guards(line.key, host)])
    }


def first_start_cleared(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A founding member that is not told of its first start looks for a cluster to join, and finds none."""
    return {
        name: f"a drop-in clears what tells etcd that this is its first start: {_take_out(lines)}"
        for name, host in now.hosts.items()
        if host.data is not Data.MEMBER and not host.marker
        if (lines := [line for line in host.emptied if line.key in FIRST_START_KEYS])
    }


def _guards(key: str, host: HostState) -> bool:
    """Newer systemd skips `Assert…` at an automatic restart, so there `ExecStartPre` repeats the check."""
    return key not in FIRST_START_KEYS or (key == "ExecStartPre" and host.systemd > ASSERTS)


def _take_out(lines: list[ClearedKey]) -> str:
    return (
        f"take {' and '.join(map(str, lines))} out of it (lines that are added need no empty one before them)"
    )


def masked(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Somebody does not want etcd to start here: writing the unit would undo that without a word."""
    return {name: MASKED for name, host in now.hosts.items() if host.unit.enabled == "masked"}


def user_missing(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A user that is made anew may get another number, and etcd loses its files while it runs."""
    user = want.cluster.user
    return {
        name: f"etcd runs there, and its user or group {user} cannot be found: a directory service may be away "
        f"(`getent passwd {user}; getent group {user}`). If they were deleted, make them with the numbers that "
        f"`ps -o gid=,uid= -C etcd` prints: `sudo groupadd -r -g GID {user}; sudo useradd -r -u UID -g GID {user}`"
        for name, host in now.hosts.items()
        if host.unit.running and not host.user_exists
    }


def log_directory_unwritable(want: DesiredState, now: ClusterState) -> dict[str, str]:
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


def shared_directory_unfit(want: DesiredState, now: ClusterState) -> dict[str, str]:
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


SETUP = (
    data_is_link,
    digest_cleared,
    guard_cleared,
    masked,
    log_directory_unwritable,
    shared_directory_unfit,
)
"""What every host has to pass before etcd is installed or started there."""
