"""Start work that waits for the network, and take its result later."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def started(work: Callable[P, T], *args: P.args, **options: P.kwargs) -> Future[T]:
    """Run a function in a daemon thread: unlike an executor's, it never delays the end of the program."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work(*args, **options))
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future
