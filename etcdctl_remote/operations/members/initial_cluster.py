"""etcd's `--initial-cluster`: the member list as the units have it. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from ...desired.host.render import systemd
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.member.matching import peer_url
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, HostState
from ...plan.reconcile import unit_step
from ...plan.step import Stage, Step
from ..rollout.membership import nodes_by_id

_FLAG = re.compile(r"^(  --initial-cluster=|  \"--initial-cluster=).*?( \\)?$", re.M)


def value(cluster: ClusterSpec, members: Sequence[Member]) -> str:
    """Return the flag's value for these members, sorted as a deploy sorts it.

    etcd would merge two members of the same name, so those are named by their ids. That is harmless: etcd matches
    existing members by their URLs (`ValidateClusterAndAssignIDs`).
    """
    nodes = {peer_url(cluster, node): node.name for node in cluster.nodes}
    named = Counter(member.name for member in members)
    pairs = sorted(
        (nodes.get(url) or (m.name if named[m.name] == 1 and m.name else f"{m.id:x}"), url)
        for m in members
        for url in m.peer_urls
    )
    return ",".join(f"{name}={url}" for name, url in pairs)


def updating(
    cluster: ClusterSpec, state: ClusterState, members: Sequence[Member], joined: Mapping[str, HostState]
) -> Stage:
    """Plan to write `initial-cluster` into the units of these members, and of the hosts that have `joined` by then.

    On disk only: etcd does not read it as long as it has its data.
    """
    nodes = nodes_by_id(cluster, state)
    wanted = value(cluster, members)
    staying = {nodes[member.id].name for member in members if member.id in nodes}
    hosts = {name: host for name, host in state.hosts.items() if name in staying and host.installed}
    steps: list[Step] = []
    for name, host in sorted({**hosts, **joined}.items()):
        unit = None if host.old_unit else host.paths.get(Layout.UNIT)
        if unit and unit.text and (text := in_unit(unit.text, wanted)) != unit.text:
            steps.append(unit_step(name, FileSpec(Layout.UNIT, text.encode()), host))
    return Stage("Write the new member list into all units; no restart", tuple(steps))


def in_unit(unit: str, wanted: str) -> str:
    """Return the unit with another `initial-cluster`, and nothing else changed."""
    line = systemd(f"--initial-cluster={wanted}")
    return _FLAG.sub(lambda found: f"  {line}{found[2] or ''}", unit)
