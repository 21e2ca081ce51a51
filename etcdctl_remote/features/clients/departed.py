"""Find the clients that have left the inventory or lost a host, and whose former certificates still work."""

from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime

from ...desired.inventory.model import ClientSpec, ClusterSpec
from ...engine.session.session import Session
from ...errors import UsageError
from ...pki import reading
from ...pki.clients import client_certificates
from ...pki.clients.issued import Issued, read_register
from ...pki.generation import Generation
from ...values.finding import Finding

Selection = Callable[[ClusterSpec, Generation, Sequence[Issued], datetime], list[Issued]]


def departed_certificates(session: Session) -> list[Issued]:
    return _from_register(session, client_certificates.departed)


def exposed_certificates(session: Session) -> list[Issued]:
    return _from_register(session, client_certificates.exposed) if session.cluster.clients else []


def _from_register(session: Session, select: Selection) -> list[Issued]:
    """A damaged register is ignored here: `certs` reports it."""
    try:
        generation = session.certs.load()
        register = read_register(reading.root_of(session.cluster))
    except UsageError:
        return []
    if generation is None:
        return []
    return select(session.cluster, generation, register, datetime.now(UTC))


def leaving_clients(session: Session) -> tuple[ClientSpec, ...]:
    """Return the clients with `remove: true` whose certificates still work. The others are ignored."""
    names = {entry.name for entry in departed_certificates(session)}
    return tuple(client for client in session.cluster.retired_clients if client.name in names)


def departed_notes(session: Session) -> tuple[Finding, ...]:
    return (*client_certificates.departure_notes(departed_certificates(session)), *exposed_notes(session))


def exposed_notes(session: Session) -> Iterator[Finding]:
    if (exposed := exposed_certificates(session)) and (generation := session.certs.load()):
        yield from client_certificates.exposure_notes(exposed, generation)
