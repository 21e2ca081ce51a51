"""The active alarms of a cluster: which member raised each, and what to do about it. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ..health import StatusRow
from ..rows import alarms_by_member
from ..state import ClusterState
from .member_state import CORRUPT, NO_ID

NOSPACE = "NOSPACE"
"""The alarm of a member whose database has reached its quota."""

_UNKNOWN = "see `etcdctl -c 'alarm list'`"
_FIX = {
    NOSPACE: "the cluster rejects writes. Run `alarms.resolve` to compact, defragment each member and disarm the alarm; "
    "`usage` shows what fills the database",
    CORRUPT: "its data differs from that of another member, and the cluster rejects writes. Run `alarms.resolve` to "
    "compare the members and find the one with wrong data",
}


@dataclass(frozen=True)
class Alarm:
    kind: str
    member: int
    """The id of the member that raised the alarm, or `NO_ID`."""
    node: str | None
    """None: the member is not in the inventory, or the alarm names no member."""
    who: str
    """The name to print: a node, or a member id."""
    fix: str

    def __str__(self) -> str:
        return f"{self.who} raised {self.kind}: {self.fix}"


def active_alarms(state: ClusterState, rows: Sequence[StatusRow]) -> Iterator[Alarm]:
    """List the alarms: of the members in `rows`, then those that name no member, then those of removed members."""
    for row in rows:
        for kind in row.alarms:
            fix = _FIX.get(kind, _UNKNOWN)
            yield Alarm(kind, row.id or 0, row.node, row.name, fix)
    by_member = alarms_by_member(state)
    for kind in by_member.pop(NO_ID, ()):
        fix = (
            "the members hold different data, and etcd does not report which one is wrong. Run `alarms.resolve` to "
            "compare them and see what to do"
        )
        yield Alarm(kind, NO_ID, None, "the cluster", fix if kind == CORRUPT else _FIX.get(kind, _UNKNOWN))
    if not state.members:  # without a member list, we cannot tell who was removed
        return
    removed_ids = by_member.keys() - {member.id for member in state.members}
    for id in sorted(removed_ids):
        for kind in by_member[id]:
            fix = (
                "the member was removed, but its alarm is still active and the cluster rejects writes. Run "
                "`alarms.resolve`, which disarms the alarm if the other members hold the same data"
            )
            yield Alarm(kind, id, node=None, who=f"member {id:x}", fix=fix)
