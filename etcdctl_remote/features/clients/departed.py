"""Find the clients that have left the inventory, and whose certificates still work."""

from datetime import UTC, datetime

from ...desired.inventory.model import ClientSpec
from ...engine.session.session import Session
from ...errors import UsageError
from ...pki import reading
from ...pki.clients import client_certificates
from ...pki.clients.issued import Issued, read_register
from ...values.finding import Finding


def departed_certificates(session: Session) -> list[Issued]:
    """A damaged register is ignored here: `certs` reports it."""
    try:
        generation = session.certs.load()
        register = read_register(reading.root_of(session.cluster))
    except UsageError:
        return []
    if generation is None:
        return []
    return client_certificates.departed(session.cluster, generation, register, datetime.now(UTC))


def leaving_clients(session: Session) -> tuple[ClientSpec, ...]:
    """Return the clients with `remove: true` whose certificates still work. The others are ignored."""
    names = {entry.name for entry in departed_certificates(session)}
    return tuple(client for client in session.cluster.retired_clients if client.name in names)


def departed_notes(session: Session) -> tuple[Finding, ...]:
    return tuple(client_certificates.departure_notes(departed_certificates(session)))
