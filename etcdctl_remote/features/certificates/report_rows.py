"""Judge every certificate at every place: in the laptop's store, on a node's disk, and as served ("on the wire"). Pure.

Two clocks count: the node's, by which its member verifies others, and this computer's. `survey.generation` is the store.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import timedelta

from ...observed.certificates import leaf_checks
from ...observed.certificates.leaf_checks import BUNDLES, DEPLOY, ROTATE, ROTATE_CA, stored_cas
from ...observed.certificates.on_node import File, NodeCertificates
from ...observed.certificates.pem_files import parse_bundle
from ...observed.certificates.report_model import (
    APPLICATION,
    DISK,
    LAPTOP,
    WIRE,
    Flaw,
    Row,
    Survey,
    Validity,
    worst_first,
)
from ...observed.member.member_state import Served
from ...pki.clients.issued import Issued
from ...pki.inspect import Leaf, is_ca
from ...pki.profiles import Kind
from .intermediates import intermediates

_OPEN_TO_OTHERS = 0o007
_ASK_OWNER = "ask the owner of the CA for a new intermediate, then run `rotate-certs --force`"
"""The advice for an intermediate of an external CA."""


def judge(survey: Survey) -> tuple[Row, ...]:
    """Return a row for each certificate and place; the CAs first, then node by node."""
    rows = [*_laptop_authorities(survey)]
    for node in survey.cluster.nodes:
        rows += _node_authorities(survey, node.name)
    rows += [_ca_row(survey, row, *row.faults) for row in intermediates(survey)]
    for node in survey.cluster.nodes:
        for kind in Kind:
            rows += _leaf_rows(survey, node.name, kind)
    rows = _without_deploy_advice(survey, rows)
    for entry in survey.applications:
        row = _application_row(survey, entry)
        expired = row.left and row.left <= timedelta(0)
        is_obsolete = row.is_withdrawn and expired  # a revoked or retired one is listed only until it expires
        if not is_obsolete:
            rows.append(row)
    return tuple(rows)


def _without_deploy_advice(survey: Survey, rows: list[Row]) -> list[Row]:
    """Replace the advice to deploy if any node has newer files than the store, because a deploy would overwrite them."""
    if not any(fault.store_is_behind for row in rows for fault in row.faults):
        return rows
    newer_store_advice = leaf_checks.advise_newer_store(survey)

    def without_deploy(flaw: Flaw) -> Flaw:
        return replace(flaw, fix=newer_store_advice) if flaw.fix is DEPLOY else flaw

    return [replace(row, faults=tuple(map(without_deploy, row.faults))) for row in rows]


def _with_flaws(survey: Survey, row: Row, *groups: Iterable[Flaw]) -> Row:
    flaws = [flaw for group in groups for flaw in group]
    left = row.leaf.not_after - survey.now if row.leaf else None
    return replace(row, left=left, faults=worst_first(flaws))


# -- CAs -------------------------------------------------------------------------------------


def _laptop_authorities(survey: Survey) -> Iterator[Row]:
    for role in BUNDLES:
        for leaf in stored_cas(survey, role):
            yield _ca_row(survey, Row("-", role, LAPTOP, leaf))


def _node_authorities(survey: Survey, node: str) -> Iterator[Row]:
    """Yield a row for each CA that a node trusts, and for each CA of the store's bundles that it lacks."""
    on_node = survey.nodes.get(node)
    for role, name in BUNDLES.items():
        file = on_node.files.get(name) if on_node else None
        template = Row(node, role, DISK, file=file)
        if on_node is None or file is None:
            yield _with_flaws(survey, template, (_missing_file_flaw(survey, node, name),))
            continue
        cas = parse_bundle(file.pem)
        if not cas:
            unreadable = Flaw(Validity.UNREADABLE, f"{name} contains no certificate", DEPLOY)
            yield _with_flaws(survey, template, (unreadable,))
            continue
        for leaf in cas:
            yield _ca_row(survey, replace(template, leaf=leaf), *_trust_flaws(survey, on_node, role, leaf))
        yield from _missing_cas(survey, template, {leaf.fingerprint for leaf in cas})


def _missing_cas(survey: Survey, template: Row, fingerprints: set[str]) -> Iterator[Row]:
    for leaf in stored_cas(survey, template.role):
        if leaf.fingerprint not in fingerprints:
            problem = f"{BUNDLES[template.role]} lacks this CA, which is in the certificate store"
            missing = Flaw(Validity.MISSING, problem, DEPLOY)
            yield _with_flaws(survey, replace(template, leaf=leaf), (missing,))


