"""Judge every certificate at every place: in the laptop's store, on a node's disk, and as served ("on the wire"). Pure.

Two clocks count: the node's, by which its member verifies others, and this computer's. `survey.generation` is the store.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta

from ...observed.certificates import leaf_checks
from ...observed.certificates.leaf_checks import BUNDLES, DEPLOY, ROTATE, ROTATE_CA, stored_cas
from ...observed.certificates.on_node import File, NodeCertificates
from ...observed.certificates.pem_files import parse_bundle
from ...observed.certificates.report_model import APPLICATION, DISK, LAPTOP, WIRE, Row, Survey, Validity
from ...observed.member.member_state import Served
from ...pki.clients.issued import Issued
from ...pki.inspect import Leaf, is_ca
from ...pki.profiles import Kind
from ...values.finding import Finding
from ...values.fix import Fix, by_hand, run, run_call, see
from .intermediates import intermediates

LISTED_AFTER_END = timedelta(days=7)
_OPEN_TO_OTHERS = 0o007


def judge(survey: Survey) -> tuple[Row, ...]:
    """Return a row for each certificate and place; the CAs first, then node by node."""
    rows = [
        _ca_row(survey, Row("-", role, LAPTOP, ca)) for role in BUNDLES for ca in stored_cas(survey, role)
    ]
    for node in survey.cluster.nodes:
        for role in BUNDLES:
            rows += _node_authorities(survey, node.name, role)
    rows += [_ca_row(survey, row, *row.faults) for row in intermediates(survey)]
    for node in survey.cluster.nodes:
        for kind in Kind:
            rows += _leaf_rows(survey, node.name, kind)
    rows = _without_deploy_advice(survey, rows)
    applications = (_application_row(survey, entry) for entry in survey.applications)
    return (*rows, *(row for row in applications if not _is_obsolete(survey, row)))


def _is_obsolete(survey: Survey, row: Row) -> bool:
    """Whether an application's certificate is no longer listed. One that nobody renews would be a fault for ever."""
    if row.left is None or row.left > timedelta(0):
        return False
    is_client = any(client.name == row.node for client in survey.cluster.clients)
    return row.is_withdrawn or (not is_client and -row.left > LISTED_AFTER_END)


def _without_deploy_advice(survey: Survey, rows: list[Row]) -> list[Row]:
    """Replace the advice to deploy if any node has newer files than the store, because a deploy would overwrite them."""
    get_newer_store = leaf_checks.advise_newer_store(survey)
    if not any(fault.fix == get_newer_store for row in rows for fault in row.faults):
        return rows

    def without_deploy(fault: Finding) -> Finding:
        return replace(fault, fix=get_newer_store) if fault.fix is DEPLOY else fault

    return [replace(row, faults=tuple(map(without_deploy, row.faults))) for row in rows]


# -- CAs -------------------------------------------------------------------------------------


def _node_authorities(survey: Survey, node: str, role: str) -> Iterator[Row]:
    """Yield a row for each CA that a node trusts in this role, and for each CA of the store's bundle that it lacks."""
    name = BUNDLES[role]
    on_node = survey.nodes.get(node)
    row = Row(node, role, DISK, file=on_node.files.get(name) if on_node else None)
    cas = parse_bundle(row.file.pem if row.file else None)
    if not (on_node and cas):
        yield survey.judged(row, _unread_file_flaw(survey, node, name, DEPLOY))
        return
    for leaf in cas:
        yield _ca_row(survey, replace(row, leaf=leaf), *_trust_flaws(survey, on_node, role, leaf))
    for leaf in stored_cas(survey, role):
        if leaf.fingerprint not in {ca.fingerprint for ca in cas}:
            problem = f"{name} lacks this CA, which is in the certificate store"
            yield survey.judged(replace(row, leaf=leaf), Finding(Validity.MISSING, problem, DEPLOY))


def _ca_row(survey: Survey, row: Row, *other_flaws: Finding) -> Row:
    """Complete the row of a CA with its flaws.

    Unless `survey.within` is set, a CA is expiring once both hold: it is in the last third of its lifetime, and it
    has less time left than a new leaf would get.
    """
    if row.leaf is None:
        return row
    window = min(row.leaf.last_third, timedelta(days=survey.cluster.pki.leaf_days))
    ahead = survey.nodes[row.node].clock_ahead if row.node in survey.nodes else None
    # `renew_by` is set only for an external CA's intermediate.
    ask_owner = by_hand("ask the owner of the CA for a new intermediate")
    fix = ask_owner.then(row.renew_by) if row.renew_by else ROTATE_CA
    flaws = [*leaf_checks.date_flaws(survey, row.node, row.leaf, fix, ahead, window), *other_flaws]
    if not is_ca(row.leaf.certificate):
        flaws.append(Finding(Validity.WRONG_USAGES, "it is not a CA certificate", DEPLOY))
    signs = row.leaf.fingerprint == leaf_checks.signer_fingerprint(survey, row.role)
    return survey.judged(replace(row, signs=signs), *flaws)


