"""Resolve a name on a host before its sshd connects to it.

sshd serves no channel while it waits for a name server. If the name server is down, the whole connection would be lost.
"""

import errno
import time
from dataclasses import dataclass, field

from .. import scripts
from ..desired.inventory.value_checks import is_ip_address
from .host import Command, Host

CACHE_SECONDS = 30.0
FAILURE_CACHE_SECONDS = 2.0  # short, so that a task that retries gets a new answer


@dataclass(frozen=True)
class Resolver:
    """One host's recent answers: for each name, when the answer expires (`time.monotonic()`), and the addresses."""

    answers: dict[str, tuple[float, set[str]]] = field(default_factory=dict)

    def target(self, host: Host, name: str) -> str:
        """Return the name's address, or the name if it has several for sshd to try; OSError if it has none."""
        if is_ip_address(name):
            return name
        expires, _ = self.answers.get(name, (None, set()))
        if expires is None or time.monotonic() > expires:
            addresses = resolve(host, name)
            lifetime = CACHE_SECONDS if addresses else FAILURE_CACHE_SECONDS
            self.answers[name] = (time.monotonic() + lifetime, addresses)
        _, addresses = self.answers[name]
        if not addresses:
            raise OSError(errno.EHOSTUNREACH, f"{name} does not resolve")
        return name if len(addresses) > 1 else next(iter(addresses))


def resolve(host: Host, *names: str) -> set[str]:
    """Return the addresses that a host finds for these names."""
    about = f"resolve {', '.join(names)}"
    command = Command(scripts.load("preflight/resolve"), names, about, root=False, writes=False)
    return set(filter(is_ip_address, host.run(command).text.split()))
