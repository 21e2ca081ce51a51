"""Select the messages of systemd and etcd that `status` shows from a member's last start. Pure."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile

from ....observed.diagnosis.journal_lines import (
    FATAL,
    Line,
    could_not_run,
    format_line,
    has_ended,
    last_starts,
    systemd_lines,
)
from ....observed.diagnosis.log_reader import (
    CRASH,
    NORMAL_STOP_ERRORS,
    RECENT,
    SHOWN,
    frequent_complaints,
    without_numbers,
)
from ....observed.diagnosis.start_obstacles import fails_to_start
from ....observed.state import HostState

_TRACE = re.compile(r"\s|goroutine |created by |-----|\w+ +0x[0-9a-f]+$|[\w./*()\[\]-]+\(.*\)$")
"""The lines of Go's stack traces and registers."""
_START_WARNINGS = re.compile(
    "on single port|not cryptographically signed|check file permission|[Dd]eprecated"
)
"""Warnings that etcd logs at normal starts."""


@dataclass(frozen=True)
class Excerpt:
    """The messages of systemd and etcd about the last start."""

    systemd: tuple[str, ...] = ()
    etcd: tuple[str, ...] = ()
    could_not_run: bool = False
    """Whether that start has ended before etcd's program ran."""


def excerpt(journal: Sequence[str], host: HostState) -> Excerpt:
    """Select the messages of the running start, or of the last failed one if no later start has got further."""
    starts = last_starts(journal)  # the lines of each start, the newest first
    has_failed = fails_to_start(host)
    newest = starts[0]
    lines = next(filter(has_ended, starts), newest) if has_failed else newest
    of_systemd = {format_line(line) for start in starts for line in start if line.by_systemd}
    decisive = []  # etcd's lines from which the diagnosis has recognised the failure
    if host.failure and (has_failed or not host.failure.ended):  # a past exit counts only if starts fail
        decisive = [text for text in host.failure.lines if text not in of_systemd]
    stopped_cleanly = host.unit.stopped_cleanly and not has_failed
    return Excerpt(
        systemd=tuple(map(format_line, systemd_lines(lines)[: SHOWN + 1])),
        etcd=() if stopped_cleanly else tuple(_words_of_etcd(lines, decisive, host)),
        could_not_run=has_failed and could_not_run(lines),
    )


def _words_of_etcd(start: Sequence[Line], decisive: list[str], host: HostState) -> list[str]:
    """Select the fatal line, or else the most frequent errors, or else the last words before an exit."""
    own = [line for line in start if not line.by_systemd]
    is_understood = host.failure and host.failure.means
    if fatal := [line for line in own if line.level in FATAL]:
        earlier = [] if is_understood else _first_error(own)
        return [*earlier, *(decisive or [format_line(fatal[-1])])]
    if crash := next((line for line in own if not line.level and CRASH.match(line.text)), None):
        return [format_line(crash)]
    complaints = frequent_complaints(own, start[-1].at if has_ended(start) else host.clock)
    frequent = [each for each in complaints if not _START_WARNINGS.search(each.text)][:SHOWN]
    already_shown = {without_numbers(each.text) for each in frequent}
    messages = [text for text in decisive[-1:] if without_numbers(text) not in already_shown]
    messages += (str(each) if each.count > 1 else each.text for each in frequent)
    return messages[:SHOWN] or (_last_words(own) if has_ended(start) else [])


def _last_words(lines: Sequence[Line]) -> list[str]:
    """Select the last plain line that is no part of a stack or of the registers."""
    return [format_line(line) for line in lines if not (line.level or _TRACE.match(line.text))][-1:]


def _first_error(lines: Sequence[Line]) -> list[str]:
    """Select the first error before the fatal one, which may be only its consequence."""
    fatal_errors = [line.fields.get("error") for line in lines if line.level in FATAL]
    for line in takewhile(lambda line: line.level not in FATAL, lines):
        is_routine = _START_WARNINGS.search(line.summary) or NORMAL_STOP_ERRORS.search(line.summary)
        if line.fields.get("error") not in (None, *fatal_errors) and line.level != "info" and not is_routine:
            return [format_line(line)]
    return []


def about_peer(journal: Sequence[str], member_id: int, peer: HostState, now: float) -> list[str]:
    """Select what a leader has logged of one member: first of a snapshot for it, which may also hang without an error.

    Other complaints count only since the member's start. Until then they say that it was down.
    """
    own = [line for line in last_starts(journal)[0] if f"{member_id:x}" in line.text]
    snapshots = [line for line in own if "snapshot" in line.summary and line.at >= now - 5 * RECENT]
    runs = peer.unit.running and not fails_to_start(peer)
    since_start = (line for line in own if runs and line.at > now - (peer.unit.age or 0))
    others = (line for line in since_start if line not in snapshots)
    of_snapshot = frequent_complaints(snapshots, now)[:1] or map(format_line, snapshots[-1:])
    return [*map(str, of_snapshot), *map(str, frequent_complaints(others, now))][:SHOWN]
