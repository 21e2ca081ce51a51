"""What `status` asks etcd about auth, and what it says if the operator's folder lacks the certificates to ask."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ...desired.inventory.abilities import has_store
from ...desired.inventory.client_limits import unenforced_limits
from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session, ask_first_member
from ...observed.clients.accounts import auth_is_on
from ...values.finding import Finding
from ...values.fix import run
from ..unfinished.passwords import password_changes


@dataclass(frozen=True)
class AuthFindings:
    faults: Sequence[Finding] = ()
    lacks_certificates: bool = False
    """Whether no member could be asked, because this folder lacks the current certificates."""


def ask_about_auth(session: Session) -> AuthFindings:
    """Report if auth is off although the inventory needs it. Otherwise report the old passwords that still work."""
    cluster = session.cluster
    lacks_store = has_store(cluster) and session.certs.readable() is None  # managed, but without its store
    limits = unenforced_limits(cluster)
    is_on = ask_first_member(session, auth_is_on) if cluster.auth or limits or lacks_store else None
    if is_on is None:  # no member was asked, or none answered
        return AuthFindings(lacks_certificates=lacks_store)
    if cluster.auth and not is_on:
        problem = "etcd's auth is off although the inventory has `auth: true`, so every client can read and change all keys"
        return AuthFindings([Finding("auth-off", problem, run("deploy"))])
    if limits and not is_on:
        return AuthFindings([limits])
    return AuthFindings(password_changes(session))


def not_checked(cluster: ClusterSpec, *, restoring: bool) -> Iterator[Finding]:
    """Name the checks that were skipped because no member could be asked."""
    questions = ["whether etcd's auth is on"] if cluster.auth else []
    if restoring or any(client.kind == "patroni" for client in cluster.clients):
        questions.append("whether a task has left Patroni paused")
    if questions:
        yield Finding(
            "not-checked",
            f"without the current certificates, this folder could not check {', nor '.join(questions)}",
        )
