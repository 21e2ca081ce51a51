"""Ctrl-C, SIGTERM and SIGHUP: all end a task in the same way, wherever they arrive."""

import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from types import CodeType, FrameType

from ...local.background import start_thread

TERMINATING = (signal.SIGTERM, signal.SIGHUP)
"""By default, these end a program without any cleanup. SIGHUP comes when the terminal is closed."""
SAME_SIGNAL_SECONDS = 0.5
"""A second such signal within this many seconds counts as the same signal."""
RESEND_SECONDS = 0.02
"""Seconds after which a dropped interrupt is sent again."""


@contextmanager
def interrupt_on_sigterm() -> Iterator[None]:
    """Make SIGTERM and SIGHUP act like Ctrl-C: report it, record it, release the locks, and remove temporary files.

    As with Ctrl-C, a second signal stops the program at once. But `timeout` sends SIGTERM to both the
    process and its group, so two signals in quick succession count as one.

    Python drops an interrupt that arrives in a finalizer, and every import runs a finalizer. It only reports it to
    `sys.unraisablehook`. So our hook starts a thread that sends the signal again.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    main_thread = threading.get_ident()
    former_hook = sys.unraisablehook
    # Leave another's handler alone, and a signal that is ignored, as under `nohup`.
    handled = [number for number in TERMINATING if signal.getsignal(number) is signal.SIG_DFL]
    signal_times: list[float] = []
    ended = threading.Event()

    def on_sigterm(number: int, frame: FrameType | None) -> None:
        now = time.monotonic()
        if signal_times and now - signal_times[0] < SAME_SIGNAL_SECONDS:
            return
        signal_times.append(now)
        on_interrupt = signal.getsignal(signal.SIGINT)
        handler = on_interrupt if callable(on_interrupt) else signal.default_int_handler
        handler(number, frame)

    def resend_interrupt() -> None:
        if ended.wait(RESEND_SECONDS):
            return
        while _is_executing(main_thread, on_unraisable.__code__):  # the hook would drop the interrupt too
            time.sleep(RESEND_SECONDS)
        signal_times.clear()  # or the new signal would count as a duplicate
        signal.pthread_kill(main_thread, handled[0] if handled else signal.SIGINT)

    def on_unraisable(unraisable: sys.UnraisableHookArgs) -> None:
        if unraisable.exc_type is not KeyboardInterrupt:
            former_hook(unraisable)
            return
        stack.callback(start_thread("interrupt-again", resend_interrupt).join)  # `stack` is opened below
        stack.callback(ended.set)  # runs before the join: a task that has ended needs no signal

    for number in handled:
        signal.signal(number, on_sigterm)
    sys.unraisablehook = on_unraisable
    try:
        with ExitStack() as stack:
            yield
    finally:
        sys.unraisablehook = former_hook
        for number in handled:
            signal.signal(number, signal.SIG_DFL)


def _is_executing(thread: int, code: CodeType) -> bool:
    return any(frame.f_code is code for frame, _ in traceback.walk_stack(sys._current_frames()[thread]))
