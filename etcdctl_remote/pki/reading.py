"""Read a store from disk, and say exactly which file is wrong when it is damaged.

`store.py` shows the layout. A *generation* is one state of all certificates, and the link `current` names the one in use.
A store that lacks the link, after a copy or an interrupted first save, is still read if it has only one generation.
"""

import json
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

from ..desired.inventory.model import ClusterSpec
from ..desired.layout import Layout
from ..errors import UsageError
from ..local import presence
from ..values.secret import Login, Secret
from . import chain, crl, shared_secrets
from .authority import RESTORE, Authority, Credential, plain_name
from .generation import Authorities, Formed, Generation, Rotation, Slot, State, from_cas
from .inspect import Leaf, is_ca, key_matches, read_leaf
from .keyring import Opener, Sealed
from .profiles import Kind

FORMAT = 1
META = "generation.json"
FORMED = "cluster.json"
RESERVED = frozenset({META, "ca.crt", "peer-ca.crt", *crl.FILES.values()})
"""The files of a generation, other than the nodes' directories."""

OUTSIDE = "external"  # a file suffix: `ca.external` says that the CA is external
SEALED = "key.age"  # the file suffix of an encrypted key


def root_of(cluster: ClusterSpec) -> Path:
    """Return the folder of an inventory's store: `certs/<cluster>/` next to the file."""
    return cluster.source.parent / "certs" / cluster.name


def load(root: Path, opener: Opener) -> Generation | None:
    """Read the current state; None if the store is empty. UsageError names what is damaged.

    Encrypted keys stay encrypted; `opener` decrypts them when something has to be signed.
    """
    with explain_disk_errors():
        directory = find_current(root)
        ca_sets = list_numbered(root / "ca")
        if directory is None and not ca_sets:
            return None
        if directory is None:  # only CAs were saved so far
            generation = from_cas(authorities(root / "ca" / _require_single(ca_sets, root / "ca"), opener))
        else:
            generation = _read_generation(root, directory, opener)
        return replace(generation, state_when_read=change_marker(root))


@contextmanager
def explain_disk_errors() -> Iterator[None]:
    """Turn an error of the disk into a UsageError that names the file."""
    try:
        yield
    except OSError as error:
        raise UsageError(
            f"{error.filename or 'the certificate store'} cannot be read: {error.strerror}",
            "run the task as the owner of the certificate store, or make yourself its owner with chown",
        ) from error


def former(root: Path, opener: Opener) -> tuple[str, Generation] | None:
    """Return the name and content of the newest earlier generation whose certificates differ from the current."""
    directory = find_current(root)
    if directory is None:
        return None
    present = _read_generation(root, directory, opener)
    for name in reversed(list_numbered(root / "generations")):
        if int(name) < int(directory.name):
            earlier = _read_generation(root, root / "generations" / name, opener)
            if _content(earlier) != _content(present):
                return name, replace(earlier, state_when_read=change_marker(root))
    return None


def generations_with_leaves(root: Path, opener: Opener) -> list[tuple[str, Generation]]:
    """List the generations on disk that have certificates of nodes, by name, newest first."""
    names = reversed(list_numbered(root / "generations"))
    generations = ((name, _read_generation(root, root / "generations" / name, opener)) for name in names)
    return [
        (name, replace(generation, state_when_read=change_marker(root)))
        for name, generation in generations
        if generation.leaves
    ]


def former_leaf(root: Path, serial: str) -> tuple[Slot, Credential, Leaf] | None:
    """Find a node's leaf by its serial in the generations on disk. Damaged ones are skipped."""
    for number in reversed(list_numbered(root / "generations")):
        for kind in Kind:
            for path in sorted((root / "generations" / number).glob(f"*/{kind.stem}.crt")):
                with suppress(UsageError, OSError):
                    if pair := _read_pair(path):
                        credential, leaf = pair
                        if leaf.serial == serial:
                            return (path.parent.name, kind), credential, leaf
    return None


def was_node(root: Path, name: str) -> bool:
    """Whether a generation that is still on disk has leaves of a node of this name."""
    return any(path.parent.name == name for path in root.glob(f"generations/*/*/{Kind.PEER.stem}.crt"))


def _content(generation: Generation) -> tuple[object, ...]:
    return generation.token, generation.ca_bundle, generation.peer_ca_bundle, generation.credentials


def change_marker(root: Path) -> tuple[str, ...]:
    """Return what a save would alter: the numbers under `ca/`, then the current generation's number ("-" if none)."""
    directory = find_current(root)
    return (*list_numbered(root / "ca"), directory.name if directory else "-")


