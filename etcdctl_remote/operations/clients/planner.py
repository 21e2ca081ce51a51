"""Plan the clients' part of a task: first their access, then their files, last what takes access away. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from ...desired.client_files import CA, CERTIFICATE, CURRENT, ENDPOINTS, LOADED, PASSWORD, ClientFiles
from ...desired.host.spec import DirSpec, LinkSpec
from ...desired.inventory.model import ClientSpec
from ...observed.clients.accounts import MARK
from ...observed.clients.delivered import Delivered
from ...observed.member import auth
from ...pki import shared_secrets
from ...pki.clients.client_certificates import signers
from ...pki.generation import State
from ...plan.step import Stage, Step
from ...plan.steps.clients import Reload, WriteClientFiles, WriteFolder
from ..auth.changes import DISABLE, ENABLE, Change, ending, granting, removing
from .desired import DesiredClients, client_of, needs_password, superseded
from .state import ClientState, Place, places_of

_TITLES = {CERTIFICATE: "certificate", CA: "CAs", ENDPOINTS: "endpoints", PASSWORD: "password"}


@dataclass(frozen=True)
class Deliveries:
    """The stage of each place that lacks something, in their order, and why others get nothing."""

    stages: Mapping[Place, Stage]
    left_out: Mapping[Place, str]

    @property
    def behind(self) -> dict[Place, str]:
        """The places that do not have their files yet."""
        return {**dict.fromkeys(self.stages, "does not have its new files yet"), **self.left_out}


def access(desired: DesiredClients, seen: ClientState) -> list[Change]:
    """Plan the changes in etcd that lock no client out."""
    if desired.auth:
        return list(granting(desired.accounts, seen.accounts))
    return [DISABLE] if desired.auth is False and seen.accounts.enabled else []


def deliveries(desired: DesiredClients, seen: ClientState) -> Deliveries:
    """Plan one stage for each place, so that a client is reloaded on one host at a time."""
    stages = {}
    left_out = dict(seen.problems)
    for client in desired.cluster.clients:
        files = desired.files(client)
        for place in (place for place in places_of(client) if place in seen.places):
            if reason := _would_lock_out(desired, seen, client, seen.places[place]):
                left_out[place] = reason
            elif steps := tuple(_steps(client, place.host, files, seen.places[place])):
                stages[place] = Stage(f"Give {client.name} its files on {place.host}", steps)
    return Deliveries(stages, left_out)


def restrictions(desired: DesiredClients, seen: ClientState, behind: Collection[Place]) -> list[Change]:
    """Plan to delete what is no longer wanted, and to enable auth. Both wait for the clients that are `behind`."""
    has = seen.accounts
    waiting = {place.client for place in behind}
    ended = [
        ending(login)
        for name, login in desired.retired.items()
        if login in has.logins and name not in waiting
    ]
    if desired.auth is None:
        kept = {*_logins_in_use(desired, seen), *map(auth.user, desired.nodes)} | {
            each.user for each in desired.node_accounts
        }
        former = [user for user in has.ours if user.startswith(auth.user("")) and user not in kept]
        old = [user for user in has.ours if client_of(user) not in waiting and superseded(desired, has, user)]
        return [*ended, *removing([*former, *old], has)]
    if desired.auth is False:
        return list(removing(has.ours, has, ()))
    unwanted = [user for user in has.ours if client_of(user) not in waiting]
    users = {each.user for each in desired.accounts}
    roles = {each.role for each in desired.accounts}
    changes = [*ended, *removing({*unwanted} - users - {*_logins_in_use(desired, seen)}, has, {*roles, MARK})]
    unprepared = waiting & desired.logins.keys() and not desired.was_on
    return changes if has.enabled or unprepared else [*changes, ENABLE]


def _logins_in_use(desired: DesiredClients, seen: ClientState) -> Iterator[str]:
    """Name the earlier users of our own tasks, while a host may still log in as one."""
    held = desired.held
    if not (held and held.login) or (held.rotation and held.rotation.state is State.TRUST_BOTH):
        yield from filter(shared_secrets.USERS.fullmatch, seen.accounts.ours)


def _would_lock_out(desired: DesiredClients, seen: ClientState, client: ClientSpec, has: Delivered) -> str:
    """Say why the files from this certificate store would not work; empty if they will."""
    key_lost = desired.held and signers(desired.held).client.key_lost and not desired.new_ca
    if client.name in desired.due and key_lost:
        return "it needs a certificate, but the CA's key is not on this computer; run `rotate-certs --ca` to get a new CA"
    if desired.auth is not None or not needs_password(desired.cluster, client):
        return ""
    login = desired.logins.get(client.name)
    on = seen.accounts.enabled
    if login and on and login not in seen.accounts.logins:
        return "etcd does not accept its password from the certificate store; run `deploy` with `auth: true`"
    if not login and PASSWORD in has.files and (on or seen.admin is None):
        return "the certificate store lacks its password; restore the newer certs folder, or run `deploy` with `auth: true`"
    return ""


def _steps(client: ClientSpec, host: str, files: ClientFiles, has: Delivered) -> Iterator[Step]:
    """The first files are followed by no reload: the application has yet to be pointed to them."""
    reloads = bool(has.current and (client.reload or client.ready))
    differs = has.current != files.name or has.outdated_mount or not all(map(has.has, files.files))
    if differs:
        links = (CURRENT,) if reloads else (CURRENT, LOADED)
        title = _title(client, files, has)
        if client.hosts:
            folder = (DirSpec(f"{client.to}/{files.name}", 0o755),)
            yield WriteClientFiles(
                host,
                title,
                files.files,
                folder,
                tuple(LinkSpec(f"{client.to}/{link}", files.name) for link in links),
                to=client.to,
            )
        else:
            yield WriteFolder(host, title, Path(client.to), files, links)
    if reloads and (differs or has.loaded != files.name):
        yield Reload(host, client, files.name)


def _title(client: ClientSpec, files: ClientFiles, has: Delivered) -> str:
    changed = {file.path.rpartition("/")[2] for file in files.files if not has.has(file)}
    what = [title for name, title in _TITLES.items() if name in changed] if has.current else []
    if has.outdated_mount:
        what.append("files for a container that has earlier ones")
    return f"write {client.to}/{CURRENT}" + (f": new {', '.join(what)}" if what else "")
