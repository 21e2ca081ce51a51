"""A cluster of three with all its certificates in order. Each test breaks the part that it is about."""

import hashlib
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.on_node import File, NodeCertificates
from etcdctl_remote.observed.certificates.report_model import Row, Survey
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.pki.authority import Authority, Credential, load_key
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind, Profile, node_profiles
from etcdctl_remote.pki.renewal import first_generation, renew_leaves
from etcdctl_remote.values.secret import Secret

DAY = timedelta(days=1)
BORN = datetime(2030, 5, 17, 12, tzinfo=UTC)  # when the certificates were issued
NODES = tuple(NodeSpec(f"n{i}", f"h{i}", address=f"10.0.0.{i}") for i in (1, 2, 3))
CLUSTER = ClusterSpec("demo", Version(3, 6, 14), NODES, Path("inventory.yaml"))
Where = tuple[str, str, str]
"""Node, role, place."""


@cache
def generation() -> Generation:
    """Return the certificates of a first deploy."""
    return renew_leaves(first_generation(CLUSTER, BORN), CLUSTER, BORN)


def healthy_certificates(stored: Generation | None = None, now: datetime = BORN) -> Survey:
    """Return the survey of a freshly deployed cluster, as seen at `now`."""
    stored = stored or generation()
    return Survey(
        CLUSTER, stored, {node.name: node_certificates(stored, node.name) for node in NODES}, {}, now
    )


def node_certificates(stored: Generation, node: str) -> NodeCertificates:
    """Return a node that has and serves the store's certificates for it."""
    files = {name: pki_file(content) for name, content in stored.node_files(node).items()}
    wire = Wire(
        serving_port(stored.credential(node, Kind.SERVER)), serving_port(stored.credential(node, Kind.PEER))
    )
    # Its clock is right, and its etcd runs with the present configuration.
    return NodeCertificates(
        node, "/etc/etcd/pki/current", files, clock_ahead=timedelta(), running=True, stale=False, wire=wire
    )


def pki_file(content: bytes | Secret) -> File:
    """A certificate or a key as deploy writes it."""
    if isinstance(content, Secret):
        return File(0o640, "root", "etcd", sha256=hashlib.sha256(content.reveal).hexdigest())
    return File(0o644, "root", "root", content)


def serving_port(credential: Credential) -> Served:
    """Return a port that serves this certificate and accepts ours."""
    return Served(credential.certificate_pem, accepted=True)


def with_node(survey: Survey, node: str, **changes: Any) -> Survey:
    """Return the survey with changed fields for one node."""
    return replace(survey, nodes={**survey.nodes, node: replace(survey.nodes[node], **changes)})


def with_files(survey: Survey, node: str, files: Mapping[str, File | None]) -> Survey:
    """Return the survey with other files on one node; None removes a file."""
    merged = {**survey.nodes[node].files, **files}
    return with_node(survey, node, files={name: each for name, each in merged.items() if each})


def issue_leaf(
    kind: Kind, node: str = "n1", ca: Authority | None = None, at: datetime = BORN, **changes: Any
) -> Credential:
    """Issue another certificate for a node, with the given changes to its profile."""
    profile: Profile = replace(node_profiles(CLUSTER, CLUSTER.node(node))[kind], **changes)
    return new_credential(ca or generation().authorities.signer(kind), profile, at)


def with_leaf(survey: Survey, kind: Kind, credential: Credential, node: str = "n1") -> Survey:
    """Return the survey with this certificate and key on a node's disk, and served by its member."""
    files = {
        f"{kind.stem}.crt": pki_file(credential.certificate_pem),
        f"{kind.stem}.key": pki_file(credential.key_pem),
    }
    wire = survey.nodes[node].wire
    survey = with_files(survey, node, files)
    assert wire
    if kind is Kind.CLIENT:
        return survey
    if kind is Kind.SERVER:
        return with_node(survey, node, wire=replace(wire, client=serving_port(credential)))
    return with_node(survey, node, wire=replace(wire, peer=serving_port(credential)))


def with_stored_leaf(kind: Kind, credential: Credential, node: str = "n1") -> Generation:
    """Return the store's generation with one leaf replaced."""
    stored = generation()
    slot = (node, kind)
    leaf = read_leaf(credential.certificate_pem, credential.key_pem)
    return replace(
        stored, credentials={**stored.credentials, slot: credential}, leaves={**stored.leaves, slot: leaf}
    )


def intermediate(root: Authority, days: int = 1000) -> tuple[Authority, bytes]:
    """Return an intermediate CA below `root`, and its certificate."""
    own = Authority.create("inner", "ecdsa-p256", days, BORN)
    assert root.key
    built = x509.CertificateBuilder(
        root.parsed.subject,
        own.parsed.subject,
        own.parsed.public_key(),
        x509.random_serial_number(),
        own.parsed.not_valid_before_utc,
        own.parsed.not_valid_after_utc,
    ).add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    pem = built.sign(load_key(root.decrypted_key), hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return Authority(pem + root.certificate, own.key), pem


def judged_rows(survey: Survey) -> dict[Where, Row]:
    """Return the judged rows by node, role and place. Of several CAs in a bundle, the last one wins."""
    return {(row.node, row.role, row.place): row for row in judge(survey)}


def bad_verdicts(survey: Survey) -> dict[Where, str]:
    """The verdicts that are not ok."""
    return {where: str(row.verdict) for where, row in judged_rows(survey).items() if row.faults}


OTHER_CA = Authority.create("another CA", "ecdsa-p256", 3650, BORN)


def fault_text(row: Row) -> str:
    return " | ".join(f"{fault.code}: {fault.problem} → {fault.fix}" for fault in row.faults)
