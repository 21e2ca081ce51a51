"""Remove from a host what `deploy` has installed: for `destroy`, and for a member that is removed. Pure."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from ...desired.etcd import logs
from ...desired.host import schedule
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.data.location import has_other_files, is_link
from ...observed.diagnosis.data_loss import data_paths
from ...observed.state import Data, HostState
from ...plan.step import Step
from ...plan.steps.data import DeleteData, Holds, MoveAside
from ...plan.steps.node import ForgetUnit, Remove
from ...plan.steps.timer import ForgetTimer
from ..session.ownership import identity_of

OUR_DATA = (Data.MEMBER, Data.NO_LOG, Data.EMPTY)
"""What deploy and etcd put into a data directory; anything else stays where it is."""


def installed_paths(cluster: ClusterSpec) -> dict[str, tuple[str, ...]]:
    """Name what we put on a host, besides the release."""
    paths = cluster.paths
    our_paths = (
        *(f"{paths.bin}/{name}" for name in ("etcd", "etcdctl", "etcdutl", "etcdctl.sh")),
        paths.certificates,
        paths.etcdctl_env,
        paths.restore_note,
        Layout.PENDING_CHANGE,
        Layout.BACKUP_DROPIN,
        Layout.UNIT,
        paths.marker,
        paths.identity,
        *schedule.file_paths(cluster),
        *_directories(cluster),
    )
    return {node.name: our_paths for node in cluster.nodes}


def uninstall_steps(
    cluster: ClusterSpec, host: HostState, stamp: str, delete_data: bool, *, for_undo: bool = False
) -> list[Step]:
    """Return the steps that clear one host. The data goes first and the unit last, so a killed run can continue.

    With `for_undo`, the host keeps its record of the last change: an undo needs it to refuse an operator's outdated folder.
    """
    steps: list[Step] = [
        replace(step, keeps_backups=not delete_data) for step in unschedule_steps(cluster, host)
    ]
    for path, data in data_paths(cluster, host):
        if data in OUR_DATA and delete_data:
            steps.append(_delete_step(cluster, host, path))
        elif data in OUR_DATA:
            steps.append(move_aside(cluster, host, path, stamp))
    releases = tuple(map(Layout.release, sorted(host.releases)))
    handled_separately = (Layout.UNIT, *schedule.file_paths(cluster), *_directories(cluster))
    files = tuple(
        path
        for path in installed_paths(cluster)[host.node]
        if path in host.paths and path not in handled_separately
    )
    if files or releases:
        removed = (*releases, *files)
        pki = cluster.paths.pki  # the title names this directory, and not the link in it
        title = f"remove {', '.join(pki if path == cluster.paths.certificates else path for path in removed)}"
        if not for_undo:
            removed += (Layout.LAST_CHANGE,)
        parents = (pki, cluster.paths.config, Layout.RELEASES, Layout.OWN)  # removed if they are empty
        steps.append(Remove(host.node, title, removed, parents, certificates=pki))
    if Layout.UNIT in host.paths:
        steps.append(ForgetUnit(host.node))
    return steps


def move_aside(cluster: ClusterSpec, host: HostState, path: str, stamp: str) -> MoveAside:
    within = is_link(host, path) or has_other_files(host, path)  # then only etcd's files move
    return MoveAside(
        host.node,
        path,
        stamp,
        whose=identity_of(cluster, host),
        within=within,
        holds=_holds(cluster, host, path),
    )


def _delete_step(cluster: ClusterSpec, host: HostState, path: str) -> DeleteData:
    description = f"etcd's files in {path}" if has_other_files(host, path) else path
    if is_link(host, path):
        description = f"the data in {host.paths[path].target}"
    return DeleteData(host.node, f"delete {description}", path, _holds(cluster, host, path))


def _holds(cluster: ClusterSpec, host: HostState, path: str) -> Holds:
    installed_wal = host.installed.wal if host.installed else None
    return "wal" if path in (cluster.paths.wal, installed_wal) else "member"


def _directories(cluster: ClusterSpec) -> Iterator[str]:
    return (name for path in cluster.paths.directories for name in (path, f"{path}/."))  # `/.` follows a link


def unschedule_steps(cluster: ClusterSpec, host: HostState) -> Iterator[ForgetTimer]:
    """Return the step that removes a host's backup schedule, if it has one."""
    files = schedule.file_paths(cluster)
    if any(path in host.paths for path in files):
        yield ForgetTimer(host.node, files, schedule.folder(cluster))


def kept_log_files(cluster: ClusterSpec, names: Collection[str]) -> Iterator[str]:
    """Name the log files that are kept. They are the only history, and the next cluster appends to them."""
    log_files = dict.fromkeys(
        path for node in cluster.nodes if node.name in names for path in logs.files(node.settings)
    )
    if log_files:
        yield f"etcd's log files are kept: {', '.join(log_files)}"
