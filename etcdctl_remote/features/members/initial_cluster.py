"""Keep etcd's flag `--initial-cluster` in the systemd units equal to the member list. Pure."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from ...desired.host.render import escape_argument
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...engine.rollout.membership import nodes_by_id
from ...observed.member.matching import peer_url
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, HostState
from ...plan.reconcile import unit_step
from ...plan.step import Stage, Step

# The flag's line in a unit, quoted or not. Group 2 is the backslash that continues the command.
_FLAG = re.compile(r"^(  --initial-cluster=|  \"--initial-cluster=).*?( \\)?$", re.M)


def format_members(cluster: ClusterSpec, members: Sequence[Member]) -> str:
    """Return the flag's value for these members, sorted as a deploy sorts it.

    etcd would merge two members of the same name, so those are named by their ids. That is harmless: etcd matches
    existing members by their URLs (`ValidateClusterAndAssignIDs`).
    """
    node_names_by_url = {peer_url(cluster, node): node.name for node in cluster.nodes}
    name_counts = Counter(member.name for member in members)
    pairs = []
    for member in members:
        has_unique_name = member.name and name_counts[member.name] == 1
        own_name = member.name if has_unique_name else f"{member.id:x}"
        pairs += [(node_names_by_url.get(url) or own_name, url) for url in member.peer_urls]
    return ",".join(f"{name}={url}" for name, url in sorted(pairs))


def update_stage(
    cluster: ClusterSpec, state: ClusterState, members: Sequence[Member], joined: Mapping[str, HostState]
) -> Stage:
    """Plan to write `initial-cluster` into the units of these members, and of the hosts that have `joined` by then.

    No member is restarted: etcd ignores the flag as long as it has its data.
    """
    nodes = nodes_by_id(cluster, state)
    flag_value = format_members(cluster, members)
    staying = {nodes[member.id].name for member in members if member.id in nodes}
    hosts = {name: host for name, host in state.hosts.items() if name in staying and host.installed}
    steps: list[Step] = []
    for name, host in sorted({**hosts, **joined}.items()):
        unit = None if host.old_unit else host.paths.get(Layout.UNIT)  # `old_unit`: not adopted yet
        if not (unit and unit.text):
            continue
        text = in_unit(unit.text, flag_value)
        if text != unit.text:
            steps.append(unit_step(name, FileSpec(Layout.UNIT, text.encode()), host))
    return Stage("Write the new member list into all units; no restart", tuple(steps))


def in_unit(unit: str, flag_value: str) -> str:
    """Return the unit's text with another value for `--initial-cluster`."""
    line = escape_argument(f"--initial-cluster={flag_value}")
    return _FLAG.sub(lambda match: f"  {line}{match[2] or ''}", unit)
