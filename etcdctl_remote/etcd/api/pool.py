"""Keep connections to members open from one request to the next."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import Generic, TypeVar

from .gateway import ERRORS, Gateway, MemberApi

C = TypeVar("C", bound=MemberApi)
T = TypeVar("T")


class Pool(Generic[C]):
    """One idle connection for each member. Safe to use from several threads."""

    def __init__(self) -> None:
        self._idle: dict[Hashable, C] = {}

    def use(self, member: Hashable, connect: Callable[[], C], request: Callable[[C], T]) -> T | None:
        """Make a request over the idle connection, or else over a new one; None if both fail."""
        if idle := self._idle.pop(member, None):
            with suppress(*ERRORS):  # its etcd may have restarted since
                return self._request_over(member, idle, request)
        with suppress(*ERRORS):
            return self._request_over(member, connect(), request)
        return None

    def keep(self, member: Hashable, connection: C) -> None:
        """Keep a connection for the next request, or close it if the member has an idle one already."""
        # Keep no gRPC connection, which delays its member's stop, and no relayed one, which takes up a session of sshd.
        may_stay = isinstance(connection, Gateway) and not connection.is_relayed
        is_kept = may_stay and self._idle.setdefault(member, connection) is connection
        if not is_kept:
            connection.close()

    def _request_over(self, member: Hashable, connection: C, request: Callable[[C], T]) -> T:
        try:
            answer = request(connection)
        except BaseException:
            connection.close()
            raise
        self.keep(member, connection)
        return answer