def _ca_row(survey: Survey, row: Row, *other_flaws: Flaw) -> Row:
    """Complete the row of a CA with its flaws.

    Unless `survey.within` is set, a CA is expiring once both hold: it is in the last third of its lifetime, and it
    has less time left than a new leaf would get.
    """
    if row.leaf is None:
        return row
    window = survey.within or min(row.leaf.last_third, timedelta(days=survey.cluster.pki.leaf_days))
    ahead = survey.nodes[row.node].clock_ahead if row.node in survey.nodes else None
    # `renew_by` is set only for an external CA's intermediate.
    fix = _ASK_OWNER if row.renew_by else ROTATE_CA
    date_flaws = leaf_checks.date_flaws(survey, row.node, row.leaf, ahead=ahead, window=window, fix=fix)
    usage_flaws = []
    if not is_ca(row.leaf.certificate):
        usage_flaws.append(Flaw(Validity.WRONG_USAGES, "it is not a CA certificate", DEPLOY))
    signs = row.leaf.fingerprint == leaf_checks.signer_fingerprint(survey, row.role)
    return _with_flaws(survey, replace(row, signs=signs), date_flaws, other_flaws, usage_flaws)


def _trust_flaws(survey: Survey, on_node: NodeCertificates, role: str, leaf: Leaf) -> Iterator[Flaw]:
    """Compare a CA on a node with the store's bundle, and with what the running process may have read."""
    if survey.generation and leaf.fingerprint not in {ca.fingerprint for ca in stored_cas(survey, role)}:
        problem = "the certificate store does not trust this CA"
        advice = leaf_checks.advise_newer_store(survey)
        yield Flaw(Validity.DIFFERS_FROM_LAPTOP, problem, advice, store_is_behind=True)
    if on_node.running and on_node.stale:
        stale = "etcd has not restarted since its configuration changed, so it may still use other CAs"
        advice = "`plan` shows which members must restart, and `deploy` restarts them"
        yield Flaw(Validity.NOT_LOADED, stale, advice)


# -- leaves ----------------------------------------------------------------------------------


def _leaf_rows(survey: Survey, node: str, kind: Kind) -> Iterator[Row]:
    if survey.generation:
        yield _laptop_row(survey, node, kind)
    yield _disk_row(survey, node, kind)
    on_node = survey.nodes.get(node)
    serves_http = on_node and on_node.served(kind).plain
    if kind is not Kind.CLIENT and not serves_http:
        yield _wire_row(survey, node, kind)


def _laptop_row(survey: Survey, node: str, kind: Kind) -> Row:
    leaf = leaf_checks.stored_leaf(survey, node, kind)
    row = Row(node, kind.value, LAPTOP, leaf)
    if leaf is None:
        missing = Flaw(Validity.MISSING, "it was never issued", "`deploy` issues it")
        return _with_flaws(survey, row, (missing,))
    flaws = [*leaf_checks.leaf_flaws(survey, node, kind, leaf, ROTATE)]
    if leaf.key_matches is False:
        flaws.append(Flaw(Validity.WRONG_KEY, "its key belongs to another certificate", ROTATE))
    return _with_flaws(survey, row, flaws, _refusal_flaws(survey, node, kind))


def _refusal_flaws(survey: Survey, node: str, kind: Kind) -> Iterator[Flaw]:
    """Report if a member refuses the node's client or peer certificate when we present it.

    If its revocation list is missing, etcd closes the connection after the handshake, without an alert.
    """
    if node not in survey.nodes or kind is Kind.SERVER:
        return
    port = leaf_checks.port(survey, kind)
    served = survey.nodes[node].served(kind)
    if served.certificate and not served.accepted and (served.sent_tls_alert or served.closed):
        advice = f"`plan`; `logs --node {node}`" if served.closed else f"`logs --node {node}`"
        yield Flaw(Validity.REFUSED, f"{node} refuses it on port {port}: {served.error}", advice)


def _disk_row(survey: Survey, node: str, kind: Kind) -> Row:
    on_node = survey.nodes.get(node)
    name = f"{kind.stem}.crt"
    file = on_node.files.get(name) if on_node else None
    if on_node is None or file is None:
        return _with_flaws(survey, Row(node, kind.value, DISK), (_missing_file_flaw(survey, node, name),))
    key = on_node.files.get(f"{kind.stem}.key")
    row = Row(node, kind.value, DISK, file=key)  # the row shows the key's owner and mode
    certificates = parse_bundle(file.pem)
    if not certificates:
        fix = leaf_checks.remedy(survey, node, kind, leaf=None)
        return _with_flaws(survey, row, (Flaw(Validity.UNREADABLE, f"{name} contains no certificate", fix),))
    leaf = certificates[0]
    fix = leaf_checks.remedy(survey, node, kind, leaf)
    return _with_flaws(
        survey,
        replace(row, leaf=leaf),
        leaf_checks.leaf_flaws(survey, node, kind, leaf, fix, ahead=on_node.clock_ahead),
        _key_flaws(survey, node, kind, leaf, key),
        _compare_with_store(survey, node, kind, leaf),
    )


def _key_flaws(survey: Survey, node: str, kind: Kind, leaf: Leaf, key: File | None) -> Iterator[Flaw]:
    """Check the key on disk. We know only its digest, so we can compare it only if the store has the same leaf."""
    name = f"{kind.stem}.key"
    if key is None:
        fix = leaf_checks.remedy(survey, node, kind, leaf=None)
        yield Flaw(Validity.MISSING, f"{name} does not exist", fix)
        return
    stored = leaf_checks.stored_leaf(survey, node, kind)
    if survey.generation and stored and stored.fingerprint == leaf.fingerprint:
        secret = survey.generation.credential(node, kind).key_pem
        if hashlib.sha256(secret.reveal).hexdigest() != key.sha256:
            yield Flaw(Validity.WRONG_KEY, f"{name} is not the key of this certificate", DEPLOY)
    if key.mode & _OPEN_TO_OTHERS:
        problem = f"{name} has mode {key.mode:04o}, so any user on {node} could read it"
        advice = "`deploy`, then `rotate-certs --force` if the key may have been read"
        yield Flaw(Validity.OPEN_KEY, problem, advice)


