"""How far an adoption has come on each host. This is read from the hosts, so any computer can continue or undo it."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ... import scripts
from ...desired.host import schedule
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.value_checks import REMOTE_PATH
from ...desired.layout import Layout
from ...engine.rollout import verify
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.restart_member import order
from ...engine.rollout.stability import observe_stable
from ...engine.session.session import Session
from ...observed.state import AllLinks, ClusterState, HostState
from ...remote.host import Command, Host
from ...values import untrusted

PROGRESS_FILES = (
    Layout.UNIT,
    Layout.STAGED_UNIT,
    Layout.ADOPTED_UNIT,
    Layout.OLD_UNIT_NAME,
    Layout.OBSOLETE,
    *schedule.UNITS,
)


def observe_adoption(session: Session, desired: DesiredState | None = None) -> ClusterState:
    """Observe the hosts, `PROGRESS_FILES` and the peer links, once they are stable. `desired` adds our files' paths."""
    desired_paths = verify.paths_to_observe(desired) if desired else {}
    paths = {
        name: (*PROGRESS_FILES, session.cluster.paths.wal_dir, *desired_paths.get(name, ()))
        for name in session.fleet.hosts
    }
    return session.observer.examine(observe_stable(session, paths, AllLinks(session.fleet.hosts)))


def observe_in_turn(
    session: Session, names: Iterable[str], desired: DesiredState | None = None
) -> Iterator[tuple[str, ClusterState]]:
    """Yield each of these nodes once, with a new observation. The current leader always comes last."""
    remaining = set(names)
    while remaining:
        state = observe_adoption(session, desired)
        refuse_unreachable(state)
        name = order(remaining, state)[0]
        remaining.remove(name)
        yield name, state


def file_text(host: HostState, path: str) -> str:
    """Return the content of an observed file; empty if there is none."""
    return (host.paths[path].text or "") if path in host.paths else ""


def old_unit(host: HostState) -> str:
    """Return the name of the old unit, which `adopt` notes on the host for an undo; empty if there is no such note."""
    return untrusted.matching(untrusted.SERVICE, file_text(host, Layout.OLD_UNIT_NAME).strip())


def unit_digest(host: HostState, path: str) -> str:
    """Return the digest in a unit file; empty if etcdctl-remote did not write that file."""
    match = re.search(r"^Environment=ETCDCTL_REMOTE_DIGEST=(\w+)$", file_text(host, path), re.M)
    return match[1] if match else ""


def log_linked(host: HostState, paths: Layout) -> bool:
    """Whether `WAL/wal` is a symlink to `.`. Our unit expects the log in `WAL/wal`, and the old one kept it in `WAL`."""
    return paths.wal_dir in host.paths and host.paths[paths.wal_dir].target == "."


def taken_over(host: HostState) -> bool:
    """Whether our unit is in place, so that the old one no longer manages the member."""
    return host.installed is not None and not host.old_unit  # this field is only set while the old unit runs


@dataclass(frozen=True)
class OldFiles:
    """The present state of the files that only the old unit needs."""

    missing: tuple[str, ...]
    unowned: tuple[str, ...]
    """The files that exist, and that no package owns."""
    version: str
    """The version of the old etcd program; empty if it is not among these files, or reports no version."""


def observe_old_files(host: Host, host_state: HostState) -> OldFiles:
    paths = [
        line for line in file_text(host_state, Layout.OBSOLETE).splitlines() if REMOTE_PATH.fullmatch(line)
    ]
    command = Command(
        scripts.load("adoption/old_files"), tuple(paths), about="look at the old files", writes=False
    )
    answer = host.run(command).text.splitlines()
    missing = tuple(path for path in paths if f"missing={path}" in answer)
    unowned = tuple(path for path in paths if f"unowned={path}" in answer)
    version = next((line.removeprefix("version=") for line in answer if line.startswith("version=")), "")
    return OldFiles(missing, unowned, untrusted.matching(untrusted.RELEASE, version))


def program_paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """The paths at which our links and our wrapper may replace files of the old installation."""
    return tuple(f"{cluster.paths.bin}/{name}" for name in ("etcd", "etcdctl", "etcdutl", "etcdctl.sh"))
