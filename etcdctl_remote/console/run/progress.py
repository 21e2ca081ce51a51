"""Show a running plan: a live display on a terminal, timestamped lines elsewhere."""

import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from datetime import UTC, datetime

from ...local import debug_log
from ...local.background import start_thread
from ...plan.events import Event, Listener, Said, StageStarted, StepDone, StepFailed, StepStarted, Waiting
from ...values.quantities import seconds
from ..terminal.clean import one_line
from ..terminal.output import Output

MIN_GAP = 1.0
"""Minimum seconds between two "waiting" lines. It grows to a tenth of the wait so far."""

LONG_STEP = 3.0
"""Seconds after which a step that still runs is named. Many steps wait on their host, as for a boot or a reload."""


def progress(output: Output) -> AbstractContextManager[Listener]:
    """Return the display for this output. Entering it with `with` gives the listener for events."""
    if not output.terminal or debug_log.is_on():  # the live display would draw over the log
        return nullcontext(Lines(output))
    from .live import Live

    return Live(output)


class Lines:
    """One line for each stage, each long or finished step, and each new reason to wait."""

    def __init__(
        self,
        output: Output,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._output = output
        self._clock = clock
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._reason = ""  # of the last "waiting" line
        self._began = monotonic()  # when the current stage began
        self._last_waiting_at = float("-inf")
        self._step_ends: dict[str, threading.Event] = {}  # by host: set when its running step ends

    def __call__(self, event: Event) -> None:
        match event:
            case StageStarted(number, total, title, hosts):
                with self._lock:
                    self._reason = ""
                    self._began = self._monotonic()
                count = f" {number} of {total}" if total else ""
                where = f" ({' '.join(hosts)})" if hosts else ""
                self._line(f"stage{count}: {title}{where}")
            case StepStarted(host, step):
                self._end_step(host)
                self._step_ends[host] = ended = threading.Event()
                start_thread("long step", self._name_if_long, host, step, ended)
            case StepDone(host, step, took):
                self._end_step(host)
                self._line(f"{host} | {step} … done ({seconds(took)})")
            case Said(host, text):
                self._line(f"{host} | {text}")
            case StepFailed(host, step, error):
                self._end_step(host)
                self._line(f"{host} | {step} … failed: {error}")
            case Waiting(reason):
                for host in tuple(self._step_ends):  # the reason says more than the step's name
                    self._end_step(host)
                if self._is_due(reason):
                    self._line(f"waiting: {reason}")

    def _name_if_long(self, host: str, step: str, ended: threading.Event) -> None:
        ended.wait(LONG_STEP)
        with self._lock:
            if not ended.is_set():
                self._line(f"waiting for {host}: {step}")

    def _end_step(self, host: str) -> None:
        with self._lock:
            if ended := self._step_ends.pop(host, None):
                ended.set()

    def _is_due(self, reason: str) -> bool:
        """Whether the reason has changed, and the last "waiting" line is old enough."""
        with self._lock:
            now = self._monotonic()
            gap = max(MIN_GAP, (self._last_waiting_at - self._began) / 10)
            if reason == self._reason or now - self._last_waiting_at < gap:
                return False
            self._reason = reason
            self._last_waiting_at = now
            return True

    def _line(self, text: str) -> None:
        self._output.note(f"{self._clock():%Y-%m-%dT%H:%M:%SZ} {one_line(text)}")
