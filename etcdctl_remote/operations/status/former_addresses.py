"""What `status` and `health` say of a host's former address, in a cluster that we do not manage."""

from __future__ import annotations

from collections.abc import Mapping

from ...observed.addresses import AddressFault
from ...observed.certificates.on_node import NodeCertificates
from ...observed.state import ClusterState
from ..session import Session


def address_faults(
    session: Session, state: ClusterState, certificates: Mapping[str, NodeCertificates]
) -> list[AddressFault]:
    """List none during an unfinished restore: the hosts may have different data, and the advice starts members."""
    from ..attach.restore.record import read_restores  # noqa: PLC0415 (slow to load)

    faults = session.observer.address_faults(state, certificates)
    return [] if faults and read_restores(session).unfinished else faults
