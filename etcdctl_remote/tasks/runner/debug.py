"""Turn the debug log on: our own lines go to standard error, and those of libraries nowhere.

Invoke's `-d` turns on every logger. But paramiko's lines are noise, and those of HTTP/2 (hpack) contain etcd's auth tokens.
"""

import atexit
import logging
import platform
import sys
import time
from collections.abc import Iterable

import invoke.util
from invoke.parser.context import ParserContext

from ... import __version__
from ...console.terminal.output import SIGN_OF_LIFE
from ...local.debug_log import HERE, LOG, log


class _TerminalHandler(logging.StreamHandler):  # type: ignore[type-arg]
    def emit(self, record: logging.LogRecord) -> None:
        with SIGN_OF_LIFE.hidden(self.stream):  # erase the line with the elapsed time first
            super().emit(record)


def show_debug_log(tasks: Iterable[ParserContext]) -> None:
    """Show the log from now on. Its first line has the versions, and the tasks without their flags."""
    _silence_libraries()
    handler = _TerminalHandler(sys.stderr)
    handler.setFormatter(_formatter())
    LOG.handlers = [handler]
    LOG.propagate = False
    LOG.setLevel(logging.DEBUG)
    # Python aborts if a background thread is writing to standard error while the interpreter ends.
    atexit.register(LOG.setLevel, logging.WARNING)
    versions = f"etcdctl-remote {__version__}, Python {platform.python_version()}"
    system = f"{platform.system()} {platform.release()} {platform.machine()}"
    log(HERE, f"{versions}, {system}: {' '.join(str(task.name) for task in tasks)}")


def _silence_libraries() -> None:
    """Silence all other loggers, except Invoke's own if Invoke has turned logging on."""
    invoke.util.log.setLevel(invoke.util.log.getEffectiveLevel())  # pin it: it inherits from the root logger
    logging.getLogger().setLevel(logging.CRITICAL)


def _formatter() -> logging.Formatter:
    """Write times in UTC, like the lines of a running plan."""
    formatter = logging.Formatter("debug: %(asctime)s.%(msecs)03dZ %(message)s", "%Y-%m-%dT%H:%M:%S")
    formatter.converter = time.gmtime
    return formatter
