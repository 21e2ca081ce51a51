"""The command that finishes a change if its run does not end. The hosts keep it, so it must not hold a secret."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from .commands import TaskCall

FLAGS = {
    "deploy": (),
    "stop": (),
    "restart": ("node=",),
    "reboot": ("node=", "if-needed", "run"),
    "destroy": ("delete-data",),
    "rotate-certs": ("only=", "node=", "within=", "force", "ca", "ca-only="),
    "upgrade": ("to=",),
    "downgrade": ("to=",),
    "add-node": ("name=",),
    "remove-node": ("name=",),
    "replace-node": ("name=", "with="),
    "readdress": ("name=", "address="),
    "defrag": ("node=", "free=", "size=", "budget="),
    "backup.schedule": ("every=", "keep=", "days=", "max-size=", "remove"),
    "restore": ("from=", "revision=", "prefix=", "key=", "namespace=", "overwrite", "foreign"),
}
"""The tasks and flags that a record may name; `=` marks a flag with a value. A host cannot make us advise others."""
UNRECORDED = "run"
"""The flag whose value is a shell command. The record only says that it was given."""
_VALUE = re.compile(r"[^-`\x00-\x1f\x7f-\x9f][^`\x00-\x1f\x7f-\x9f]{0,499}")


@dataclass(frozen=True)
class Ending(TaskCall):
    """The task that finishes a change."""

    @property
    def is_valid(self) -> bool:
        """Whether it is safe to print as advice."""
        known = FLAGS.get(self.task)
        return known is not None and all(
            f"{flag}=" in known and _VALUE.fullmatch(value) if value else flag in known
            for flag, value in self.flags
        )

    def has(self, flag: str) -> bool:
        return bool(self.values(flag))

    def values(self, flag: str) -> list[str]:
        return [value for name, value in self.flags if name == flag]

    def without(self, *flags: str) -> Ending:
        return Ending(self.task, tuple(pair for pair in self.flags if pair[0] not in flags))

    def on(self, nodes: Sequence[str]) -> Ending:
        """Return the same command for only these nodes."""
        return Ending(self.task, (*self.without("node").flags, *(("node", node) for node in nodes)))

    def __str__(self) -> str:
        return str(TaskCall(self.task, self.without(UNRECORDED).flags))


BY_DEPLOY = Ending("deploy")
"""For a task that saves its result in the certificate store first. To repeat it would make a second change."""
