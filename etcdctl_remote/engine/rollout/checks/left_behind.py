"""Find what would be left behind by a plan that replaces or removes the data of members. Pure."""

from collections.abc import Iterable, Iterator

from ....desired.inventory.model import ClusterSpec
from ....errors import Refused
from ....observed.data.v2_store import is_v2_on
from ....observed.host.disk import hidden_data
from ....observed.state import ClusterState, HostState
from ....plan.step import Plan
from ....plan.steps.data import DeleteData, MoveAside
from ....plan.steps.restore import PrepareData, SwapData
from ....values.codes import Coded
from ....values.dangers import Circumstance, Danger


def refuse_unlinked_log(plan: Plan, state: ClusterState) -> None:
    """Refuse to move or delete data if the symlink to its WAL directory, made by `adopt`, is gone: the WAL would stay."""
    moving = {step.host for step in plan.steps if isinstance(step, DeleteData | MoveAside | SwapData)}
    unlinked = {
        name: hidden  # the advice on how to put the link back
        for name, host in state.hosts.items()
        if name in moving and host.unlinked_log and host.installed and (hidden := hidden_data(host))
    }
    if unlinked:
        message = Coded("needs-repair", f"the log of {', '.join(unlinked)} would be left behind")
        hint = (
            "put the link back. If the `*.wal` files there are not that member's, move them elsewhere instead"
        )
        raise Refused.unchanged(message, hint, unlinked)


def v2_dangers(cluster: ClusterSpec, hosts: Iterable[HostState], plan: Plan) -> Iterator[Danger]:
    """Warn that the keys of the v2 API will be lost: new data comes from a snapshot, which has only those of v3."""
    replaces_data = any(isinstance(step, PrepareData) for step in plan.steps)
    if replaces_data and is_v2_on(cluster, hosts):
        yield Danger(
            Circumstance.V2_KEYS,
            "the v2 API is on, and all its keys will be lost: the new data has only those of v3",
        )
