"""How the user installs an optional part of this program."""

from __future__ import annotations

import re
import shlex
import sys
from importlib.metadata import PackageNotFoundError, requires
from importlib.util import find_spec


def adding(extra: str) -> str:
    """Return the command that installs an extra's packages into the running environment."""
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
