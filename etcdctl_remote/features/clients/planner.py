"""Plan for the clients: first grant access, then deliver files to each *place* (a client on a host), last revoke access."""

import enum
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from ...desired.host.spec import DirSpec, LinkSpec
from ...desired.inventory.model import ClientSpec
from ...errors import Failed
from ...observed.clients.accounts import MARK
from ...observed.member import auth
from ...pki import shared_secrets
from ...pki.clients.client_certificates import signers
from ...pki.generation import State
from ...plan.step import Stage, Step
from ...values.finding import Finding
from ..auth.changes import DISABLE, ENABLE, Change, plan_deletions, plan_grants, plan_password_end
from .delivered import Delivered
from .desired import DesiredClients, is_superseded
from .files import CA, CERTIFICATE, CURRENT, ENDPOINTS, LOADED, PASSWORD, ClientFiles
from .state import ClientState, Place, places_of
from .steps import Reload, WriteClientFiles, WriteFolder

_TITLES = {CERTIFICATE: "certificate", CA: "CAs", ENDPOINTS: "endpoints", PASSWORD: "password"}
_NOT_YET = Finding(Failed.code, "does not have its new files yet")


class UnusableFiles(enum.Enum):
    """Why the files from this folder would not work for a client."""

    NO_CA_KEY = "it needs a certificate, but the CA's key is not on this computer; run `rotate-certs --ca` to get a new CA"
    OTHER_COMMANDS = (
        "its `reload` or `ready` is not the deployed one; run `deploy`, unless this inventory is old"
    )
    NO_USER = "etcd does not accept its password from the certificate store; run `deploy` with `auth: true`"
    NO_LOGIN = "the certificate store lacks its password; restore the newer certs folder, or run `deploy` with `auth: true`"


@dataclass(frozen=True)
class Deliveries:
    """A stage for each place that needs files or a reload, in order, and the reason for each place that is left out."""

    stages: Mapping[Place, Stage]
    left_out: Mapping[Place, Finding]
    needs_deploy: bool = False
    """Whether a place is left out until `deploy` creates its user, or applies its commands."""

    @property
    def behind(self) -> dict[Place, Finding]:
        """The places that do not have their files yet."""
        return {**dict.fromkeys(self.stages, _NOT_YET), **self.left_out}


def access(desired: DesiredClients, observed: ClientState) -> list[Change]:
    """Plan the changes in etcd that lock no client out."""
    if desired.auth:
        return list(plan_grants(desired.accounts, observed.accounts))
    if desired.new_logins:
        renewed = map(desired.account, filter(desired.sets_login, desired.cluster.clients))
        return list(plan_grants(filter(None, renewed), observed.accounts))
    return [DISABLE] if desired.auth is False and observed.accounts.enabled else []


def deliveries(desired: DesiredClients, observed: ClientState) -> Deliveries:
    """Plan one stage for each place, so that a client is reloaded on one host at a time."""
    stages = {}
    needs_deploy = False
    admitted = {place for client in desired.admitted_clients for place in places_of(client)}
    left_out = {place: why for place, why in observed.problems.items() if place in admitted}
    for client in desired.admitted_clients:
        for place in places_of(client):
            if place not in observed.places:
                continue
            present = observed.places[place]
            steps = tuple(_steps(client, place.host, desired.files(client, present), present))
            lockout = _would_lock_out(desired, observed, client, present)
            if steps and client.name in desired.held:
                lockout = UnusableFiles.OTHER_COMMANDS
            if lockout:
                left_out[place] = Finding(Failed.code, lockout.value)
                needs_deploy |= lockout in (UnusableFiles.NO_USER, UnusableFiles.OTHER_COMMANDS)
            elif steps:
                stages[place] = Stage(f"Give {client.name} its files on {place.host}", steps)
    return Deliveries(stages, left_out, needs_deploy)


def restrictions(desired: DesiredClients, observed: ClientState, behind: Collection[Place]) -> list[Change]:
    """Plan to delete what is no longer wanted, and to enable auth. Both wait for the clients that are `behind`."""
    accounts = observed.accounts
    unlisted = desired.deployed.unlisted if desired.deployed else ()
    waiting = {place.client for place in (*behind, *unlisted)}
    password_ends = [
        plan_password_end(login)
        for name, login in desired.retired_logins.items()
        if login in accounts.logins and name not in waiting
    ]
    if desired.auth is None:  # this task leaves auth as it is
        return [*password_ends, *plan_deletions(_obsolete_users(desired, observed, waiting), accounts)]
    if desired.auth is False:
        return list(plan_deletions(accounts.our_users, accounts, kept_roles=()))
    removable = {user for user in accounts.our_users if auth.client_of(user) not in waiting}
    users = {account.user for account in desired.accounts}
    roles = {account.role for account in desired.accounts}
    unwanted = removable - users - set(_logins_in_use(desired, observed))
    changes = [*password_ends, *plan_deletions(unwanted, accounts, kept_roles={*roles, MARK})]
    # After a restore (`data_replaced`) the clients have their passwords already, so auth does not wait for their files.
    awaits_passwords = bool(waiting & desired.logins.keys()) and not desired.data_replaced
    return changes if accounts.enabled or awaits_passwords else [*changes, ENABLE]


