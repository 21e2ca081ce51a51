"""The dashboard's first row, which answers "is it well?". Each tile shows the worst member, location or certificate.

A tile stops being green at the limit of its alert. It has no value while the file of metrics is absent or old.
The certificates' tile leaves out a host that is down, which the first tile shows.
"""

from typing import Literal, NamedTuple

from ...desired.inventory.model import ClusterSpec
from .alerts import (
    BACKUP_TIMES,
    BACKUPS_UNCHECKED,
    CERTIFICATE_ENDS,
    CERTIFICATES_STALE,
    DAY,
    QUOTA_USED,
    has_certificates,
    notice_days,
)

_NEVER = 50 * 365 * DAY  # a location without a backup reports the year 1970


class Tile(NamedTuple):
    """One value, on a colour."""

    title: str
    unit: str
    expression: str
    colours: tuple[tuple[float | None, Literal["green", "orange", "red"]], ...]
    """Each colour with the value at which it begins, the lowest first."""
    words: tuple[tuple[float, str], ...] = ()
    """Each word with the value from which it is shown in place of the number."""
    shows_node: bool = False  # whether it shows the label `node` in place of the number


def tiles_of(cluster: ClusterSpec, members: int) -> tuple[Tile, ...]:
    of_certificates = (_certificates(cluster),) if has_certificates(cluster) else ()
    return (_members(members), _LEADER, _QUOTA, _backup(cluster), *of_certificates)


def _members(count: int) -> Tile:
    return Tile(
        title=f"Members up, of {count}",
        unit="none",
        expression="sum(up{JOB})",
        colours=((None, "red"), (count // 2 + 1, "orange"), (count, "green")),
    )


_LEADER = Tile(
    title="Leader",
    unit="none",
    expression="max by (node) (etcd_server_is_leader{JOB} == 1) "
    'or on () label_replace(vector(0), "node", "none", "", "")',
    colours=((None, "red"), (1, "green")),
    shows_node=True,
)
_QUOTA = Tile(
    title="Quota, fullest member",
    unit="percentunit",
    expression=f"max({QUOTA_USED})",
    colours=((None, "green"), (0.8, "orange"), (0.95, "red")),
)


def _backup(cluster: ClusterSpec) -> Tile:
    return Tile(
        title="Age of the backup",
        unit="s",
        expression=f"time() - min({BACKUP_TIMES}) unless on () ({BACKUPS_UNCHECKED})",
        colours=((None, "green"), (cluster.backup.max_age.total_seconds(), "red")),
        words=((_NEVER, "no backup"),),
    )


def _certificates(cluster: ClusterSpec) -> Tile:
    notice = notice_days(cluster)
    return Tile(
        title="Days of the certificates",
        unit="none",
        expression=f"(min({CERTIFICATE_ENDS}) - time()) / {DAY} unless on () ({CERTIFICATES_STALE})",
        colours=((None, "red"), (notice / 4, "orange"), (notice, "green")),
    )
