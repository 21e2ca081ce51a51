"""Find the applications that are connected only to endpoints that go away, and that no task will take along.

A gRPC client connects to every endpoint that it knows. A connection counts if it lasts: a passing etcdctl shows nothing.
"""

import ipaddress
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from urllib.parse import urlsplit

from ...engine.session.progress import LAPTOP
from ...engine.session.session import Session
from ...observed.clients.connections import Socket, is_this_computer, read_client_sockets
from ...observed.member.ports import ports_of
from ...remote.host import Host
from ...values import untrusted
from ...values.dangers import Circumstance, Danger
from ..patroni import patroni
from .deployed import read_deployed
from .state import observe_directories

LASTING_SECONDS = 1.0


def lockouts(session: Session, moved: Mapping[str, str]) -> Iterator[Danger]:
    """Name each such address. `moved` has the new URL of each member whose endpoint goes; empty if it is removed."""
    first = _only_at_leaving(session, moved)
    taken_along = _addresses_taken_along(session, first) if first else set()
    if not first.keys() - taken_along:
        return
    time.sleep(LASTING_SECONDS)
    for address, connections in sorted(_only_at_leaving(session, moved).items()):
        lasting = connections & first.get(address, set())
        if lasting and address not in taken_along:
            members = ", ".join(sorted({member for member, _ in lasting}))
            yield Danger(
                Circumstance.LOCKS_OUT,
                f"{address} is connected to {members}, and to no endpoint that stays. No client of the "
                "inventory is there, so it is locked out unless you give it another endpoint",
            )


def _only_at_leaving(session: Session, moved: Mapping[str, str]) -> dict[str, set[tuple[str, Socket]]]:
    """Return the connections of each address that has none that stays. One over a node's loopback comes from that node."""
    leaving: dict[str, set[tuple[str, Socket]]] = {}
    staying = set()
    for name, sockets in _read_sockets(session).items():
        node_address, port = session.observer.client_listener(name)
        for socket in sockets:
            is_local = ipaddress.ip_address(socket[0]).is_loopback
            address = node_address if is_local else socket[0]
            if name not in moved or (is_local and urlsplit(moved[name]).port == port):
                staying.add(address)
            else:
                leaving.setdefault(address, set()).add((name, socket))
    return {address: connections for address, connections in leaving.items() if address not in staying}


def _read_sockets(session: Session) -> Mapping[str, set[Socket]]:
    """Ask the hosts of the running members. One that does not answer must not hold up its own removal."""
    seen = dict(session.contact.last_seen)

    def ask(host: Host) -> set[Socket]:
        member = seen[host.name]
        return read_client_sockets(host, ports_of(member, session.cluster.ports).client, member.unit.pid)

    running = {
        name: host for name, host in session.fleet.hosts.items() if name in seen and seen[name].unit.running
    }
    answers, _ = session.fleet.ask(running, ask, "list the connected clients")
    return answers


def _addresses_taken_along(session: Session, addresses: Collection[str]) -> set[str]:
    """Return the addresses of the clients that get new files, and of each Patroni, which reads the member list."""
    directories, _ = observe_directories(replace(session, cluster=read_deployed(session, {}).cluster))
    known: set[str] = set()
    for place, files in directories.items():
        if files.current:
            known.update(filter(is_this_computer, addresses) if place.host == LAPTOP else files.addresses)
    for scope in patroni.read_scopes(session).values():
        for report in scope.members.values():
            known.update(_host_of(str(report.get(key, ""))) for key in ("conn_url", "api_url"))
    return known


def _host_of(url: str) -> str:
    try:
        return urlsplit(untrusted.line(url)).hostname or ""
    except ValueError:
        return ""
