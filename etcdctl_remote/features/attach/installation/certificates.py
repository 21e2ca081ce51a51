"""Read the certificates of a member that we do not manage, by role (`server`, `peer`, …), with commands to renew them."""

import posixpath
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import astuple, dataclass, replace
from datetime import UTC, datetime

from cryptography import x509

from .... import scripts
from ....engine.installation.discovery.files import key_names
from ....engine.installation.discovery.found import FoundEtcd
from ....errors import Failed
from ....observed.certificates.on_node import OwnersCertificate
from ....observed.certificates.pem_files import parse_bundle, read_ca_file, read_certificate_file
from ....observed.certificates.report_model import CLIENT_CA, PEER_CA
from ....observed.connectivity.setup import Port, uses_tls_files
from ....observed.host.addresses import CLIENT_URLS, PEER_URLS
from ....observed.host.owners_files import UNREACHABLE, Reader, read_files
from ....pki import chain
from ....pki.inspect import Leaf
from ....remote.host import Command, Host
from ....remote.runners import StaticPod
from .access import is_for_clients, key_paths

MEMBER_FILES = {  # the flag that names the file of each role
    CLIENT_CA: "trusted-ca-file",
    PEER_CA: "peer-trusted-ca-file",
    "server": "cert-file",
    "peer": "peer-cert-file",
}
_URLS_FLAG_OF = {"cert-file": CLIENT_URLS, "peer-cert-file": PEER_URLS}
_NAME_KINDS: Mapping[type, str] = {
    x509.DNSName: "DNS",
    x509.IPAddress: "IP",
    x509.UniformResourceIdentifier: "URI",
}
_KUBEADM_NAMES = {
    "server": "etcd-server",
    "peer": "etcd-peer",
    "client": "etcd-healthcheck-client",
    "apiserver": "apiserver-etcd-client",
}
"""The name of each role's certificate in `kubeadm certs renew`."""


def read_certificates(host: Host, etcd: FoundEtcd) -> tuple[OwnersCertificate, ...]:
    """Read the certificates that the member uses, and under kubeadm also those of its two clients."""
    paths = {role: etcd.flags[flag] for role, flag in MEMBER_FILES.items() if flag in etcd.flags}
    by_kubeadm = isinstance(etcd.runner, StaticPod) and etcd.runner.by_kubeadm and CLIENT_CA in paths
    if by_kubeadm:
        folder = posixpath.dirname(paths[CLIENT_CA])
        paths["client"] = f"{folder}/healthcheck-client.crt"
        paths["apiserver"] = f"{posixpath.dirname(folder)}/apiserver-etcd-client.crt"
    paths = {role: path for role, path in paths.items() if not path.startswith(UNREACHABLE)}
    files = read_files(host, etcd.reader, "certificates", list(paths.values()))
    cas = [paths[role] for role in (CLIENT_CA, PEER_CA) if role in paths]
    existing_ca_keys = read_files(host, etcd.reader, "exists", key_names(cas))

    def describe(role: str, path: str) -> OwnersCertificate:
        is_authority = role in (CLIENT_CA, PEER_CA)
        file = (read_ca_file if is_authority else read_certificate_file)(files.get(path))
        candidates = file.dated if is_authority else file.dated[:1]  # any CA of a bundle, or a chain's first
        leaf = max(candidates, key=lambda candidate: candidate.not_after, default=None)
        side = Port.PEER if role in ("peer", PEER_CA) else Port.CLIENT
        is_used = uses_tls_files(etcd.flags, side)
        certificate = OwnersCertificate(
            role, path, leaf, bundle=file.leaves, is_unknown=file.is_unknown, is_used=is_used
        )
        return certificate if is_authority or not file.leaves else with_commands(certificate, file.leaves)

    def with_commands(file: OwnersCertificate, leaves: tuple[Leaf, ...]) -> OwnersCertificate:
        issuer = next((ca for ca in cas if _is_directly_issued(leaves, parse_bundle(files.get(ca)))), "")
        signing_key = next((name for name in key_names([issuer]) if name in existing_ca_keys), "")
        signing = _Signing(file.path, key_paths(etcd.flags).get(file.path, ""), issuer, signing_key)
        missing = _uncertified_addresses(etcd, file.path, leaves[0])
        extend = signing.extend_command(missing, leaves[0]) if missing else ""  # kubeadm cannot add names
        if etcd.platform and etcd.platform.renew:
            renew = etcd.platform.fill_in(etcd.platform.renew, etcd.data)
        elif by_kubeadm:
            renew = f"sudo kubeadm certs renew {_KUBEADM_NAMES[file.role]}"
        else:
            renew = signing.renew_command()
        return replace(file, renew=renew, missing_addresses=missing, extend=extend)

    return tuple(describe(role, path) for role, path in paths.items())


