"""Choose the implementation of `Installation` for a session."""

from __future__ import annotations

from ..session.session import Session
from .interface import Installation
from .ours import OurInstallation


def installation_of(session: Session) -> Installation:
    if session.cluster.managed:
        return OurInstallation(session)
    from .attached.installation import AttachedInstallation  # noqa: PLC0415 (slow to load)

    return AttachedInstallation(session)
