"""The cause of failing connections, and its fix."""

from __future__ import annotations

from dataclasses import dataclass

from ...values.codes import Coded
from ..basis import Basis
from .setup import Port

DEPLOY = "run `deploy`, which writes the settings and the CAs of the inventory"
ROTATE = "run `rotate-certs`"
DATA_DIR = "data-dir"
IDENTITY = "identity"
MEMBER_LIST = "member list"
DATA_TOPICS = (DATA_DIR, IDENTITY, MEMBER_LIST)
"""The topics of the causes that concern a member's data. During an unfinished restore, these causes mislead."""


@dataclass(frozen=True)
class ConnectionCause:
    """One cause on one node. If several nodes have the same `topic` and `fix`, it is reported once."""

    node: str
    """The node on which something has to change."""
    topic: str
    """The setting, file or port that it is about."""
    symptom: Coded
    fix: str
    basis: Basis
    fix_if_managed: str = ""
    """It replaces `fix` on a cluster that we manage, unless it is empty."""
    needs_restart: bool = False
    """Whether etcd notices the fix only at its next start."""
    side: Port = Port.PEER  # the port that it affects
    victims: frozenset[str] = frozenset()
    """The nodes that are unhealthy because of it."""
    blocks_clients: bool = False
    """Whether no client can connect, although the member listens for clients."""
    about_certificates: bool = False
    """Whether other certificates would help."""
    restart_may_help: bool = False  # whether `node` only has to load its changed files
