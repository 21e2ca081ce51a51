"""A *generation*: one state of all certificates of a cluster. It is in memory, so a plan can show it before it is saved.

If signing needs a passphrase or an external CA, a throw-away CA signs *placeholders* until the plan is confirmed.
"""

import enum
import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from ..errors import Refused
from ..values.secret import Login, Secret
from . import shared_secrets
from .authority import Authority, Credential
from .crl import Port, Revocations
from .inspect import Leaf
from .profiles import Kind

if TYPE_CHECKING:
    from .outgoing_csr import Request
    from .reasons import Change

BUNDLES = ("ca.crt", "peer-ca.crt")
"""The files of a node with the CAs that its two ports trust."""

Slot = tuple[str, Kind]
"""A node's name and the kind of leaf."""


@dataclass(frozen=True)
class Authorities:
    """The signing CAs: one for clients and servers, and one for peers, unless peers use the same CA."""

    client: Authority
    own_peer: Authority | None  # None if peers use `client`
    directory: str = field(default="", compare=False)
    """The directory under `ca/` that holds them; empty until they are saved."""

    @property
    def peer(self) -> Authority:
        return self.own_peer or self.client

    @property
    def by_port(self) -> dict[Port, Authority]:
        """The signing CA of each port. A shared CA appears twice."""
        return {"client": self.client, "peer": self.peer}

    @property
    def distinct(self) -> dict[Port, Authority]:
        """The CAs by port, each once: a shared CA appears only as `client`."""
        return self.by_port if self.own_peer else {"client": self.client}

    def signer(self, kind: Kind) -> Authority:
        return self.peer if kind is Kind.PEER else self.client


@dataclass(frozen=True)
class Due:
    """Which leaves to check, and when a leaf is due for renewal."""

    within: timedelta | None = timedelta(0)
    """Renew what expires within this time. By default: only what has expired. None: each leaf that is in
    the last third of its lifetime."""
    kinds: tuple[Kind, ...] = tuple(Kind)
    only: Collection[str] | None = None
    """Names of nodes; None means all."""
    force: bool = False
    """Renew every selected leaf, whether it is due or not."""
    like_for_like: bool = False
    """Renew only the leaves that exist, each with the names and the key type that it has, whatever the inventory says."""


EXPIRED = Due()
"""The default of every task: renew only expired leaves."""
DUE = Due(within=None)
"""What `rotate-certs` renews without flags: also the leaves in the last third of their life."""
UPKEEP = Due(within=None, like_for_like=True)
"""What `maintain` renews. Its inventory may be older or newer than the cluster."""


class State(enum.StrEnum):
    """The progress of a CA replacement. `TRUST_NEW` stays until the members were seen to have reached it."""

    TRUST_BOTH = "trust-both"
    NEW_LEAVES = "new-leaves"
    TRUST_NEW = "trust-new"


@dataclass(frozen=True)
class Rotation:
    """CAs that are being replaced."""

    state: State
    other: Authorities
    """In `TRUST_BOTH` the new CAs; in later states the old ones."""


@dataclass(frozen=True)
class Formed:
    """The record that a cluster was seen running. From then on it is never treated as new."""

    cluster_id: int
    seen: datetime
    """When this computer first saw it running."""

    def __str__(self) -> str:
        return f"cluster {self.cluster_id:x}, seen running on {self.seen:%Y-%m-%d}"