def _trust_flaws(survey: Survey, on_node: NodeCertificates, role: str, leaf: Leaf) -> Iterator[Finding]:
    """Compare a CA on a node with the store's bundle, and with what the running process may have read."""
    if survey.generation and leaf.fingerprint not in {ca.fingerprint for ca in stored_cas(survey, role)}:
        problem = "the certificate store does not trust this CA"
        yield Finding(Validity.DIFFERS_FROM_LAPTOP, problem, leaf_checks.advise_newer_store(survey))
    if on_node.running and on_node.stale:
        problem = "etcd has not restarted since its configuration changed, so it may still use other CAs"
        fix = see("plan").which("shows the members that must restart").then(run("deploy"))
        yield Finding(Validity.NOT_LOADED, problem, fix)


# -- leaves ----------------------------------------------------------------------------------


def _leaf_rows(survey: Survey, node: str, kind: Kind) -> Iterator[Row]:
    if survey.generation:
        yield _laptop_row(survey, node, kind)
    on_disk = _disk_row(survey, node, kind)
    yield on_disk
    on_node = survey.nodes.get(node)
    serves_http = on_node and on_node.served(kind).plain
    if kind is not Kind.CLIENT and not serves_http:
        yield _wire_row(survey, node, kind, on_disk)


def _laptop_row(survey: Survey, node: str, kind: Kind) -> Row:
    leaf = leaf_checks.stored_leaf(survey, node, kind)
    row = Row(node, kind.value, LAPTOP, leaf)
    if leaf is None:
        return survey.judged(row, Finding(Validity.MISSING, "it was never issued", run("deploy")))
    flaws = [*leaf_checks.leaf_flaws(survey, node, kind, leaf, ROTATE)]
    if leaf.key_matches is False:
        flaws.append(Finding(Validity.WRONG_KEY, "its key belongs to another certificate", ROTATE))
    return survey.judged(row, *flaws, *_refusal_flaws(survey, node, kind))


def _refusal_flaws(survey: Survey, node: str, kind: Kind) -> Iterator[Finding]:
    """Report if a member refuses the node's client or peer certificate when we present it.

    If its revocation list is missing, etcd closes the connection after the handshake, without an alert.
    """
    if node not in survey.nodes or kind is Kind.SERVER:
        return
    port = leaf_checks.port(survey, kind)
    served = survey.nodes[node].served(kind)
    if served.certificate and not served.accepted and (served.sent_tls_alert or served.closed):
        logs = see("logs", node=node)
        advice = see("plan").also(logs) if served.closed else logs
        yield Finding(Validity.REFUSED, f"{node} refuses it on port {port}: {served.error}", advice)


def _disk_row(survey: Survey, node: str, kind: Kind) -> Row:
    name = f"{kind.stem}.crt"
    files = survey.nodes[node].files if node in survey.nodes else {}
    key = files.get(f"{kind.stem}.key")
    row = Row(node, kind.value, DISK, file=key)  # the row shows the key's owner and mode
    if certificates := parse_bundle(files[name].pem if name in files else None):
        return _seen_row(survey, row, kind, certificates[0], *_key_flaws(survey, node, kind, key))
    fix = leaf_checks.remedy(survey, node, kind, leaf=None)
    return survey.judged(row, _unread_file_flaw(survey, node, name, fix))


def _seen_row(survey: Survey, row: Row, kind: Kind, leaf: Leaf, *flaws_of_place: Finding) -> Row:
    """Complete the row of a leaf that a node stores or serves."""
    fix = leaf_checks.remedy(survey, row.node, kind, leaf)
    flaws = leaf_checks.leaf_flaws(survey, row.node, kind, leaf, fix, survey.nodes[row.node].clock_ahead)
    differences = _compare_with_store(survey, row.node, kind, leaf)
    return survey.judged(replace(row, leaf=leaf), *flaws, *flaws_of_place, *differences)


