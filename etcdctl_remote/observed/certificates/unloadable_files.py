"""Find certificate files on a host that exist, but that etcd could not load at its next start. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...pki.generation import Generation
from ...pki.profiles import Kind
from ..state import ClusterState
from .leaf_checks import BUNDLES, has_wrong_key
from .on_node import NodeCertificates
from .pem_files import parse_bundle


def with_unusable(
    state: ClusterState, generation: Generation | None, on_disk: Mapping[str, NodeCertificates]
) -> ClusterState:
    """Return the observation with each host's `garbled_files` filled in. `generation` is the certificate store.

    The observation itself does not read these files, so that it stays small enough for the safety check.
    """
    hosts = dict(state.hosts)
    for name, host in state.hosts.items():
        if name in on_disk and host.installed and not host.missing_files:  # those are reported already
            next_start = replace(host.next_start, garbled_files=tuple(_unusable(generation, on_disk[name])))
            hosts[name] = replace(host, next_start=next_start)
    return replace(state, hosts=hosts)


def _unusable(generation: Generation | None, on_node: NodeCertificates) -> Iterator[str]:
    """Yield the paths of a node's files that etcd could not load."""
    kinds = (Kind.SERVER, Kind.PEER)
    for name in (*BUNDLES.values(), *(f"{kind.stem}.crt" for kind in kinds)):
        if (pem := on_node.pem(name)) and not parse_bundle(pem):
            yield f"{on_node.place}/{name}"
    for kind in kinds:
        if has_wrong_key(generation, on_node, kind):
            yield f"{on_node.place}/{kind.stem}.key"
