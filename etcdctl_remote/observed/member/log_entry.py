"""Read one message of etcd's log. Pure."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

LEVELS = ("debug", "info", "warn", "error")
_CAPNSLOG = re.compile(r"[-0-9]{10} [:.0-9]{8,15} ([DINWEC]) \| (.*)", re.S)
"""The text form of etcd 3.4: `DATE TIME LETTER | MESSAGE`. The letter is the level."""
_LETTERS = {"D": "debug", "W": "warn", "E": "error", "C": "fatal"}
_CRASH = re.compile(
    r"panic: |fatal error: |Failed to start |.{0,80}: (Failed with result|Main process exited)"
)
"""How Go and systemd report a crash. These lines have no level, and count as errors."""


@dataclass(frozen=True)
class LogEntry:
    level: str
    text: str
    fields: Mapping[str, object] = field(default_factory=dict)

    @classmethod
    def read(cls, message: str) -> LogEntry:
        """Read any line of the unit's journal."""
        with suppress(ValueError, KeyError, TypeError, AttributeError, RecursionError):
            fields = json.loads(message)
            return cls(str(fields.pop("level")), str(fields.pop("msg")), fields)
        if match := _CAPNSLOG.fullmatch(message):
            letter, text = match.groups()
            return cls(_LETTERS.get(letter, "info"), text)
        return cls("error" if _CRASH.match(message) else "info", message)

    def reaches(self, level: str) -> bool:
        """Whether the message is at least as severe as `level`. Levels above `error`, such as `fatal`, always are."""
        return self.level not in LEVELS[: LEVELS.index(level)]
