"""Check right before a step that the members' data is still as it was when the plan was made. Pure."""

from collections.abc import Collection

from ....observed.data.location import other_data_dir
from ....observed.state import ClusterState, Data
from ....plan.step import Gate, Transient
from ..desired_state import DesiredState


def data_unchanged(
    desired: DesiredState | None, state: ClusterState, nodes: Collection[str], also: Gate | None = None
) -> Gate:
    """Require that no data of `nodes` has appeared or disappeared since the plan was made, and that the gate `also` passes.

    The operator may take minutes to confirm, so the data is checked again right before the step. `desired` is needed only
    to recognise the data that a first start creates. It may be None if all of `nodes` have their data.
    """

    def gate(later: ClusterState) -> str | Transient | None:
        changes = [change for name in nodes if (change := _describe_change(desired, name, state, later))]
        if changes:
            return "; ".join(changes)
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
    has_our_token = desired is not None and after.token == desired.generation.token
    started_by_our_unit = has_our_token and (after.unit.running or not before.unit.stopped)
    wal_in_data_dir = bool(after.installed and after.installed.wal.startswith(f"{after.installed.data}/"))
    for old, new in ((before.data, after.data), (before.wal, after.wal)):
        if new is Data.NO_LOG and not after.unit.running:
            return (
                f"{name}: its first start was interrupted again; the next run moves the leftover files aside"
            )
        # Only our own first start may change a directory: from blank (nothing of etcd's), through NO_LOG, to MEMBER.
        was_unused = old.blank or old is Data.NO_LOG
        fits_first_start = new.blank or new is Data.NO_LOG or (new is Data.MEMBER and started_by_our_unit)
        # OTHER means files that are not etcd's, but a WAL directory inside the data directory also shows as OTHER.
        got_foreign_files = new is Data.OTHER and old in (Data.ABSENT, Data.EMPTY) and not wal_in_data_dir
        harmless = was_unused and fits_first_start and not got_foreign_files
        if old is not new and not harmless:
            now = "moved aside" if new is Data.EMPTY and after.moved_aside else new
            return f'{name}: the state of its data directory changed from "{old}" to "{now}"'
    return None
