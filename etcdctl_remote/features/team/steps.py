"""The step that gives a further key the shared certificate store. It touches no member."""

from collections.abc import Callable
from dataclasses import dataclass, field

from ...plan.step import Progress
from ...remote.host import Host


@dataclass(frozen=True)
class ShareStore:
    """Encrypt the store for a new recipient too, and record that on the hosts."""

    host: str
    recipient: str
    share: Callable[[], object] = field(repr=False, compare=False)

    disturbs = None  # is about the certificate store

    def __str__(self) -> str:
        return f"give the CA keys and all other secrets of the store to the key {self.recipient}"

    def run(self, host: Host, progress: Progress) -> None:
        self.share()
