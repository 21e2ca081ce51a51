"""The rule for flags that name a file to write: they replace only what they have written before.

No list of precious files could know every inventory, key and backup on a computer. Our own output is easy to know.
A flag whose output cannot be made again, such as a backup, replaces nothing.
"""

from pathlib import Path

from . import presence


def may_replace(path: Path, beginning: str) -> bool:
    """Whether `path` is free, an empty file, or a file that begins as our output does. OSError if it cannot be read."""
    if not presence.exists(path):
        return True
    if not presence.is_file(path):
        return False
    expected = beginning.encode()
    with path.open("rb") as file:
        return file.read(len(expected)) in (expected, b"")
