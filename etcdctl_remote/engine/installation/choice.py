"""Choose the implementation of `Installation` for a session."""

from ..session.session import Session
from .interface import Installation
from .ours import OurInstallation


def installation_of(session: Session) -> Installation:
    """Return our own installation, or the other tool's that the login has put into the session."""
    if session.cluster.managed:
        return OurInstallation(session)
    installation = session.make_installation(session)
    if not isinstance(installation, Installation):
        raise TypeError("the session of an attached cluster has no installation")
    return installation
