"""Does sudo keep what passes through it? Keys must never lie in its log.

sudoers turns its recording on for everybody, a user, a host or a command, by `log_input`, `log_stdin`, a tag of a
rule or a plugin. All of them put a pipe of sudo's between us and the command: so that is what is looked for.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from .. import scripts
from .host import Command

LOOK = Command(scripts.load("ssh/recorded"), about="see whether sudo records", writes=False, telling=True)
HARMLESS = Command(
    scripts.load("ssh/nothing"), about="see whether keys may be sent", writes=False, secret=True
)
"""Does nothing, and is refused where keys are."""

_FILE = "/etc/sudoers.d/zz-etcdctl-remote"


@dataclass(frozen=True)
class Recording:
    """What sudo keeps of what passes through it."""

    given: bool = False
    """What we send: keys, too."""
    printed: bool = False
    """What commands print: a backup's whole data."""
    rule: str = ""
    """The line for sudoers that ends it for us alone: the last rule that fits wins, and its tags over all `Defaults`."""

    def __str__(self) -> str:
        if self.given:
            return "sudo records what it is given there: its log would keep the private keys and passwords that we send"
        return "sudo records what commands print there: its log would keep each backup's data"

    @property
    def way_out(self) -> str:
        return f"on the host: `sudo sh -c 'echo \"{self.rule}\" >>{_FILE}'`"


def recording(lines: Iterable[str]) -> Recording | None:
    """Read what `recorded` says; None where sudo keeps nothing."""
    found = [line.split(" ", 2) for line in lines if line.count(" ") >= 2]
    if not found:
        return None
    kept = {words[0] for words in found}
    _, asks, login = found[0]
    user = login if re.fullmatch(r"[\w.@+-]{1,64}", login) else "USER"
    free = "" if asks == "password" else "NOPASSWD: "
    rule = f"{user} ALL=(root) {free}NOLOG_INPUT: NOLOG_OUTPUT: /usr/bin/env"
    return Recording("input" in kept, "output" in kept, rule)
