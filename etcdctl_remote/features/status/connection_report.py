"""What the test of the connections starts from, and what it gives to `status`."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from ...values.finding import Finding
from .client_urls import WorkingUrls


@dataclass(frozen=True)
class ConnectionScope:
    """What the test of the connections starts from."""

    working_urls: WorkingUrls  # the result of one connection to each client URL
    left_out: Collection[str] = ()
    """The nodes that need no test, such as those in the middle of a change."""
    revision_fell: bool = False  # whether the revision is lower than this computer has seen before
    restoring: bool = False
    """Whether a restore is unfinished. The members then have different data on purpose."""


@dataclass(frozen=True)
class ConnectionFaults:
    findings: Sequence[Finding] = ()
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The outcome of a connection between peers, by source and target node; empty if all get through."""
