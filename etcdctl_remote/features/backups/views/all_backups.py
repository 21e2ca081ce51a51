"""`backup.list`: the locations' tables, and below them the backups of the hosts' timers."""

from dataclasses import dataclass

from ....console.terminal.style import Paint
from ....console.terminal.tables import Cell, Table
from ....desired.inventory.model import ClusterSpec
from ..known import KnownBackup, in_locations, newest_first, on_hosts
from ..list import Listings
from ..timer_backups import TimerBackups
from . import backup_list
from .known import backup_fields, describe_newest


@dataclass(frozen=True)
class AllBackups:
    cluster: ClusterSpec
    listings: Listings
    timers: TimerBackups

    def text(self, paint: Paint, width: int | None = None) -> str:
        locations = backup_list.BackupsView(self.listings).text(paint, width)
        if not (self.timers.by_date or self.timers.unread):
            return locations
        return f"{locations}\n\n{self._hosts_table().text(paint, width)}"

    def document(self) -> dict[str, object]:
        return {
            **backup_list.document(self.listings),
            **backup_fields(self._known(), self.listings.read_at),
            "unread_hosts": dict(self.timers.unread),
        }

    def _known(self) -> tuple[KnownBackup, ...]:
        stored = in_locations(self.cluster, self.listings, self.listings.read_at)
        return newest_first((*stored, *on_hosts(self.timers.by_date)))

    def _hosts_table(self) -> Table:
        now = self.listings.read_at
        rows = tuple(
            (f"{node}:{backup.name}", *backup_list.figures(backup, now), "")
            for node, backup in self.timers.by_date
        )
        unread = (Cell(f"not listed: {node}: {why}", "yellow") for node, why in self.timers.unread.items())
        return Table(
            backup_list.HEADINGS,
            rows,
            before=(Cell("on the hosts", "bold"),),
            after=(*unread, Cell(describe_newest(self._known(), now))),
            optional=backup_list.OPTIONAL,
        )
