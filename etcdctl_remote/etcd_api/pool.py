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
                return self._over(member, idle, request)
        with suppress(*ERRORS):
            return self._over(member, connect(), request)
        return None

    def keep(self, member: Hashable, connection: C) -> None:
        """A gRPC connection is not kept: a member that stops would wait for it."""
        if not isinstance(connection, Gateway) or self._idle.setdefault(member, connection) is not connection:
            connection.close()

    def _over(self, member: Hashable, connection: C, request: Callable[[C], T]) -> T:
        try:
            answer = request(connection)
        except BaseException:
            connection.close()
            raise
        self.keep(member, connection)
        return answer
