"""Read the debug log of code that runs in the test's own process."""

import logging
import re

import pytest

from etcdctl_remote.local.debug_log import LOG

_END = re.compile(r"(?P<host>.* \| )#\d+ end (?P<work>.*) \(\d+\.\d{3} s\)")


def watch_debug_log(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, LOG.name)


def ends(caplog: pytest.LogCaptureFixture) -> list[str]:
    """List the work that has ended, without numbers and times: `n1 | script lock/check: exit 0`."""
    return [match["host"] + match["work"] for match in map(_END.fullmatch, caplog.messages) if match]
