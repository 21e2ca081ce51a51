"""Ask members for their status and the member list, without starting `etcdctl`.

Starting `etcdctl` twice costs a host more than the rest of an observation. So we use etcd's JSON gateway through the
open SSH connection, and keep that connection between observations. If that is not possible (no certificates here,
forwarding forbidden, the gateway off, etcd's auth on) or the answer is unusual, there is no result and the caller
falls back to `etcdctl`.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from .. import untrusted
from ..remote.host import Host
from . import etcdctl, gateway
from .gateway import STATUS, Gateway, encoded
from .member_state import Endpoint, Member
from .state import HostState

SECONDS = 0.5
"""The timeout for each answer, and for all of them once the rest of the host has been observed. After it `etcdctl` gets
one second. Both together must not make an observation too old for a gate."""
MEMBERS = "/v3/cluster/member/list"
READ = "/v3/kv/range"
_IDS = {"ID", "cluster_id", "member_id", "leader"}
_NUMBERS = _IDS | {
    "revision",
    "raft_term",
    "raftTerm",
    "raftIndex",
    "raftAppliedIndex",
    "dbSize",
    "dbSizeInUse",
}
"""The gateway sends 64-bit numbers as strings."""
ERRORS = (*gateway.ERRORS, RecursionError)
"""Everything a request can raise. A member can send JSON that is nested too deeply."""


@dataclass(frozen=True)
class Answers:
    """What a healthy member reports."""

    endpoint: Endpoint
    members: tuple[Member, ...]
    listed_by: tuple[int, int]

    def of(self, seen: HostState) -> HostState:
        """Add the answers to the observation of the member's host."""
        return replace(seen, endpoint=self.endpoint, members=self.members, listed_by=self.listed_by)


class MemberConnections:
    """One connection to each member, kept until its etcd exits or the run ends."""

    def __init__(self, context: Callable[[str], ssl.SSLContext | None]) -> None:
        """`context` returns the TLS context for a node's member, or None for http. It may raise a `Problem`."""
        self._context = context
        self._kept: dict[tuple[str, str, int], Gateway] = {}
        self.given_up: set[str] = set()
        """Hosts where the gateway failed once. `etcdctl` is used there for the rest of the run."""

    def asking(self, host: Host, address: str, port: int) -> Callable[[], Answers | None]:
        """Start asking the member on a host. The returned function waits briefly for the answers."""
        beside = ThreadPoolExecutor(1)
        said = beside.submit(self.ask, host, address, port)
        beside.shutdown(wait=False)

        def answers() -> Answers | None:
            with suppress(TimeoutError):
                return said.result(SECONDS)
            return None

        return answers

    def ask(self, host: Host, address: str, port: int) -> Answers | None:
        """Ask the member now, from any thread. None: use `etcdctl` on the host instead."""
        place = (host.name, address, port)
        if kept := self._kept.pop(place, None):
            with suppress(*ERRORS):  # its etcd may have restarted since
                return self._asked(place, kept)
        with suppress(*ERRORS):
            context = partial(self._context, host.name)
            return self._asked(place, Gateway.to(host, address, port, context, SECONDS))
        return None

    def _asked(self, place: tuple[str, str, int], gateway: Gateway) -> Answers:
        try:
            found = asked(gateway)
        except BaseException:
            gateway.close()
            raise
        if self._kept.setdefault(place, gateway) is not gateway:
            gateway.close()
        return found


def asked(gateway: Gateway) -> Answers:
    """Ask for the status and the member list; raises `ERRORS`.

    The list proves a quorum. etcd 3.4 returns it from memory, so there we also make a linearizable read.
    """
    try:
        endpoint = etcdctl.status(_numbered(gateway.ask(STATUS, {})))
        if old := endpoint.version.startswith("3.4."):
            gateway.ask(READ, {"key": encoded("health")})
        listed = _numbered(gateway.ask(MEMBERS, {} if old else {"linearizable": True}))
        return Answers(endpoint, etcdctl.listed(listed), etcdctl.source(listed))
    except (LookupError, TypeError, AttributeError) as error:
        raise ValueError(f"not a valid etcd response: {error}") from error


def _numbered(found: Any) -> Any:
    if isinstance(found, list):
        return list(map(_numbered, found))
    if not isinstance(found, dict):
        return found
    return {
        key: untrusted.digits(value) if key in _NUMBERS and isinstance(value, str) else _numbered(value)
        for key, value in found.items()
    }
