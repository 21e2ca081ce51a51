"""Show how much of a file has come to this computer, before there is a plan to show."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ..plan.events import StageStarted, StepDone, StepStarted, Transferred
from .output import Output
from .progress import progress

HERE = "laptop"


@contextmanager
def transfer_progress(output: Output, what: str) -> Iterator[Callable[[int], None]]:
    """Yield a function to call with the size of each piece. Progress is shown only on a terminal."""
    if not output.terminal:
        yield lambda count: None
        return
    done, began = 0, time.monotonic()
    with progress(output) as listen:

        def sent(count: int) -> None:
            nonlocal done
            done += count
            listen(Transferred(HERE, done, 0))

        listen(StageStarted(1, 1, what.capitalize(), (HERE,)))
        listen(StepStarted(HERE, what))
        yield sent
        listen(StepDone(HERE, what, time.monotonic() - began))
