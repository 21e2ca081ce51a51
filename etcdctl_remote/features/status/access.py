"""What `status` says about access that should be closed: auth that is off, and passwords and keys that still work."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import urlsplit

from ...desired.inventory.abilities import has_store
from ...desired.inventory.client_limits import unenforced_limits
from ...desired.inventory.model import ClusterSpec
from ...engine.rollout.switch_certificates import started_before_revocation
from ...engine.session.session import Session, ask_first_member
from ...observed.clients.accounts import auth_is_on
from ...observed.state import ClusterState
from ...pki import left_behind, reading
from ...pki.clients.client_certificates import departure_notes
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...values.finding import Finding
from ...values.fix import by_hand, run
from ...values.groups import grouped
from ..clients.departed import departed_certificates, exposed_notes
from ..unfinished.passwords import password_changes


def ask_about_auth(session: Session) -> bool | None:
    """Ask a member whether auth is on. None if the answer does not matter, or none gives it."""
    matters = session.cluster.auth or unenforced_limits(session.cluster) or _lacks_store(session)
    return ask_first_member(session, auth_is_on) if matters else None


def _lacks_store(session: Session) -> bool:
    return has_store(session.cluster) and session.certs.readable() is None


def auth_faults(session: Session, is_on: bool | None) -> Iterator[Finding]:
    """Report if auth is off although the inventory needs it. Otherwise report the old passwords that still work."""
    if is_on is None:
        return
    if session.cluster.auth and not is_on:
        problem = "etcd's auth is off although the inventory has `auth: true`, so every client can read and change all keys"
        yield Finding("auth-off", problem, run("deploy"))
    elif not is_on and (limits := unenforced_limits(session.cluster)):
        yield limits
    else:
        yield from password_changes(session)


def not_checked(session: Session, *, restoring: bool) -> Iterator[Finding]:
    """Name the checks that were skipped if this folder lacks the certificates to ask a member."""
    cluster = session.cluster
    questions = ["whether etcd's auth is on"] if cluster.auth else []
    if restoring or any(client.kind == "patroni" for client in cluster.clients):
        questions.append("whether a task has left Patroni paused")
    if questions and _lacks_store(session):
        yield Finding(
            "not-checked",
            f"without the current certificates, this folder could not check {', nor '.join(questions)}",
        )


def open_access(session: Session, generation: Generation, state: ClusterState) -> Iterator[Finding]:
    """Name an unfinished revocation, and the deleted clients and removed nodes whose certificates are still valid."""
    if names := ", ".join(started_before_revocation(generation, state)):
        problem = (
            f"{names}: not restarted for the last revocation, so a revoked certificate may still be connected"
        )
        yield Finding("revocation-unfinished", problem, run("deploy"))
    entries = left_behind.read_valid(reading.root_of(session.cluster), generation, datetime.now(UTC))
    working = [entry for entry in entries if entry.leaf.serial not in generation.revocations.serials]
    by_expiry = sorted(working, key=lambda entry: entry.leaf.not_after)
    yield from _departed_clients(session)
    yield from exposed_notes(session)
    yield from _unlisted_hosts(session.cluster, generation, state)
    for node, expiry in {entry.node: entry.leaf.not_after for entry in by_expiry}.items():
        problem = (
            f"the removed node {node} was not cleaned, and the keys on its host work until {expiry:%Y-%m-%d}"
        )
        yield Finding("keys-still-work", problem, run("certs.revoke", name=node))


def _departed_clients(session: Session) -> Iterator[Finding]:
    for name, entries in grouped((entry.name, entry) for entry in departed_certificates(session)).items():
        yield from (replace(note, topic=f"clients.{name}") for note in departure_notes(entries))


def _unlisted_hosts(cluster: ClusterSpec, generation: Generation, state: ClusterState) -> Iterator[Finding]:
    """Name the nodes that were deleted from the inventory, and are no members, but that no removal has cleaned.

    A removal drops a node's certificates from the store last, so the store still has theirs.
    """
    listed = {node.name for node in (*cluster.nodes, *cluster.retired_nodes)}
    member_names = {member.name for member in state.members}
    member_hosts = {
        urlsplit(url).hostname for member in state.members if not member.name for url in member.peer_urls
    }
    for (node, kind), leaf in generation.leaves.items():
        is_member = node in member_names or not member_hosts.isdisjoint(leaf.names)
        if kind is Kind.PEER and node not in listed and not is_member and datetime.now(UTC) < leaf.not_after:
            token_key = ", and `token.key`, which signs etcd's logins" if cluster.auth else ""
            problem = (
                f"{node} is no member and not in the inventory, but was not cleaned: its host may have an enabled unit, "
                f"keys that work until {leaf.not_after:%Y-%m-%d}{token_key}"
            )
            fix = by_hand(f"put {node} back into the inventory with `remove: true`").then(run("deploy"))
            yield Finding("keys-still-work", problem, fix)
