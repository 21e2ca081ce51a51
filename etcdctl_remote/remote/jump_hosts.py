"""Jump hosts: one login for each, however many nodes are behind it."""

import threading
from dataclasses import dataclass, field

from ..errors import Problem
from .connection import Link
from .login import SshKeys
from .opening import open_link
from .ssh_config import Route, Server
from .wire import Timeouts


@dataclass
class Gateways:
    """The links to jump hosts, by the hops that lead there. A failure is kept too, so each login is tried only once."""

    keyring: SshKeys
    patience: Timeouts
    _links: dict[tuple[Server, ...], Link | Problem] = field(default_factory=dict)
    _locks: dict[tuple[Server, ...], threading.Lock] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)  # guards `_locks`

    def reach(self, hops: tuple[Server, ...]) -> Link | None:
        """The link to the last hop, opening what is not open yet; None without hops."""
        if not hops:
            return None
        with self._lock:
            lock = self._locks.setdefault(hops, threading.Lock())
        with lock:  # one thread logs in, and the others behind these hops wait for it
            outcome = self._links.get(hops)
            if outcome is None:
                outcome = self._open(hops)
                self._links[hops] = outcome
        if isinstance(outcome, Problem):
            raise outcome
        return outcome

    def _open(self, hops: tuple[Server, ...]) -> Link | Problem:
        try:
            return open_link(
                hops[-1],
                f"jump host {hops[-1].host}",
                self.keyring,
                self.patience,
                via=self.reach(hops[:-1]),
                hops=hops[:-1],
            )
        except Problem as problem:
            return problem

    def close(self) -> None:
        for link in list(self._links.values()):
            if isinstance(link, Link):
                link.close()


def open_route(ssh_route: Route, host: str, gateways: Gateways, patience: Timeouts) -> Link:
    via = gateways.reach(ssh_route.hops)
    return open_link(ssh_route.target, host, gateways.keyring, patience, via=via, hops=ssh_route.hops)
