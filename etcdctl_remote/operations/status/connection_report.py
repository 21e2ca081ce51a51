"""The input and the result of the connection test in `status`."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from ...engine.session.client_urls import WorkingUrls
from ...observed.diagnosis.finding import StatusFinding


@dataclass(frozen=True)
class ConnectionFaults:
    """The advice, and what it means for the rest of the report."""

    findings: tuple[StatusFinding, ...] = ()
    """The causes, the tests that found no cause, and the warnings about clients."""
    explained: frozenset[str] = frozenset()
    """The unhealthy nodes that need no other advice."""
    wrong_certificates: tuple[str, ...] = ()
    """The nodes whose certificates are not those of our store."""
    unusable: tuple[str, ...] = ()
    """The nodes that clients cannot use, even if their members answer our own requests."""
    blamed_topics: frozenset[tuple[str, str]] = frozenset()
    """The nodes and topics, such as the path of a file, that the test has blamed."""
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The outcome of a connection between peers, by source and target node; empty if all get through."""


@dataclass(frozen=True)
class PriorFindings:
    """What `status` has found before the connection test."""

    working_urls: WorkingUrls
    explained_nodes: Collection[str] = ()
    """The nodes with a known cause, or in the middle of a change."""
    expired: Collection[str] = ()
    """The nodes for which `status` already advises renewing a certificate."""
    readdressed: Collection[str] = ()
    """The nodes for which `status` already advises correcting a former address."""
    revision_fell: bool = False
    restoring: bool = False
    """Whether a restore is unfinished. The members then have different data on purpose."""
