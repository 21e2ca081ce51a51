"""Find certificate files on a host that exist, but that etcd could not load at its next start. Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...pki.generation import Generation
from ...pki.profiles import Kind
from ..state import ClusterState
from .fitness import BUNDLES, bundle
from .on_node import NodeCertificates


def with_unusable(
    state: ClusterState, held: Generation | None, read: Mapping[str, NodeCertificates]
) -> ClusterState:
    """Add them to an observation. That has only the names of the files, to stay small for the gate."""
    hosts = {
        name: replace(host, next_start=replace(host.next_start, unusable=tuple(_unusable(held, read[name]))))
        for name, host in state.hosts.items()
        if name in read and host.installed and not host.missing
    }
    return replace(state, hosts={**state.hosts, **hosts})


def _unusable(held: Generation | None, seen: NodeCertificates) -> Iterator[str]:
    """A key stays on its host, so it can be judged only beside a certificate that the store has too."""
    kinds = (Kind.SERVER, Kind.PEER)
    for name in (*BUNDLES.values(), *(f"{kind.stem}.crt" for kind in kinds)):
        if (pem := seen.pem(name)) and not bundle(pem):
            yield f"{seen.place}/{name}"
    for kind in kinds:
        own = held.credentials.get((seen.node, kind)) if held else None
        key = seen.files.get(f"{kind.stem}.key")
        if not (own and key and key.sha256 and seen.pem(f"{kind.stem}.crt") == own.certificate_pem):
            continue
        if hashlib.sha256(own.key_pem.reveal).hexdigest() != key.sha256:
            yield f"{seen.place}/{kind.stem}.key"
