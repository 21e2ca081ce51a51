"""A member whose host is gone, and a node that is none yet: the one is to come in the place of the other. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from ..desired.inventory.model import ClusterSpec
from .matching import name_argument
from .rows import StatusRow, rows
from .state import ClusterState, Data


@dataclass(frozen=True)
class Vacancy:
    """Whose place is free, and for whom."""

    lost: str
    """A node that cannot be reached, or a member that no node of the inventory runs, by its name or its id."""
    named: bool
    """Whether the inventory has it."""
    new: str

    @property
    def command(self) -> str:
        """Spell what does it."""
        return f"`replace-node --name {self.lost} --with {self.new}`"

    def __str__(self) -> str:
        """Say it as advice."""
        if self.named:
            return (
                f"{self.new} is in the inventory and no member, and {self.lost} cannot be reached: is that lost for good? "
                f"{self.command}; else bring it back first"
            )
        return (
            f"{self.new} is in the inventory and no member, and {self.lost} is a member and not in the inventory: "
            f"{self.command}; or name {self.lost} there again"
        )


def vacancies(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow] = ()) -> tuple[Vacancy, ...]:
    """Find them, in the inventory's order; nothing where nobody tells who is a member."""
    if not now.members:
        return ()
    found = seen or rows(cluster, now, {})
    listed = {member.id for member in now.members if member.started and not member.learner}
    lost = [
        (row.node or name_argument(cluster, now, row.id), row.node is not None)
        for row in found
        if row.id is not None and row.id in listed and (row.node is None or row.node in now.unreachable)
    ]
    new = [row.node for row in found if row.role == "not a member" and row.node and _blank(now, row.node)]
    return tuple(Vacancy(name, named, other) for (name, named), other in zip(lost, new, strict=False))


def _blank(now: ClusterState, node: str) -> bool:
    host = now.hosts.get(node)
    return host is not None and host.data is not Data.MEMBER and not host.unit.running
