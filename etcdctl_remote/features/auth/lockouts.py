"""Name the applications from `certs.issue` that enabling etcd's auth would lock out. They need not be connected."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from ...engine.session.session import Session
from ...observed.clients.accounts import Accounts
from ...pki.clients.delivery import Holder, holders
from ...values.dangers import Circumstance, Danger
from .changes import Account


def without_user(session: Session, in_etcd: Accounts, planned: Collection[Account]) -> list[Danger]:
    """Return a danger for each certificate whose name will be no user with a role."""
    with_role = {user for user, roles in in_etcd.users.items() if roles}
    with_role.update(account.user for account in planned)
    generation = session.certs.load()
    known = holders(session.certs.store().root, generation, datetime.now(UTC)) if generation else ()
    names = {holder.entry.name for holder in known if _uses_keys(holder)}
    return [
        Danger(
            Circumstance.LOCKS_OUT,
            f"will be locked out: {name} has a certificate, but no etcd user with a role. "
            "Add it to `clients`, or give it such a user. If nobody needs it, revoke it",
        )
        for name in sorted(names - with_role)
    ]


def _uses_keys(holder: Holder) -> bool:
    """Whether auth concerns this application. Prometheus reads only metrics."""
    return "client" in holder.entry.leaf.usages and holder.entry.kind != "prometheus"
