"""Borrow a certificate from a member's host, to connect to that member or to its peers.

The borrowed key stays in memory. The key of a CA is never read.
"""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from ssl import PROTOCOL_TLS_CLIENT, SSLContext

from ....desired.inventory.model import AttachSpec
from ....engine.installation.discovery.found import FoundEtcd
from ....errors import Failed
from ....observed.certificates import tls
from ....observed.certificates.pem_files import CertificateFile, read_ca_file, read_certificate_file, read_key
from ....observed.certificates.verification import anchors
from ....observed.connectivity.attempt import Reach, connect
from ....observed.connectivity.setup import Port, makes_own_certificate, urls_in
from ....observed.host.owners_files import ROOT, Reader, read_files
from ....pki.authority import Credential
from ....pki.inspect import Leaf, is_ca
from ....remote.host import Host
from ....values.secret import Secret
from .locate import Located

_CLIENT_FILE_STEMS = ("healthcheck-client", "server-client")
"""The client certificates that kubeadm, and k3s and RKE2, put beside the CA."""
_RESTRICTIONS = ("client-cert-allowed-hostname", "client-crl-file")
"""The settings by which a member may reject a certificate of its own CA."""
_REJECTIONS = (Reach.REJECTED, Reach.CLOSED)


@dataclass(frozen=True)
class BorrowedFiles:
    """The paths of a borrowed certificate and its key, and the user who could read them."""

    certificate: str
    key: str
    reader: str


@dataclass(frozen=True)
class Access:
    """What a TLS connection to one member needs."""

    server_pem: bytes = b""
    """The certificates that we trust for the member: its own, and its CA's."""
    client: Credential | None = None
    why_cannot_connect: str = ""
    client_files: BorrowedFiles | None = None
    client_cas: bytes = b""
    """The CAs whose clients the member accepts."""

    def context(self, speaks: str) -> SSLContext:  # `speaks` is the ALPN protocol, such as h2
        if self.why_cannot_connect:
            raise Failed(self.why_cannot_connect)
        return tls.pinned_context(self.server_pem, self.client, speaks)


def borrow(host: Host, member: Located, attach: AttachSpec) -> Access:
    """Take the client certificate that the inventory names, or else the first that the member accepts."""
    if member.endpoint.scheme == "http":
        return Access()
    # With `auto-tls`, etcd makes its own certificate below `fixtures`, so the TLS flags do not count.
    flags = {} if makes_own_certificate(member.etcd.flags, Port.CLIENT) else member.etcd.flags
    server_path = flags.get("cert-file", f"{member.data}/fixtures/client/cert.pem")
    ca_path = flags.get("trusted-ca-file", "")
    key_of = {attach.cert: attach.key} if attach.cert and attach.key else key_paths(flags)
    reader = ROOT if attach.cert else member.etcd.reader
    files = _read_certificates(host, reader, [server_path, ca_path, *key_of], ca_path)
    if attach.cert and (unread := [path for path in (server_path, ca_path) if path and not files[path].pem]):
        files |= _read_certificates(host, member.etcd.reader, unread, ca_path)  # mounted only for etcd
    ca = files[ca_path]
    server_pem = files[server_path].pem + ca.pem
    unreadable = Access(why_cannot_connect=f"{ca_path or server_path} cannot be read, or has no certificate")
    if not server_pem:
        return unreadable
    needs_client_certificate = ca_path or flags.get("client-cert-auth") == "true"
    if not needs_client_certificate:
        return Access(server_pem)
    candidates = {
        BorrowedFiles(path, key, reader.user): files[path]
        for path, key in key_of.items()
        if _may_be_accepted(files[path], ca)
    }
    accesses = _with_keys(host, reader, Access(server_pem, client_cas=ca.pem), candidates)
    if ca_path and not ca.pem:  # etcd may have loaded a CA that we cannot see
        return next((access for access in accesses if not _is_rejected(host, member, access)), unreadable)
    # `leaves` is empty if we cannot parse a file. Then, or with restrictions, only a connection shows what is accepted.
    is_understood = all(file.leaves for file in (ca, *candidates.values()))
    if is_understood and flags.keys().isdisjoint(_RESTRICTIONS):
        chosen = next(accesses, None)
    else:
        chosen = _first_accepted(host, member, accesses)
    return chosen or Access(why_cannot_connect=_describe_lack(member, attach))


