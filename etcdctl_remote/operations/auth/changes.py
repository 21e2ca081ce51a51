"""The requests that bring etcd's users and roles to what is wanted. Pure.

Any change makes all JWT tokens stale, so nothing is written that is already so. Only what we created is ever
narrowed or deleted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ...observed.clients.accounts import MARK, ROLE_PREFIX, Accounts, Permission
from ...pki.shared_secrets import password
from ...plan.steps.auth import Request
from ...values import untrusted
from ...values.secret import Login, Secret

ROOT = "root"


@dataclass(frozen=True)
class Account:
    """A user with its one role."""

    user: str
    role: str = ROOT
    password: Secret | None = None
    """None: it is known by its certificate."""
    permissions: frozenset[Permission] = frozenset()
    access: str = ""
    """The permissions in words."""


@dataclass(frozen=True)
class Change:
    """One line of a plan, and its requests."""

    title: str
    requests: tuple[Request, ...]


ENABLE = Change("enable etcd's auth", (("enable", {}),))
DISABLE = Change("disable etcd's auth", (("disable", {}),))


def granting(wanted: Iterable[Account], has: Accounts) -> Iterator[Change]:
    """Create or correct these accounts."""
    mark: list[Request] = [] if MARK in has.roles else [("role/add", {"name": MARK})]
    for account in wanted:
        if requests := tuple(_role(account, has)):
            yield Change(f"let the role {account.role} {account.access}, and nothing else", requests)
        if account.user not in has.users:
            known = "with a password" if account.password else "for login by certificate only"
            title = f"create the user {account.user} {known}, with the role {account.role}"
            yield Change(title, (*mark, *_new_user(account)))
            mark = []
        else:
            yield from _corrections(account, has)


def removing(
    users: Collection[str], has: Accounts, kept_roles: Collection[str] | None = None
) -> Iterator[Change]:
    """Delete those of these users that we created; with `kept_roles`, our other roles too."""
    for name in has.ours:
        if name in users:
            yield Change(f"delete the user {untrusted.clean(name)}", (("user/delete", {"name": name}),))
    for name in sorted(has.roles) if kept_roles is not None else ():
        if (name == MARK or name.startswith(ROLE_PREFIX)) and name not in (kept_roles or ()):
            yield Change(f"delete the role {untrusted.clean(name)}", (("role/delete", {"role": name}),))


def ending(login: Login) -> Change:
    """Give a user a password that is stored nowhere. etcd cannot take one away, and a new user would mean a gap."""
    return Change(
        f"end the password of the user {login.user}", (_password(Account(login.user, password=password())),)
    )


def _role(account: Account, has: Accounts) -> Iterator[Request]:
    """Grant before revoking, so that a client never lacks what it keeps. A grant replaces one for the same keys."""
    if account.role == ROOT:
        return
    present = has.roles.get(account.role)
    if present is None:
        yield "role/add", {"name": account.role}
    for one in sorted(account.permissions - (present or frozenset())):
        perm = {"permType": one.access, "key": one.key, "range_end": one.end}
        yield "role/grant", {"name": account.role, "perm": perm}
    ranges = {(one.key, one.end) for one in account.permissions}
    for one in sorted(present or ()):
        if (one.key, one.end) not in ranges:
            yield "role/revoke", {"role": account.role, "key": one.key, "range_end": one.end}


def _new_user(account: Account) -> Iterator[Request]:
    how = {"password": account.password} if account.password else {"options": {"no_password": True}}
    yield "user/add", {"name": account.user, **how}
    for role in (MARK, account.role):
        yield "user/grant", {"user": account.user, "role": role}


def _corrections(account: Account, has: Accounts) -> Iterator[Change]:
    user = account.user
    roles = has.users[account.user]
    if account.role not in roles:
        yield Change(
            f"give the user {user} the role {account.role}",
            (("user/grant", {"user": user, "role": account.role}),),
        )
    for role in sorted(roles - {MARK, account.role}) if MARK in roles else ():
        title = f"take the role {untrusted.clean(role)} from the user {user}"
        yield Change(title, (("user/revoke", {"name": user, "role": role}),))
    if account.password and Login(user, account.password) not in has.logins:
        yield Change(f"set the password of the user {user}", (_password(account),))


def _password(account: Account) -> Request:
    return "user/changepw", {"name": account.user, "password": account.password}
