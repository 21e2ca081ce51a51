"""The active alarms of a cluster: which member raised each, and what to do about it. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ...values.finding import Finding
from ...values.fix import Fix, run, see, steps
from ..health import StatusRow
from ..rows import alarms_by_member
from ..state import ClusterState
from .member_state import CORRUPT, NO_ID

NOSPACE = "NOSPACE"
"""The alarm of a member whose database has reached its quota."""

_RESOLVE = run("alarms.resolve")
_EFFECT_AND_FIX = {
    NOSPACE: (
        "the cluster rejects writes",
        steps(
            _RESOLVE.remark("to compact, defragment each member and disarm the alarm"),
            see("usage").which("shows what fills the database"),
        ),
    ),
    CORRUPT: (
        "its data differs from that of another member, and the cluster rejects writes",
        _RESOLVE.remark("to compare the members and find the one with wrong data"),
    ),
}
_UNKNOWN = "we do not know that alarm", see("etcdctl", c="alarm list")


@dataclass(frozen=True)
class Alarm:
    kind: str
    member: int
    """The id of the member that raised the alarm, or `NO_ID`."""
    node: str | None
    """None: the member is not in the inventory, or the alarm names no member."""
    who: str
    """The name to print: a node, or a member id."""
    effect: str
    fix: Fix

    @property
    def advice(self) -> str:
        return f"{self.effect}; {self.fix}"

    @property
    def finding(self) -> Finding:
        return Finding("alarm", f"{self.who} raised {self.kind}: {self.effect}", self.fix)


def active_alarms(state: ClusterState, rows: Sequence[StatusRow]) -> Iterator[Alarm]:
    """List the alarms: of the members in `rows`, then those that name no member, then those of removed members."""
    for row in rows:
        for kind in row.alarms:
            yield Alarm(kind, row.id or 0, row.node, row.name, *_EFFECT_AND_FIX.get(kind, _UNKNOWN))
    by_member = alarms_by_member(state)
    for kind in by_member.pop(NO_ID, ()):
        effect, fix = _EFFECT_AND_FIX.get(kind, _UNKNOWN)
        if kind == CORRUPT:
            effect = "the members hold different data, and etcd does not report which one is wrong"
        yield Alarm(kind, NO_ID, None, "the cluster", effect, fix)
    if not state.members:  # without a member list, we cannot tell who was removed
        return
    effect = "the member was removed, but its alarm is still active and the cluster rejects writes"
    fix = _RESOLVE.which("disarms the alarm if the other members hold the same data")
    for id in sorted(by_member.keys() - {member.id for member in state.members}):
        yield from (Alarm(kind, id, None, f"member {id:x}", effect, fix) for kind in by_member[id])
