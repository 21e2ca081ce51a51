"""Create a cluster's CAs before its first deploy, or import existing ones.

If the journal shows a deploy from here, but the certificates are gone, the task first calls `refuse_second_ca`: the
members of that cluster would not trust a new CA. Nothing else contacts a host.

A second run does nothing, unless the inventory asks for another protection of the CA keys. Then it encrypts
them, or decrypts them permanently.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.rollout import lost_certificates
from ...engine.session.ownership import has_our_name
from ...engine.session.session import Session
from ...errors import Refused, UsageError, mark_unchanged
from ...pki.authority import Authority
from ...pki.crl import Port
from ...pki.generation import Authorities, Generation, from_cas
from ...pki.keyring import Passphrase
from ...pki.profiles import Kind, Profile, node_profiles
from ...pki.reading import change_marker
from ...pki.renewal import new_authorities
from ...pki.resealing import PROTECTION, plain_copies, reseal, wrongly_protected
from ...pki.store import Store
from . import importing


@dataclass(frozen=True)
class Imports:
    """The CAs to import, each as two paths: `CERT,KEY`. A CA that is not given is created here."""

    client: str = ""
    peer: str = ""
    passphrase: Passphrase = field(default_factory=Passphrase)
    """The passphrase for imported keys that are encrypted."""


@dataclass(frozen=True)
class InitResult:
    """What was done, or would be."""

    changes: tuple[str, ...]
    warnings: tuple[str, ...]
    authorities: Authorities

    def document(self) -> dict[str, object]:
        authorities = {
            name: {"subject": ca.common_name, "not_after": ca.not_after.isoformat()}
            for name, ca in self.authorities.distinct.items()
        }
        return {"done": list(self.changes), "warnings": list(self.warnings), "authorities": authorities}


def refuse_second_ca(session: Session) -> None:
    """Refuse to create a CA for a cluster that has members; warn about unreachable hosts."""
    cluster = session.cluster
    state = session.observe({node.name: (cluster.paths.identity,) for node in cluster.nodes})
    if members := [name for name, host in state.hosts.items() if has_our_name(cluster, host) and host.marker]:
        raise Refused.unchanged(
            f"{', '.join(members)} {'is a member' if len(members) == 1 else 'are members'} of {cluster.name} "
            "and would not trust a new CA",
            lost_certificates.advise_restore(cluster),
        )
    for name in state.unreachable:
        session.ui.tell(
            f"{name} is unreachable. If it is a member of {cluster.name}, it will not trust the new CA; "
            f"in that case, run {lost_certificates.FROM_HOSTS} when it is back"
        )


def certs_init(cluster: ClusterSpec, store: Store, imports: Imports, *, dry_run: bool) -> InitResult:
    """Create or import the CAs. If the store has CAs already, protect their keys as the inventory says."""
    _refuse_conflicting_flags(cluster, imports)
    now = datetime.now(UTC)
    imported, warnings = read_imports(cluster, imports, now)
    if generation := store.load():
        _refuse_different_cas(cluster, generation, imported)
        changes = tuple(_reseal_keys(cluster, store, dry_run=dry_run))
        return InitResult(changes, warnings, generation.authorities)
    created = new_authorities(cluster, now)
    authorities = Authorities(imported.get("client", created.client), imported.get("peer", created.own_peer))
    descriptions = tuple(
        _describe_ca(cluster, port, ca, is_imported=port in imported)
        for port, ca in authorities.distinct.items()
    )
    if not dry_run:
        first_generation = replace(
            from_cas(authorities),
            unsaved_changes=descriptions,
            new_authorities=True,
            state_when_read=change_marker(store.root),
        )
        store.save(first_generation)
    return InitResult(descriptions, warnings, authorities)


def _refuse_conflicting_flags(cluster: ClusterSpec, imports: Imports) -> None:
    if cluster.pki.external and (imports.client or imports.peer):
        raise UsageError(
            "a CA cannot be imported with `pki.external`, which keeps CA keys off this computer",
            "leave out --import, or remove `pki.external`",
        )
    if imports.peer and cluster.pki.peer_ca == "same":
        raise UsageError(
            "--import-peer: clients and peers share one CA (`pki.peer_ca: same`)",
            "leave it out, or set `peer_ca: separate`",
        )


def read_imports(
    cluster: ClusterSpec, imports: Imports, now: datetime
) -> tuple[dict[Port, Authority], tuple[str, ...]]:
    """Read the CAs to import; UsageError lists all their problems."""
    flags: dict[Port, tuple[str, str]] = {
        "client": (imports.client, "--import"),
        "peer": (imports.peer, "--import-peer"),
    }
    files = {port: importing.parse_pair(text, flag) for port, (text, flag) in flags.items() if text}
    candidates = {
        port: importing.read_candidate(
            *paths, importing.Use(_profiles(cluster, port), now, imports.passphrase.of_each)
        )
        for port, paths in files.items()
    }
    problems = [line for candidate in candidates.values() for line in candidate.problems]
    imported = {port: candidate.authority for port, candidate in candidates.items() if candidate.authority}
    keys = [ca.parsed.public_key() for ca in imported.values()]
    if len(keys) == 2 and keys[0] == keys[1]:
        problems.append(
            "both CAs have the same key, so a client certificate could be used as a peer certificate; "
            "to share one CA, set `peer_ca: same`"
        )
    if problems:
        hint = "fix these problems, or leave out --import so that `certs.init` creates a CA"
        raise mark_unchanged(UsageError("this CA cannot be used", hint), *(f"  {line}" for line in problems))
    warnings = tuple(line for candidate in candidates.values() for line in candidate.warnings)
    return imported, warnings


def _profiles(cluster: ClusterSpec, port: str) -> list[Profile]:
    """List the node profiles that this port's CA must sign. An unknown address becomes 0.0.0.0, which a profile omits."""
    shared_ca = cluster.pki.peer_ca == "same"
    for_peers = port == "peer"
    nodes = (node if node.address else replace(node, address="0.0.0.0") for node in cluster.nodes)  # noqa: S104
    return [
        profile
        for node in nodes
        for kind, profile in node_profiles(cluster, node).items()
        if shared_ca or (kind is Kind.PEER) == for_peers
    ]


