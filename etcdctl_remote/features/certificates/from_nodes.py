"""Rebuild a certificate store from the nodes' files: everything except the CA keys, which nodes never have.

Every file is kept byte for byte, so a deploy finds nothing to do. The exception is the trusted CAs, which a
majority of nodes decides: otherwise a CA that only one node trusts would become trusted by all.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sized
from dataclasses import replace

from cryptography import x509

from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import Failed
from ...pki import chain, crl, external_roots, shared_secrets
from ...pki.authority import Authority, Credential, plain_name
from ...pki.crl import Port, Revocations, Revoked
from ...pki.generation import BUNDLES, Authorities, Generation, Slot
from ...pki.inspect import Leaf, read_leaf
from ...pki.profiles import Kind
from ...values.groups import grouped
from ...values.secret import Secret

Files = Mapping[str, bytes]
"""The files in a node's certificate folder, by name."""
NAMES = (
    *BUNDLES,
    *crl.FILES.values(),
    *shared_secrets.TITLES,
    *(f"{kind.stem}.{end}" for kind in Kind for end in ("crt", "key")),
)
"""All files that are read from a node."""


def rebuild_generation(cluster: ClusterSpec, token: str, nodes: Mapping[str, Files]) -> Generation:
    """Build the first generation of an empty store from the nodes' files; Failed if they are inconsistent."""
    try:
        return _generation(cluster, token, nodes)
    except (ValueError, LookupError) as error:
        raise Failed.unchanged(
            f"the certificates on {', '.join(nodes)} cannot be read: {error}",
            f"check `{Layout.CURRENT}` under `paths.config` on each host",
        ) from error


def with_keys_of(old: Generation, on_nodes: Generation) -> Generation | None:
    """Return `on_nodes` with the CAs and CA keys of the outdated `old`; None if the CAs differ or are being replaced."""
    same_cas = old.ca_bundle == on_nodes.ca_bundle and old.peer_ca_bundle == on_nodes.peer_ca_bundle
    if old.rotation or not same_cas:
        return None
    return replace(on_nodes, authorities=old.authorities, state_when_read=old.state_when_read)


def refuse_unreadable(node: str, files: Files) -> None:
    """Refuse one node's files if they are incomplete or unreadable."""
    try:
        for name in BUNDLES:
            chain.load(files[name])
        for credential in _credentials(files).values():
            read_leaf(credential.certificate_pem, credential.key_pem)
    except KeyError as error:
        raise Failed(f"{node}: `{Layout.CURRENT}` has no {error.args[0]}") from error
    except ValueError as error:
        raise Failed(f"{node}: the certificates in `{Layout.CURRENT}` cannot be read: {error}") from error


def minority_cas(nodes: Mapping[str, Files]) -> Mapping[str, tuple[str, ...]]:
    """Return the CAs that are left out because too few nodes trust them, each with those nodes."""
    left_out: dict[str, tuple[str, ...]] = {}
    for name in BUNDLES:
        for ca, holders in _holders(nodes, name).items():
            if not _is_majority(holders, nodes):
                left_out[plain_name(ca.subject)] = tuple(holders)
    return left_out


def _credentials(files: Files) -> dict[Kind, Credential]:
    return {
        kind: Credential(files[f"{kind.stem}.crt"], Secret(files[f"{kind.stem}.key"]))
        for kind in Kind
        if f"{kind.stem}.crt" in files and f"{kind.stem}.key" in files
    }


def _generation(cluster: ClusterSpec, token: str, nodes: Mapping[str, Files]) -> Generation:
    credentials = {
        (node, kind): credential
        for node, files in nodes.items()
        for kind, credential in _credentials(files).items()
    }
    leaves = {slot: read_leaf(pair.certificate_pem, pair.key_pem) for slot, pair in credentials.items()}
    client_bundle, peer_bundle = (_choose_bundle(nodes, name) for name in BUNDLES)
    return Generation(
        token=token,
        authorities=_authorities(cluster, leaves, client_bundle, peer_bundle),
        ca_bundle=client_bundle,
        peer_ca_bundle=peer_bundle,
        credentials=credentials,
        leaves=leaves,
        unsaved_changes=("what the nodes hold",),
        revocations=_revocations(nodes.values()),
        state_when_read=("-",),  # how `reading.change_marker` describes an empty store
        auth_secrets=_shared_secrets(nodes),
    )


