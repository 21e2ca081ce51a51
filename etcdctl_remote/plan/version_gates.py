"""Statements about versions: what the members have agreed on, in which format they keep their data. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection

from ..observed.state import ClusterState
from .step import Gate


def agreed_on(line: str, nodes: Collection[str]) -> Gate:
    """Every one of `nodes`, dialled, says that the version of the cluster is of this line.

    The leader sets it to the lowest line among all members, every four seconds, while all can be reached.
    """

    return _told(agreed, "the cluster version", line, nodes)


def stored_as(line: str, nodes: Collection[str]) -> Gate:
    """Every one of `nodes` keeps its data in the format of this line: a binary of it can read that."""
    return _told(_storage, "the format of its data", line, nodes)


def _told(ask: Callable[[ClusterState, str], str], what: str, line: str, nodes: Collection[str]) -> Gate:
    """Every one of `nodes` tells a version of this line."""

    def gate(now: ClusterState) -> str | None:
        told = {name: ask(now, name) for name in sorted(nodes)}
        waiting = [
            f"{name}: {what} is {version or 'not told'}, awaited is {line}"
            for name, version in told.items()
            if line_of(version) != line
        ]
        return "; ".join(waiting) or None

    return gate


def no_downgrade(now: ClusterState) -> str | None:
    """No member says that a downgrade is under way."""
    told = {name: host.endpoint.downgrade for name, host in now.hosts.items() if host.endpoint}
    under = [f"{name}: a downgrade to {to} is under way" for name, to in sorted(told.items()) if to]
    return "; ".join(under) or None


def going_back(now: ClusterState) -> str:
    """Return to which release a downgrade is under way, as any member tells; empty for none."""
    return max((host.endpoint.downgrade for host in now.hosts.values() if host.endpoint), default="")


def agreed(now: ClusterState, node: str) -> str:
    """Return the version of the cluster as a dialled node tells it; empty if it does not."""
    host = now.hosts.get(node)
    return host.wire.cluster_version if host and host.wire else ""


def line_of(version: str) -> str:
    """Return the line of a version, `3.6` for 3.6.14."""
    return version.rpartition(".")[0]


def _storage(now: ClusterState, node: str) -> str:
    host = now.hosts.get(node)
    return host.endpoint.storage if host and host.endpoint else ""
