"""Take a host away when a change is killed, end the change without it, bring it back, and judge where the advice leads."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

import pytest

from etcdctl_remote.errors import Refused, Unreachable
from tests.simulation.endings import (
    MOST_COMMANDS,
    MOST_FAILURES,
    Change,
    commands_in,
    tells_of_record,
    tells_of_unfinished,
)
from tests.simulation.terminal import Answer, Moment

ONCE_IT_IS_BACK = ("reachable", "when that is fixed", "fix that, or", "once all members are healthy")
"""The words with which a message puts off its command until the host has returned."""
GIVING_UP = "lost permanently"
"""The words before the advice for a host that does not return. Here it does."""


def assert_ends_well_without(host: str, change: Change, moments: Iterable[Moment]) -> None:
    failures = []
    for moment in moments:
        change.terminal.return_to(moment)
        change.terminal.transcript = []
        try:
            Absence(change, host).run()
        except AssertionError as failure:
            failures.append("\n".join([f"=== killed {moment.title}: {failure}", *change.terminal.transcript]))
        if len(failures) == MOST_FAILURES:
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
    """What `status` last said of unfinished changes."""
    put_off: list[str] = field(default_factory=list)
    """The commands that tasks have advised for the time when the host is back."""

    def run(self) -> None:
        change = self.change
        terminal = change.terminal
        terminal.world.take_away(self.host)
        was_open = self._look()
        self._follow_advice()
        is_open = any(map(tells_of_record, self.unfinished))
        change.write_meanwhile(was_unfinished=is_open)
        change.has_ended = was_open and not is_open

        terminal.world.bring_back(self.host)
        terminal.transcript.append(f"({self.host} is back)")
        change.follow_status([], put_off=self.put_off)

    def _look(self) -> bool:
        """Ask `status` whether a change is unfinished."""
        self.unfinished = [line for line in self.change.advice() if tells_of_unfinished(line)]
        return any(map(tells_of_record, self.unfinished))

    def _follow_advice(self) -> None:
        """Run the first command that each message names, until one has to wait for the host."""
        lines = self.unfinished
        done: list[str] = []
        while commands := commands_in(line for line in lines if not _is_put_off(line)):
            command = commands[0]
            assert command not in done, f"the advice is a circle: {[*done, command]}"
            assert len(done) < MOST_COMMANDS, f"the advice does not end: {done}"
            done.append(command)
            answer = self.change.terminal.run(command)
            if answer.code == Unreachable.exit_code:
                return
            if answer.code != Refused.exit_code:
                self._look()
                self.put_off += commands_in(filter(_is_put_off, f"{answer.out}{answer.err}".splitlines()))
            lines = _error_lines(answer) or self.unfinished
            if answer.code and any(map(_is_put_off, lines[:1])):
                return


def _is_put_off(line: str) -> bool:
    return any(words in line for words in ONCE_IT_IS_BACK)


def _error_lines(answer: Answer) -> list[str]:
    """Return the lines of the error, its hint first."""
    _, found, error = answer.err.rpartition("error:")
    lines = [line.partition(GIVING_UP)[0] for line in error.splitlines()] if found else []
    return sorted(lines, key=lambda line: not line.lstrip().startswith("→"))
