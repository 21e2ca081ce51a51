"""Kill a change, take a host away, and end the change without it. Then bring the host back and follow the advice."""

from collections.abc import Iterable
from dataclasses import dataclass, field

import pytest

from etcdctl_remote.errors import Refused, Unreachable
from tests.simulation.endings import (
    MAX_COMMANDS,
    MAX_FAILURES,
    Change,
    commands_in,
    mentions_open_record,
    mentions_unfinished,
)
from tests.simulation.terminal import Answer, Moment

ONCE_IT_IS_BACK = ("reachable", "when that is fixed", "fix that, or", "once all members are healthy")
"""Phrases that mark an advised command as one to run only after the host has returned."""
GIVING_UP = "lost permanently"
"""The phrase before the advice for a host that never returns. That advice is ignored, because this host does return."""


def assert_ends_well_without(host: str, change: Change, moments: Iterable[Moment]) -> None:
    """From each kill point, take `host` away and follow the advice. Fail with the first bad run's transcript."""
    failures = []
    for moment in moments:
        change.terminal.return_to(moment)
        change.terminal.transcript = []
        try:
            Absence(change, host).run()
        except AssertionError as failure:
            failures.append("\n".join([f"=== killed {moment.title}: {failure}", *change.terminal.transcript]))
        if len(failures) == MAX_FAILURES:
            break
    if failures:
        titles = [failure.partition("\n")[0] for failure in failures]
        pytest.fail("\n".join([*titles, "", failures[0]]), pytrace=False)


@dataclass
class Absence:
    """One host's absence after one kill."""

    change: Change
    host: str
    unfinished: list[str] = field(default_factory=list)
    """The lines about unfinished changes in the last output of `status`."""
    postponed: list[str] = field(default_factory=list)
    """The commands that tasks have advised for the time when the host is back."""

    def run(self) -> None:
        change = self.change
        terminal = change.terminal
        terminal.world.site.take_away(self.host)
        was_open = self._read_status()
        self._follow_advice()
        is_open = any(map(mentions_open_record, self.unfinished))
        change.write_meanwhile(was_unfinished=is_open)
        change.has_ended = was_open and not is_open

        terminal.world.site.bring_back(self.host)
        terminal.transcript.append(f"({self.host} is back)")
        change.follow_status(commands_run=[], postponed=self.postponed)

    def _read_status(self) -> bool:
        """Run `status`, store its lines about unfinished changes, and return whether a change's record is still open."""
        self.unfinished = [line for line in self.change.advice() if mentions_unfinished(line)]
        return any(map(mentions_open_record, self.unfinished))

    def _follow_advice(self) -> None:
        """Run the first command that each message names, until one has to wait for the host."""
        lines = self.unfinished
        commands_run: list[str] = []
        while commands := commands_in(line for line in lines if not _is_postponed(line)):
            command = commands[0]
            assert command not in commands_run, f"the advice is a circle: {[*commands_run, command]}"
            assert len(commands_run) < MAX_COMMANDS, f"the advice does not end: {commands_run}"
            commands_run.append(command)
            answer = self.change.terminal.run(command)
            if answer.code == Unreachable.exit_code:
                return
            if answer.code != Refused.exit_code:  # a refused command has changed nothing
                self._read_status()
                self.postponed += commands_in(filter(_is_postponed, f"{answer.out}{answer.err}".splitlines()))
            lines = _error_lines(answer) or self.unfinished
            hint_says_to_wait = any(map(_is_postponed, lines[:1]))
            if answer.code and hint_says_to_wait:
                return


def _is_postponed(line: str) -> bool:
    return any(words in line for words in ONCE_IT_IS_BACK)


def _error_lines(answer: Answer) -> list[str]:
    """Return the lines of the error. The hint, which begins with an arrow, comes first."""
    _, separator, error = answer.err.rpartition("error:")
    lines = [line.partition(GIVING_UP)[0] for line in error.splitlines()] if separator else []
    return sorted(lines, key=lambda line: not line.lstrip().startswith("→"))
