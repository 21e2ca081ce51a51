"""Shell scripts that disturb, vary and reset lab nodes. They run without SSH."""

from pathlib import Path


def script(name: str) -> str:
    """Return a script without its header comment, because errors quote a script's first line."""
    return (Path(__file__).parent / f"{name}.sh").read_text(encoding="utf-8").partition("\n\n")[2]
