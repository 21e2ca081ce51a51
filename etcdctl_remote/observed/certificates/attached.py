"""Judge the certificates of an attached cluster: whether they can be read, their dates, addresses and CAs. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from ...values.finding import Finding, Layer, consequences
from ...values.fix import NO_FIX, Fix, by_hand, on_host, see
from .leaf_checks import date_flaws
from .on_node import OwnersCertificate
from .report_model import CLIENT_CA, DISK, EXPIRY_WINDOW, PEER_CA, Row, Survey, Validity, restated
from .verification import anchors, has_namesake, usual_bundle


def rows(survey: Survey) -> Iterator[Row]:
    """Yield a row of `certs` for each certificate file and for each unreachable host."""
    for node, on_node in survey.nodes.items():
        for file in (*on_node.attached_files, *on_node.other_clients):
            if file.is_unreadable and not file.is_used:
                continue
            flaws = [*_file_flaws(survey, node, file), *_issuer_flaws(survey, node, file)]
            if file.is_unknown and not file.leaf:
                problem = "this program cannot parse it"
                flaws.append(Finding(Validity.NOT_SEEN, problem, by_hand("see its dates with openssl")))
            if file.missing_addresses:
                flaws.append(wrong_names(node, file))
            yield survey.judged(Row(node, file.role, DISK, file.leaf, renew_by=_renewal(node, file)), *flaws)
    for node, why in survey.unreachable.items():
        yield Row(node, "server", DISK, faults=(Finding(Validity.NOT_SEEN, why, see("status")),))


def findings(survey: Survey) -> Iterator[Finding]:
    """Report each unreadable or expiring file. If it has expired, that stands for the connections that fail."""
    for node, on_node in survey.nodes.items():
        by_path = {
            file.path: file for file in (*on_node.attached_files, *on_node.other_clients) if file.is_used
        }
        for file in by_path.values():
            for flaw in _file_flaws(survey, node, file):
                finding = restated(flaw, file.path, other_code="needs-repair").on(node)
                finding = replace(finding, topic=file.path, layer=Layer.CONNECTION)
                if flaw.code == Validity.EXPIRED:
                    finding = replace(
                        finding, layer=Layer.IDENTITY, explains=consequences([node], finding.code)
                    )
                yield finding


def wrong_names(node: str, file: OwnersCertificate) -> Finding:
    """Describe a certificate that lacks an address which its member advertises."""
    addresses = ", ".join(file.missing_addresses)
    problem = f"it lacks {addresses}, so whoever connects to that address rejects it"
    by_issuer = by_hand(f"add {addresses} to {file.path} with the tool that issued it")
    return Finding(Validity.WRONG_NAMES, problem, on_host(node, file.extend) if file.extend else by_issuer)


def _issuer_flaws(survey: Survey, node: str, file: OwnersCertificate) -> Iterator[Finding]:
    """Compare a member's peer certificate, or one of its CA files, with the CAs that most members trust."""
    # The role of the CA files to compare with. Other roles get None, which no file has, so they are not judged.
    ca_role = {"peer": PEER_CA, PEER_CA: PEER_CA, CLIENT_CA: CLIENT_CA}.get(file.role)
    is_ca_file = file.role == ca_role
    all_files = (other for on_node in survey.nodes.values() for other in on_node.attached_files)
    usual = usual_bundle(other.bundle for other in all_files if other.role == ca_role)
    if not (usual and file.bundle):
        return
    if is_ca_file and not any(anchors([ca], file.bundle) for ca in usual):  # it has none of the usual CAs
        other_key = ", with the same name but another key" if has_namesake(usual, file.bundle) else ""
        problem = f"{file.path} holds another CA than most members trust{other_key}"
        fix = by_hand(f"copy that file from another member to {node}").also("restart etcd")
        yield Finding(Validity.WRONG_ISSUER, problem, fix)
    elif not is_ca_file and not anchors(file.bundle, usual):  # a peer certificate
        problem = f"{file.path} is not signed by the CA that most members trust, so they reject it"
        yield Finding(Validity.WRONG_ISSUER, problem, by_hand("replace it by a certificate from that CA"))


def _file_flaws(survey: Survey, node: str, file: OwnersCertificate) -> Iterator[Finding]:
    if file.is_unreadable:
        yield Finding(
            Validity.UNREADABLE, "it is missing, or etcd cannot read it", by_hand(f"put {file.path} back")
        )
    if file.leaf:
        fix = _renewal(node, file) or by_hand(f"renew {file.path} with the tool that issued it")
        if file in survey.nodes[node].other_clients:
            fix = fix.or_else("move it away if no client uses it")
        yield from date_flaws(survey, node, file.leaf, fix, window=EXPIRY_WINDOW)


def _renewal(node: str, file: OwnersCertificate) -> Fix:
    return on_host(node, file.renew) if file.renew else NO_FIX
