"""Read a member's certificates, and borrow one with which to ask the member.

The borrowed key stays in memory. The key of a CA is never read.
"""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass
from datetime import UTC, datetime
from ssl import SSLContext

from cryptography import x509

from .... import scripts
from ....desired.inventory.model import AttachSpec
from ....errors import Failed
from ....observed.certificates import tls
from ....observed.certificates.leaf_checks import parse_bundle
from ....observed.certificates.on_node import OwnersCertificate
from ....observed.certificates.report_model import CLIENT_CA, PEER_CA
from ....observed.host.addresses import CLIENT_URLS, PEER_URLS
from ....observed.host.owners_files import UNREACHABLE, read_files, with_groups
from ....pki import chain
from ....pki.authority import Credential
from ....pki.inspect import Leaf, is_ca
from ....remote.host import Command, Host
from ....remote.runners import StaticPod
from ....values.secret import Secret
from ..discovery.certificate_files import key_names
from ..discovery.found import FoundEtcd
from ..discovery.locate import Located

MEMBER_FILES = {
    CLIENT_CA: "trusted-ca-file",
    PEER_CA: "peer-trusted-ca-file",
    "server": "cert-file",
    "peer": "peer-cert-file",
}
_SERVED_AT = {"cert-file": CLIENT_URLS, "peer-cert-file": PEER_URLS}
_NAME_KINDS: Mapping[type, str] = {
    x509.DNSName: "DNS",
    x509.IPAddress: "IP",
    x509.UniformResourceIdentifier: "URI",
}
_KUBEADM = {
    "server": "etcd-server",
    "peer": "etcd-peer",
    "client": "etcd-healthcheck-client",
    "apiserver": "apiserver-etcd-client",
}
"""The name of each role's certificate in `kubeadm certs renew`."""
_CLIENTS = ("healthcheck-client", "server-client")
"""The client certificates that kubeadm, and k3s and RKE2, put beside the CA."""


@dataclass(frozen=True)
class BorrowedFiles:
    """The paths of a borrowed certificate and its key, and the user who could read them."""

    certificate: str
    key: str
    reader: str


@dataclass(frozen=True)
class Access:
    """What a TLS connection to one member needs."""

    server: bytes = b""
    """The certificates by which the member is recognised."""
    client: Credential | None = None
    lacking: str = ""
    """Why no connection is possible."""
    client_files: BorrowedFiles | None = None
    trusted: bytes = b""
    """The CAs whose clients the member accepts."""

    def context(self, speaks: str) -> SSLContext:
        if self.lacking:
            raise Failed(self.lacking)
        return tls.pinned_context(self.server, self.client, speaks)


def borrow(host: Host, member: Located, attach: AttachSpec) -> Access:
    """Take the client certificate that the inventory names, or else the first that the member would accept."""
    if member.endpoint.scheme == "http":
        return Access()
    flags = member.etcd.flags
    user = "0" if attach.cert else member.etcd.user
    reader = with_groups(user, member.etcd.groups)
    server_path = flags.get(
        "cert-file", f"{member.data}/fixtures/client/cert.pem"
    )  # the default of `auto-tls`
    ca = flags.get("trusted-ca-file", "")
    pairs = {attach.cert: attach.key} if attach.cert and attach.key else _key_paths(flags)
    files = {
        path: parse_bundle(pem)
        for path, pem in read_files(host, reader, "certificates", [server_path, ca, *pairs]).items()
    }
    trusted = chain.pem(leaf.certificate for leaf in files.get(ca, ()))
    server = chain.pem(leaf.certificate for leaf in files.get(server_path, ())) + trusted
    if not server or (ca and not trusted):
        return Access(lacking=f"{ca or server_path} cannot be read, or has no certificate")
    if not ca:
        return Access(server)
    for path, key_path in pairs.items():
        if files.get(path) and _accepted(files[path], trusted):
            key = read_files(host, reader, "whole", [key_path], secret=True).get(key_path)
            if key:
                client = Credential(chain.pem(leaf.certificate for leaf in files[path]), Secret(key))
                return Access(
                    server, client, client_files=BorrowedFiles(path, key_path, user), trusted=trusted
                )
    where = "name one as `attach.cert` and `attach.key` in the inventory"
    return Access(lacking=f"no valid client certificate was found on its host: renew it, or {where}")


def _key_paths(flags: Mapping[str, str]) -> dict[str, str]:
    """Map the path of each certificate that may be borrowed to that of its key. Client certificates come first."""
    folder = posixpath.dirname(flags.get("trusted-ca-file", ""))
    clients = {f"{folder}/{stem}.crt": f"{folder}/{stem}.key" for stem in _CLIENTS}
    from_flags = (
        (flags.get(f"{kind}cert-file"), flags.get(f"{kind}key-file")) for kind in ("client-", "", "peer-")
    )
    return clients | {certificate: key for certificate, key in from_flags if certificate and key}


def _accepted(file: tuple[Leaf, ...], trusted: bytes) -> bool:
    return file[0].not_after > datetime.now(UTC) and _is_for_clients(file, trusted)


def _is_for_clients(file: tuple[Leaf, ...], trusted: bytes) -> bool:
    leaf, *intermediates = file
    if is_ca(leaf.certificate) or leaf.usages == ("server",):
        return False
    return chain.leads_to(leaf.certificate, [each.certificate for each in intermediates], chain.load(trusted))


