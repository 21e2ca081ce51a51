"""Read the certificates on a node's disk. `connectivity/wire.py` adds those that its member serves.

A private key never leaves the host; only its digest, owner and mode do.
"""

import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import timedelta

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import Failed
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from ...remote.host import Command, Host
from ...values import untrusted
from ..member.member_state import Served, Wire
from ..observe import END


@dataclass(frozen=True)
class File:
    """A certificate, or a private key, on a node's disk."""

    mode: int
    owner: str
    group: str
    pem: bytes | None = None
    """The content of a certificate or a bundle; None for a key."""
    sha256: str = ""
    """Hex digest of a key; empty for a certificate."""


@dataclass(frozen=True)
class OwnersCertificate:
    """A certificate of a member of an attached cluster. The cluster's owner manages it."""

    role: str
    path: str
    leaf: Leaf | None
    """None if the file is missing or unreadable, or if we cannot even parse its dates."""
    renew: str = ""
    """The command that renews it on its host, if we know one."""
    missing_addresses: tuple[str, ...] = ()
    """Addresses that the member advertises, but that the certificate does not name."""
    extend: str = ""
    """The command that adds `missing_addresses` to it, if we know one."""
    bundle: tuple[Leaf, ...] = ()
    """All certificates in a member's own file; none if we cannot parse one of them."""
    is_unknown: bool = False
    """Whether the file has certificates that we cannot parse. etcd may still accept them."""
    is_used: bool = True
    """False if its port has no TLS, or etcd makes its own certificate for it."""

    @property
    def is_unreadable(self) -> bool:
        return self.leaf is None and not self.is_unknown


@dataclass(frozen=True)
class NodeCertificates:
    """The certificates on one node's disk, and those that its member serves. Without any, `files` is empty."""

    node: str
    place: str = ""
    """The directory, as the installed unit names it."""
    files: Mapping[str, File] = field(default_factory=dict)
    clock_ahead: timedelta | None = None
    """How far the node's clock is ahead of this one; None if it was not reported."""
    running: bool = False
    stale: bool = False
    """Whether the running process was started with another configuration than the unit has now."""
    wire: Wire | None = None  # what its ports show to a new connection; None if none was tried
    attached_files: tuple[OwnersCertificate, ...] = ()
    """The member's certificates, if the cluster is attached. `files` is then empty."""
    other_clients: tuple[OwnersCertificate, ...] = ()
    """Other certificates from the member's CA, stored next to its own. etcd does not use them; an application may."""

    def pem(self, name: str) -> bytes | None:
        """The content of a certificate or a bundle; None if it is not there."""
        return self.files[name].pem if name in self.files else None

    def served(self, kind: Kind) -> Served:
        """Return what was seen on the port where a leaf of this kind is used."""
        if self.wire is None:
            return Served(error="no connection was tried")
        return self.wire.peer if kind is Kind.PEER else self.wire.client


def read(cluster: ClusterSpec, host: Host) -> NodeCertificates:
    """Read a node's disk in one round trip; Failed if the output is incomplete."""
    sent_at = time.time()
    command = Command(
        scripts.load("observe/certificates"),
        cluster.paths.arguments,
        about="read certificates",
        writes=False,
        timeout=30,
    )
    result = host.run(command)
    if not result.text.endswith(END):
        raise Failed(
            f"{host.name}: read certificates: the output stopped after {len(result.stdout)} bytes",
            "run the task again; if it fails again, check that `sh -c true` works on that host",
        )
    return parse(host.name, result.text, asked_at=(sent_at + time.time()) / 2)  # the round trip's middle


def parse(node: str, output: str, asked_at: float) -> NodeCertificates:
    """Turn the script's output into facts; anything unreadable counts as absent. `asked_at` is our time when it ran."""
    by_section = scripts.sections(output)
    lines = map(untrusted.clean, by_section.get("facts", []))
    facts = dict(line.split("=", 1) for line in lines if "=" in line)
    clock = untrusted.seconds(facts.get("clock", ""))
    started_config = facts.get("started", "")  # digests of the configuration: in the process, and in the unit
    unit_config = facts.get("wanted", "")
    return NodeCertificates(
        node=node,
        place=Layout(config=facts.get("config", "")).certificates,
        files=dict(_files(by_section)),
        clock_ahead=None if clock is None else timedelta(seconds=clock - asked_at),
        running=facts.get("MainPID", "0") not in ("", "0"),
        stale=bool(started_config and unit_config and started_config != unit_config),
    )


def _files(by_section: Mapping[str, list[str]]) -> Iterator[tuple[str, File]]:
    sums = {}
    for line in by_section.get("sums", []):
        digest, _, name = line.partition("  ")
        sums[name] = digest
    contents = {}
    for line in by_section.get("certificates", []):
        name, _, encoded = line.partition("|")  # NAME|BASE64
        contents[name] = encoded
    for line in by_section.get("stat", []):
        fields = line.rsplit("|", 3)  # NAME|MODE|OWNER|GROUP
        if len(fields) == 4 and re.fullmatch(r"[0-7]{1,5}", fields[1], re.ASCII):
            name, mode, owner, group = map(untrusted.clean, fields)
            pem = untrusted.from_base64(contents.get(name))
            yield name, File(int(mode, 8), owner, group, pem, sums.get(name, ""))
