"""Recover a cluster's certificates from its hosts, when the store is lost or outdated and there is no copy.

Dangers, and what is done about them:

- Another cluster's certificates are taken: the hosts must report this cluster's name, and have the same cluster token.
- The existing store has something that the hosts lack: it is moved aside, never deleted.
- The CA keys are lost: the restored store works but cannot sign; a note explains how to get new CAs.
- An outdated store has client keys and passwords that were replaced since: the clients get new ones.
- A CA that only one host trusts becomes trusted by all: the majority decides, and dropped CAs are named.
- Private keys are copied to this computer: refused on hosts where sudo logs the output of commands.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...engine.rollout import lost_certificates
from ...engine.rollout.switch_certificates import other_secrets
from ...engine.session.ownership import has_our_name
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused, gather, message_without_host
from ...observed.state import ClusterState, HostState
from ...pki import history, rotation, shared_secrets
from ...pki.archive import StoreArchive, tree, write
from ...pki.clients import client_certificates, passwords
from ...pki.generation import Generation
from ...pki.store import Store
from ...remote.host import Command, Host
from ..clients.deployed import read_deployed
from . import expired_ca, from_nodes
from .from_nodes import NAMES, Files
from .restore import signing_key_file, staging_store, swap_in

UNKNOWN_CERTIFICATES = (
    "certificates that only the newer store knew stay valid, and a revocation by name misses them. Run `deploy` now; "
    "if that store may be in the wrong hands, then run `rotate-certs --ca`"
)


@dataclass(frozen=True)
class RecoveredStore:
    summary: str = ""
    """A sentence on what was done; empty if there was nothing to do."""
    notes: tuple[str, ...] = ()


def restore_from_hosts(session: Session, now: datetime) -> RecoveredStore:
    """Rebuild the certificate store from the hosts' files; an existing store is moved aside."""
    session.require_a_host()
    cluster = session.cluster
    store = session.certs.store()
    secret_files = [f"{cluster.paths.certificates}/{name}" for name in shared_secrets.TITLES]
    paths = (cluster.paths.identity, *secret_files)
    state = session.observe({node.name: paths for node in cluster.nodes})
    hosts = {
        name: host for name, host in state.hosts.items() if has_our_name(cluster, host) and host.installed
    }
    token = _require_one_token(session, hosts)
    stored = _generation_that_can_sign(session, token)
    if stored and not session.access.outdated_parts:  # the store can sign, and is up to date
        return _restore_shared_secrets(session, replace(state, hosts=hosts))
    files, unread = _read_hosts(session, hosts)
    generation = from_nodes.rebuild_generation(cluster, token, files)
    with staging_store(store) as restored:
        if stored and (with_ca_keys := from_nodes.with_keys_of(stored, generation)):  # the same CAs
            generation = with_ca_keys
            _update_copy(session, restored, generation, now)
        else:
            # The CAs may have been replaced because the store had leaked. Its key for backups is then dropped too.
            cas_were_replaced = history.AUTHORITIES in session.access.outdated_parts
            backup_key = {} if cas_were_replaced else signing_key_file(store.root)
            write(StoreArchive(cluster.name, backup_key), restored.root)
            restored.save(generation)
        record = session.records.last  # the hosts' record of the last change
        if record and record.store:  # take over its version of the store, so as not to look outdated
            shared_copies = [record.shared.name] if record.shared else []
            history.extend(restored.root, [record.store.stamp], shared_copies)
        summary = swap_in(store, restored.root, now)
    session.certs.record_formed(generation, state)
    notes = _notes(cluster, generation, files, {**state.unreachable, **unread})
    if stored:
        notes.append(UNKNOWN_CERTIFICATES)
    return RecoveredStore(f"{summary} (certificates read from {' '.join(files)})", tuple(notes))


def _update_copy(session: Session, copy: Store, generation: Generation, now: datetime) -> None:
    """Fill `copy` with this store's files, and with the certificates read from the hosts (`generation`).

    The nodes do not have the clients' certificates and passwords. If those are outdated, new certificates are
    issued, and the passwords are dropped so that the next deploy creates new ones.
    """
    cluster = session.cluster
    authors_by_part = session.access.outdated_parts  # who has changed each outdated part; None if unknown
    has_unrecorded_change = None in authors_by_part.values()  # then no record says what else has changed
    if history.CLIENTS in authors_by_part or has_unrecorded_change:
        # Issue in the real store, not in the copy: requests to an external CA must outlast this run.
        store = session.certs.store()
        deployed = read_deployed(session, client_certificates.newest(store))
        clients = [client for client in deployed.cluster.clients if client.name in deployed.known]
        client_certificates.issue(store, cluster, generation, clients, now)
    stale = (passwords.FILE, passwords.SEALED) if history.PASSWORDS in authors_by_part else ()
    files = {
        name: content
        for name, content in tree(session.certs.store().root).items()
        if name not in (*stale, history.FILE)
    }
    write(StoreArchive(cluster.name, files), copy.root)
    copy.save(generation)


