"""Find exposed CAs: members still trust them, but a person who was removed from the shared store has their key."""

from collections.abc import Iterable

from ...observed.host.change_record import Record
from ...pki import history
from ...pki.authority import Authority
from ...pki.generation import Generation
from .session import Session


def trusted_cas(generation: Generation) -> list[Authority]:
    """List the CAs that hosts trust if they have this set of certificates."""
    authorities = [*generation.authorities.distinct.values()]
    if generation.rotation:  # a CA replacement has old and new CAs
        authorities += generation.rotation.other.distinct.values()
    return [ca for ca in authorities if ca.root_pem in generation.ca_bundle + generation.peer_ca_bundle]


def hashes(authorities: Iterable[Authority]) -> tuple[str, ...]:
    """Return the hashes by which the hosts' record names these CAs."""
    return tuple(sorted({history.digest([ca.root_pem]) for ca in authorities}))


def trusts_exposed_ca(generation: Generation, record: Record) -> bool:
    """Whether members trust a CA that the hosts' record lists as exposed."""
    return not set(record.exposed).isdisjoint(hashes(trusted_cas(generation)))


def removed_recipient_has_access(session: Session) -> bool:
    """Whether members trust an exposed CA. False with an outdated store, which does not show the trusted CAs."""
    generation = session.certs.readable()
    record = session.records.last
    is_current = not session.access.outdated_parts
    return bool(generation and record and is_current and trusts_exposed_ca(generation, record))
