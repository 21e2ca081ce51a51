"""Choose the cluster's member among the etcd installations of one host. Pure."""

from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from ....desired.inventory.model import ClusterSpec, MemberPlace
from ....engine.installation.discovery.found import FoundEtcd
from ....errors import Refused
from ....remote.runners import StaticPod
from ....values.codes import Coded
from .listeners import endpoint_of


class SeveralEtcd(Refused):
    """A host has several etcd, and nothing says which is the member."""

    candidates: Sequence[FoundEtcd] = ()


def choose(cluster: ClusterSpec, node: str, candidates: Sequence[FoundEtcd]) -> FoundEtcd | None:
    """Narrow the candidates by the inventory, then by port, and only then to running ones: the member may be down."""
    if place := cluster.attach.members.get(node):
        _refuse_namesake(node, place, candidates)
        candidates = _narrow_by_place(cluster, node, place, candidates)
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
    port_is_default = not (place or cluster.cluster_id or cluster.attach.endpoint)  # in a plain `attach`
    if fitting and port_is_default and (others := _other_clusters(fitting[0], candidates)):
        raise _ambiguity_refusal(cluster, node, [fitting[0], *others])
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


def _other_clusters(etcd: FoundEtcd, candidates: Sequence[FoundEtcd]) -> list[FoundEtcd]:
    """Find the members of other clusters, also stopped ones. An etcd with the same port is a leftover: only one can run."""
    fellows = list(fellow_members(etcd, candidates))
    return [
        other
        for other in candidates
        if other not in fellows and other.data != etcd.data and _port_of(other) != _port_of(etcd)
    ]


def _port_of(etcd: FoundEtcd) -> int | None:
    endpoint = endpoint_of(etcd)
    return endpoint.port if endpoint else None


def _has_in_initial_cluster(etcd: FoundEtcd, other: FoundEtcd) -> bool:
    peer_url = other.flags.get("initial-advertise-peer-urls", "").partition(",")[0]
    return f"{other.flags['name']}={peer_url}" in etcd.flags.get("initial-cluster", "").split(",")


def _narrow_by_place(
    cluster: ClusterSpec, node: str, place: MemberPlace, candidates: Sequence[FoundEtcd]
) -> list[FoundEtcd]:
    """Keep what is at the place, or has moved from there. In `attach`, our default port must not outweigh --run-by."""
    named = [etcd for etcd in candidates if _is_at(etcd, place)]
    if cluster.cluster_id is None and named and not any(_has_endpoint(cluster, etcd) for etcd in named):
        return named
    return [etcd for etcd in candidates if _is_at(etcd, place) or _has_moved(cluster, node, etcd)]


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
    return _port_of(etcd) == (configured.port or cluster.ports.client)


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


def _ambiguity_refusal(cluster: ClusterSpec, node: str, fitting: Sequence[FoundEtcd]) -> SeveralEtcd:
    listed = ", ".join(
        f"{etcd.runner.key or 'a process'} with {etcd.data if etcd.has_volume else 'no volume'}"
        for etcd in fitting
    )
    example = fitting[0].runner.key
    place = f'run_by: "{example}"' if example else f'data_dir: "{fitting[0].data}"'
    hint = f"choose one in the inventory, as in `attach: {{members: {{{node}: {{{place}}}}}}}`"
    refusal = SeveralEtcd(Coded("several-etcd", f"{node}: several etcd are here: {listed}"), hint)
    refusal.candidates = fitting
    return refusal
