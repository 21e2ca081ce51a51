"""The shell programs for hosts that several features use, and the loader of all scripts.

`systemd/start` is in this folder. `recovery/swap` is `swap.sh` in the folder `scripts` of the feature `recovery`.

`NAME.sh` begins with a header: what it does, its arguments, and what it writes. Values reach it as arguments or on
standard input; its text is the same for every cluster. `NAME.owner.sh` is a part that runs as the owner of a
directory, and `lib/` has the functions that scripts share.

No script lies on a host, so the loader resolves the two ways in which one names another:

    . lib/NAME.sh         on a line of its own: replaced by the text of that file, the first time that a script names it
    "$(cat NAME.sh)"      the text of that script as one word, for `sh -c`

A feature's script finds the files of its feature's own `lib/`, too.
"""

import re
import shlex
from functools import cache
from pathlib import Path
from typing import NewType

Script = NewType("Script", str)
"""The text of a script file. Only this module creates the type, so a `Command` can run no other text."""

FOLDER = Path(__file__).parent
FEATURES = FOLDER.with_name("features")

_UNSENT = re.compile(r"^ *(#.*)?\n", re.M)
"""Comment lines and empty lines. Like indentation, they are not sent, because each command carries its script."""
_INDENTATION = re.compile(r"^ +", re.M)
_NAMED = re.compile(r'^\. (?P<included>lib/\w+)\.sh\n|"\$\(cat (?P<quoted>[\w/.]+)\.sh\)"', re.M)
_NAMES: dict[Script, str] = {}
"""The name of each script that was loaded or joined."""


@cache
def load(name: str) -> Script:
    """Return a script as it is sent: `load("systemd/start")`."""
    script = Script(_expand(name, included=set()))
    _NAMES[script] = name
    return script


def join(first: Script, then: Script) -> Script:
    """Join two scripts to run in one shell. The first must remove its own arguments with `shift`, or exit."""
    script = Script(first + then)
    _NAMES.setdefault(script, f"{name_of(first)}+{name_of(then)}")
    return script


def name_of(script: Script) -> str:
    """Return the name of a script, for the debug log: `systemd/start`, or `lock/under+systemd/start` if joined."""
    return _NAMES.get(script, "unnamed")


def sections(output: str) -> dict[str, list[str]]:
    """Split a script's output into the sections of `lib/section.sh`, without empty lines.

    If two sections have the same name, the first counts: the script prints each only once.
    """
    by_name: dict[str, list[str]] = {}
    lines: list[str] = []
    for line in output.split("\n"):
        if line.startswith("@@"):
            lines = []
            by_name.setdefault(line[2:], lines)
        elif line:
            lines.append(line)
    return by_name


def path_of(name: str) -> Path:
    shared = FOLDER / f"{name}.sh"
    feature, _, own_name = name.partition("/")
    return shared if shared.exists() else FEATURES / feature / "scripts" / f"{own_name}.sh"


def library_name(library: str, script: str) -> str:
    """Return the full name of a library that a script includes as `lib/NAME`."""
    feature, _, _ = script.partition("/")
    return library if path_of(library).exists() else f"{feature}/{library}"


def _expand(name: str, included: set[str]) -> str:
    def resolve(reference: re.Match[str]) -> str:
        if reference["quoted"]:
            return shlex.quote(load(reference["quoted"]))
        library = library_name(reference["included"], name)
        if library in included:
            return ""
        included.add(library)
        return _expand(library, included)

    text = path_of(name).read_text(encoding="utf-8")
    return _NAMED.sub(resolve, _INDENTATION.sub("", _UNSENT.sub("", text)))
