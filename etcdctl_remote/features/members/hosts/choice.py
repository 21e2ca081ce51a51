"""Choose the implementation of `MemberHosts` that belongs to an installation."""

from __future__ import annotations

from ....engine.installation.choice import installation_of
from ....engine.session.session import Session
from ....observed.state import ClusterState
from ...attach.installation.installation import AttachedInstallation
from . import attached, ours
from .interface import MemberHosts


def observe_hosts(session: Session, old: str, new: str) -> tuple[MemberHosts, ClusterState]:
    """Observe the hosts for a replacement of the member `old` by a new member on the node `new`."""
    installation = installation_of(session)
    if isinstance(installation, AttachedInstallation):
        return attached.observe(installation, old, new)
    return ours.observe(session, old, new)