def find_current(root: Path) -> Path | None:
    """Find the current generation; None if there is none yet."""
    link = root / "current"
    numbers = list_numbered(root / "generations")
    if presence.is_symlink(link):
        target = root / link.readlink()
        if target.parent.name != "generations" or target.name not in numbers:
            raise UsageError(
                f"{link} points to {link.readlink()}, which does not exist",
                f"point the link to a folder in generations/: {', '.join(numbers) or 'none is left'}",
            )
        return root / "generations" / target.name
    if not numbers:
        return None
    return root / "generations" / _require_single(numbers, link)


def list_numbered(folder: Path) -> tuple[str, ...]:
    """List the numbered directories in `folder`, oldest first; nothing if there is no folder."""
    try:
        names = [entry.name for entry in folder.iterdir() if entry.name.isdecimal()]
    except FileNotFoundError:
        return ()
    return tuple(sorted(names, key=int))


def _require_single(names: tuple[str, ...], place: Path) -> str:
    if len(names) == 1:
        return names[0]
    raise UsageError(
        f"{place.parent}: the link `current` is missing, and there are several candidates: "
        f"{', '.join(names)}",
        f"create the link again: ln -s generations/NUMBER {place.parent / 'current'}",
    )


def _read_generation(root: Path, directory: Path, opener: Opener) -> Generation:
    with open_record(directory / META) as meta:
        token = str(meta["token"])
        signing_set = str(meta["signs"])  # the name of a directory under ca/, as is `other_set`
        rotation = meta.get("rotation")
        state = State(rotation["state"]) if rotation else None
        other_set = str(rotation["other"]) if rotation else ""
    signers = authorities(root / "ca" / signing_set, opener)
    pairs = dict(_read_pairs(directory))
    return Generation(
        token=token,
        authorities=signers,
        ca_bundle=_read_bundle(directory / "ca.crt", signers.client),
        peer_ca_bundle=_read_bundle(directory / "peer-ca.crt", signers.peer),
        credentials={slot: credential for slot, (credential, _) in pairs.items()},
        leaves={slot: leaf for slot, (_, leaf) in pairs.items()},
        rotation=Rotation(state, authorities(root / "ca" / other_set, opener)) if state else None,
        formed=_read_formed(formed_at(root, token) / FORMED),
        revocations=crl.read(directory, meta.get("revoked", [])),
        auth_secrets=_read_shared(root, token),
        former_auth_secrets=tuple(_read_former_shared(root, token)),
    )


def _read_shared(root: Path, token: str) -> dict[str, Secret]:
    """Read the secrets for etcd's auth of the cluster with this token, by file name."""
    shared = {}
    for name in shared_secrets.TITLES:
        if content := read_private_key(shared_at(root, token) / name, root):
            shared[name] = content
    return shared


def _read_former_shared(root: Path, token: str) -> Iterator[tuple[str, Secret]]:
    """Read the secrets for etcd's auth that were replaced, each with its file name."""
    for name in shared_secrets.TITLES:
        for path in sorted(shared_at(root, token).glob(f"former/[0-9]*/{name}")):
            if content := read_private_key(path, root):
                yield name, content


@contextmanager
def open_record(path: Path) -> Iterator[Mapping[str, Any]]:
    """Open a JSON file of the store; UsageError if its format is unknown, or the block reads an invalid field."""
    try:
        fields = json.loads(read_required(path))
        if fields["format"] != FORMAT:
            raise UsageError(
                f"{path} has format {fields['format']}, but this version reads format {FORMAT}",
                "use the version of etcdctl-remote that wrote it, or a newer one",
            )
        yield fields
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UsageError(f"{path} is damaged: {error!r}", RESTORE) from error


def formed_at(root: Path, token: str) -> Path:
    """Return the directory that exists once the cluster with this token was seen running."""
    return root / "formed" / token


def shared_at(root: Path, token: str) -> Path:
    """Return the directory with the secrets that all nodes of the cluster with this token get."""
    return root / "shared" / token


def former_logins(root: Path) -> list[Login]:
    """Return every login that tasks have ever used with this store. Restored data may need an earlier login."""
    logins = []
    for path in sorted(root.glob(f"shared/**/{Layout.LOGIN}")):
        content = read_private_key(path, root)
        if content and (login := shared_secrets.login_in({Layout.LOGIN: content})):
            logins.append(login)
    return logins


def _read_formed(path: Path) -> Formed | None:
    content = _read(path)
    if content is None:
        return None
    try:
        fields = json.loads(content)
        return Formed(int(fields["cluster_id"], 16), datetime.fromisoformat(fields["seen"]))
    except (ValueError, KeyError, TypeError) as error:
        raise UsageError(f"{path} is damaged: {error!r}", RESTORE) from error


