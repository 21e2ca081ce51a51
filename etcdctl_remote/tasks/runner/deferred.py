"""Load modules while the logins wait for the network, instead of before them."""

from collections.abc import Callable
from functools import cache


class Deferred[**P, T]:
    """A function that is imported at its first call, or earlier by `load`, which runs during the SSH logins.

    Put `@Deferred` on a loader that imports the real function and returns it. Calling the result calls the real function.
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
