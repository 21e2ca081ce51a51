"""Show the progress of a download to this computer that happens outside a plan."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ...plan.events import StageStarted, StepDone, StepStarted, Transferred
from ...plan.step import adding_up
from ..terminal.output import Output
from .progress import progress

HERE = "laptop"


@contextmanager
def transfer_progress(output: Output, step: str, size: int = 0) -> Iterator[Callable[[int], None]]:
    """Yield a function to call with the size of each piece. Progress is shown only on a terminal."""
    if not output.terminal:
        yield lambda count: None
        return
    began = time.monotonic()
    with progress(output) as listen:
        listen(StageStarted(number=0, total=0, title=step[0].upper() + step[1:], hosts=(HERE,)))
        listen(StepStarted(HERE, step))

        def report(done: int, total: int) -> None:
            listen(Transferred(HERE, done, max(total, done) if total else 0))

        yield adding_up(report, size)
        listen(StepDone(HERE, step, time.monotonic() - began))
