"""The rows of `certs` for the clients: one for each *place* (a client on one host), with the flaws of its files."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClientSpec
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...observed.certificates.leaf_checks import ROTATE, date_flaws
from ...observed.certificates.pem_files import parse_bundle
from ...observed.certificates.report_model import APPLICATION, DISK, LAPTOP, Row, Survey, Validity
from ...pki.clients.issued import Issued
from ...pki.inspect import Leaf
from ...pki.reasons import is_due
from ...values.finding import Finding
from ...values.fix import by_hand, run
from .delivered import Delivered
from .deployed import read_deployed
from .files import CA, CERTIFICATE, KEY
from .state import Place, observe_directories, places_of


def rows(session: Session, survey: Survey) -> Iterator[Row]:
    """Judge the certificate of every deployed client, on each of its hosts. Before the first deploy, all are missing."""
    revoked = survey.generation.revocations.serials if survey.generation else ()
    stored = {  # each client's newest certificate in the store
        entry.name: entry
        for entry in survey.applications
        if entry.from_inventory and not entry.carried_over and entry.leaf.serial not in revoked
    }
    deployed = read_deployed(session, stored)
    delivered, problems = observe_directories(replace(session, cluster=deployed.cluster))
    yield from _unlisted_rows(survey, deployed.unlisted)
    for client in deployed.cluster.clients:
        if client.may_miss_renewal and client.name in stored:
            yield from _former_row(survey, stored[client.name])
        for place in places_of(client):
            row = Row(client.name, APPLICATION, f"{DISK}@{place.host}", renew_by=ROTATE)
            if (
                session.records.last
                and client.name not in deployed.known
                and not _has_files(delivered, place)
            ):
                continue
            if place in problems:
                yield survey.judged(row, Finding(Validity.NOT_SEEN, problems[place].problem))
            elif leaves := parse_bundle(delivered[place].texts.get(CERTIFICATE)):
                leaf = leaves[0]
                flaws = _flaws(survey, client, delivered[place], leaf, stored.get(client.name))
                yield survey.judged(replace(row, leaf=leaf), *flaws)
            else:
                missing = Finding(Validity.MISSING, f"{client.to} has no certificate", run("deploy"))
                yield survey.judged(row, missing)


def _has_files(delivered: Mapping[Place, Delivered], place: Place) -> bool:
    return place in delivered and bool(delivered[place].current)


def _accepted_leaves(survey: Survey, client: str) -> list[Leaf]:
    given = (entry for entry in survey.register if entry.from_inventory and entry.name == client)
    return [
        entry.leaf for entry in given if survey.generation and entry.accepted(survey.generation, survey.now)
    ]


def _former_row(survey: Survey, newest: Issued) -> Iterator[Row]:
    """Of a client's earlier certificates, list the one that ends first."""
    if earlier := [
        leaf for leaf in _accepted_leaves(survey, newest.name) if leaf.serial != newest.leaf.serial
    ]:
        row = Row(newest.name, APPLICATION, LAPTOP, min(earlier, key=lambda leaf: leaf.not_after))
        yield survey.judged(row, Finding(Validity.FORMER, "the application may still use it"))


def _unlisted_rows(survey: Survey, places: Iterable[Place]) -> Iterator[Row]:
    """Report a deployed place that the inventory lacks, once a certificate that it may have is due."""
    generation = survey.generation
    if generation is None:
        return
    for place in places:
        leaves = _accepted_leaves(survey, place.client)
        ca_end = generation.authorities.client.not_after
        if ends := [leaf.not_after for leaf in leaves if is_due(leaf, ca_end, survey.now)]:
            problem = (
                f"{place} is deployed, but not in this inventory, so nothing here renews its certificate, "
                f"which may end on {min(ends):%Y-%m-%d}"
            )
            fix = by_hand(FETCH).or_else(run("deploy").remark("to end its access"))
            row = Row(place.client, APPLICATION, f"{DISK}@{place.host}")
            yield survey.judged(row, Finding(Validity.NOT_SEEN, problem, fix))


def _flaws(
    survey: Survey, client: ClientSpec, delivered: Delivered, leaf: Leaf, stored: Issued | None
) -> Iterator[Finding]:
    generation = survey.generation
    key = delivered.files.get(KEY)
    yield from date_flaws(survey, client.name, leaf, ROTATE)
    is_revoked = generation and leaf.serial in generation.revocations.serials
    is_untrusted = generation and not leaf.trusted_by(generation.ca_bundle)
    if is_revoked:
        fix = by_hand("delete it from `clients`").or_else(run("deploy").remark("to let it in again"))
        yield Finding(Validity.REFUSED, "it is revoked", fix)
    elif is_untrusted:
        yield Finding(Validity.REFUSED, "its CA was replaced", ROTATE)
    elif stored and leaf.fingerprint != stored.leaf.fingerprint:
        yield Finding(Validity.DIFFERS_FROM_LAPTOP, "the certificate store has another certificate", ROTATE)
    elif stored and stored.key_pem and (key is None or key.sha256 != FileSpec("", stored.key_pem).sha256):
        problem = f"{KEY} is not the one that was issued" if key else f"{KEY} is missing"
        yield Finding(Validity.WRONG_KEY, problem, ROTATE if key else run("deploy"))
    if generation and delivered.texts[CA] != generation.ca_bundle:
        problem = "has other CAs than the certificate store" if delivered.texts[CA] else "is missing or empty"
        yield Finding(Validity.DIFFERS_FROM_LAPTOP, f"{CA} {problem}", ROTATE)
    if key and key.mode & 0o007:  # any permission for other users
        fix = run("certs.revoke", name=client.name).then(run("deploy"))
        yield Finding(Validity.OPEN_KEY, f"every user can read {KEY}", fix)
    # `loaded` and `current` name the set of files that the client last reloaded, and the set that is installed.
    if (client.reload or client.ready) and delivered.loaded != delivered.current:
        yield Finding(
            Validity.NOT_LOADED, "the client has not been reloaded since it got these files", ROTATE
        )
