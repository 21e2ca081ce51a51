"""Keep the certificates of one cluster beside the inventory.

    ca/0001/           ca.crt ca.key, and peer-ca.crt peer-ca.key if peers have their own;
                       ca.key.age instead for an encrypted key, ca.external for an external CA
    generations/0003/  generation.json ca.crt peer-ca.crt, and a directory for each node
                       with server, peer and etcdctl: .crt, .key, and .csr if the request was made here;
                       ca.crl, peer-ca.crl once something is revoked
    pending/           keys of requests that wait for an external CA
    formed/TOKEN/      cluster.json: the cluster with this token was seen running
    shared/TOKEN/      token.key, login.key: the secrets of all nodes for etcd's auth; former/0001/ has replaced ones
    issued/0001/       a certificate of an application: issued.json NAME.crt, and NAME.key if it was made here
    given/0001/        given.json: the folder into which such a certificate was written, and with which CAs
    left/0001/         the certificates of a removed node whose host still has their keys
    passwords.key      the clients' passwords; passwords.key.age if the CA keys are encrypted
    backups.key        the key that signs backups; created when the first backup is signed
    history.json       the states that this store descends from: see `history`
    current            → generations/0003
    .lock

A *generation* is one state of the nodes' leaves, the trusted CAs, the signing CA and etcd's cluster token. A numbered
directory never changes, so all of these change at once, when `current` is pointed elsewhere. A reader needs no lock,
and a crash leaves either the old state or the new one.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from ..desired.inventory.model import ClusterSpec
from ..errors import Refused, UsageError
from ..local import disk, gitignore, presence
from ..values.secret import Secret
from . import backup_key, external, reading, shared_secrets
from .authority import Authority, Credential
from .clients import issued
from .csr import new_credential
from .generation import EXPIRED, Authorities, Due, Formed, Generation
from .keyring import Keyring, Sealed, by_passphrase
from .outgoing_csr import Request
from .reasons import Reversal
from .renewal import (
    first_generation,
    refuse_other_signer,
    renew_leaves,
    with_signed_leaves,
    without_other_nodes,
)

_EXTERNAL_MARKER = b"The key of this CA is not on this computer: see pki.external in the inventory.\n"

ASIDE = ".moved-aside."
"""The separator between the name of a store and the time at which it was moved aside."""

KEPT = 4
"""Generations on disk: the current one and three to go back to.

