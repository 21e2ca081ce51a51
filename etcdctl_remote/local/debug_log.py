"""The lines of `--debug`: each login, script and request, at its start and at its end.

People paste this log into bug reports. So a line only names the work, and never has its arguments, input or output.
Not even an error's message is shown, because it may quote them. A filter could hide only the secrets that we created.
"""

import itertools
import logging
import os
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ..errors import CommandFailed
from ..values import untrusted
from ..values.secret import redact

LOG = logging.getLogger("etcdctl_remote")
HERE = "laptop"
"""What the log shows in place of a host's name for work on this computer."""

_NUMBERS = itertools.count(1)
"""Work runs in many threads. A number pairs each start with its end."""


@dataclass
class LoggedWork:
    """A piece of work in the log. The caller sets `result` to say how it ended."""

    result: str = ""
    """Our own words and numbers, such as `HTTP 503`."""

    def record_exit(self, code: int) -> None:
        self.result = f"exit {code}"


def is_on() -> bool:
    """Whether the log is shown."""
    return LOG.isEnabledFor(logging.DEBUG)


def log(host: object, text: str) -> None:
    """Log one fact about a host."""
    if is_on():
        LOG.debug("%s", untrusted.line(redact(f"{host} | {text}")))


@contextmanager
def log_work(host: object, work: str) -> Iterator[LoggedWork]:
    """Log the start of a block, and its end with the result and the time taken."""
    outcome = LoggedWork()
    number = next(_NUMBERS)
    began = time.monotonic()
    log(host, f"#{number} start {work}")
    try:
        yield outcome
    except BaseException as error:
        outcome.result = ", ".join(filter(None, (outcome.result, _kind_of(error))))
        raise
    finally:
        log(host, f"#{number} end {work}: {outcome.result or 'ok'} ({time.monotonic() - began:.3f} s)")


def _kind_of(error: BaseException) -> str:
    name = type(error).__name__
    match error:
        case CommandFailed(exit_status=code):
            return f"exit {code}"
        case GeneratorExit():
            return "closed by us"
        case ssl.SSLError():
            return f"{name}, {getattr(error, 'reason', None) or 'no reason'}"  # a constant of OpenSSL
        case OSError(errno=int(number)) if number > 0:
            return f"{name}, {os.strerror(number)}"
        case _:
            return name
