"""What members say of themselves: the status and the member list, as `etcdctl` on their hosts would tell them.

Asked through the SSH connection that stands, over etcd's JSON gateway, on a connection that is kept from one
look to the next: to start `etcdctl` twice costs a host more than all else of a look. Where it cannot be done
so (no certificates here, forwarding forbidden, the gateway off, etcd's auth on), or an answer is no plain one,
nothing is said, and `etcdctl` is asked.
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
from .state import Endpoint, HostState, Member

SECONDS = 0.5
"""A member has so long for each answer, and for all of them once the rest of its host was seen. Then `etcdctl` decides,
which has a second there: both together must not make a look too old for a gate."""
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
"""The gateway writes numbers of 64 bits as texts."""
TROUBLE = (*gateway.TROUBLE, RecursionError)
"""All that can come of a request: an answer may be nested as deeply as its member likes."""


@dataclass(frozen=True)
class Answers:
    """What a member that serves says."""

    endpoint: Endpoint
    members: tuple[Member, ...]
    listed_by: tuple[int, int]

    def of(self, seen: HostState) -> HostState:
        """Add it to what else was seen of its host."""
        return replace(seen, endpoint=self.endpoint, members=self.members, listed_by=self.listed_by)


class MemberConnections:
    """A connection to each member, kept until its etcd or the run ends."""

    def __init__(self, context: Callable[[str], ssl.SSLContext]) -> None:
        """`context` is what to show a node's member; it raises a `Problem` where there is nothing."""
        self._context = context
        self._kept: dict[tuple[str, str, int], Gateway] = {}
        self.given_up: set[str] = set()
        """Hosts whose members did not answer so once: `etcdctl` is asked there to the end of the run."""

    def asking(self, host: Host, address: str, port: int) -> Callable[[], Answers | None]:
        """Begin to ask the member on a host; what is returned waits a moment for the answers."""
        beside = ThreadPoolExecutor(1)
        said = beside.submit(self.ask, host, address, port)
        beside.shutdown(wait=False)

        def answers() -> Answers | None:
            with suppress(TimeoutError):
                return said.result(SECONDS)
            return None

        return answers

    def ask(self, host: Host, address: str, port: int) -> Answers | None:
        """Ask it now, from any thread; None: only `etcdctl` there can tell."""
        place = (host.name, address, port)
        if kept := self._kept.pop(place, None):
            with suppress(*TROUBLE):  # its etcd may have restarted since
                return self._asked(place, kept)
        with suppress(*TROUBLE):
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
    """Ask for both; raises `TROUBLE`.

    The list proves a quorum. etcd 3.4 gives it from memory, so there a linearizable read is made besides.
    """
    try:
        endpoint = etcdctl.status(_numbered(gateway.ask(STATUS, {})))
        if old := endpoint.version.startswith("3.4."):
            gateway.ask(READ, {"key": encoded("health")})
        listed = _numbered(gateway.ask(MEMBERS, {} if old else {"linearizable": True}))
        return Answers(endpoint, etcdctl.listed(listed), etcdctl.source(listed))
    except (LookupError, TypeError, AttributeError) as error:
        raise ValueError(f"not an answer of etcd's: {error}") from error


def _numbered(found: Any) -> Any:
    if isinstance(found, list):
        return list(map(_numbered, found))
    if not isinstance(found, dict):
        return found
    return {
        key: untrusted.digits(value) if key in _NUMBERS and isinstance(value, str) else _numbered(value)
        for key, value in found.items()
    }
