"""Pair a member whose host is gone with a new node that can replace it. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass

from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding, Trait
from ...values.fix import Fix, run, steps, when
from ..health import StatusRow
from ..member.matching import name_argument
from ..rows import rows
from ..state import ClusterState, Data


@dataclass(frozen=True)
class Vacancy:
    """A lost member, and the node that can replace it."""

    lost: str
    """A node that cannot be reached, or a member that no node of the inventory runs, by its name or its id."""
    lost_in_inventory: bool
    new: str

    @property
    def command(self) -> Fix:
        return run("replace-node", name=self.lost, with_=self.new)

    @property
    def finding(self) -> Finding:
        problem = f"{self.new} is in the inventory but is not a member, and {self.lost} is"
        if self.lost_in_inventory:
            fix = steps(
                when(f"if {self.lost} is permanently lost", self.command), "otherwise bring it back first"
            )
            return Finding("replaceable", f"{problem} unreachable", fix)
        fix = self.command.or_else(f"add {self.lost} to the inventory again")
        problem += " a member but is not in the inventory"
        return Finding("replaceable", problem, fix, traits=Trait.CAN_WAIT)


def vacancies(
    cluster: ClusterSpec, state: ClusterState, status_rows: Sequence[StatusRow] = ()
) -> tuple[Vacancy, ...]:
    """Pair the first lost voter with the first blank node, and so on. Without a member list there are no pairs."""
    if not (state.members and allows(cluster, "add-node")):
        return ()
    all_rows = status_rows or rows(cluster, state, cert_days={})
    started_voters = {member.id for member in state.members if member.started and not member.learner}
    lost = [
        (row.node or name_argument(cluster, state, row.id), row.node is not None)
        for row in all_rows
        if row.id is not None
        and row.id in started_voters
        and (row.node is None or (row.node in state.unreachable and not state.runs_unreached(row.node)))
    ]
    outside = (row.node for row in all_rows if row.role == "not a member" and row.node)
    new = [node for node in outside if node not in cluster.leaving and _blank(state, node)]
    pairs = zip(lost, new, strict=False)
    return tuple(Vacancy(name, in_inventory, new_node) for (name, in_inventory), new_node in pairs)


def _blank(state: ClusterState, node: str) -> bool:
    host = state.hosts.get(node)
    return host is not None and host.data is not Data.MEMBER and not host.unit.running
