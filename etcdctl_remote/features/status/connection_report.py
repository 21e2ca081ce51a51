"""The input and the result of the connection test in `status`."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from ...observed.diagnosis.finding import StatusFinding
from .client_urls import WorkingUrls


@dataclass(frozen=True)
class ConnectionFaults:
    """The result of the test: its advice, and what that means for the rest of the report."""

    findings: tuple[StatusFinding, ...] = ()
    """The causes, the tests that found no cause, and the warnings about clients."""
    explained: frozenset[str] = frozenset()
    """The unhealthy nodes that need no other advice."""
    wrong_certificates: tuple[str, ...] = ()
    """The nodes whose certificates are not those of our store."""
    unusable: tuple[str, ...] = ()
    """The nodes that clients cannot use, even if their members answer our own requests."""
    blamed_topics: frozenset[tuple[str, str]] = frozenset()
    """Pairs of a node and the setting, file or port on it that the test has found to be wrong."""
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The outcome of a connection between peers, by source and target node; empty if all get through."""


@dataclass(frozen=True)
class PriorFindings:
    """What `status` has found before the connection test."""

    working_urls: WorkingUrls  # the result of one connection to each client URL
    explained_nodes: Collection[str] = ()
    """The nodes with a known cause, or in the middle of a change."""
    expired: Collection[str] = ()
    """The nodes for which `status` already advises renewing a certificate."""
    readdressed: Collection[str] = ()
    """The nodes for which `status` already advises correcting a former address."""
    revision_fell: bool = False  # whether the revision is lower than this computer has seen before
    restoring: bool = False
    """Whether a restore is unfinished. The members then have different data on purpose."""
