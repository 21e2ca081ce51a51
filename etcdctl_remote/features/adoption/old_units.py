"""If a member gets new data during an unfinished adoption, replace its old unit with ours while it is stopped. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from ...observed.state import ClusterState, HostState
from .steps import ReplaceOldUnit


def replace_old_unit(host: HostState) -> Iterator[ReplaceOldUnit]:
    """Yield the step if the host has an old unit. Run it before the data moves, or a boot would start an empty member."""
    if host.old_unit:
        yield ReplaceOldUnit(host.node, host.old_unit)


def with_our_units(state: ClusterState) -> ClusterState:
    """Return the state as if all old units had been replaced."""
    return replace(state, hosts={name: replace(host, old_unit="") for name, host in state.hosts.items()})
