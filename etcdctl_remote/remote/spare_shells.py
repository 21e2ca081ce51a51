"""Shells that are started ahead and wait for a command, so that a command costs one round trip instead of three.

A server must confirm a new session, and then its command, before it takes any input.
"""

import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future

from ..local.background import start_in_background
from .exchange import Channel, hang_up

SPARES = 2
"""How many shells wait. Starting one takes two round trips, so two keep up with a command in each round trip."""


class SpareShells:
    """The waiting shells of one connection. Safe to use from several threads."""

    def __init__(self, start: Callable[[], Channel | None]) -> None:
        self._start = start  # returns None if no shell could be started
        self._wanted = SPARES
        self._spares: deque[Future[Channel | None]] = deque()
        self._lock = threading.Lock()

    def fill(self) -> None:
        with self._lock:
            while len(self._spares) < self._wanted:
                self._spares.append(start_in_background(self._start_or_give_up))

    def take(self) -> Channel | None:
        """Return a waiting shell, and start the next. None: the caller opens a session of its own."""
        with self._lock:
            spare = self._spares.popleft() if self._spares else None
        self.fill()
        shell = spare.result() if spare else None
        if shell and (shell.closed or shell.exit_status_ready()):  # a server may end idle sessions
            hang_up(shell)
            return None
        return shell

    def give_up(self) -> None:
        """End the waiting shells and start no more: the server has no sessions to spare."""
        with self._lock:
            spares = self._spares
            self._spares = deque()
            self._wanted = 0
        for spare in spares:
            spare.add_done_callback(_close_spare)

    def _start_or_give_up(self) -> Channel | None:
        shell = self._start()
        if shell is None:
            self.give_up()
        return shell


def _close_spare(spare: Future[Channel | None]) -> None:
    if shell := spare.result():
        hang_up(shell)
