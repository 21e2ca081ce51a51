"""Report progress of work that is not a plan: on this computer, or on a node that is only read."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field

from ...plan.events import StageStarted, Transferred, as_step
from ...plan.step import adding_up
from .session import Session

LAPTOP = "laptop"
"""This computer's name in the progress display."""


@dataclass
class StageReporter:
    """Reports a fixed number of stages to the display, the journal and tests, as a plan would."""

    session: Session
    total: int  # the number of stages
    number: int = field(default=0, init=False)  # of the current stage, from 1

    @contextmanager
    def stage(
        self, what: str, where: str = LAPTOP, size: int = 0, *, things: bool = False
    ) -> Iterator[Callable[[int], None]]:
        """Report the block as one stage with the title `what`, on the host `where`.

        Yields a function to call with the size of each finished piece. `size` is their expected sum. Sizes are in bytes,
        or with `things` in items.
        """
        self.number += 1
        tell = self.session.record_event
        # `adding_up` sums the pieces. `size` is only an estimate, so the total shown grows once the sum exceeds it.
        report = adding_up(lambda done, total: tell(Transferred(where, done, max(total, done), things)), size)
        tell(StageStarted(self.number, self.total, f"{what[0].upper()}{what[1:]}", (where,)))
        with as_step(tell, where, what):
            yield report


def single_stage(
    session: Session, what: str, size: int = 0, where: str = LAPTOP
) -> AbstractContextManager[Callable[[int], None]]:
    """Report a block as the only stage of its work."""
    return StageReporter(session, total=1).stage(what, where, size)
