"""What `status` says about access that should have ended."""

from __future__ import annotations

from collections.abc import Iterator

from ...engine.rollout.switch_certificates import started_before_revocation
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...values.codes import Coded


def unfinished_revocation(generation: Generation, state: ClusterState) -> Iterator[Coded]:
    if names := ", ".join(started_before_revocation(generation, state)):
        yield Coded(
            "revocation-unfinished",
            f"{names}: not restarted for the last revocation, so a revoked certificate may still be connected: "
            "run `deploy`",
        )
