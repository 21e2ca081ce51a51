"""Choose the cluster's member among the etcd installations of one host. Pure."""

from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from ....desired.inventory.model import ClusterSpec, MemberPlace
from ....engine.installation.discovery.found import FoundEtcd
from ....errors import Refused
from ....remote.runners import StaticPod
from .listeners import endpoint_of


def choose(cluster: ClusterSpec, node: str, candidates: Sequence[FoundEtcd]) -> FoundEtcd | None:
    """Narrow the candidates by the inventory, then by port, and only then to running ones: the member may be down."""
    if place := cluster.attach.members.get(node):
        _refuse_namesake(node, place, candidates)
        candidates = [etcd for etcd in candidates if _is_at(etcd, place) or _has_moved(cluster, node, etcd)]
    # Each filter below is a preference: `or` keeps the previous list if none passes. A stopped etcd has no `pid`.
    fitting = [etcd for etcd in candidates if _has_endpoint(cluster, etcd)] or candidates
    fitting = [etcd for etcd in fitting if etcd.pid] or fitting
    if not any(etcd.pid for etcd in fitting):
        fitting = [etcd for etcd in fitting if etcd.has_volume] or fitting
    if place:
        fitting = [etcd for etcd in fitting if etcd.is_run_by(place.run_by)] or fitting
        fitting = [etcd for etcd in fitting if etcd.data == place.data_dir] or fitting
    if _is_ambiguous(cluster, fitting):
        raise _ambiguity_refusal(cluster, node, fitting)
    return fitting[0] if fitting else None


def fellow_members(etcd: FoundEtcd, candidates: Sequence[FoundEtcd]) -> Iterator[FoundEtcd]:
    """Find the candidates that are other members of the same cluster as `etcd`."""
    for other in candidates:
        if other.flags["name"] == etcd.flags["name"]:
            continue
        if _has_in_initial_cluster(etcd, other) or _has_in_initial_cluster(other, etcd):
            yield other


def rival_units(etcd: FoundEtcd, candidates: Sequence[FoundEtcd]) -> Iterator[str]:
    """Name the units that fail beside a running etcd because it has their data. They get that data once it stops."""
    for other in candidates:
        if etcd.pid and other.is_wanted and not other.pid and other.data == etcd.data:
            yield other.runner.service


def _has_in_initial_cluster(etcd: FoundEtcd, other: FoundEtcd) -> bool:
    peer_url = other.flags.get("initial-advertise-peer-urls", "").partition(",")[0]
    return f"{other.flags['name']}={peer_url}" in etcd.flags.get("initial-cluster", "").split(",")


def _is_at(etcd: FoundEtcd, place: MemberPlace) -> bool:
    return etcd.is_run_by(place.run_by) or etcd.data == place.data_dir


def _has_moved(cluster: ClusterSpec, node: str, etcd: FoundEtcd) -> bool:
    """Whether an etcd is the member in a new place: it runs with the node's name and the cluster's port.

    The IDs cannot decide this, because every etcd with default settings has the same ones.
    """
    runs_as_node = bool(etcd.pid) and etcd.flags["name"] == node
    return runs_as_node and not etcd.has_own_network and _has_endpoint(cluster, etcd)


def _refuse_namesake(node: str, place: MemberPlace, candidates: Sequence[FoundEtcd]) -> None:
    """Refuse if a container runs an etcd with the stopped member's name. Tasks might back up or start its outdated data."""
    running = [etcd for etcd in candidates if etcd.pid]
    if any(_is_at(etcd, place) for etcd in running):
        return
    for etcd in running:
        if etcd.has_own_network and etcd.flags["name"] == node:
            raise Refused(
                f"{node}: the member in the inventory does not run, but one with its name runs in {etcd.runner}",
                f'if it has moved there, set `run_by: "{etcd.runner.key}"` under `attach.members` in the inventory. If '
                "that is another cluster, give this node another name there and under `nodes`",
            )


def _has_endpoint(cluster: ClusterSpec, etcd: FoundEtcd) -> bool:
    configured = urlsplit(cluster.attach.endpoint or "")
    if configured.port and etcd.has_own_network:
        return configured.port in etcd.published_ports or configured.hostname == etcd.container_address
    endpoint = endpoint_of(etcd)
    return endpoint is not None and endpoint.port == (configured.port or cluster.ports.client)


def _is_ambiguous(cluster: ClusterSpec, fitting: Sequence[FoundEtcd]) -> bool:
    """Whether several different etcd installations fit, and the first cannot simply be taken.

    The first is taken only if it is stopped, and is either a static pod or an etcd without a container whose data can be
    checked against the inventory's cluster ID.
    """
    if len({(etcd.pid, etcd.data, etcd.flags["name"]) for etcd in fitting}) < 2:
        return False
    first = fitting[0]
    if first.pid:
        return True
    is_confirmable = cluster.cluster_id is not None and first.mounts is None  # no mounts: no container
    return not (isinstance(first.runner, StaticPod) or is_confirmable)


def _ambiguity_refusal(cluster: ClusterSpec, node: str, fitting: Sequence[FoundEtcd]) -> Refused:
    listed = ", ".join(
        f"{etcd.runner.key or 'a process'} with {etcd.data if etcd.has_volume else 'no volume'}"
        for etcd in fitting
    )
    example = fitting[0].runner.key
    hint = f"choose one with --run-by or --data-dir: for example, add `--run-by {example}` to this command"
    if not example:
        hint = "choose one with --data-dir"
    elif cluster.cluster_id is not None:
        hint = (
            f'choose one in the inventory, as in `attach: {{members: {{{node}: {{run_by: "{example}"}}}}}}`'
        )
    return Refused(f"{node}: several etcd are here: {listed}", hint)
