"""Shell scripts that set up lab nodes without SSH. No task sends them to a host of an inventory."""

from pathlib import Path


def script(name: str) -> str:
    """Return a script without its header: errors quote its first line, and an image is named after its text."""
    return (Path(__file__).parent / f"{name}.sh").read_text(encoding="utf-8").partition("\n\n")[2]
