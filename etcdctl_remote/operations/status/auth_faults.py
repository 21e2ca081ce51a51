"""What `status` asks etcd about auth, and what it says if this folder cannot ask."""

from __future__ import annotations

from collections.abc import Iterator

from ...engine.session.session import Session
from ...observed.clients.accounts import auth_is_on
from ...values.codes import Coded
from ..unfinished.in_etcd import ask_first_member
from ..unfinished.passwords import password_changes
from .during_restore import AUTH_OFF


def auth_faults(session: Session) -> list[Coded]:
    """Report that auth is off although the inventory wants it on, or else the old passwords that still work."""
    if session.cluster.auth and ask_first_member(session, auth_is_on) is False:
        return [Coded("auth-off", f"{AUTH_OFF}: run `deploy`")]
    return password_changes(session)


def unchecked(session: Session, *, restoring: bool) -> Iterator[Coded]:
    """Name what could be wrong unnoticed, because the members accept no certificate of this folder."""
    cluster = session.cluster
    if not cluster.managed or session.access.still_connects or session.certs.readable():
        return
    questions = ["whether etcd's auth is on"] if cluster.auth else []
    if restoring or any(client.kind == "patroni" for client in cluster.clients):
        questions.append("whether a task has left Patroni paused")
    if questions:
        yield Coded(
            "not-checked",
            f"without the current certificates, this folder could not check {', nor '.join(questions)}",
        )
