"""How certificates of applications are shown: what was made, where it is, how it is used."""

from __future__ import annotations

from ...desired.inventory.model import ClusterSpec
from ...operations.certificates.application_files import OPERATOR
from ...operations.certificates.issue import Issuance
from ...pki.outgoing_csr import describe_subject
from .sections import etcdctl, kubeadm, sections


def document(cluster: ClusterSpec, handed: Issuance) -> dict[str, object]:
    """The certificate as JSON; no key is in it."""
    one = handed.certificate
    found = {
        "name": one.name,
        "kind": one.kind or None,
        "common_name": one.leaf.subject,
        "usages": list(one.leaf.usages),
        "names": sorted(one.leaf.names),
        "serial": one.leaf.serial,
        "fingerprint": one.leaf.fingerprint,
        "issuer": one.leaf.issuer,
        "not_before": one.leaf.not_before.isoformat(),
        "not_after": one.leaf.not_after.isoformat(),
        "certificate": one.certificate_pem.decode(),
        "store": str(handed.kept),
        "files": [str(path) for path in handed.bundle.paths] if handed.bundle else [],
        "notes": list(handed.notes),
    }
    return {**found, **sections(cluster, handed)}


def issued(cluster: ClusterSpec, handed: Issuance) -> str:
    """Say what was issued, where it is, and how it is used."""
    return "\n\n".join([_made(handed), *sections(cluster, handed).values()])


def _made(handed: Issuance) -> str:
    """Say what was issued, and where it is."""
    one = handed.certificate
    usages = " and ".join(one.leaf.usages)
    lines = [
        f"{usages} certificate for {one.name}: {describe_subject(one.leaf.subject)}, serial {one.leaf.serial}, "
        f"valid until {one.leaf.not_after:%Y-%m-%d}, issued by {one.leaf.issuer}"
    ]
    dialled = sorted(name for name in one.leaf.names if not name.startswith("urn:"))
    lines += [f"names: {', '.join(dialled)}"] if dialled else []
    lines += [str(path) for path in handed.bundle.paths] if handed.bundle else [_kept(handed)]
    return "\n".join(lines)


def _kept(handed: Issuance) -> str:
    """Say where the certificate is stored, and how the application gets it."""
    return (
        f"{handed.kept}\n`certs.export --name {handed.certificate.name} --out FOLDER` writes the files for the "
        "application, including the CA certificate"
    )


def exported(cluster: ClusterSpec, handed: Issuance) -> tuple[str, dict[str, object]]:
    """Describe the export, with an etcdctl command and configuration for its kind; as text and as a document."""
    one = handed.certificate
    line = etcdctl(cluster, handed)
    snippets = sections(cluster, handed)
    if one.name == OPERATOR:
        snippets = {**snippets, "kubeadm": kubeadm(cluster, one)}
    text = "\n\n".join([_made(handed), line, *snippets.values()])
    return text, document(cluster, handed) | {"etcdctl": line} | snippets
