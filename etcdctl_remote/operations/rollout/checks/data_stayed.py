"""Check right before a step that the members' data is still as it was when the plan was made. Pure."""

from __future__ import annotations

from collections.abc import Collection

from ....observed.data.location import other_data_dir
from ....observed.state import ClusterState, Data
from ....plan.step import Gate
from ..desired_state import DesiredState


def data_stayed(
    desired: DesiredState | None, state: ClusterState, nodes: Collection[str], also: Gate | None = None
) -> Gate:
    """No data of `nodes` has appeared or disappeared since the plan was made, and `also` holds.

    The operator may take minutes to confirm, so the data is checked again right before the step. `desired` recognises
    the data of a first start, so members that have their data need none.
    """

    def gate(later: ClusterState) -> str | None:
        changed = [what for name in nodes if (what := _describe_change(desired, name, state, later))]
        if changed:
            return "; ".join(changed)
        return also(later) if also else None

    return gate


def _describe_change(
    desired: DesiredState | None, name: str, state: ClusterState, later: ClusterState
) -> str | None:
    """Describe how a host's data directories changed, unless its own etcd changed them."""
    if name not in later.hosts:
        return f"{name}: {later.why_unseen(name)}"
    before = state.hosts[name]
    after = later.hosts[name]
    if after.health.serves_reads and not before.health.serves_reads and (place := other_data_dir(after)):
        return f"{name}: its unit pointed etcd to {place}, and etcd is now running with the data there"
    ours = desired is not None and after.token == desired.generation.token
    own_start = ours and (after.unit.running or not before.unit.stopped)
    log_inside = bool(after.installed and after.installed.wal.startswith(f"{after.installed.data}/"))
    for old, new in ((before.data, after.data), (before.wal, after.wal)):
        if new is Data.NO_LOG and not after.unit.running:
            return (
                f"{name}: its first start was interrupted again; the next run moves the leftover files aside"
            )
        expected = new.blank or new is Data.NO_LOG or (new is Data.MEMBER and own_start)
        foreign_files_appeared = new is Data.OTHER and old in (Data.ABSENT, Data.EMPTY) and not log_inside
        harmless = (old.blank or old is Data.NO_LOG) and expected and not foreign_files_appeared
        if not (old is new or harmless):
            return f'{name}: the state of its data directory changed from "{old}" to "{new}"'
    return None
