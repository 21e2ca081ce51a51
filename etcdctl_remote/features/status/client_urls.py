"""A quick test for a healthy cluster: can a client on another host connect to each advertised URL?"""

from __future__ import annotations

from ...engine.session.session import Session
from ...observed.connectivity import client_check
from ...observed.connectivity.setup import Url, public, urls_in
from ...observed.state import ClusterState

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
