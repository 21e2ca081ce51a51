"""During an unfinished adoption, a member that gets new data is taken over while it is stopped. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ...observed.state import ClusterState, HostState
from ...plan.steps.adoption import ReplaceOldUnit


def replace_old_unit(host: HostState) -> Iterator[ReplaceOldUnit]:
    """Plan this before the data moves: the old unit would start an empty member at the next boot."""
    if host.old_unit:
        yield ReplaceOldUnit(host.node, host.old_unit)


def with_our_units(state: ClusterState) -> ClusterState:
    """Return the state as if all old units had been replaced."""
    return replace(state, hosts={name: replace(host, old_unit="") for name, host in state.hosts.items()})