def _compare_with_store(survey: Survey, node: str, kind: Kind, leaf: Leaf) -> Iterator[Flaw]:
    stored = leaf_checks.stored_leaf(survey, node, kind)
    if stored and stored.fingerprint != leaf.fingerprint:
        is_newer = leaf.not_before > stored.not_before
        advice = leaf_checks.advise_newer_store(survey) if is_newer else DEPLOY
        problem = f"the certificate store has a different one, which expires on {stored.not_after:%Y-%m-%d}"
        yield Flaw(Validity.DIFFERS_FROM_LAPTOP, problem, advice, store_is_behind=is_newer)


def _wire_row(survey: Survey, node: str, kind: Kind) -> Row:
    row = Row(node, kind.value, f"{WIRE}:{leaf_checks.port(survey, kind)}")
    on_node = survey.nodes.get(node)
    if on_node is None:
        return _with_flaws(survey, row, (_unreachable_flaw(survey, node),))
    served = on_node.served(kind)
    certificates = parse_bundle(served.certificate)
    if not certificates:
        return _with_flaws(survey, row, (_not_served_flaw(on_node, served, _disk_row(survey, node, kind)),))
    leaf = certificates[0]
    fix = leaf_checks.remedy(survey, node, kind, leaf)
    return _with_flaws(
        survey,
        replace(row, leaf=leaf),
        leaf_checks.leaf_flaws(survey, node, kind, leaf, fix, ahead=on_node.clock_ahead),
        _compare_with_disk(on_node, kind, leaf),
        _compare_with_store(survey, node, kind, leaf),
    )


def _compare_with_disk(on_node: NodeCertificates, kind: Kind, leaf: Leaf) -> Iterator[Flaw]:
    disk = parse_bundle(on_node.pem(f"{kind.stem}.crt"))
    if disk and disk[0].fingerprint != leaf.fingerprint:
        problem = f"etcd serves a different certificate than {on_node.place}/{kind.stem}.crt"
        yield Flaw(Validity.DIFFERS_FROM_DISK, problem, f"`plan`; `logs --node {on_node.node}`")


def _not_served_flaw(on_node: NodeCertificates, served: Served, disk: Row) -> Flaw:
    """Explain why no certificate was seen on a port. Advice about the files on disk takes priority."""
    if not on_node.running:
        if not on_node.files:
            return Flaw(Validity.NOT_SEEN, f"etcd is not installed on {on_node.node}", "`deploy`")
        return Flaw(Validity.NOT_SEEN, "etcd is not running", f"`logs --node {on_node.node}`, then `start`")
    error = served.error or "etcd sent no certificate"
    fix = disk.faults[0].fix if disk.faults else f"`logs --node {on_node.node}`"
    return Flaw(Validity.NOT_SEEN, error, fix)


def _missing_file_flaw(survey: Survey, node: str, name: str) -> Flaw:
    """Say why a file was not seen: the host is unreachable, etcd is not installed, or just this file is missing."""
    on_node = survey.nodes.get(node)
    if on_node is None:
        return _unreachable_flaw(survey, node)
    if not on_node.files and not on_node.running:
        return Flaw(Validity.MISSING, f"etcd is not installed on {node}", "`deploy`")
    return Flaw(Validity.MISSING, f"{name} does not exist", DEPLOY if survey.generation else "`deploy`")


def _unreachable_flaw(survey: Survey, node: str) -> Flaw:
    advice = survey.hints.get(node) or f"make {node} reachable"
    return Flaw(Validity.NOT_SEEN, survey.unreachable.get(node, "not observed"), advice)


# -- applications ----------------------------------------------------------------------------


def _application_row(survey: Survey, entry: Issued) -> Row:
    """Judge a certificate that was issued to an application; only the laptop's copy is known."""
    leaf = entry.leaf
    row = Row(entry.name, APPLICATION, LAPTOP, leaf, renew_by=entry.reissue_command())
    if survey.generation and leaf.serial in survey.generation.revocations.serials:
        return _with_flaws(survey, row, (Flaw(Validity.REVOKED, f"issued by {leaf.issuer}", fix=""),))
    fix = f"`{entry.reissue_command()}`"
    if survey.generation and not leaf.trusted_by(survey.generation.ca_bundle):
        return _with_flaws(survey, row, (Flaw(Validity.RETIRED, f"{leaf.issuer} was replaced", fix),))
    window = survey.within or leaf.last_third
    date_flaws = leaf_checks.date_flaws(survey, entry.name, leaf, ahead=None, window=window, fix=fix)
    return _with_flaws(survey, row, date_flaws)
