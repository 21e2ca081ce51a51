"""etcd's users and roles, and whether its auth is on."""

import base64
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from ...etcd.api.gateway import AUTHENTICATE, Denied, Disabled, MemberApi, from_base64
from ...etcd.api.stream import PROBE_USER
from ...values.secret import Login
from ..member.auth import user_names

MARK = "etcdctl-remote"
"""A role without permissions, which marks the users that we created. Like the users, it is part of every backup."""
ROLE_PREFIX = f"{MARK}."
"""The names of the roles that we create for clients begin with this."""
READ = 0
READWRITE = 2
"""etcd's numbers for the kinds of access."""


@dataclass(frozen=True, order=True)
class Permission:
    """Access to a range of keys, which are in base64."""

    key: str
    end: str
    access: int

    @classmethod
    def on_prefix(cls, prefix: str, access: int) -> Permission:
        """Return the access to all keys with a prefix: `/app/` gives the range from `/app/` up to `/app0`."""
        key = prefix.encode()
        start = key or b"\0"  # for etcd, the range from "\0" to "\0" is all keys
        end = key[:-1] + bytes([key[-1] + 1]) if key else b"\0"  # UTF-8 has no 0xff, so + 1 fits
        return cls(base64.b64encode(start).decode(), base64.b64encode(end).decode(), access)

    def covers(self, other: Permission) -> bool:
        """Whether this allows all that `other` does. Both are permissions on a prefix."""
        start = base64.b64decode(self.key).removeprefix(b"\0")  # empty for all keys
        return base64.b64decode(other.key).startswith(start) and self.access in (READWRITE, other.access)

    @property
    def prefix(self) -> str:
        """The first key of the range as text, or "all keys" if the range has no lower limit."""
        return from_base64(self.key).strip("\0") or "all keys"


@dataclass(frozen=True)
class Accounts:
    """What etcd's auth store holds."""

    enabled: bool = False
    users: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The roles of each user."""
    roles: Mapping[str, frozenset[Permission]] = field(default_factory=dict)
    """Every role. Permissions are read only for the roles that we created."""
    logins: frozenset[Login] = frozenset()
    """The logins that were tried and work. While auth is off, none can be tried."""

    @property
    def our_users(self) -> list[str]:
        return sorted(name for name, roles in self.users.items() if MARK in roles)


def read(etcd: MemberApi, logins: Collection[Login] = ()) -> Accounts:
    """Read the users and roles, and try these logins. Needs the role root while auth is on; raises `gateway.ERRORS`."""
    users = {name: _roles_of(etcd, name) for name in user_names(etcd)}
    roles = {
        name: _permissions(etcd, name) if name.startswith(ROLE_PREFIX) else frozenset()
        for name in etcd.ask("/v3/auth/role/list", {}).get("roles", ())
    }
    enabled = auth_is_on(etcd)
    working = frozenset(login for login in logins if enabled and login.user in users and _works(etcd, login))
    return Accounts(enabled, users, roles, working)


def is_ours(etcd: MemberApi, user: str) -> bool:
    """Ask whether we have created a user; raises `gateway.ERRORS`."""
    return MARK in _roles_of(etcd, user)


def _roles_of(etcd: MemberApi, user: str) -> frozenset[str]:
    return frozenset(etcd.ask("/v3/auth/user/get", {"name": user}).get("roles", ()))


def _permissions(etcd: MemberApi, role: str) -> frozenset[Permission]:
    entries = etcd.ask("/v3/auth/role/get", {"role": role}).get("perm", ())
    return frozenset(
        Permission(entry.get("key", ""), entry.get("range_end", ""), entry.get("permType", READ))
        for entry in entries
    )


def auth_is_on(etcd: MemberApi) -> bool:
    """Ask whether etcd's auth is on, by a login as an unknown user; raises `gateway.ERRORS`.

    Never ask for `auth status`. That request goes through the log, and every member of 3.4 crashes on it at each start.
    The member that we ask may be of 3.5 while others are not yet.
    """
    try:
        etcd.ask(AUTHENTICATE, {"name": PROBE_USER})
    except Disabled:
        raise
    except Denied:
        return True
    except ConnectionError as error:
        if "authentication is not enabled" not in str(error):
            raise
    return False


def _works(etcd: MemberApi, login: Login) -> bool:
    try:
        etcd.ask(AUTHENTICATE, {"name": login.user, "password": login.password})
    except Denied:
        return False
    return True
