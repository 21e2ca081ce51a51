"""Find where an attached cluster still uses an address that its host no longer has, for `status` and `health`."""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.session.session import Session
from ...observed.certificates.on_node import NodeCertificates
from ...observed.host.addresses import AddressFault
from ...observed.state import ClusterState


def address_faults(
    session: Session, state: ClusterState, certificates: Mapping[str, NodeCertificates]
) -> list[AddressFault]:
    """List the uses of former addresses, except during an unfinished restore.

    During a restore the hosts may have different data, and the advice would start members.
    """
    from ..attach.installation.record import read_restores  # noqa: PLC0415 (slow to load)

    if session.cluster.cluster_id is None:
        return []  # the members have never had a cluster, and so no former address
    faults = session.observer.address_faults(state, certificates)
    return [] if faults and read_restores(session).unfinished else faults  # read the record only if needed