def _obsolete_users(desired: DesiredClients, observed: ClientState, waiting: Collection[str]) -> list[str]:
    """Name the users that are deleted even by a task that leaves etcd's auth as it is.

    They are the users of former nodes, and those with replaced passwords, unless their client is `waiting` for files.
    """
    accounts = observed.accounts
    needed = set(_logins_in_use(desired, observed))
    needed.update(map(auth.user, desired.nodes))
    needed.update(account.user for account in desired.node_accounts)
    node_user_prefix = auth.user("")
    of_former_nodes = [
        user for user in accounts.our_users if user.startswith(node_user_prefix) and user not in needed
    ]
    with_old_passwords = [
        user
        for user in accounts.our_users
        if auth.client_of(user) not in waiting and is_superseded(desired, accounts, user)
    ]
    return with_old_passwords if desired.like_for_like else [*of_former_nodes, *with_old_passwords]


def _logins_in_use(desired: DesiredClients, observed: ClientState) -> Iterator[str]:
    """Name the users of our own tasks, old and new, if an old one may be in use: we have no login, or are replacing it."""
    generation = desired.generation
    has_login = generation and generation.login
    replacing_login = generation and generation.rotation and generation.rotation.state is State.TRUST_BOTH
    if not has_login or replacing_login:
        yield from filter(shared_secrets.USERS.fullmatch, observed.accounts.our_users)


def _would_lock_out(
    desired: DesiredClients, observed: ClientState, client: ClientSpec, delivered: Delivered
) -> UnusableFiles | None:
    key_lost = desired.generation and signers(desired.generation).client.key_lost and not desired.new_ca
    if client.name in desired.due_certificates and key_lost:
        return UnusableFiles.NO_CA_KEY
    if desired.auth is not None or desired.sets_login(client):
        return None
    login = desired.logins.get(client.name)
    auth_enabled = observed.accounts.enabled
    if login and auth_enabled and login not in observed.accounts.logins:
        return UnusableFiles.NO_USER
    had_password = PASSWORD in delivered.files and client.name not in desired.retired_logins
    if not login and had_password and (auth_enabled or observed.admin is None):
        return UnusableFiles.NO_LOGIN
    return None


def _steps(client: ClientSpec, host: str, files: ClientFiles, delivered: Delivered) -> Iterator[Step]:
    """Yield the steps that write a client's files on one host, and reload the client.

    Each set of files has a folder, `files.name`. The symlink `CURRENT` points to the set in use, and `LOADED` to the one
    that was last reloaded. The first files are followed by no reload: the application has yet to be pointed to them.
    """
    reloads = bool(delivered.current and (client.reload or client.ready))
    differs = (
        delivered.current != files.name
        or delivered.outdated_mount
        or not all(map(delivered.has, files.files))
    )
    if differs:
        links = (CURRENT,) if reloads else (CURRENT, LOADED)  # `Reload` moves the link `LOADED` itself
        title = _title(client, files, delivered)
        if client.hosts:
            folder = (DirSpec(f"{client.to}/{files.name}", 0o755),)
            link_specs = tuple(LinkSpec(f"{client.to}/{link}", files.name) for link in links)
            yield WriteClientFiles(host, title, files.files, folder, link_specs, to=client.to)
        else:
            yield WriteFolder(host, title, Path(client.to), files, links)
    if reloads and (differs or delivered.loaded != files.name):
        yield Reload(host, client, files.name)


def _title(client: ClientSpec, files: ClientFiles, delivered: Delivered) -> str:
    changed = {file.path.rpartition("/")[2] for file in files.files if not delivered.has(file)}
    new_parts = [title for name, title in _TITLES.items() if name in changed] if delivered.current else []
    if delivered.outdated_mount:
        new_parts.append("files for a container that has earlier ones")
    return f"write {client.to}/{CURRENT}" + (f": new {', '.join(new_parts)}" if new_parts else "")