def borrow_peer_context(host: Host, etcd: FoundEtcd) -> SSLContext | None:
    """Return the context with which a member connects to its peers; None if a connection from its host would differ."""
    flags = etcd.flags
    if etcd.has_own_network:
        return None
    prefix = "peer-client" if "peer-client-cert-file" in flags else "peer"
    path = flags.get(f"{prefix}-cert-file", "")
    key_path = flags.get(f"{prefix}-key-file", "")
    ca_path = flags.get("peer-trusted-ca-file", "")
    if not (path and key_path and ca_path):
        return SSLContext(PROTOCOL_TLS_CLIENT)  # it trusts nobody, so only a peer without TLS passes
    files = _read_certificates(host, etcd.reader, [path, ca_path], ca_path)
    own = _read_credential(host, etcd.reader, key_path, files[path])
    return tls.context_with_cas(files[ca_path].pem, own) if own and files[ca_path].pem else None


def _read_credential(host: Host, reader: Reader, key_path: str, file: CertificateFile) -> Credential | None:
    content = read_files(host, reader, "whole", [key_path], secret=True).get(key_path, b"")
    key = read_key(Secret(content))
    return file.with_key(key) if key and file.has_key(key) else None


def _read_certificates(
    host: Host, reader: Reader, paths: Sequence[str], ca_path: str
) -> dict[str, CertificateFile]:
    contents = read_files(host, reader, "certificates", paths)
    return {
        path: (read_ca_file if path == ca_path else read_certificate_file)(contents.get(path))
        for path in paths
    }


def key_paths(flags: Mapping[str, str]) -> dict[str, str]:
    """Map the path of each certificate that may be borrowed to that of its key. Client certificates come first."""
    folder = posixpath.dirname(flags.get("trusted-ca-file", ""))
    clients = {f"{folder}/{stem}.crt": f"{folder}/{stem}.key" for stem in _CLIENT_FILE_STEMS}
    prefixes = ("client-", "", "peer-")
    from_flags = ((flags.get(f"{prefix}cert-file"), flags.get(f"{prefix}key-file")) for prefix in prefixes)
    return clients | {certificate: key for certificate, key in from_flags if certificate and key}


def is_for_clients(file: Sequence[Leaf], trusted: Sequence[Leaf]) -> bool:
    """Whether a client may present this chain. If the trusted CAs are unknown, any signer is accepted."""
    leaf = file[0]
    if is_ca(leaf.certificate) or leaf.usages == ("server",):
        return False
    return not trusted or bool(anchors(file, trusted))


def _may_be_accepted(file: CertificateFile, ca: CertificateFile) -> bool:
    """Whether the member may accept a certificate. Others are not tried: a rejection leaves a warning in etcd's log."""
    leaf = file.dated[0] if file.dated else None  # `dated` are those whose subject and dates we can read
    if leaf is not None and leaf.not_after <= datetime.now(UTC):
        return False
    if file.is_unknown:  # we cannot parse all of it: try it, unless it is self-signed and so may be a CA
        return leaf is None or leaf.subject != leaf.issuer
    return bool(file.leaves) and is_for_clients(file.leaves, ca.leaves)


def _with_keys(
    host: Host, reader: Reader, access: Access, candidates: Mapping[BorrowedFiles, CertificateFile]
) -> Iterator[Access]:
    """Yield the access with each candidate's certificate and key. A key is read only when it is needed."""
    for paths, file in candidates.items():
        if client := _read_credential(host, reader, paths.key, file):
            yield replace(access, client=client, client_files=paths)


def _first_accepted(host: Host, member: Located, accesses: Iterator[Access]) -> Access | None:
    """Return the first access that the member accepts. If it accepts none, return the first, whose error will say why."""
    first = None
    for access in accesses:
        first = first or access
        if not _is_rejected(host, member, access):
            return access
    return first


def _is_rejected(host: Host, member: Located, access: Access) -> bool:
    urls = urls_in(member.endpoint.geturl())
    return all(
        connect(host, Port.CLIENT, url, url.host, access.client).outcome in _REJECTIONS for url in urls
    )


def _describe_lack(member: Located, attach: AttachSpec) -> str:
    if attach.cert:
        fix = "correct `attach.cert`"
        return f"{attach.cert} is no valid client certificate with the key {attach.key}: {fix}"
    ca = member.etcd.flags.get("trusted-ca-file")
    of_ca = f" of the CA in {ca}" if ca else ""
    where = "name one as `attach.cert` and `attach.key` in the inventory"
    return f"no valid client certificate{of_ca} was found on its host: renew it, or {where}"
