"""Compare an application's certificate files with those of the members."""

from __future__ import annotations

from pathlib import Path

from etcdctl_remote.pki import chain
from tests.simulation.deployment import Deployment


def mutual_trust(deployment: Deployment, folder: Path, name: str) -> tuple[bool, bool]:
    """Return whether an application trusts the members' certificate, and whether they trust the application's."""
    leaf = deployment.held.leaf(
        "n1", next(kind for _, kind in deployment.held.leaves if kind.value == "server")
    )
    trusts = chain.load((folder / "ca.crt").read_bytes())
    own = chain.load((folder / f"{name}.crt").read_bytes())
    accepted = chain.load(deployment.held.ca_bundle)
    return chain.upwards(leaf.certificate, trusts)[-1] in trusts, chain.upwards(own[0], accepted)[
        -1
    ] in accepted