def read_certificates(host: Host, etcd: FoundEtcd) -> tuple[OwnersCertificate, ...]:
    """Read the certificates that the member uses, and under kubeadm also those of its two clients."""
    paths = {role: etcd.flags[flag] for role, flag in MEMBER_FILES.items() if flag in etcd.flags}
    kubeadm = isinstance(etcd.runner, StaticPod) and etcd.runner.by_kubeadm and CLIENT_CA in paths
    if kubeadm:
        folder = posixpath.dirname(paths[CLIENT_CA])
        paths["client"] = f"{folder}/healthcheck-client.crt"
        paths["apiserver"] = f"{posixpath.dirname(folder)}/apiserver-etcd-client.crt"
    paths = {role: path for role, path in paths.items() if not path.startswith(UNREACHABLE)}
    files = read_files(host, etcd.reader, "certificates", list(paths.values()))
    cas = [paths[role] for role in (CLIENT_CA, PEER_CA) if role in paths]
    keys = read_files(host, etcd.reader, "exists", key_names(cas))

    def described(role: str, path: str) -> OwnersCertificate:
        leaves = parse_bundle(files.get(path))
        if role in (CLIENT_CA, PEER_CA) or not leaves:
            return OwnersCertificate(
                role, path, max(leaves, key=lambda each: each.not_after, default=None), bundle=leaves
            )
        issuer = next((ca for ca in cas if _issued_alone(leaves, parse_bundle(files.get(ca)))), "")
        signing_key = next((name for name in key_names([issuer]) if name in keys), "")
        signing = _Signing(path, _key_paths(etcd.flags).get(path, ""), issuer, signing_key)
        lacks = _uncertified_addresses(etcd, path, leaves[0])
        extend = signing.adding(lacks, leaves[0]) if lacks else ""  # kubeadm's renewal adds no name
        renew = f"sudo kubeadm certs renew {_KUBEADM[role]}" if kubeadm else signing.renewing()
        if etcd.platform and etcd.platform.renew:
            renew = etcd.platform.fill_in(etcd.platform.renew, etcd.data)
        return OwnersCertificate(
            role, path, leaves[0], renew=renew, lacks=lacks, extend=extend, bundle=leaves
        )

    return tuple(described(role, path) for role, path in paths.items())


def read_other_clients(
    host: Host, user: str, member_files: Sequence[OwnersCertificate]
) -> tuple[OwnersCertificate, ...]:
    """Find the client certificates of the member's CA that lie beside the member's files. Each file's name is its role."""
    authority = next((file.path for file in member_files if file.role == CLIENT_CA), "")
    if not authority:
        return ()
    member_paths = {file.path for file in member_files}
    folders = sorted(set(map(posixpath.dirname, member_paths)))
    listing = Command(
        scripts.load("attach/list_certificates"), (user, *folders), "look for certificates", writes=False
    )
    try:
        paths = [
            path
            for path in host.run(listing).text.splitlines()
            if path.isprintable() and path not in member_paths
        ]
        files = read_files(host, user, "certificates", [authority, *paths]) if paths else {}
    except Failed:  # the member's own certificates must still be judged
        return ()
    trusted = chain.pem(leaf.certificate for leaf in parse_bundle(files.pop(authority, None)))
    return tuple(
        OwnersCertificate(posixpath.basename(path), path, leaves[0])
        for path, pem in files.items()
        if trusted and (leaves := parse_bundle(pem)) and _is_for_clients(leaves, trusted)
    )


def _issued_alone(file: tuple[Leaf, ...], ca: tuple[Leaf, ...]) -> bool:
    """Whether `file` holds a single certificate, signed by the first CA in `ca`. Signing it again then loses no chain."""
    return len(file) == 1 and chain.leads_to(file[0].certificate, [], [each.certificate for each in ca[:1]])


def _uncertified_addresses(etcd: FoundEtcd, path: str, leaf: Leaf) -> tuple[str, ...]:
    """List the addresses at which the member serves this file, although it is not valid there."""
    settings = [urls for flag, urls in _SERVED_AT.items() if etcd.flags.get(flag) == path]
    addresses = {address for urls in settings for address in etcd.addresses.uncertified(urls, leaf.names)}
    return tuple(sorted(addresses))


@dataclass(frozen=True)
class _Signing:
    """Builds the OpenSSL 3 commands that sign a certificate again. They are empty if a path or name is missing or unsafe."""

    path: str
    key: str
    ca: str
    ca_key: str

    def renewing(self) -> str:
        return self._command("-days 365")

    def adding(self, addresses: Sequence[str], leaf: Leaf) -> str:
        """Return the command that adds addresses. The certificate keeps its other names, and does not expire sooner."""
        present = chain.extension(leaf.certificate, x509.SubjectAlternativeName) or ()
        names = [f"{_NAME_KINDS.get(type(name), '')}:{name.value}" for name in present]
        names += [f"IP:{address}" for address in addresses]
        if not all(re.fullmatch(r"[A-Z]+:[\w*.:/-]+", name, re.ASCII) for name in names):
            return ""
        days = max(365, leaf.days_left(datetime.now(UTC)) + 1)
        write_names = f'echo "subjectAltName={",".join(names)}" >{self.path}.names && '
        return self._command(f"-days {days} -extfile {self.path}.names", first=write_names)

    def _command(self, options: str, first: str = "") -> str:
        path = self.path
        if path == self.key or any(shlex.quote(word) != word for word in astuple(self)):
            return ""
        request = f"openssl x509 -x509toreq -in {path} -signkey {self.key} -copy_extensions copy"
        sign = f"openssl x509 -req -CA {self.ca} -CAkey {self.ca_key} -copy_extensions copy {options} -out {path}.new"
        return f"sudo sh -c '{first}{request} | {sign} && cp -p {path} {path}.old && cat {path}.new >{path}'"
