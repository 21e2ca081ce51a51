"""How the user installs an optional part of this program."""

import re
import shlex
import sys
from importlib.metadata import PackageNotFoundError, requires
from importlib.util import find_spec


def extra_install_command(extra: str) -> str:
    """Return the command that installs an extra's packages into the running environment."""
    try:
        requirements = requires("etcdctl-remote") or []
    except PackageNotFoundError:  # run from its sources
        return f"in the checkout of etcdctl-remote, run: pip install '.[{extra}]'"
    of_extra = re.compile(rf"""([^;]+);.*\bextra == ["']{extra}["']""")  # `PACKAGE; extra == "NAME"`
    packages = [match[1].strip() for match in map(of_extra.match, requirements) if match]
    installer = (sys.executable, "-m", "pip", "install") if find_spec("pip") else _UV
    return shlex.join((*installer, *packages))


_UV = ("uv", "pip", "install", "--python", sys.executable)
"""The command for an environment that uv made, which has no pip."""
