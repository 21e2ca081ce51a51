"""Verdicts on certificates: one row for each, at each place where it is stored or served."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TYPE_CHECKING

from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix

if TYPE_CHECKING:
    from ...desired.inventory.model import ClusterSpec
    from ...pki.clients.issued import Issued
    from ...pki.generation import Generation
    from ...pki.inspect import Leaf
    from .on_node import File, NodeCertificates

LAPTOP = "laptop"
DISK = "disk"
WIRE = "wire"
"""The places of a certificate: our store, a node's disk, or what a member serves on a port, as in `wire:2379`."""
CLIENT_CA = "client CA"
PEER_CA = "peer CA"
APPLICATION = "application"
CLIENT_INTERMEDIATE = "client intermediate CA"
PEER_INTERMEDIATE = "peer intermediate CA"
"""The five constants above are the roles that a row can have besides `server`, `peer` and `client`."""
EXPIRY_WINDOW = timedelta(days=30)
"""When another tool's certificate counts as expiring. Its owner may renew late, as kubeadm does with each upgrade."""


class Validity(StrEnum):
    """The state of a certificate at one place, the most serious last. It is the code of a finding in a `Row`."""

    OK = "ok"
    FORMER = "former"
    """A client's certificate that was renewed, and that its application may still use."""
    REVOKED = "revoked"
    """An application's certificate that members refuse, as requested."""
    RETIRED = "retired"
    """An application's certificate whose CA was replaced, so no member accepts it any more."""
    EXPIRING = "expiring"
    NOT_LOADED = "not loaded"
    """A bundle on disk that the running process may not have read."""
    DIFFERS_FROM_LAPTOP = "differs from laptop"
    DIFFERS_FROM_DISK = "differs from disk"
    NOT_SEEN = "not seen"
    REFUSED = "refused"
    """A member refuses it when we present it."""
    OPEN_KEY = "open key"
    """Its private key can be read by everybody on the node."""
    NOT_YET_VALID = "not yet valid"
    WRONG_NAMES = "wrong names"
    WRONG_USAGES = "wrong usages"
    WRONG_ISSUER = "wrong issuer"
    WRONG_KEY = "wrong key"
    MISSING = "missing"
    UNREADABLE = "unreadable"
    EXPIRED = "expired"


SEVERITY: Mapping[str, int] = {verdict: number for number, verdict in enumerate(Validity)}
_WITHDRAWN = (Validity.FORMER, Validity.REVOKED, Validity.RETIRED)
MILD = frozenset({Validity.OK, *_WITHDRAWN, Validity.EXPIRING, Validity.NOT_LOADED})
"""Verdicts that are not a failure by themselves."""


def restated(fault: Finding, subject: str, other_code: str) -> Finding:
    """Report a fault of `subject` outside the table of `certs`. `other_code` is for a fault that is not about dates."""
    code = "certificate-expired" if fault.code == Validity.EXPIRED else other_code
    if fault.code == Validity.EXPIRING:
        code = "certificate-expiring"
    return Finding(code, f"{subject}: {fault.problem}", fault.fix)


@dataclass(frozen=True)
class Row:
    """One certificate at one place."""

    node: str
    """The name of the node or application; `-` for a CA in the certificate store."""
    role: str
    place: str
    leaf: Leaf | None = None
    left: timedelta | None = None
    """The time until it expires, by this computer's clock."""
    faults: tuple[Finding, ...] = ()
    """The gravest first."""
    signs: bool = False
    """Whether it is the CA that signs new certificates."""
    file: File | None = None
    """Owner and mode on the node's disk."""
    renew_by: Fix = NO_FIX
    """The command that renews the certificate; empty if the usual `rotate-certs` for nodes or CAs does."""

    @property
    def authority(self) -> bool:
        """Whether this is a CA certificate."""
        return self.role in (CLIENT_CA, PEER_CA, CLIENT_INTERMEDIATE, PEER_INTERMEDIATE)

    @property
    def verdict(self) -> Validity:
        return Validity(self.faults[0].code) if self.faults else Validity.OK

    @property
    def is_withdrawn(self) -> bool:
        """Whether it is former, revoked or retired. It is still listed, but its expiry does not matter."""
        return self.verdict in _WITHDRAWN

    @property
    def days(self) -> int | None:
        """Whole days left; negative once it has expired."""
        return None if self.left is None else self.left // timedelta(days=1)

    def failing(self, within: timedelta) -> bool:
        """Whether monitoring should alert: a bad verdict, or an expiry within this time."""
        ends = self.left is not None and self.left <= within and not self.is_withdrawn
        return self.verdict not in MILD or ends


@dataclass(frozen=True)
class Survey:
    """All that was observed of a cluster's certificates."""

    cluster: ClusterSpec
    generation: Generation | None
    """The certificate store's content; None if it is empty, and then nothing is compared with it."""
    nodes: Mapping[str, NodeCertificates]
    unreachable: Mapping[str, str]
    """Why a host could not be checked, by node."""
    now: datetime
    within: timedelta | None = None
    """How long before its end a certificate counts as expiring; None for the last third of its life."""
    applications: tuple[Issued, ...] = ()
    register: tuple[Issued, ...] = ()
    """All certificates that were issued to applications, oldest first. Only the `applications` get rows."""
    hints: Mapping[str, str] = field(default_factory=dict)
    """What to do about hosts that could not be checked, if known."""

    def judged(self, row: Row, *faults: Finding) -> Row:
        """Give a row its time left and these faults. Equally serious ones keep their order."""
        left = row.leaf.not_after - self.now if row.leaf else None
        return replace(row, left=left, faults=tuple(sorted(faults, key=lambda fault: -SEVERITY[fault.code])))


@dataclass(frozen=True)
class CertReport:
    """The verdicts on all certificates of a cluster, at every place."""

    cluster: str
    taken: datetime
    rows: tuple[Row, ...]
    """CAs first, then the nodes in the inventory's order."""
    notes: tuple[str, ...] = ()
    unreachable: Mapping[str, str] = field(default_factory=dict)
    damaged: str = ""
    """Why the certificate store, or its list of the applications' certificates, could not be read."""
    leaf_days: int = 0
    """How long a new leaf would live; 0: not known here."""
    ca_days: int = 0
    """How long a new CA would live."""
    from_store: bool = True  # false for an attached cluster, which has no certificate store

    @property
    def verdict(self) -> Validity:
        """The gravest verdict of all rows."""
        verdicts = (row.verdict for row in self.rows if not row.is_withdrawn)
        return max(verdicts, key=SEVERITY.__getitem__, default=Validity.OK)

    @property
    def first_to_expire(self) -> Row | None:
        """The row that expires first; a CA comes before the leaves that expire with it."""
        ends = [(row.leaf.not_after, row) for row in self.rows if row.leaf and not row.is_withdrawn]
        return min(ends, key=lambda pair: pair[0])[1] if ends else None

    @property
    def deployed(self) -> bool:
        """Whether a certificate was seen anywhere, or a host could not be checked."""
        return bool(self.unreachable or self.damaged) or any(row.leaf for row in self.rows)

    def failing(self, within: timedelta) -> tuple[Row, ...]:
        return tuple(row for row in self.rows if row.failing(within))
