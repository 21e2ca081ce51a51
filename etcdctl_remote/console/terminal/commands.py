"""Add `-i PATH` to the commands in a message, so that they act on the cluster that the message is about.

Messages write a command in backticks, without an inventory: `restart --node n2`. Typed as it is, it would act on
inventory.yaml, which may be another cluster. `Output` passes all that it writes through `Commands.with_inventory`.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

_GAP = r"(?:\s|\x1b\[[0-9;]*m)+"
"""Matches the gap between two words of a command that a table has wrapped and coloured."""
_COMMAND = re.compile(rf"(?<![\w`])`(?P<task>[a-z][a-z.-]*)(?P<flags>{_GAP}-[^`]*)?`")
"""Matches `status` and `restart --node n2` with their backticks; not `etcdctl get`, whose second word is no flag."""
_INVENTORY = re.compile(r"(?:\s|\dm)(?:-i|--inventory)\b")  # after a space, or a colour code's end: "0m"


@dataclass(frozen=True)
class Commands:
    """What the printed commands of one run need in order to use its inventory."""

    flag: str = ""
    """` -i PATH`; empty for the default inventory."""
    reads_inventory: Callable[[str], bool] = lambda task: False
    """Whether a word is the name of a task that takes the flag."""

    def with_inventory(self, text: str) -> str:
        """Add the flag to each command that does not name an inventory itself."""
        return _COMMAND.sub(self._with_flag, text) if self.flag else text

    def all_with_inventory(self, document: Any) -> Any:
        """Add the flag to the commands in every string of a JSON document."""
        if isinstance(document, Mapping):
            return {key: self.all_with_inventory(value) for key, value in document.items()}
        if isinstance(document, list | tuple):
            return [self.all_with_inventory(value) for value in document]
        return self.with_inventory(document) if isinstance(document, str) else document

    def _with_flag(self, command: re.Match[str]) -> str:
        needs_flag = self.reads_inventory(command["task"]) and not _INVENTORY.search(command["flags"] or "")
        return f"{command.group().removesuffix('`')}{self.flag}`" if needs_flag else command.group()
