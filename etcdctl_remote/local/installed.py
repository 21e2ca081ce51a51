"""What differs between a checkout and an installed package: where the pages are, and how an extra is added."""

from __future__ import annotations

import re
import shlex
import sys
from importlib.util import find_spec
from pathlib import Path

MANUAL = Path(__file__).resolve().parents[1] / "manual"
"""README and docs in an installed package; in a checkout they are at its top."""


def page(name: str) -> str:
    """Return the path at which the user finds a page of the manual."""
    return str(MANUAL / name) if MANUAL.is_dir() else name


def manual() -> Path:
    """Return the folder that has the README and `docs`."""
    return MANUAL if MANUAL.is_dir() else MANUAL.parents[1]


def adding(extra: str) -> str:
    """Return the command that installs an extra's packages into the running environment."""
    from importlib.metadata import PackageNotFoundError, requires  # slow, and every start loads this module

    try:
        stated = requires("etcdctl-remote") or []
    except PackageNotFoundError:  # run from its sources
        return f"in the checkout of etcdctl-remote, run: pip install '.[{extra}]'"
    ours = re.compile(rf"""([^;]+);.*\bextra == ["']{extra}["']""")
    wanted = [found[1].strip() for found in map(ours.match, stated) if found]
    tool = (sys.executable, "-m", "pip", "install") if find_spec("pip") else _UV
    return shlex.join((*tool, *wanted))


_UV = ("uv", "pip", "install", "--python", sys.executable)
"""An environment that uv made has no pip."""
