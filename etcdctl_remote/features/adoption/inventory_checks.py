"""Refuse an inventory that does not describe the running cluster: an adoption changes only who manages it. Pure."""

from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.host.build_host_spec import BOOTSTRAP_ONLY, Membership, flags
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...desired.inventory.other_installation import adopt_command
from ...desired.layout import Layout
from ...engine.rollout.checks import host_setup
from ...engine.rollout.desired_state import DesiredState
from ...errors import Refused
from ...observed.state import ClusterState
from ...values.codes import Coded
from .describe import describe
from .host_progress import taken_over
from .installation_checks import lacking_addresses
from .inventory_yaml import inventory_text, parse_described
from .read_hosts import RunningMembers, refuse_unadoptable
from .running_etcd import RunningEtcd


def refuse(cluster: ClusterSpec, state: ClusterState, running: RunningMembers) -> None:
    """Refuse an inventory that lacks members, or would run one differently than it runs now."""
    unprepared = [name for name, host in state.hosts.items() if not host.token]  # without our files
    unlisted = [member for member in state.members if member.name not in state.hosts]
    unlisted_hosts = [urlsplit(url).hostname or "" for member in unlisted for url in member.peer_urls[:1]]
    with refuse_unadoptable(f"to have a new inventory written, run {adopt_command(cluster, unlisted_hosts)}"):
        if unprepared and (adopted := [name for name, host in state.hosts.items() if taken_over(host)]):
            raise ValueError(
                f"etcdctl-remote manages {', '.join(adopted)} already, but has never seen {', '.join(unprepared)}"
            )
        if unlisted:
            raise ValueError(
                f"the cluster has members that the inventory lacks: {', '.join(entry.name for entry in unlisted)}"
            )
        changes = {name: "; ".join(_changes(cluster, name, etcd)) for name, etcd in running.items()}
    if any(changes.values()):
        raise Refused.unchanged(
            Coded("not-adoptable", "the inventory differs from what runs"),
            "an adoption changes only the manager: make the inventory match, and change it afterwards. To have a new one "
            f"written, run {adopt_command(cluster)}",
            {name: message for name, message in changes.items() if message},
        )


def refuse_shared_config(desired: DesiredState, state: ClusterState) -> None:
    """Refuse a `paths.config` in which our files would not be safe. `Layout.RELEASES` is exempt: the plan secures it."""
    hosts = {
        name: replace(
            host, paths={path: file for path, file in host.paths.items() if path != Layout.RELEASES}
        )
        for name, host in state.hosts.items()
    }
    if unfit := host_setup.shared_directory_unfit(desired, replace(state, hosts=hosts)):
        message = Coded("not-adoptable", "etcdctl-remote cannot have its directories to itself")
        raise Refused.unchanged(message, "follow the advice for each host", unfit)


def _settings(cluster: ClusterSpec, node: NodeSpec) -> dict[str, str]:
    """Return all that an adoption must not change in how a member runs."""
    common = {"version": str(cluster.version), "user": cluster.user, "pki.peer_ca": cluster.pki.peer_ca}
    return common | flags(cluster, node, Membership(token="", state="existing", pki={}))


def _changes(cluster: ClusterSpec, name: str, etcd: RunningEtcd) -> Iterator[str]:
    """Compare how the inventory would run a member with how it runs, by describing that as an inventory of its own."""
    node = cluster.node(name)
    running = parse_described(inventory_text(cluster.name, describe(etcd), SshFlags()), cluster.source)
    running = replace(running, paths=replace(cluster.paths, data=running.paths.data, wal=running.paths.wal))
    (member,) = running.with_addresses({running.nodes[0].name: node.bind_address}).nodes
    present = _settings(running, member)
    planned = _settings(cluster, node)
    yield from lacking_addresses(cluster, name, etcd)
    if cluster.pki.external:
        yield "`pki.external` is set"
    for key in sorted({*present, *planned} - BOOTSTRAP_ONLY):  # etcd ignores those once it has data
        if set(present.get(key, "").split(",")) != set(planned.get(key, "").split(",")):  # in any order
            yield f"{key} is {present.get(key, 'not set')}, but would be {planned.get(key, 'not set')}"