A destroy, a deploy and another destroy add three generations, so the first destroy can still be undone.
"""


@dataclass(frozen=True)
class Store:
    """The certificates of one cluster under `root`. Only `save` changes the current generation."""

    root: Path
    keys: Keyring = field(default_factory=Keyring)
    """Encrypts and decrypts the CA keys."""

    @classmethod
    def beside(cls, cluster: ClusterSpec, keys: Keyring | None = None) -> Store:
        """The store that belongs to this inventory."""
        return cls(reading.root_of(cluster), keys=keys or Keyring(cluster.pki.ca_key))

    def load(self) -> Generation | None:
        """Read the current generation; None if the store is empty. UsageError names a damaged file."""
        return reading.load(self.root, self.keys.open)

    def prepare(
        self,
        cluster: ClusterSpec,
        now: datetime,
        due: Due = EXPIRED,
        *,
        replacing: bool = False,
        moving: bool = False,
    ) -> Generation:
        """Work out the next generation for a plan that compares the inventory with the members, and writes their units.

        It has the leaves of `prepare_leaves`, except those that no host can use any more, and the secrets that `auth` needs.
        """
        renewed = self.prepare_leaves(cluster, now, due, replacing=replacing, moving=moving)
        prepared = without_other_nodes(renewed, cluster, now)
        return prepared.with_auth_secrets(*shared_secrets.needed_names(cluster, prepared.leaves))

    def prepare_leaves(
        self,
        cluster: ClusterSpec,
        now: datetime,
        due: Due = EXPIRED,
        *,
        replacing: bool = False,
        moving: bool = False,
    ) -> Generation:
        """Work out the next certificates in memory: what is fine stays, what is missing or due is issued.

        CAs are created only for an empty store. All addresses must be known by now
        (`ClusterSpec.with_addresses`). CAs that differ from the inventory's are refused, unless the caller is
        `replacing` them. With `moving`, the inventory may have none of the addresses in the stored certificates.
        """
        current = self.load()
        if current is None:
            first = first_generation(cluster, now)
            current = replace(first, state_when_read=reading.change_marker(self.root))
        if not replacing:
            refuse_other_signer(current, cluster)
        return renew_leaves(current, cluster, now, due, moving=moving)

    def require_former(self) -> Generation:
        """Return the previous generation, to be saved as the next one; Refused if this cluster has none."""
        current = self.load()
        earlier = reading.former(self.root, self.keys.open)
        if current is None or earlier is None:
            raise Refused(
                f"{self.root / 'generations'} has no earlier certificates",
                "there is nothing to roll back to; `rotate-certs --force` issues new certificates",
            )
        name, former = earlier
        if former.token != current.token:
            raise Refused(
                f"generation {name} belongs to a cluster that has been destroyed (its cluster token differs)",
                "there is nothing to roll back to",
            )
        if revoked := current.revocations.serials & {leaf.serial for leaf in former.leaves.values()}:
            raise Refused(
                f"generation {name} contains certificates that are now revoked: {', '.join(sorted(revoked))}",
                "there is nothing to roll back to; `rotate-certs --force` issues new certificates",
            )
        # Keep the revocation lists: a member that was started with a list refuses every connection without it.
        return replace(former, revocations=current.revocations, unsaved_changes=(Reversal(name),))

    def before_destroy(self, current: Generation, cluster_id: int) -> Generation:
        """Return the last generation from before a `destroy`, so that the data of `cluster_id` can be restored with it.

        A restore changes the cluster's id. So if no generation has `cluster_id`, the newest one with leaves is taken.
        The data can run with any generation, but only the matching one has its CAs and its login for etcd's auth.
        """
        newest_first = reading.generations_with_leaves(self.root, self.keys.open)
        if not newest_first:
            return current
        with_this_id = (
            (name, generation)
            for name, generation in newest_first
            if generation.formed and generation.formed.cluster_id == cluster_id
        )
        name, former = next(with_this_id, newest_first[0])
        if former.token == current.token:
            return current
        revocations = current.revocations if former.ca_bundle == current.ca_bundle else former.revocations
        return replace(former, revocations=revocations, unsaved_changes=(Reversal(name),))

    def sign_pending(self, generation: Generation, cluster: ClusterSpec, now: datetime) -> Generation:
        """Replace a plan's placeholder leaves with real ones, signed by a decrypted key or by the external CA.

        Returns the same generation if it has no placeholders. Refused while requests wait in a folder.
        """
        pending = generation.pending_requests
        for_external_ca = {
            slot: request for slot, request in pending.items() if request.authority.is_external
        }
        credentials = {
            slot: new_credential(request.authority, request.profile, now)
            for slot, request in pending.items()
            if slot not in for_external_ca
        }
        if for_external_ca:
            answers = self.request_signatures(cluster, list(for_external_ca.values()), now)
            credentials |= {slot: answers[request.label] for slot, request in for_external_ca.items()}
        return with_signed_leaves(generation, credentials) if credentials else generation

    def request_signatures(
        self, cluster: ClusterSpec, requests: Sequence[Request], now: datetime
    ) -> Mapping[str, Credential]:
        """Have requests signed as `pki.external` says; return the certificates by label."""
        spec = cluster.pki.external
        if spec is None:
            raise Refused(
                f"the CA {requests[0].authority.common_name!r} is external, "
                "but the inventory no longer has `pki.external`",
                "put `pki.external` back, and keep it until the CA is replaced",
            )
        if spec.command or spec.folder is None:
            return external.sign_by_command(spec, requests, cluster.source.absolute().parent, now)
        # A killed run may have saved an answer but left its request, which would be mistaken for a renewal.
        if current := self.load():
            self.tidy(cluster, tuple(current.credentials.values()))
        return external.RequestFolder(spec.folder, self.root).sign(requests, now)

    def tidy(self, cluster: ClusterSpec, saved: Collection[Credential]) -> None:
        """Remove the requests that these certificates answer."""
        if (spec := cluster.pki.external) and spec.folder:
            external.RequestFolder(spec.folder, self.root).tidy(saved)

    def save(self, generation: Generation) -> None:
        """Make this generation the current one, durably. If it holds nothing new, only a missing `current` link is made.

        Refused if the store was changed since `prepare` read it.
        """
        if generation.pending_requests:
            raise ValueError(f"never signed: {', '.join(map(str, generation.pending_requests))}")
        with self._explain_write_errors():
            if generation.unsaved_changes:
                self._save(generation)
            elif not presence.is_symlink(self.root / "current"):
                self._restore_link()

    def record_formed(self, token: str, formed: Formed) -> None:
        """Record, once and durably, that the cluster with this token was seen running."""
        place = reading.formed_at(self.root, token)
        content = {"cluster_id": f"{formed.cluster_id:x}", "seen": formed.seen.isoformat()}
        with self._explain_write_errors(), disk.hold_lock(self.root / ".lock"):
            if not presence.exists(place):
                disk.make_directory(place.parent)
                disk.write_tree(place, {reading.FORMED: json.dumps(content, indent=1).encode() + b"\n"})

    def append(self, files: Mapping[str, bytes], folder: str = issued.FOLDER) -> str:
        """Add a numbered record to `folder`, durably; return its number.

        The files come from `issued.entry_files`, `delivery.enter` or `left_behind.record_files`.
        """
        with self._explain_write_errors(), disk.hold_lock(self.root / ".lock"):
            self._remove_leftovers()
            return self._add_numbered(folder, dict(files))

    def ensure_backup_signer(self, *, needs_certificates: bool = True) -> backup_key.Signer:
        """Create the key that signs backups if there is none yet, and return the signer.

        With `needs_certificates`, an empty store is refused: restoring its certificates also restores its key.
        """
        signer = backup_key.read(self.root)
        if signer.keys:
            return signer
        if needs_certificates and self.load() is None:
            raise Refused(
                f"{self.root} contains no certificates and no signing key",
                "restore the certificate store that the cluster was deployed with; if there is no copy, "
                "run `certs.restore --from-hosts`",
            )
        with self._explain_write_errors():
            disk.make_directory(self.root)
            gitignore.ignore(self.root)
        with self._explain_write_errors(), disk.hold_lock(self.root / ".lock"):
            if not presence.exists(self.root / backup_key.FILE):
                disk.put(self.root / backup_key.FILE, backup_key.new())
        return backup_key.read(self.root)

    def _explain_write_errors(self) -> AbstractContextManager[None]:
        hint = "fix the disk problem, then run the task again: it does what is left"
        return disk.explain_write_errors("the certificates", self.root, hint)

    def _save(self, generation: Generation) -> None:
        files = _files(generation)
        disk.make_directory(self.root)
        with disk.hold_lock(self.root / ".lock"):
            if reading.change_marker(self.root) != generation.state_when_read:
                raise Refused(
                    f"{self.root} was changed by another run in the meantime",
                    "run the task again: it starts from the current certificates",
                )
            self._remove_leftovers()
            gitignore.ignore(self.root)
            self._save_shared(generation)
            meta: dict[str, object] = {
                "format": reading.FORMAT,
                "token": generation.token,
                "signs": self._save_authorities(generation.authorities),
            }
            if generation.rotation:
                other = self._save_authorities(generation.rotation.other)
                meta |= {"rotation": {"state": generation.rotation.state, "other": other}}
            if generation.revocations.entries:
                meta["revoked"] = generation.revocations.document()
            files[reading.META] = json.dumps(meta, indent=1).encode() + b"\n"
            name = self._add_numbered("generations", files)
            self._make_current(name)
            self._remove_old_generations()

    def _save_shared(self, generation: Generation) -> None:
        """Write the secrets for etcd's auth that have changed. A replaced secret is kept under `former/`."""
        place = reading.shared_at(self.root, generation.token)
        for name, content in generation.auth_secrets.items():
            stored = reading.read_private_key(place / name, self.root)
            if stored == content:
                continue
            if stored:
                self._add_numbered(str((place / "former").relative_to(self.root)), {name: stored.reveal})
            disk.make_directory(place)
            disk.put(place / name, content.reveal)

    def _save_authorities(self, authorities: Authorities) -> str:
        """Write the CAs unless they are on the disk; return the name of their directory."""
        if authorities.directory:
            return authorities.directory
        files = self._authority_files("ca", authorities.client)
        if authorities.own_peer:
            files |= self._authority_files("peer-ca", authorities.own_peer)
        return self._add_numbered("ca", files)

    def _authority_files(self, stem: str, authority: Authority) -> dict[str, bytes]:
        files = {f"{stem}.crt": authority.certificate}
        key = authority.key
        if authority.is_external:
            return files | {f"{stem}.{reading.OUTSIDE}": _EXTERNAL_MARKER}
        if key is None:
            return files
        if isinstance(key, Sealed):
            return files | {f"{stem}.{reading.SEALED}": key.content}
        if self.keys.spec.protect == "none":
            return files | {f"{stem}.key": key.reveal}
        return files | {f"{stem}.{reading.SEALED}": self.seal(key)}

    def seal(self, key: Secret) -> bytes:
        """Encrypt the key of a CA as the inventory says. All keys of a store have one passphrase."""
        if self.keys.spec.protect == "passphrase" and self.keys.passphrase.known is None:
            # Decrypt an existing key first, so that the operator has to give the passphrase that is in use.
            for path in sorted(self.root.glob(f"ca/*/*.{reading.SEALED}")):
                if by_passphrase(content := path.read_bytes()):
                    self.keys.open(content, str(path))
                    break
        return self.keys.seal(key, f"for the CA keys of {self.root.name}")

    def _add_numbered(self, folder: str, files: dict[str, bytes]) -> str:
        """Write `files` as the next numbered directory; return its name."""
        disk.make_directory(self.root / folder)
        last = max(map(int, reading.list_numbered(self.root / folder)), default=0)
        name = f"{last + 1:04d}"
        disk.write_tree(self.root / folder / name, files)
        return name

    def _make_current(self, name: str) -> None:
        disk.link(self.root / "current", f"generations/{name}")

    def _restore_link(self) -> None:
        with disk.hold_lock(self.root / ".lock"):
            if directory := reading.find_current(self.root):
                self._make_current(directory.name)

    def _remove_old_generations(self) -> None:
        for name in reading.list_numbered(self.root / "generations")[:-KEPT]:
            disk.remove(self.root / "generations" / name)

    def _remove_leftovers(self) -> None:
        """Remove what an interrupted run left half done."""
        for folder in (
            self.root / name for name in ("ca", "generations", "formed", "given", "left", issued.FOLDER)
        ):
            for leftover in folder.glob(f"{disk.PARTIAL}*"):
                disk.remove(leftover)


def moved_aside(root: Path) -> list[Path]:
    """List the stores that the one at `root` has replaced, newest first."""
    return sorted(root.parent.glob(f"{root.name}{ASIDE}*"), reverse=True)


def _files(generation: Generation) -> dict[str, bytes]:
    files = {"ca.crt": generation.ca_bundle, "peer-ca.crt": generation.peer_ca_bundle}
    files |= generation.revocations.files
    for (node, kind), credential in generation.credentials.items():
        _refuse_unusable_folder_name(node)
        files[f"{node}/{kind.stem}.crt"] = credential.certificate_pem
        files[f"{node}/{kind.stem}.key"] = credential.key_pem.reveal
        if credential.csr_pem:
            files[f"{node}/{kind.stem}.csr"] = credential.csr_pem
    return files


def _refuse_unusable_folder_name(node: str) -> None:
    if "/" in node or node.startswith(".") or node in reading.RESERVED:
        raise UsageError(
            f"{node!r} cannot be used as a folder name in the certificate store", "rename the node"
        )
