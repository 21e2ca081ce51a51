"""What fills the disk with a member's data, and how to make room. Pure."""

import shlex

from ...values.finding import Finding
from ...values.fix import Fix, by_hand, on_host, run, steps, when
from ...values.quantities import size
from ..data.wal_size import WHY_IT_GROWS, WalSize
from ..host.disk import SEGMENT, full
from ..host.file_state import Disk
from ..state import HostState
from .remedies import wording_on

_ENLARGE = "enlarge that file system"


def describe_filling(host: HostState, disk: Disk) -> Finding | None:
    """Warn if a disk that is mostly used has less room left than etcd's files take."""
    if full(host) or disk.free >= sum(_etcds_share(host, disk)):
        return None
    problem = (
        f"the disk {disk.mount} on {host.node} is nearly full ({size(disk.free)} of {size(disk.size)} free), "
        f"and etcd exits without {size(SEGMENT)} for its log"
    )
    return Finding("disk-nearly-full", problem, advise_room(host, disk), describe_contents(host, disk))


def describe_contents(host: HostState, disk: Disk) -> tuple[str, ...]:
    log, database = _etcds_share(host, disk)
    if not log:
        return ()
    shares = f"etcd's write-ahead log takes {size(log)}" + (
        f", and its database {size(database)}" if database else ""
    )
    return shares, "Delete none of these files", *([WHY_IT_GROWS] if _is_filled_by_log(host, disk) else [])


def advise_room(host: HostState, disk: Disk, then: Fix | None = None) -> Fix:
    """`then` follows once there is room. On a full disk, etcd cannot restart with other settings."""

    def followed(fix: Fix) -> Fix:
        return fix.then(then) if then else fix

    if _is_filled_by_log(host, disk):
        settings = by_hand(WalSize.of(disk.log_files, host.clock).advise_settings(wording_on(host)))
        if full(host):
            return steps(followed(by_hand(_ENLARGE)), when("to keep the log small afterwards", settings))
        return settings.or_else(_ENLARGE)
    if host.endpoint and not full(host) and 2 * host.endpoint.db_size > disk.size - disk.free:
        return by_hand(_ENLARGE).or_else(run("usage").which("shows what fills the database"))
    own = (f"{host.installed.data}/member", host.installed.wal) if host.installed else ()
    du = ("sudo", "du", "-axh", "-d", "2", disk.mount, *(f"--exclude={path}" for path in own if path))
    search = f"{shlex.join(du)} | sort -h | tail"
    look = when("to find what else fills the disk", on_host(host.node, search, "see"))
    return steps(followed(by_hand("free some space")), look)


def _etcds_share(host: HostState, disk: Disk) -> tuple[int, int]:
    """Return the bytes of the log and of the database on this disk; 0 for what is unknown or elsewhere."""
    is_only_for_log = disk.log_files and host.installed and host.installed.wal
    database = host.endpoint.db_size if host.endpoint and not is_only_for_log else 0
    return WalSize.of(disk.log_files, host.clock).size, database


def _is_filled_by_log(host: HostState, disk: Disk) -> bool:
    """Whether the log takes most of the used space, and is longer than any settings leave it."""
    log, _ = _etcds_share(host, disk)
    return 2 * log > disk.size - disk.free and log > 3 * SEGMENT
