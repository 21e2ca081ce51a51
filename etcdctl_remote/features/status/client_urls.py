"""Quick tests for `status` and `health`: does each advertised URL work, and has each host kept its address?"""

from collections.abc import Mapping

from ...engine.session.session import Session
from ...observed.certificates.on_node import NodeCertificates
from ...observed.connectivity import client_check
from ...observed.connectivity.setup import Url, public, urls_in
from ...observed.state import ClusterState
from ...values.finding import Finding

WorkingUrls = set[tuple[str, Url]]
"""Pairs of a node and a URL to which a client can connect."""


def try_client_urls(session: Session) -> WorkingUrls:
    """Try each URL once. This needs no observation, so it can run in parallel with one."""
    observer = session.observer
    setups = {name: setup for name in session.fleet.hosts if (setup := observer.member_setup(name))}
    return client_check.working_urls(session.fleet, setups)


def doubts_client_urls(state: ClusterState, working: WorkingUrls) -> bool:
    """Whether a member that serves advertises a URL that is not known to work.

    A member with `listed_as` is skipped. Another node has run a copy of its data, and has overwritten its listed URLs.
    """
    return any(
        (node, url) not in working
        for member in state.members
        if (node := state.node_of(member)) in state.serving and not member.listed_as
        for url in public(urls_in(*member.client_urls))  # without the loopback, unless there is no other
    )


def address_faults(
    session: Session, state: ClusterState, certificates: Mapping[str, NodeCertificates]
) -> list[Finding]:
    """List where an attached cluster still uses former addresses, except during an unfinished restore.

    During a restore the hosts may have different data, and the advice would start members.
    """
    from ..attach.installation.record import read_restores  # noqa: PLC0415 (slow to load)

    if session.cluster.cluster_id is None:
        return []  # the members have never had a cluster, and so no former address
    faults = session.observer.address_faults(state, certificates)
    return [] if faults and read_restores(session).unfinished else faults  # read the record only if needed
