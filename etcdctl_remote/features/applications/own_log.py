"""Read the unit's state and the application's log, for when its settings show no fault."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

from ...observed.basis import Basis
from ...observed.connectivity.setup import Url
from ...observed.diagnosis import journal_lines
from ...remote.runners import Unit
from ...values import untrusted
from ...values.codes import Coded
from ...values.quantities import seconds
from .endpoints import ApplicationHost
from .programs import FoundProgram
from .settings import ClientFault

LOG_SECONDS = 30
LOG_LINES = 300
_FAILURE = re.compile("(?i)(?!.*(cancel|use of closed)).*(error|fail)")
"""Matches an error, unless the client canceled or closed the connection: a healthy API server keeps logging that."""


def own_complaints(
    host: ApplicationHost, name: str, program: FoundProgram, urls: Collection[Url]
) -> Iterator[ClientFault]:
    """Report a failed unit, and the last error that names one of `urls`. Other lines may quote passwords, and stay out."""
    if not untrusted.SERVICE.fullmatch(program.origin):  # a pod or a bare process has no unit
        return
    fix = f"on that host, see `sudo journalctl -u {program.origin} -n 50`"
    if program.has_failed:
        problem = Coded("client-failing", f"{program.origin} has failed, although its settings for etcd fit")
        yield ClientFault(problem, fix, basis=Basis.INFERRED)
    endpoints = [str(url).partition("//")[2] for url in urls]  # HOST:PORT
    entries = Unit(program.origin).log(host.host, LOG_LINES, since=LOG_SECONDS)
    log = list(filter(None, map(journal_lines.parse, entries)))
    errors = (
        line
        for line in reversed(log)
        if line.start == log[-1].start  # only the program's latest run
        and _FAILURE.match(line.text)
        and any(endpoint in line.text for endpoint in endpoints)
    )
    if last := next(errors, None):
        ago = seconds(max(host.now.timestamp() - last.at, 0.0))
        problem = Coded("client-failing", f'{name} logged {ago} ago: "{untrusted.quotable(last.text, 400)}"')
        yield ClientFault(problem, fix, basis=Basis.INFERRED)
