"""Where the manual is: that differs between a checkout and an installed package."""

from pathlib import Path

from . import presence

MANUAL = Path(__file__).resolve().parents[1] / "manual"
"""The folder with the README and `docs` in an installed package. In a checkout it does not exist: they are at the top."""


def page(name: str) -> str:
    """Return the path at which the user finds a page of the manual."""
    return str(MANUAL / name) if presence.is_dir(MANUAL) else name


def manual() -> Path:
    """Return the folder that has the README and `docs`."""
    return MANUAL if presence.is_dir(MANUAL) else MANUAL.parents[1]
