"""What `status` says about access that should have ended."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from ...engine.rollout.switch_certificates import started_before_revocation
from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...pki import left_behind, reading
from ...pki.generation import Generation
from ...values.finding import Finding
from ...values.fix import run
from ..clients.departed import departed_notes


def unfinished_revocation(generation: Generation, state: ClusterState) -> Iterator[Finding]:
    if names := ", ".join(started_before_revocation(generation, state)):
        problem = (
            f"{names}: not restarted for the last revocation, so a revoked certificate may still be connected"
        )
        yield Finding("revocation-unfinished", problem, run("deploy"))


def working_keys(session: Session, generation: Generation) -> Iterator[Finding]:
    """Name the deleted clients and the uncleaned hosts of removed nodes, until their certificates are revoked or expire."""
    entries = left_behind.read_valid(reading.root_of(session.cluster), generation, datetime.now(UTC))
    working = [entry for entry in entries if entry.leaf.serial not in generation.revocations.serials]
    by_expiry = sorted(working, key=lambda entry: entry.leaf.not_after)
    yield from departed_notes(session)
    for node, expiry in {entry.node: entry.leaf.not_after for entry in by_expiry}.items():
        problem = (
            f"the removed node {node} was not cleaned, and the keys on its host work until {expiry:%Y-%m-%d}"
        )
        yield Finding("keys-still-work", problem, run("certs.revoke", name=node))