@dataclass(frozen=True)
class Generation:
    """Every leaf with its key, the trusted CAs, the signing CAs, and the cluster token."""

    token: str
    """etcd's `initial-cluster-token`: made once for a cluster."""
    authorities: Authorities
    ca_bundle: bytes
    """PEM of all CAs that servers and clients trust."""
    peer_ca_bundle: bytes
    """PEM of all CAs that peers trust."""
    credentials: Mapping[Slot, Credential]
    leaves: Mapping[Slot, Leaf]
    unsaved_changes: tuple[Change, ...] = ()
    """What differs from the generation on disk, with the reasons. If it is empty, `Store.save` writes no generation."""
    new_authorities: bool = False
    """Whether these CAs were made for an empty store: no member trusts them."""
    rotation: Rotation | None = None
    formed: Formed | None = None
    """The record that the cluster with this token was seen running; None if it never was."""
    revocations: Revocations = field(default_factory=Revocations)
    state_when_read: tuple[str, ...] = ()
    """The store's `reading.change_marker` when this was read. `Store.save` refuses if the store has changed since."""
    pending_requests: Mapping[Slot, Request] = field(default_factory=dict)
    """A request for each slot whose leaf is only a placeholder for the plan. `Store.sign_pending` has them signed."""
    credentials_in_use: Mapping[Slot, Credential] = field(default_factory=dict)
    """For slots with a placeholder: the previous certificate and key, if any. Members accept these, and no placeholder."""
    replaced_leaves: tuple[Leaf, ...] = field(default=(), compare=False)
    """The leaves that were renewed in memory. Running members still serve them."""
    placeholder_trust: bytes = b""
    """PEM of the CAs that signed the placeholders, so that the checks of the network can connect with them."""

    auth_secrets: Mapping[str, Secret] = field(default_factory=dict)
    """The secrets that all nodes get, by file name: see `shared_secrets`."""
    former_auth_secrets: tuple[tuple[str, Secret], ...] = ()
    """The shared secrets that were replaced. Hosts may still have them."""

    @property
    def login(self) -> Login | None:
        """The user and password with which tasks log in to etcd; None if they need no password."""
        return shared_secrets.login_in(self.auth_secrets)

    @property
    def nodes(self) -> set[str]:
        """The nodes that have certificates."""
        return {node for node, _ in self.credentials}

    def without(self, nodes: Collection[str]) -> Generation:
        """Return the generation without the certificates of these nodes."""
        kept = {(node, kind): pair for (node, kind), pair in self.credentials.items() if node not in nodes}
        return replace(self, credentials=kept, leaves={slot: self.leaves[slot] for slot in kept})

    def with_auth_secrets(self, *names: str) -> Generation:
        """Create each of the named shared secrets that does not exist yet."""
        created = {name: shared_secrets.new(name) for name in names if name not in self.auth_secrets}
        changes = (f"{shared_secrets.TITLES[name]} (new)" for name in created)
        return replace(
            self,
            auth_secrets={**self.auth_secrets, **created},
            unsaved_changes=(*self.unsaved_changes, *changes),
        )

    @property
    def change_lines(self) -> tuple[str, ...]:
        return tuple(map(str, self.unsaved_changes))

    def credential(self, node: str, kind: Kind) -> Credential:
        """A node's certificate and key; Refused if it was never issued."""
        try:
            return self.credentials[node, kind]
        except KeyError:
            raise Refused(
                f"there is no {kind.value} certificate for {node} yet",
                "run `deploy` to issue it, or `add-node` if the node is not a member yet",
            ) from None

    def leaf(self, node: str, kind: Kind) -> Leaf:
        """The facts of a node's certificate; Refused if it was never issued."""
        self.credential(node, kind)  # only for its refusal
        return self.leaves[node, kind]

    def client(self, node: str) -> Credential:
        """The certificate for connecting to the cluster on this node's behalf."""
        return self.credential(node, Kind.CLIENT)

    def node_files(self, node: str) -> dict[str, bytes | Secret]:
        """The content of the node's `Layout.certificates`, by file name. No CA key is among them."""
        files: dict[str, bytes | Secret] = {
            "ca.crt": self.ca_bundle,
            "peer-ca.crt": self.peer_ca_bundle,
            **self.revocations.files,
            **self.auth_secrets,
        }
        for kind in Kind:
            credential = self.credential(node, kind)
            files[f"{kind.stem}.crt"] = credential.certificate_pem
            files[f"{kind.stem}.key"] = credential.key_pem
        return files

    def with_new_token(self) -> Generation:
        """Return the same CAs with another token and no leaves, for a cluster that starts over after `destroy`.

        etcd derives the cluster ID from the peer URLs and the token. With the old token, a leftover member
        would pass for a member of the new cluster. The leaves are dropped because they tie the store to its
        nodes, and the next cluster may have other nodes.
        """
        return replace(
            self,
            token=_new_token(),
            formed=None,
            credentials={},
            leaves={},
            auth_secrets={},
            former_auth_secrets=(),
            unsaved_changes=(*self.unsaved_changes, "cluster token (new)"),
        )


def from_cas(authorities: Authorities) -> Generation:
    """Create a generation from existing CAs, with a new token and no leaves."""
    return Generation(
        token=_new_token(),
        authorities=authorities,
        ca_bundle=authorities.client.root_pem,
        peer_ca_bundle=authorities.peer.root_pem,
        credentials={},
        leaves={},
    )


def _new_token() -> str:
    return secrets.token_hex(16)
