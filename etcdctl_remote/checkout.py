"""What Invoke's own program, which runs the tasks of a checkout, takes over from ours."""

from __future__ import annotations

import atexit
import sys

from invoke.exceptions import ParseError

from .std_streams import flushed, hook
from .typos import explained


def adopt() -> None:
    """Have it say what a mistyped word was meant to be, and end in one line where its output is lost.

    It prints a `ParseError` and ends; there is no other place to add to it.
    """

    def told(error: ParseError) -> str:
        return explained(error, "invoke")

    ParseError.__str__ = told  # type: ignore[method-assign,assignment]
    sys.excepthook = hook
    atexit.register(flushed)
