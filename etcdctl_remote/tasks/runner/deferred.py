"""Load modules while the logins wait for the network, instead of before them."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Generic, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class Deferred(Generic[P, T]):
    """A function that `open_session` loads during the logins.

    Use it as the decorator of a loader, which imports the function and returns it.
    """

    def __init__(self, load: Callable[[], Callable[P, T]]) -> None:
        self.load = cache(load)

    def __call__(self, *args: P.args, **options: P.kwargs) -> T:
        return self.load()(*args, **options)


def load(*functions: Callable[..., object]) -> None:
    """Load each function that is a `Deferred`."""
    for function in functions:
        if isinstance(function, Deferred):
            function.load()
