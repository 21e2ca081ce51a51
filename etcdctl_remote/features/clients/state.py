"""Observe the clients' directories and etcd's accounts. A failing host of a client is reported, not raised."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from ...desired.inventory.model import ClientSpec, ClusterSpec
from ...engine import tokens
from ...engine.rollout.stability import observe_stable
from ...engine.session.progress import LAPTOP
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused, Unreachable, message_without_host
from ...observed.clients.accounts import Accounts
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.secret import Login
from ..auth import admin
from ..auth.admin import Admin, NoRootAccess
from . import delivered
from .delivered import Delivered
from .files import SOURCE, source


class Place(NamedTuple):
    """One client on one of its hosts, or on this computer."""

    client: str
    host: str

    def __str__(self) -> str:
        return f"{self.client}@{self.host}"


@dataclass(frozen=True)
class ClientState:
    """One observation of the cluster and its clients."""

    cluster_state: ClusterState
    places: Mapping[Place, Delivered]
    problems: Mapping[Place, Finding]
    """Why a place cannot get its files, with a hint."""
    admin: Admin | None = None
    """The access to etcd with the role root. None if auth is not used, no member serves, or access is `denied`."""
    denied: NoRootAccess | None = None

    @property
    def accounts(self) -> Accounts:
        """etcd's users and roles; empty if they were not read."""
        return self.admin.accounts if self.admin else Accounts()


def places_of(client: ClientSpec) -> list[Place]:
    host_names = [host.name for host in client.hosts] or [LAPTOP]  # without hosts, its files stay here
    return [Place(client.name, name) for name in host_names]


def observe(session: Session, logins: Collection[Login]) -> ClientState:
    """Observe the cluster, the clients' directories and etcd's accounts, and test which of these logins etcd accepts."""
    state = observe_stable(session)
    uses_auth = session.cluster.auth is not None or state.denied or tokens.auth_seen_enabled(session)
    observed = ClientState(state, *observe_directories(session))
    try:
        return replace(observed, admin=admin.find_root_access(session, state, logins) if uses_auth else None)
    except NoRootAccess as problem:
        return replace(observed, denied=problem)


def observe_directories(session: Session) -> tuple[dict[Place, Delivered], dict[Place, Finding]]:
    """Look at every place at once. Return the content of each usable place, and the problem of each other one."""
    fleet, unreachable = session.client_hosts()
    clients = {client.name: client for client in session.cluster.clients}

    def look(place: Place) -> Delivered:
        client = clients[place.client]
        if client.hosts and place.host in unreachable:
            raise unreachable[place.host]
        if client.hosts:
            directory = delivered.observe_on_host(fleet.hosts[place.host], client)
        else:
            directory = delivered.observe_on_this_computer(client)
        _refuse_others_files(session.cluster, client, directory)
        return directory

    places = {str(place): place for client in clients.values() for place in places_of(client)}
    answers, problems = fleet.ask(places, look, "look at the clients")
    return (
        {places[name]: answer for name, answer in answers.items()},
        {places[name]: describe_problem(places[name], problem) for name, problem in problems.items()},
    )


def describe_problem(place: Place, problem: Problem) -> Finding:
    line = "; ".join(filter(None, (message_without_host(place.host, problem), problem.hint)))
    return Finding(Unreachable.code if isinstance(problem, Unreachable) else Failed.code, line)


def _refuse_others_files(cluster: ClusterSpec, client: ClientSpec, directory: Delivered) -> None:
    # The file `SOURCE` names the cluster and the client that the installed files were made for.
    if directory.current and directory.texts[SOURCE].strip() != source(cluster, client).encode():
        raise Refused(
            f"{client.to}/current does not hold the files of {client.name} for {cluster.name}",
            f"move it aside, or set `clients.{client.name}.to` to another directory",
        )
