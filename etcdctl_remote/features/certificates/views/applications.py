"""Show an application's certificate: what was issued, where it is, and how to use it."""

from ....desired.inventory.model import ClusterSpec
from ....pki.outgoing_csr import describe_subject
from ..application_files import OPERATOR
from ..issue import Issuance
from .application_config import etcdctl, kubeadm, sections


def document(cluster: ClusterSpec, issuance: Issuance) -> dict[str, object]:
    """Return the certificate as JSON, without its private key."""
    certificate = issuance.certificate
    fields = {
        "name": certificate.name,
        "kind": certificate.kind or None,
        "common_name": certificate.leaf.subject,
        "usages": list(certificate.leaf.usages),
        "names": sorted(certificate.leaf.names),
        "serial": certificate.leaf.serial,
        "fingerprint": certificate.leaf.fingerprint,
        "issuer": certificate.leaf.issuer,
        "not_before": certificate.leaf.not_before.isoformat(),
        "not_after": certificate.leaf.not_after.isoformat(),
        "certificate": certificate.certificate_pem.decode(),
        "store": str(issuance.store_entry),
        "files": [str(path) for path in issuance.bundle.paths] if issuance.bundle else [],
        "notes": list(map(str, issuance.notes)),
    }
    return {**fields, **sections(cluster, issuance)}


def issued_text(cluster: ClusterSpec, issuance: Issuance) -> str:
    return "\n\n".join([_describe_issued(issuance), *sections(cluster, issuance).values()])


def _describe_issued(issuance: Issuance) -> str:
    leaf = issuance.certificate.leaf
    usages = " and ".join(leaf.usages)
    lines = [
        f"{usages} certificate for {issuance.certificate.name}: {describe_subject(leaf.subject)}, "
        f"serial {leaf.serial}, valid until {leaf.not_after:%Y-%m-%d}, issued by {leaf.issuer}"
    ]
    host_names = sorted(name for name in leaf.names if not name.startswith("urn:"))  # URNs name no host
    if host_names:
        lines.append(f"names: {', '.join(host_names)}")
    if issuance.bundle:  # the files that `--out` has written
        lines += map(str, issuance.bundle.paths)
    else:
        export = f"`certs.export --name {issuance.certificate.name} --out FOLDER`"
        lines.append(str(issuance.store_entry))
        lines.append(f"{export} writes the files for the application, including the CA certificate")
    return "\n".join(lines)


def export_result(cluster: ClusterSpec, issuance: Issuance) -> tuple[str, dict[str, object]]:
    """Describe the export, with an etcdctl command and configuration for its kind; as text and as a document."""
    certificate = issuance.certificate
    command = etcdctl(cluster, issuance)
    snippets = sections(cluster, issuance)
    if certificate.name == OPERATOR:  # the certificate that `certs.export` takes by default
        snippets = {**snippets, "kubeadm": kubeadm(cluster, certificate)}
    text = "\n\n".join([_describe_issued(issuance), command, *snippets.values()])
    return text, document(cluster, issuance) | {"etcdctl": command} | snippets
