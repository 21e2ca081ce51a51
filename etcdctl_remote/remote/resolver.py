"""Resolve a name on a host before its sshd connects to it.

sshd serves no channel while it waits for a name server. With one that is down, the whole connection would be lost.
"""

from __future__ import annotations

import errno
import time
from dataclasses import dataclass, field

from .. import scripts
from ..desired.inventory.words import is_ip_address
from .host import Command, Host

KEPT = 30.0
"""Seconds for which a name's addresses are used again."""
KEPT_EMPTY = 2.0
"""Seconds for which a failure is used again. A task that looks again must not get the same failure."""


@dataclass(frozen=True)
class Resolver:
    """One host's recent answers, each with the time until which it is used."""

    answers: dict[str, tuple[float, set[str]]] = field(default_factory=dict)

    def target(self, host: Host, name: str) -> str:
        """Return the name's address, or the name if it has several for sshd to try; OSError if it has none."""
        if is_ip_address(name):
            return name
        expires, _ = self.answers.get(name, (None, set()))
        if expires is None or time.monotonic() > expires:
            command = Command(
                scripts.load("preflight/resolve"), (name,), f"resolve {name}", root=False, writes=False
            )
            addresses = set(filter(is_ip_address, host.run(command).text.split()))
            lifetime = KEPT if addresses else KEPT_EMPTY
            self.answers[name] = (time.monotonic() + lifetime, addresses)
        _, addresses = self.answers[name]
        if not addresses:
            raise OSError(errno.EHOSTUNREACH, f"{name} does not resolve")
        return name if len(addresses) > 1 else min(addresses)
