"""What a member answers: the member list, its status, and the handshakes on its ports."""

import hashlib
import re
import ssl
from dataclasses import dataclass
from enum import Enum, auto

from ...values.codes import Coded


@dataclass(frozen=True)
class Member:
    """One line of the member list. A member that never started has no name and no client URLs."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    learner: bool = False
    has_invalid_peer_url: bool = False
    """Whether one of its peer URLs is invalid. That URL is left out of `peer_urls`."""
    listed_as: str = ""
    """The name of another node that has run a copy of this member's data, and so left its name in etcd's list."""

    @property
    def started(self) -> bool:
        """Whether the member ever published itself."""
        return bool(self.name and self.client_urls)


class FromAfar(Enum):
    """How a member looks from the other hosts."""

    HEALTHY = auto()
    """It is a voter, and passes etcd's own health check, which needs a quorum."""
    RUNS = auto()
    """It answers, or has a link to another member, but was not seen to be healthy."""
    DOWN = auto()
    """It does not answer, and no healthy member has a link to it."""


_ALARM = re.compile(r"(?:memberID:([0-9]{1,20})\s+)?alarm:(\w+)")
"""`endpoint status` has alarms only as Go's text form of AlarmMember, every member's in each
answer: `memberID:1234 alarm:NOSPACE`; 3.7 puts one or two spaces between, at random
(`Status` in server/etcdserver/api/v3rpc/maintenance.go). Where members differ and no majority
agrees, and before 3.6 always, it names no member: `alarm:CORRUPT` (`corrupt.go`)."""
CORRUPT = "CORRUPT"
"""The alarm of a member whose data differs from the others'."""
NO_ID = 0
"""The member id of an alarm that names no member."""
NO_LEADER = Coded("no-leader", "etcd has no leader, and accepts no login without one")
"""Why a member gives no status, if its metrics say that it has no leader."""


@dataclass(frozen=True)
class Endpoint:
    """`endpoint status` of one member: local, answers without a quorum too. Sizes in bytes."""

    cluster_id: int
    member_id: int
    version: str
    leader: int
    raft_term: int
    raft_index: int
    raft_applied: int
    db_size: int
    db_in_use: int
    learner: bool
    revision: int
    errors: tuple[str, ...] = ()
    storage: str = ""
    """Version of the format of its database; empty before 3.6."""
    downgrade: str = ""
    """The target version of a downgrade in progress; empty if there is none, and before 3.6."""

    @property
    def leads(self) -> bool:
        return self.leader != 0 and self.leader == self.member_id

    @property
    def alarms(self) -> tuple[tuple[int, str], ...]:
        """Every alarm that is raised in the cluster: by which member, perhaps `NO_ID`, and its kind."""
        return tuple((int(id or NO_ID), kind) for error in self.errors for id, kind in _ALARM.findall(error))

    @property
    def complaints(self) -> tuple[str, ...]:
        """The errors that it reports about itself, except alarms."""
        return tuple(error for error in self.errors if not _ALARM.search(error))


@dataclass(frozen=True)
class Served:
    """What one port of a member shows to a new TLS connection."""

    certificate: bytes = b""
    """PEM of the leaf; empty if none was seen."""
    accepted: bool = False
    """Whether it accepted our certificate and responded."""
    error: str = ""
    sent_chain: bytes | None = None
    """PEM of the chain that it sent after the leaf; None if unknown."""
    closed: bool = False
    """Whether it closed the connection without sending anything."""
    plain: bool = False
    """Whether the port serves http, so that it has no certificate to show."""
    sent_tls_alert: bool = False

    @property
    def refused(self) -> bool:
        """Whether it responded but rejected us. In TLS 1.2 that happens before we know its certificate."""
        return not self.accepted and (bool(self.certificate) or self.sent_tls_alert)

    @property
    def fingerprint(self) -> str:
        """SHA-256 of the DER, hex; empty if none was seen."""
        der = ssl.PEM_cert_to_DER_cert(self.certificate.decode()) if self.certificate else b""
        return hashlib.sha256(der).hexdigest() if der else ""


@dataclass(frozen=True)
class Wire:
    """A member seen through new connections."""

    client: Served
    peer: Served
    links: frozenset[int] | None = None
    """Ids of the peers that it is connected to, by its metrics or a new connection (`links.py`).

    None if unknown."""
    cluster_version: str = ""
    """The version the members agreed on: their lowest minor version, once all are known. Empty if unknown."""
    member_version: str = ""
    """The version that this member runs. Empty if unknown."""
