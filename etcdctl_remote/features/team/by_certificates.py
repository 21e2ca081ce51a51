"""Compare the certificate store with a host's public files, for a host that has no record of the last change.

A `Generation` is one state of the store. A host keeps its certificates in a directory that is named by a hash of them.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import combinations

from ... import scripts
from ...desired.host.build_host_spec import generation
from ...engine.session.session import Session
from ...errors import Problem, Refused, UsageError
from ...pki import crl, reading
from ...pki.generation import BUNDLES, Generation
from ...pki.history import AUTHORITIES, NODES, REVOCATIONS, SECRETS
from ...pki.inspect import Leaf, read_leaf
from ...pki.profiles import Kind
from ...pki.store import Store
from ...remote.host import Command, Host
from ...values import untrusted

Files = Mapping[str, bytes]
_NAMES = {  # the public files of each part of the store
    AUTHORITIES: BUNDLES,
    NODES: tuple(f"{kind.stem}.crt" for kind in Kind),
    REVOCATIONS: crl.FILES.values(),
}


def directory(stored: Generation, node: str) -> str:
    """Name the directory in which a node gets these certificates; empty if one of its certificates is missing."""
    with suppress(Refused):
        return generation(stored.node_files(node))
    return ""


def own_directories(store: Store, stored: Generation, node: str) -> Iterator[str]:
    """Name the directories that this store has made for a node, the likeliest first."""
    yield directory(stored, node)
    with suppress(UsageError):
        for _, earlier in reading.generations_with_leaves(store.root, store.keys.open):
            secrets = (*earlier.auth_secrets.items(), *earlier.former_auth_secrets)
            # A generation does not record which secrets it was installed with, so each combination is tried.
            for count in range(len(earlier.auth_secrets) + 1):
                for subset in combinations(secrets, count):
                    yield directory(replace(earlier, auth_secrets=dict(subset)), node)


def read_public_files(session: Session) -> tuple[dict[str, Files], dict[str, Problem]]:
    """Return the files of each host, and the problem of each host that cannot be read."""
    values = (session.cluster.paths.certificates, *(name for names in _NAMES.values() for name in names))
    command = Command(scripts.load("observe/read_files"), values, about="read certificates", writes=False)

    def read(host: Host) -> Files:
        # Each line is NAME|BASE64.
        lines = (line.partition("|") for line in host.run(command, check=False).text.splitlines())
        return {name: untrusted.from_base64(content) or b"" for name, _, content in lines}

    return session.fleet.ask_all(read, command.about)


def newer_parts(stored: Generation, node: str, files: Files) -> set[str]:
    """Name the parts of the store (CAs, revocations and so on) in which a host is ahead. Its `files` are from another store.

    If the host's certificates are only older, or cannot be compared, only its revocations can be ahead.
    """
    pairs = list(_leaves(stored, node, files))
    newer = any(on_host.not_before > in_store.not_before for in_store, on_host in pairs)
    older = any(on_host.not_before < in_store.not_before for in_store, on_host in pairs)
    comparable = bool(pairs and directory(stored, node))
    if not comparable or (older and not newer):
        return {REVOCATIONS} if lost_revocations(stored, files) else set()
    stored_files = stored.node_files(node)
    differing = {
        part
        for part, names in _NAMES.items()
        if any(stored_files.get(name) != files.get(name) for name in names)
    }
    return differing or {SECRETS}  # the public files are equal, so the difference is in the secrets


def proves_renewal(stored: Generation, node: str, files: Files) -> bool:
    """Whether the host has a later certificate for this node from a CA that the store trusts. A host cannot forge one."""
    return any(
        on_host.not_before > in_store.not_before
        and (on_host.subject, on_host.names) == (in_store.subject, in_store.names)
        and on_host.trusted_by(stored.ca_bundle + stored.peer_ca_bundle)
        for in_store, on_host in _leaves(stored, node, files)
    )


def lost_revocations(stored: Generation, files: Files) -> set[str]:
    """Return the serials that the host rejects, and would accept with this store."""
    lost: set[str] = set()
    for port, name in crl.FILES.items():
        with suppress(KeyError, ValueError):
            lost |= stored.revocations.would_unrevoke(port, crl.parse_serials(files[name]))
    return lost


def _leaves(stored: Generation, node: str, files: Files) -> Iterator[tuple[Leaf, Leaf]]:  # (store's, host's)
    for kind in Kind:
        with suppress(KeyError, ValueError):
            yield stored.leaves[node, kind], read_leaf(files[f"{kind.stem}.crt"])