def _read_bundle(path: Path, signer: Authority) -> bytes:
    bundle = read_required(path)
    for root in chain.roots(signer.chain):
        if chain.pem([root]).strip() not in bundle:
            raise UsageError(f"{path} lacks the signing CA {plain_name(root.subject)}", RESTORE)
    return bundle


def authorities(directory: Path, opener: Opener) -> Authorities:
    """Read the CAs of one directory under `ca/`."""
    client = read_authority(directory / "ca.crt", opener)
    peer = None
    if any(directory.glob("peer-ca.*")):
        peer = read_authority(directory / "peer-ca.crt", opener)
    return Authorities(client, peer, directory.name)


def read_authority(path: Path, opener: Opener) -> Authority:
    """Read one CA. An unencrypted key is checked against the certificate now, an encrypted one on decryption."""
    key, key_file = _ca_key(path, opener)
    external_marker = path.with_suffix(f".{OUTSIDE}")
    ca = Authority(read_required(path), key, str(key_file), is_external=presence.exists(external_marker))
    try:
        may_sign = is_ca(ca.parsed)
        has_wrong_key = isinstance(key, Secret) and not key_matches(ca.parsed, key)
    except ValueError as error:
        raise UsageError(f"{path} or its key cannot be read: {error}", RESTORE) from error
    if not may_sign:
        raise UsageError(f"{path} is not a CA certificate", RESTORE)
    if not ca.root_pem:
        raise UsageError(f"{path} must contain the whole chain, but the root certificate is missing", RESTORE)
    if has_wrong_key:
        raise UsageError(f"{key_file} is not the key of {path.name}", RESTORE)
    return ca


def _ca_key(path: Path, opener: Opener) -> tuple[Secret | Sealed | None, Path]:
    """Return a CA's key as stored, and its path. A killed `certs.init` may leave both forms; the plain one wins."""
    store = path.parents[2]  # `path` is STORE/ca/NUMBER/ca.crt
    plain = path.with_suffix(".key")
    sealed = path.with_suffix(f".{SEALED}")
    if (key := read_private_key(plain, store)) is not None:
        return key, plain
    content = read_private_key(sealed, store)
    if content is None:
        return None, plain
    return Sealed(content.reveal, str(sealed), opener), sealed


def _read_pairs(directory: Path) -> Iterator[tuple[Slot, tuple[Credential, Leaf]]]:
    for folder in sorted(directory.iterdir()):
        if folder.name in RESERVED or folder.name.startswith("."):
            continue
        for kind in Kind:
            if pair := _read_pair(folder / f"{kind.stem}.crt"):
                yield (folder.name, kind), pair


def _read_pair(path: Path) -> tuple[Credential, Leaf] | None:
    """Read a leaf with its key and CSR. None if both leaf and key are missing: a new leaf can then be issued."""
    key_file = path.with_suffix(".key")
    pem = _read(path)
    key = read_private_key(key_file, store=path.parents[3])  # STORE/generations/NUMBER/NODE/peer.crt
    if pem is None and key is None:
        return None
    if pem is None or key is None:
        missing = path if pem is None else key_file
        other = key_file if pem is None else path
        raise UsageError(
            f"{missing} is missing, but {other.name} exists: the certificate store may be an incomplete copy",
            f"copy it again, or remove {other.name} so that the next deploy issues a new certificate and key",
        )
    try:
        return Credential(pem, key, _read_csr(path)), read_leaf(pem, key)
    except ValueError as error:
        raise UsageError(
            f"{path} or its key cannot be read: {error}",
            "restore it from a backup, or remove the certificate and its key so that the next deploy issues "
            "new ones",
        ) from error


def _read_csr(certificate: Path) -> bytes:
    """Read the request beside a certificate. No task needs it, so one that cannot be read counts as absent."""
    with suppress(OSError):
        return certificate.with_suffix(".csr").read_bytes()
    return b""


def read_required(path: Path) -> bytes:
    """Read a file that every complete store has."""
    content = _read(path)
    if content is None:
        raise UsageError(f"{path} is missing: the certificate store may be an incomplete copy", RESTORE)
    return content


def _read(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None


def read_private_key(path: Path, store: Path) -> Secret | None:
    """Read a key; None if the file is missing. UsageError if other users have access to it."""
    content = _read(path)
    if content is None:
        return None
    refuse_accessible_key(path, store)
    return Secret(content)


def refuse_accessible_key(path: Path, store: Path) -> None:
    """Refuse a key that is accessible to anyone but its owner. The hint fixes the modes of the whole store."""
    mode = path.stat().st_mode & 0o777
    if mode & 0o077:
        raise UsageError(
            f"{path} is accessible to other users (mode {mode:04o})",
            f"chmod -R go= {shlex.quote(str(store))}",
        )