def _refuse_different_cas(
    cluster: ClusterSpec, generation: Generation, imported: Mapping[Port, Authority]
) -> None:
    stored = generation.authorities.by_port
    for port, ca in imported.items():
        if stored[port].certificate != ca.certificate:
            raise Refused.unchanged(
                f"certs/{cluster.name} already has the CA {stored[port].common_name!r}",
                "to replace the CA, run `rotate-certs --ca`; for a different cluster, use another name",
            )


def _reseal_keys(cluster: ClusterSpec, store: Store, *, dry_run: bool) -> list[str]:
    paths = wrongly_protected(store)  # encrypted or plain, where the inventory says otherwise
    copies = plain_copies(store)  # unencrypted keys in stores that were moved aside
    if (paths or copies) and not dry_run:
        reseal(store, paths)
    protection = PROTECTION[cluster.pki.ca_key.protect]
    names = [path.relative_to(store.root) for path in paths]
    names += [path.relative_to(store.root.parent) for path in copies]
    return [f"{name}: the key is now {protection}" for name in names]


def _describe_ca(cluster: ClusterSpec, port: str, ca: Authority, *, is_imported: bool) -> str:
    if is_imported:
        origin = "imported"
    elif ca.is_external:
        origin = "external"
    else:
        origin = "created"
    whose = "clients and servers" if port == "client" else "peers"
    if cluster.pki.peer_ca == "same":
        whose = "clients, servers and peers"
    protection = "" if ca.is_external else f"; its key is {PROTECTION[cluster.pki.ca_key.protect]}"
    return f"CA {ca.common_name!r} for {whose} ({origin}, valid until {ca.not_after:%Y-%m-%d}{protection})"