def with_proven_files(
    host: Host, etcd: FoundEtcd, files: Sequence[OwnersCertificate], serves: Callable[[], bool]
) -> tuple[OwnersCertificate, ...]:
    """Count a file that we cannot read as unknown, not as broken, if the member has started with it and serves.

    The start alone proves nothing: etcd also starts with an empty CA file, and then accepts nobody.
    """
    doubted = [
        file.path for file in files if file.is_unreadable and file.is_used and file.role in MEMBER_FILES
    ]
    if not (doubted and etcd.pid):
        return tuple(files)
    config = [etcd.config_file] if etcd.config_file else []  # since the start, it may name other files
    unchanged = read_files(host, etcd.reader, "unchanged", [*doubted, *config]).keys()
    proven = unchanged & doubted if unchanged >= set(config) else set()
    if not (proven and serves()):
        return tuple(files)
    return tuple(replace(file, is_unknown=True) if file.path in proven else file for file in files)


def read_other_clients(
    host: Host, reader: Reader, member_files: Sequence[OwnersCertificate]
) -> tuple[OwnersCertificate, ...]:
    """Find the client certificates of the member's CA that lie beside the member's files. Each file's name is its role."""
    authority = next((file.path for file in member_files if file.role == CLIENT_CA), "")
    if not authority:
        return ()
    member_paths = {file.path for file in member_files}
    folders = sorted(set(map(posixpath.dirname, member_paths)))
    listing = Command(
        scripts.load("attach/list_certificates"),
        (reader.account, *folders),
        "look for certificates",
        writes=False,
    )
    try:
        listed = host.run(listing).text.splitlines()
        paths = [path for path in listed if path.isprintable() and path not in member_paths]
        files = read_files(host, reader, "certificates", [authority, *paths]) if paths else {}
    except Failed:  # the member's own certificates must still be judged
        return ()
    trusted = parse_bundle(files.pop(authority, None))
    return tuple(
        OwnersCertificate(posixpath.basename(path), path, leaves[0])
        for path, pem in files.items()
        if trusted and (leaves := parse_bundle(pem)) and is_for_clients(leaves, trusted)
    )


def _is_directly_issued(file: tuple[Leaf, ...], ca: tuple[Leaf, ...]) -> bool:
    """Whether `file` holds a single certificate, signed by the first CA in `ca`. Signing it again then loses no chain."""
    return len(file) == 1 and chain.leads_to(file[0].certificate, [], [each.certificate for each in ca[:1]])


def _uncertified_addresses(etcd: FoundEtcd, path: str, leaf: Leaf) -> tuple[str, ...]:
    """List the addresses at which the member serves this certificate, but which the certificate does not name."""
    settings = [urls for flag, urls in _URLS_FLAG_OF.items() if etcd.flags.get(flag) == path]
    addresses = {
        address for urls in settings for address in etcd.addresses.missing_from_certificate(urls, leaf.names)
    }
    return tuple(sorted(addresses))


@dataclass(frozen=True)
class _Signing:
    """Builds the OpenSSL 3 commands that sign a certificate again. They are empty if a path or name is missing or unsafe."""

    path: str
    key: str
    ca: str
    ca_key: str

    def renew_command(self) -> str:
        return self._command("-days 365")

    def extend_command(self, addresses: Sequence[str], leaf: Leaf) -> str:
        """Return the command that adds addresses. The certificate keeps its other names, and does not expire sooner."""
        present = chain.extension(leaf.certificate, x509.SubjectAlternativeName) or ()
        names = [f"{_NAME_KINDS.get(type(name), '')}:{name.value}" for name in present]
        names += [f"IP:{address}" for address in addresses]
        if not all(re.fullmatch(r"[A-Z]+:[\w*.:/-]+", name, re.ASCII) for name in names):
            return ""
        days = max(365, leaf.days_left(datetime.now(UTC)) + 1)
        write_names = f'echo "subjectAltName={",".join(names)}" >{self.path}.names && '
        return self._command(f"-days {days} -extfile {self.path}.names", before=write_names)

    def _command(self, options: str, before: str = "") -> str:
        path = self.path
        if path == self.key or any(shlex.quote(word) != word for word in astuple(self)):  # "" is quoted too
            return ""
        request = f"openssl x509 -x509toreq -in {path} -signkey {self.key} -copy_extensions copy"
        sign = f"openssl x509 -req -CA {self.ca} -CAkey {self.ca_key} -copy_extensions copy {options} -out {path}.new"
        return f"sudo sh -c '{before}{request} | {sign} && cp -p {path} {path}.old && cat {path}.new >{path}'"
