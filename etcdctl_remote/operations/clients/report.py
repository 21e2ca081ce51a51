"""The rows of `certs` for what is on each client's disk."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ...desired.client_files import CA, CERTIFICATE, KEY
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClientSpec
from ...observed.certificates import fitness
from ...observed.certificates.verdicts import APPLICATION, DISK, Flaw, Row, Survey, Validity, worst_first
from ...observed.clients.delivered import Delivered
from ...pki.clients.issued import Issued
from ...pki.inspect import Leaf
from ..session.session import Session
from .state import directories, places_of

RENEW = "`rotate-certs`"


def rows(session: Session, survey: Survey) -> Iterator[Row]:
    """Judge the certificate at every place of every client."""
    found, problems = directories(session)
    kept = {one.name: one for one in survey.applications if one.declared and not one.carried_over}
    for client in survey.cluster.clients:
        for place in places_of(client):
            row = Row(client.name, APPLICATION, f"{DISK}@{place.host}", renew_by="rotate-certs")
            if place in problems:
                yield replace(row, faults=(Flaw(Validity.NOT_SEEN, problems[place], ""),))
            elif leaves := fitness.bundle(found[place].texts.get(CERTIFICATE)):
                flaws = _flaws(survey, client, found[place], leaves[0], kept.get(client.name))
                yield replace(
                    row, leaf=leaves[0], left=leaves[0].not_after - survey.now, faults=worst_first(flaws)
                )
            else:
                yield replace(
                    row, faults=(Flaw(Validity.MISSING, f"{client.to} has no certificate", "`deploy`"),)
                )


def _flaws(
    survey: Survey, client: ClientSpec, has: Delivered, leaf: Leaf, kept: Issued | None
) -> Iterator[Flaw]:
    held = survey.held
    key = has.files.get(KEY)
    yield from fitness.dates(survey, client.name, leaf, None, survey.within or leaf.last_third, RENEW)
    if held and (leaf.serial in held.revocations.serials or not leaf.trusted_by(held.ca_bundle)):
        yield Flaw(Validity.REFUSED, "it is revoked, or its CA was replaced", RENEW)
    elif kept and leaf.fingerprint != kept.leaf.fingerprint:
        yield Flaw(Validity.DIFFERS_FROM_LAPTOP, "the certificate store has another certificate", RENEW)
    elif kept and kept.key_pem and (key is None or key.sha256 != FileSpec("", kept.key_pem).sha256):
        yield Flaw(
            Validity.WRONG_KEY, f"{KEY} is not the one that was issued" if key else f"{KEY} is missing", RENEW
        )
    if held and has.texts[CA] != held.ca_bundle:
        seen = "has other CAs than the certificate store" if has.texts[CA] else "is missing or empty"
        yield Flaw(Validity.DIFFERS_FROM_LAPTOP, f"{CA} {seen}", RENEW)
    if key and key.mode & 0o007:
        yield Flaw(
            Validity.OPEN_KEY,
            f"every user can read {KEY}",
            f"`certs.revoke --name {client.name}`, then {RENEW}",
        )
    if (client.reload or client.ready) and has.loaded != has.current:
        yield Flaw(Validity.NOT_LOADED, "the client has not been reloaded since it got these files", RENEW)