def _shared_secrets(nodes: Mapping[str, Files]) -> dict[str, Secret]:
    """Keep each secret for etcd's auth that a majority of the nodes has with the same content."""
    counts = Counter(
        (name, files[name]) for files in nodes.values() for name in shared_secrets.TITLES if name in files
    )
    return {name: Secret(content) for (name, content), count in counts.items() if 2 * count > len(nodes)}


def _choose_bundle(nodes: Mapping[str, Files], name: str) -> bytes:
    """Return a bundle of the CAs that most nodes trust: a node's own file if one matches.

    While a CA is replaced, the bundles differ. But the signing CA has a majority: it signs only once all nodes trust it.
    """
    trusted = [ca for ca, holders in _holders(nodes, name).items() if _is_majority(holders, nodes)]
    if not trusted:
        raise ValueError(f"no CA in {name} is trusted by a majority of these nodes")
    matching_files = (files[name] for files in nodes.values() if set(chain.load(files[name])) == set(trusted))
    return next(matching_files, chain.pem(trusted))


def _holders(nodes: Mapping[str, Files], name: str) -> dict[x509.Certificate, list[str]]:
    """Map each CA in a bundle to the nodes that trust it."""
    cas_by_node = {node: dict.fromkeys(chain.load(files[name])) for node, files in nodes.items()}
    return grouped((ca, node) for node, cas in cas_by_node.items() for ca in cas)


def _is_majority(holders: Sized, nodes: Sized) -> bool:
    return 2 * len(holders) > len(nodes)


def _authorities(
    cluster: ClusterSpec, leaves: Mapping[Slot, Leaf], client_bundle: bytes, peer_bundle: bytes
) -> Authorities:
    if cluster.pki.external:
        return Authorities(*external_roots.read(cluster.pki.external))
    client_leaves = [leaf for (_, kind), leaf in leaves.items() if kind is not Kind.PEER]
    client = authority_of(client_leaves, client_bundle)
    if set(chain.load(client_bundle)) == set(chain.load(peer_bundle)):
        return Authorities(client, own_peer=None)
    peer_leaves = [leaf for (_, kind), leaf in leaves.items() if kind is Kind.PEER]
    return Authorities(client, authority_of(peer_leaves, peer_bundle))


def authority_of(leaves: Iterable[Leaf], bundle: bytes) -> Authority:
    """Build a CA from the signers of these leaves, followed by the other trusted roots."""
    roots = chain.load(bundle)
    paths = [chain.upwards(leaf.certificate, (*leaf.intermediates, *roots)) for leaf in leaves]
    signers = [ca for path in paths if path[-1] in roots for ca in path[1:]]  # a path is leaf, issuers, root
    if not signers:
        raise ValueError("they were not signed by a CA that these nodes trust")
    return Authority(chain.pem(dict.fromkeys((*signers, *roots))), key=None)


def _revocations(nodes: Iterable[Files]) -> Revocations:
    """Keep the longest revocation list (CRL) of each port. A CRL has neither names nor expiry dates, so those stay empty."""
    files: dict[str, bytes] = {}
    for node_files in nodes:
        for name in crl.FILES.values():
            if name in node_files and len(node_files[name]) > len(files.get(name, b"")):
                files[name] = node_files[name]
    listed: dict[str, Revoked] = {}
    for port, name in crl.FILES.items():
        if name not in files:
            continue
        for entry in x509.load_der_x509_crl(files[name]):
            serial = f"{entry.serial_number:x}"
            ports: tuple[Port, ...] = (*listed[serial].ports, port) if serial in listed else (port,)
            listed[serial] = Revoked(serial, name="", when=entry.revocation_date_utc, until=None, ports=ports)
    return Revocations(tuple(listed.values()), files)
