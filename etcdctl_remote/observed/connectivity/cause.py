"""One thing that keeps connections from working, and its fix."""

from __future__ import annotations

from dataclasses import dataclass

from ...values.codes import Coded
from ..basis import Basis
from .setup import Port

DEPLOY = "run `deploy`, which writes the settings and the CAs of the inventory"
ROTATE = "run `rotate-certs`"
DATA_DIR = "data-dir"
IDENTITY = "identity"
"""The topics of the causes that concern a member's data."""


@dataclass(frozen=True)
class ConnectionCause:
    """Causes with the same `topic` and `fix` on several nodes are said once."""

    node: str
    """The node on which something has to change."""
    topic: str
    """The setting, file or port that it is about."""
    symptom: Coded
    fix: str
    basis: Basis
    ours: str = ""
    """What helps instead of `fix` in a cluster that we manage; empty if it is the same."""
    restart: bool = False
    """Whether etcd notices the fix only at its next start."""
    side: Port = Port.PEER
    victims: frozenset[str] = frozenset()
    """The nodes whose ill health it explains."""
    shuts_out: bool = False
    """Whether the member listens for clients, and still none gets in."""
    tls: bool = False
    """Whether other certificates would help."""
    by_restart: bool = False
    """Whether a restart alone may help."""