def _key_flaws(survey: Survey, node: str, kind: Kind, key: File | None) -> Iterator[Finding]:
    name = f"{kind.stem}.key"
    if key is None:
        fix = leaf_checks.remedy(survey, node, kind, leaf=None)
        yield Finding(Validity.MISSING, f"{name} does not exist", fix)
        return
    if leaf_checks.has_wrong_key(survey.generation, survey.nodes[node], kind):
        yield Finding(Validity.WRONG_KEY, f"{name} is not the key of this certificate", DEPLOY)
    if key.mode & _OPEN_TO_OTHERS:
        problem = f"{name} has mode {key.mode:04o}, so any user on {node} could read it"
        advice = run("deploy").then(run("rotate-certs", force=True).remark("if the key may have been read"))
        yield Finding(Validity.OPEN_KEY, problem, advice)


def _compare_with_store(survey: Survey, node: str, kind: Kind, leaf: Leaf) -> Iterator[Finding]:
    stored = leaf_checks.stored_leaf(survey, node, kind)
    if stored and stored.fingerprint != leaf.fingerprint:
        fix = leaf_checks.advise_newer_store(survey) if leaf.not_before > stored.not_before else DEPLOY
        problem = f"the certificate store has a different one, which expires on {stored.not_after:%Y-%m-%d}"
        yield Finding(Validity.DIFFERS_FROM_LAPTOP, problem, fix)


def _wire_row(survey: Survey, node: str, kind: Kind, on_disk: Row) -> Row:
    row = Row(node, kind.value, f"{WIRE}:{leaf_checks.port(survey, kind)}")
    on_node = survey.nodes.get(node)
    if on_node is None:
        return survey.judged(row, _unreachable_flaw(survey, node))
    served = on_node.served(kind)
    if certificates := parse_bundle(served.certificate):
        leaf = certificates[0]
        return _seen_row(survey, row, kind, leaf, *_compare_with_disk(on_node, kind, leaf))
    return survey.judged(row, _not_served_flaw(on_node, served, on_disk))


def _compare_with_disk(on_node: NodeCertificates, kind: Kind, leaf: Leaf) -> Iterator[Finding]:
    disk = parse_bundle(on_node.pem(f"{kind.stem}.crt"))
    if disk and disk[0].fingerprint != leaf.fingerprint:
        problem = f"etcd serves a different certificate than {on_node.place}/{kind.stem}.crt"
        yield Finding(Validity.DIFFERS_FROM_DISK, problem, see("plan").also(see("logs", node=on_node.node)))


def _not_served_flaw(on_node: NodeCertificates, served: Served, disk: Row) -> Finding:
    """Explain why no certificate was seen on a port. Advice about the files on disk takes priority."""
    logs = see("logs", node=on_node.node)
    if on_node.running:
        error = served.error or "etcd sent no certificate"
        return Finding(Validity.NOT_SEEN, error, disk.faults[0].fix if disk.faults else logs)
    if on_node.files:
        return Finding(Validity.NOT_SEEN, "etcd is not running", logs.then(run("start")))
    return Finding(Validity.NOT_SEEN, f"etcd is not installed on {on_node.node}", run("deploy"))


def _unread_file_flaw(survey: Survey, node: str, name: str, if_unreadable: Fix) -> Finding:
    """Say why no certificate was read from a file."""
    on_node = survey.nodes.get(node)
    if on_node is None:
        return _unreachable_flaw(survey, node)
    if name in on_node.files:
        return Finding(Validity.UNREADABLE, f"{name} contains no certificate", if_unreadable)
    if not on_node.files and not on_node.running:
        return Finding(Validity.MISSING, f"etcd is not installed on {node}", run("deploy"))
    return Finding(Validity.MISSING, f"{name} does not exist", DEPLOY if survey.generation else run("deploy"))


def _unreachable_flaw(survey: Survey, node: str) -> Finding:
    fix = by_hand(survey.hints.get(node) or f"make {node} reachable")
    return Finding(Validity.NOT_SEEN, survey.unreachable.get(node, "not observed"), fix)


# -- applications ----------------------------------------------------------------------------


def _application_row(survey: Survey, entry: Issued) -> Row:
    """Judge a certificate that was issued to an application; only the laptop's copy is known."""
    leaf = entry.leaf
    row = Row(entry.name, APPLICATION, LAPTOP, leaf, renew_by=run_call(entry.reissue_command()))
    if survey.generation and leaf.serial in survey.generation.revocations.serials:
        return survey.judged(row, Finding(Validity.REVOKED, f"issued by {leaf.issuer}"))
    if survey.generation and not leaf.trusted_by(survey.generation.ca_bundle):
        return survey.judged(row, Finding(Validity.RETIRED, f"{leaf.issuer} was replaced", row.renew_by))
    return survey.judged(row, *leaf_checks.date_flaws(survey, entry.name, leaf, row.renew_by))
