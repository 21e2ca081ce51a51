"""Find unfinished changes of the clients' passwords. Such a change adds a second etcd user, and deletes the first last."""

from collections.abc import Mapping
from contextlib import suppress

from ...engine.session.session import Session, ask_first_member
from ...errors import UsageError
from ...etcd.api.gateway import MemberApi
from ...local import presence
from ...observed.clients.accounts import is_ours
from ...observed.member.auth import client_of, user_names
from ...pki.clients import passwords
from ...values.finding import Finding
from ...values.fix import run


def password_changes(session: Session) -> list[Finding]:
    """Report the clients whose old password still works. Never fails."""
    cluster = session.cluster
    if not (cluster.auth and cluster.clients):
        return []
    stored_users = _stored_users(session)

    def read_waiting(etcd: MemberApi) -> list[str]:
        users = user_names(etcd)
        unfinished = []
        for client in cluster.clients:
            in_etcd = [user for user in users if client_of(user) == client.name]
            stored_user = stored_users.get(client.name)
            etcd_lacks_newest = bool(in_etcd) and stored_user is not None and stored_user not in in_etcd
            # `is_ours` asks etcd whether a task has made that user, so it is called only if there are several.
            if etcd_lacks_newest or (len(in_etcd) > 1 and sum(is_ours(etcd, user) for user in in_etcd) > 1):
                unfinished.append(client.name)
        return unfinished

    return [
        Finding(
            "password-change-unfinished",
            f"the change of the password of {name} has not finished, so the old password still works",
            run("deploy").remark(f"while all hosts of {name} are reachable"),
        )
        for name in ask_first_member(session, read_waiting) or ()
    ]


def _stored_users(session: Session) -> Mapping[str, str]:
    """Return each client's user in this folder's store, if that is current and needs no passphrase."""
    store = session.certs.store()
    if not session.access.outdated_parts and presence.exists(store.root / passwords.FILE):
        with suppress(UsageError):
            return {name: login.user for name, login in passwords.read(store).items()}
    return {}
