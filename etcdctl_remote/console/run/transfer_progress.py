"""Show the progress of a download to this computer that happens outside a plan."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ...plan.events import StageStarted, Transferred, as_step
from ...plan.step import adding_up
from ..terminal.output import Output
from .progress import progress

HERE = "laptop"  # shown where a plan shows the host


@contextmanager
def transfer_progress(output: Output, step: str, size: int = 0) -> Iterator[Callable[[int], None]]:
    """Yield a function to call with each piece's size. `size` is the total, or 0 if unknown. Only a terminal shows this."""
    if not output.terminal:
        yield lambda count: None
        return
    with progress(output) as listen:
        listen(StageStarted(number=0, total=0, title=step[0].upper() + step[1:], hosts=(HERE,)))

        def report(done: int, total: int) -> None:
            listen(Transferred(HERE, done, max(total, done) if total else 0))

        with as_step(listen, HERE, step):
            yield adding_up(report, size)  # turns the sizes of pieces into calls of `report`
