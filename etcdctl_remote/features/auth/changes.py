"""Plan the requests that bring etcd's users and roles to the desired state. Pure.

Any change makes all JWT tokens stale, so only real differences are written. Only users and roles that
etcdctl-remote created ever lose permissions or are deleted. Such a user is known by the empty role `MARK`.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ...observed.clients.accounts import MARK, ROLE_PREFIX, Accounts, Permission
from ...pki.shared_secrets import password
from ...values import untrusted
from ...values.secret import Login, Secret
from .steps import Request

ROOT = "root"


@dataclass(frozen=True)
class Account:
    """A user with its one role."""

    user: str
    role: str = ROOT
    password: Secret | None = None
    """None if the user logs in by certificate."""
    permissions: frozenset[Permission] = frozenset()
    access: str = ""
    """The permissions in words, to continue "let the role NAME …" in a plan."""


@dataclass(frozen=True)
class Change:
    """One line of a plan, and its requests."""

    title: str
    requests: tuple[Request, ...]


ENABLE = Change("enable etcd's auth", (("enable", {}),))
DISABLE = Change("disable etcd's auth", (("disable", {}),))


def plan_grants(desired: Iterable[Account], in_etcd: Accounts) -> Iterator[Change]:
    """Create or correct these accounts."""
    create_mark: list[Request] = [] if MARK in in_etcd.roles else [("role/add", {"name": MARK})]
    for account in desired:
        if requests := tuple(_role_requests(account, in_etcd)):
            yield Change(f"let the role {account.role} {account.access}, and nothing else", requests)
        if account.user not in in_etcd.users:
            login_method = "with a password" if account.password else "for login by certificate only"
            title = f"create the user {account.user} {login_method}, with the role {account.role}"
            yield Change(title, (*create_mark, *_new_user(account)))
            create_mark = []  # only the first new user needs it
        else:
            yield from _corrections(account, in_etcd)


def plan_deletions(
    users: Collection[str], in_etcd: Accounts, kept_roles: Collection[str] | None = None
) -> Iterator[Change]:
    """Delete those of `users` that we created. Unless `kept_roles` is None, also delete our roles that are not in it."""
    for name in in_etcd.our_users:
        if name in users:
            yield Change(f"delete the user {untrusted.clean(name)}", (("user/delete", {"name": name}),))
    if kept_roles is None:
        return
    for name in sorted(in_etcd.roles):
        if (name == MARK or name.startswith(ROLE_PREFIX)) and name not in kept_roles:
            yield Change(f"delete the role {untrusted.clean(name)}", (("role/delete", {"role": name}),))


def plan_password_end(login: Login) -> Change:
    """Make a user's password useless, by replacing it with a random one that is stored nowhere.

    etcd cannot remove a password, and creating the user again would interrupt its access.
    """
    return Change(
        f"end the password of the user {login.user}",
        (_password_request(Account(login.user, password=password())),),
    )


def _role_requests(account: Account, in_etcd: Accounts) -> Iterator[Request]:
    """Yield the requests that give an account's role exactly its permissions.

    Grants come first, so that a client never loses access to keys that it keeps. A grant replaces an earlier
    grant for the same range of keys.
    """
    if account.role == ROOT:
        return
    present = in_etcd.roles.get(account.role)
    if present is None:
        yield "role/add", {"name": account.role}
    for permission in sorted(account.permissions - (present or frozenset())):
        perm = {"permType": permission.access, "key": permission.key, "range_end": permission.end}
        yield "role/grant", {"name": account.role, "perm": perm}
    ranges = {(permission.key, permission.end) for permission in account.permissions}
    for permission in sorted(present or ()):
        if (permission.key, permission.end) not in ranges:
            yield "role/revoke", {"role": account.role, "key": permission.key, "range_end": permission.end}


def _new_user(account: Account) -> Iterator[Request]:
    login_fields = {"password": account.password} if account.password else {"options": {"no_password": True}}
    yield "user/add", {"name": account.user, **login_fields}
    for role in (MARK, account.role):
        yield "user/grant", {"user": account.user, "role": role}


def _corrections(account: Account, in_etcd: Accounts) -> Iterator[Change]:
    user = account.user
    roles = in_etcd.users[account.user]
    if account.role not in roles:
        yield Change(
            f"give the user {user} the role {account.role}",
            (("user/grant", {"user": user, "role": account.role}),),
        )
    if MARK in roles:  # etcdctl-remote created this user
        for role in sorted(roles - {MARK, account.role}):
            title = f"take the role {untrusted.clean(role)} from the user {user}"
            yield Change(title, (("user/revoke", {"name": user, "role": role}),))
    if account.password and Login(user, account.password) not in in_etcd.logins:
        yield Change(f"set the password of the user {user}", (_password_request(account),))


def _password_request(account: Account) -> Request:
    return "user/changepw", {"name": account.user, "password": account.password}
