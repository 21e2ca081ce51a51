"""The ids that etcd will give to a cluster and its members at bootstrap.

etcd derives them from the peer URLs and the token alone, so they can be known beforehand. An *identity file* on each host,
outside the data directory, records them. Once the member has data, a link to that file, the *marker*, is created; from
then on the unit refuses to start without that data. Sources:
server/etcdserver/api/membership/{member,cluster}.go, `computeMemberID` and `genID` (3.4 – 3.7).

systemd creates the marker. If a task wrote it before the start, an interrupted deploy could not continue. If a task
wrote it after the start, an interruption could leave a member without one. The store also records that the cluster has
run, in case all hosts are wiped.
"""

import hashlib
import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from ...values.untrusted import HEX, matching
from ..inventory.value_checks import NAME


@dataclass(frozen=True)
class Identity:
    """The identity file: which member of which cluster a host is. Ids are hex strings."""

    cluster: str
    cluster_id: str
    member_id: str
    name: str

    def encode(self) -> bytes:
        return (json.dumps(asdict(self), sort_keys=True) + "\n").encode()

    @classmethod
    def decode(cls, content: bytes) -> Identity:
        """Read the file's content; ValueError if it is not an identity file."""
        try:
            identity = cls(**json.loads(content))
        except (TypeError, ValueError, RecursionError) as error:
            raise ValueError(f"not a member marker: {content[:80]!r}") from error
        ids = (identity.cluster_id, identity.member_id)
        names = (identity.cluster, identity.name)
        if not (all(matching(HEX, id) for id in ids) and all(matching(NAME, name) for name in names)):
            raise ValueError(f"not a member marker: {content[:80]!r}")
        return identity


def member_id(peer_urls: Iterable[str], token: str) -> int:
    """Compute the id of a bootstrap member: SHA-1 over its sorted peer URLs and the token."""
    joined = "".join(sorted(peer_urls)) + token
    return _id_from_sha1(joined.encode())


def cluster_id(member_ids: Iterable[int]) -> int:
    """Compute the id of a bootstrapped cluster: SHA-1 over its members' ids in order."""
    return _id_from_sha1(b"".join(member.to_bytes(8, "big") for member in sorted(member_ids)))


def _id_from_sha1(data: bytes) -> int:
    return int.from_bytes(hashlib.sha1(data, usedforsecurity=False).digest()[:8], "big")
