"""etcd's users and roles, and the requests that read and change them.

The accounts are an entry in the members' logs. So they are replicated, backed up, restored and lost with the keys.
"""

from copy import deepcopy
from dataclasses import dataclass, field

from etcdctl_remote.etcd.api.gateway import ALARM, AUTHENTICATE, STATUS, Denied
from etcdctl_remote.observed.member.answers import MEMBERS, READ
from etcdctl_remote.values.secret import Login, Secret
from tests.simulation.cluster import World


@dataclass
class User:
    password: Secret | None
    roles: set[str] = field(default_factory=set)


@dataclass
class AuthStore:
    enabled: bool = False
    users: dict[str, User] = field(default_factory=dict)
    roles: dict[str, list[dict]] = field(default_factory=dict)

    def accepts(self, login: Login) -> bool:
        return login.user in self.users and self.users[login.user].password == login.password

    def is_root(self, user: str) -> bool:
        return user in self.users and "root" in self.users[user].roles

    def may_read(self, user: str, key: str) -> bool:
        roles = self.users[user].roles if user in self.users else ()
        return "root" in roles or any(
            grant["key"] == key for role in roles for grant in self.roles.get(role, ())
        )

    def change(self, request: str, body) -> None:
        match request, body:
            case "enable", _:
                assert self.is_root("root"), "etcdserver: root user does not exist"
                self.enabled = True
            case "disable", _:
                self.enabled = False
            case ("user/add", {"name": name}) if name in self.users:
                raise ConnectionError("etcdserver: user name already exists")
            case "user/add", {"name": name}:
                self.users[name] = User(body.get("password"))
            case "user/changepw", {"name": name, "password": password}:
                self.users[name].password = password
            case "user/delete", {"name": name}:
                del self.users[name]
            case "user/grant", {"user": name, "role": role}:
                assert role == "root" or role in self.roles, "etcdserver: role name not found"
                self.users[name].roles.add(role)
            case "role/add", {"name": name}:
                self.roles.setdefault(name, [])
            case "role/grant", {"name": name, "perm": grant}:
                self.roles[name].append(grant)
            case "role/revoke", {"role": name, "key": key}:
                self.roles[name] = [grant for grant in self.roles[name] if grant["key"] != key]
            case "role/delete", {"role": name}:
                del self.roles[name]
            case _:
                raise AssertionError(f"the world knows no request {request}")


def accounts_in(log) -> AuthStore:
    """Return the newest accounts in a member's log. Each change appends a whole new `AuthStore`."""
    return next((entry for entry in reversed(log or ()) if isinstance(entry, AuthStore)), AuthStore())


def keys_in(log) -> tuple[str, ...]:
    return tuple(entry for entry in log or () if isinstance(entry, str))


@dataclass
class EtcdConnection:
    """A connection to one member. Its user is that of `login`, or without a login the certificate's common name."""

    world: World
    node: str
    certificate_name: str
    login: Login | None = None

    @property
    def accounts(self) -> AuthStore:
        return accounts_in(self.world.machines[self.node].log)

    def close(self) -> None:
        pass

    def ask(self, path: str, body):
        if not (self.world.machines[self.node].ready and self.world.leader):
            raise ConnectionError("etcdserver: no leader")
        if path == AUTHENTICATE:
            password = body.get("password", "")
            if isinstance(password, str):
                password = Secret(password.encode())
            self._log_in(Login(body["name"], password))
        elif path == READ:
            self._require(self.accounts.may_read(self._user(), body["key"]))
        elif path not in (STATUS, MEMBERS, ALARM):  # these three need no permission
            self._require(self.accounts.is_root(self._user()))
            return self._ask_auth(path.removeprefix("/v3/auth/"), body)
        return {}

    def _log_in(self, login: Login) -> None:
        if not self.accounts.enabled:
            raise ConnectionError("etcdserver: authentication is not enabled")
        if not self.accounts.accepts(login):
            raise Denied("etcdserver: authentication failed, invalid user ID or password")

    def _user(self) -> str:
        if self.login and self.accounts.enabled:
            self._log_in(self.login)
        return self.login.user if self.login else self.certificate_name

    def _require(self, allowed: bool) -> None:
        if self.accounts.enabled and not allowed:
            raise Denied("etcdserver: permission denied")

    def _ask_auth(self, request: str, body):
        accounts = self.accounts
        match request:
            case "user/list":
                return {"users": sorted(accounts.users)}
            case "user/get":
                return {"roles": sorted(accounts.users[body["name"]].roles)}
            case "role/list":
                return {"roles": sorted(accounts.roles)}
            case "role/get":
                return {"perm": accounts.roles[body["role"]]}
        changed = deepcopy(accounts)
        changed.change(request, body)
        self.world.write(changed)
        return {}
