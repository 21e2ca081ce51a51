"""The certificates that another installation's member uses, without their keys. Pure.

Whatever cannot be adopted raises ValueError.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from ...desired.layout import certificate_flags
from ...engine.installation.discovery.config import Flags
from ...observed.certificates.pem_files import parse_bundle
from ...pki import chain
from ...pki.crl import Port
from ...pki.inspect import Leaf, is_ca
from ...pki.profiles import Kind

IMPORT_ADVICE = "save a snapshot with its own etcdctl, and run `restore --from FILE --foreign` on other hosts"
"""The way out for a cluster that cannot be adopted."""
FLAG_PREFIXES: Mapping[Port, str] = {"client": "", "peer": "peer-"}
KIND_OF_PORT: Mapping[Port, Kind] = {"client": Kind.SERVER, "peer": Kind.PEER}


@dataclass(frozen=True)
class LeafFile:
    """A certificate with its intermediates, and the paths of its two files."""

    leaf: Leaf
    pem: bytes
    path: str
    key_path: str


@dataclass(frozen=True)
class CertificateFiles:
    """What one member presents and trusts. A port without TLS has neither."""

    leaves: Mapping[Kind, LeafFile] = field(default_factory=dict)
    """The entry for `Kind.CLIENT`, which etcdctl uses, repeats the server's or the peer's."""
    trusted: Mapping[Port, bytes] = field(default_factory=dict)  # PEM of each port's CAs
    ca_paths: Mapping[Port, str] = field(default_factory=dict)

    @property
    def etcdctl_flags(self) -> tuple[str, ...]:
        """The flags with which etcdctl reaches the client port."""
        client = self.leaves.get(Kind.CLIENT)
        return certificate_flags(self.ca_paths["client"], client.path, client.key_path) if client else ()


def read_certificate_files(flags: Flags, read: Callable[[Sequence[str]], list[bytes]]) -> CertificateFiles:
    """Read the certificates of each port that listens on https. `read` returns the contents of files, by their paths."""
    leaves = {}
    trusted = {}
    ca_paths = {}
    for port, prefix in FLAG_PREFIXES.items():
        if "https://" not in flags.get(f"listen-{port}-urls", ""):
            continue
        cert_path = flags.get(f"{prefix}cert-file", "")
        ca_path = flags.get(f"{prefix}trusted-ca-file", "")
        key_path = flags.get(f"{prefix}key-file", "")
        if not (cert_path and ca_path and key_path):
            raise ValueError(
                f"its {port} port has TLS without a certificate file (`auto-tls`) or without a trusted CA: "
                f"{IMPORT_ADVICE}"
            )
        presented, cas = map(parse_bundle, read([cert_path, ca_path]))
        if not (presented and cas and all(is_ca(ca.certificate) for ca in cas)):
            raise ValueError(f"{cert_path} is not a certificate, or {ca_path} has more than CAs")
        pem = chain.pem(leaf.certificate for leaf in presented)
        leaves[KIND_OF_PORT[port]] = LeafFile(presented[0], pem, cert_path, key_path)
        trusted[port] = chain.pem(ca.certificate for ca in cas)
        ca_paths[port] = ca_path
    if "client" in trusted:
        leaves[Kind.CLIENT] = _choose_for_etcdctl(list(leaves.values()), trusted["client"])
    return CertificateFiles(leaves, trusted, ca_paths)


def _choose_for_etcdctl(files: Sequence[LeafFile], trusted: bytes) -> LeafFile:
    """Choose a certificate of the member that its client port accepts. A certificate that lists no usages allows all."""
    for file in files:
        intermediates = chain.load(file.pem)[1:]
        for_clients = file.leaf.usages != ("server",)
        if for_clients and chain.leads_to(file.leaf.certificate, intermediates, chain.load(trusted)):
            return file
    raise ValueError("its client port accepts neither its server nor its peer certificate from a client")
