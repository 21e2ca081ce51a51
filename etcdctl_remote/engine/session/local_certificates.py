"""The certificates of a cluster on this computer (the store). A `Generation` is one complete set of them, with keys."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from ssl import SSLContext
from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Problem
from ...observed.certificates.tls import client
from ...pki import reading
from ...pki.generation import EXPIRED, Due, Formed, Generation
from ...pki.keyring import Keyring, Passphrase
from ...values.secret import Login

if TYPE_CHECKING:
    from ...observed.host.change_record import Author
    from ...observed.state import ClusterState, HostState
    from ...pki.store import Store


@dataclass(frozen=True)
class StoreAccess:
    """What a task has learned of the certificate store while it connected."""

    keys: Keyring | None = None
    """Decrypts the CA keys and remembers what was typed. None: use the inventory's settings."""
    proven_by_host: bool = False
    """Whether a host proved that it belongs to the cluster of these certificates. Then no address has to match."""
    outdated_parts: Mapping[str, Author | None] = field(default_factory=dict)
    """The outdated parts of this store, each with the run elsewhere that changed it: see `team/store_check.py`."""
    ignores_store: bool = False
    """Whether to act as a computer that has no store, because this one is outdated or the cluster is attached."""
    still_connects: bool = False
    """Whether the members accept the certificates of an ignored store, so that a task may ask them with those."""
    root_password: Passphrase | None = None
    """The password of etcd's user root in an attached cluster with auth."""


@dataclass(frozen=True)
class LocalCertificates:
    """Reads, issues and saves a cluster's certificates on this computer."""

    cluster: ClusterSpec
    access: StoreAccess
    hosts: Mapping[str, HostState]
    """The hosts as last seen. Their clocks show whether this computer may date a certificate."""

    def store(self) -> Store:
        """Return this cluster's certificate store. Its passphrase is asked for once in a run."""
        from ...pki.store import Store  # noqa: PLC0415 (reading needs nothing that issues or saves)

        return Store.beside(self.cluster, self.access.keys)

    def prepare(self, due: Due | None = None, *, replacing: bool = False, moving: bool = False) -> Generation:
        """Work out the certificates in memory: what exists, and what would be issued.

        `due` selects what to renew; by default only what is missing, expired or does not fit the inventory. If
        signing needs an encrypted key or an external CA, the new ones are placeholders until `sign` replaces them.
        `replacing` allows other CAs in the inventory than those in use; `moving` allows other hosts.
        """
        now = datetime.now(UTC)
        moving = moving or self.access.proven_by_host
        return self.store().prepare(self.cluster, now, due or EXPIRED, replacing=replacing, moving=moving)

    def prepare_leaves(self, due: Due = EXPIRED) -> Generation:
        """Like `prepare`, for a plan that writes no units: it adds no secret for `auth`, and drops no node."""
        return self.store().prepare_leaves(
            self.cluster, datetime.now(UTC), due, moving=self.access.proven_by_host
        )

    def sign(self, generation: Generation) -> Generation:
        """Replace placeholders with signed certificates. Refused until an external CA has answered in its folder."""
        self._refuse_undated(generation)
        return self.store().sign_pending(generation, self.cluster, datetime.now(UTC))

    def load(self) -> Generation | None:
        """Read the certificates on this computer, and issue nothing; None if there are none."""
        if self.access.ignores_store:
            return None
        keys = self.access.keys or Keyring(self.cluster.pki.ca_key)
        return reading.load(reading.root_of(self.cluster), keys.open)

    def readable(self) -> Generation | None:
        """Read the certificates; None if they are missing or damaged. For tasks that also work without them."""
        with suppress(Problem):
            return self.load()
        return None

    def login(self) -> Login | None:
        """Return the user and password of our tasks in etcd; None where the nodes' certificates name their users."""
        generation = self.readable()
        return generation.login if generation else None

    def tls_context(self, node: str, speaks: str) -> SSLContext | None:
        """Return the TLS context for asking a node's member as it was last seen running; None for http."""
        running_tls = self.hosts[node].unit.tls if node in self.hosts else None
        if (running_tls or self.cluster.tls).plain_clients:
            return None
        generation = self.load()
        if generation is None:
            raise Failed("there are no certificates on this computer")
        return client(generation, node, speaks)

    def save(self, generation: Generation) -> None:
        """Make prepared certificates the current ones."""
        self._refuse_undated(generation)
        store = self.store()
        store.save(generation)
        store.tidy(self.cluster, tuple(generation.credentials.values()))

    def without_nodes(
        self, generation: Generation, names: Collection[str], *, is_cleaned: bool
    ) -> Generation:
        """Drop the certificates of former nodes, to be saved. Those that stay on a host are recorded, for `status`."""
        from ...pki import left_behind  # noqa: PLC0415 (as in `store`)

        stored = self.load()
        former = sorted(stored.nodes.intersection(names)) if stored else []
        if not (stored and former):
            return generation
        for name in () if is_cleaned else former:
            self.store().append(left_behind.record_files(stored, name), left_behind.FOLDER)
        changes = (*generation.unsaved_changes, *(f"{name} is no longer a node" for name in former))
        return replace(generation.without(names), unsaved_changes=changes)

    def _refuse_undated(self, generation: Generation) -> None:
        from .laptop_clock import refuse_undated  # noqa: PLC0415 (reading needs no clock)

        if generation.unsaved_changes:
            refuse_undated(generation, self.hosts)

    def issue(self, generation: Generation) -> Generation:
        """Sign prepared certificates and make them the current ones, which hosts get from then on."""
        generation = self.sign(generation)
        self.save(generation)
        return generation

    def record_formed(self, generation: Generation, state: ClusterState) -> None:
        """Record on the laptop, once, that this cluster has had a quorum, so it is never mistaken for a new one."""
        if generation.formed is None and state.has_quorum and len(state.cluster_ids) == 1:
            formed = Formed(next(iter(state.cluster_ids)), datetime.now(UTC))
            self.store().record_formed(generation.token, formed)