def _restore_shared_secrets(session: Session, state: ClusterState) -> RecoveredStore:
    """Add the nodes' secrets for etcd's auth to a store that lacks them or has older ones."""
    generation = lost_certificates.require_certificates(session)
    if not other_secrets(session.cluster, generation, state):
        return RecoveredStore()
    shared = {**generation.auth_secrets, **read_generation(session, state.hosts).auth_secrets}
    session.certs.save(
        replace(generation, auth_secrets=shared, unsaved_changes=("the nodes' secrets for etcd's auth",))
    )
    return RecoveredStore(f"{session.certs.store().root} now has the nodes' secrets for etcd's auth")


def read_generation(session: Session, hosts: Mapping[str, HostState]) -> Generation:
    """Rebuild the certificates in memory, from all of these hosts."""
    token = _require_one_token(session, hosts)
    files, unread = _read_hosts(session, hosts)
    if unread:
        raise Failed(
            "the certificates cannot be read from every host", "fix that, then run the task again", unread
        )
    return from_nodes.rebuild_generation(session.cluster, token, files)


def _require_one_token(session: Session, hosts: Mapping[str, HostState]) -> str:
    tokens = {name: token for name, host in hosts.items() if (token := host.token)}
    if not tokens:
        raise Refused.unchanged(
            f"no reachable host has certificates of {session.cluster.name}",
            "for a new cluster, `deploy` creates them",
        )
    if len(set(tokens.values())) > 1:
        raise Refused.unchanged(
            f"the hosts belong to different clusters that are all named {session.cluster.name}",
            "remove the other cluster's hosts from the inventory, then run the task again",
            {name: f"its unit has the cluster token {token}" for name, token in sorted(tokens.items())},
        )
    return next(iter(tokens.values()))


def _generation_that_can_sign(session: Session, token: str) -> Generation | None:
    """Return the store's certificates if they belong to the cluster with this token, and the CA's key is not lost."""
    generation = session.certs.readable()
    if generation and generation.token == token and not generation.authorities.client.key_lost:
        return generation
    return None


def _read_hosts(
    session: Session, hosts: Mapping[str, HostState]
) -> tuple[Mapping[str, Files], Mapping[str, str]]:
    """Return each host's files, and the reason for each host that gave none. Raise if no host gave any."""

    def read_files(host: Host) -> Files:
        config = hosts[host.name].installed
        place = (config.paths if config else Layout(config="")).certificates
        about = f"read the certificates in {place}"
        command = Command(
            scripts.load("observe/read_files"), (place, *NAMES), about, writes=False, prints_secret=True
        )
        files = _parse_files(host.name, host.run(command).text)
        from_nodes.refuse_unreadable(host.name, files)
        return files

    files, problems = session.fleet.among(hosts).ask_all(read_files, "read certificates")
    if not files:
        raise gather(problems, "read certificates")
    return files, {name: _with_hint(name, problem) for name, problem in problems.items()}


def _with_hint(name: str, problem: Problem) -> str:
    return message_without_host(name, problem) + (f" ({problem.hint})" if problem.hint else "")


def _parse_files(node: str, text: str) -> Files:
    try:
        lines = (line.partition("|") for line in text.splitlines())  # NAME|BASE64
        return {name: base64.b64decode(coded, validate=True) for name, _, coded in lines if name in NAMES}
    except ValueError:  # the error's text could contain a key
        raise Failed(
            f"{node}: read certificates: the output was not understood", "run the task again"
        ) from None


def _notes(
    cluster: ClusterSpec, generation: Generation, files: Mapping[str, Files], unread: Mapping[str, str]
) -> list[str]:
    default_reason = f"it does not identify itself as a node of {cluster.name}"
    left_out = [node.name for node in cluster.nodes if node.name not in files]
    notes = [f"{name} was left out: {unread.get(name, default_reason)}" for name in left_out]
    notes += [
        f"the CA {name!r} was left out: among {', '.join(files)}, "
        f"it is trusted only by {', '.join(holders)}. "
        "The next `deploy` removes it there"
        for name, holders in from_nodes.minority_cas(files).items()
    ]
    if rotation.stranded_ports(generation, cluster, datetime.now(UTC)):
        notes.append(f"{expired_ca.KEY_LOST}: run `rotate-certs --ca`, which shows the ways to repair that")
    elif generation.authorities.client.key_lost:
        notes += [
            "the existing certificates keep working, but the CA keys are lost, "
            "so no new certificate can be signed. "
            f"The hosts do not know which applications have one; {lost_certificates.NEW_KEYS}"
        ]
    return notes
