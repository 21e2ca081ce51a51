"""Say in a few words what a diff of the unit changes."""

import re
from collections.abc import Iterator, Sequence

from ...plan.step import Step
from ...plan.steps.node import InstallUnit
from ...plan.traits import diff_of

# A changed line of the unit, such as `+  --flag=value \` or `-Key=value`. The groups are the sign, the name and the value.
_SETTING = re.compile(r'([+-]) *"?(?:--)?([A-Za-z][\w-]*)=(.*?)"?(?: \\)?')
_INTERNAL = ("ETCDCTL_REMOTE_", "etcdctl-remote.first-start")  # marks our own bookkeeping, which is not shown
NEW_FILE_HUNK = "@@ -0,0 "  # begins the only hunk of a new file
_NEW_DIGEST = "+Environment=ETCDCTL_REMOTE_DIGEST="
_BOOTSTRAP_FLAGS = ("initial-cluster", "initial-cluster-state", "initial-cluster-token")
"""etcd reads these only when it has no data."""
MAX_SHOWN_CHANGES = 8
MAX_VALUE_LENGTH = 60
"""For a longer value, only the added and removed items are shown."""


def changed_lines(diff: str) -> list[str]:
    """Return the added and removed lines, without the headers of files."""
    lines = (line for line in diff.splitlines() if not line.startswith(("--- ", "+++ ")))
    return [line for line in lines if line.startswith(("+", "-"))]


def step_in_words(step: Step) -> Iterator[str]:
    """Name the settings that a step changes, and what else makes its member restart."""
    return in_words(diff_of(step), step.loads if isinstance(step, InstallUnit) else ())


def in_words(diff: str, loads: Sequence[str] = ()) -> Iterator[str]:
    """Name each flag or option that changes in an existing file, with its old ("-") and its new ("+") value.

    `loads` names the other things, besides settings, that the member reads when it restarts.
    """
    sides_by_name: dict[str, dict[str, str]] = {}  # such as {"log-level": {"-": "info", "+": "debug"}}
    file_exists = False  # whether the current hunk changes a file that exists
    restarts = False
    for line in diff.splitlines():
        if line.startswith("@@ "):
            file_exists = not line.startswith(NEW_FILE_HUNK)
        restarts |= file_exists and line.startswith(_NEW_DIGEST)  # a new digest in the unit means a restart
        setting = _SETTING.fullmatch(line)
        if not (file_exists and setting) or any(word in line for word in _INTERNAL):
            continue
        sign, name, value = setting.groups()
        if name not in _BOOTSTRAP_FLAGS:
            sides = sides_by_name.setdefault(name, {})
            values = (sides.get(sign), value)  # a name such as `Environment` can occur several times
            sides[sign] = " ".join(filter(None, values)) or '""'
    changed = {name: sides for name, sides in sides_by_name.items() if sides.get("-") != sides.get("+")}
    changes = [_describe_change(name, sides) for name, sides in changed.items()]
    yield from changes[:MAX_SHOWN_CHANGES]
    if len(changes) > MAX_SHOWN_CHANGES:
        yield f"and {len(changes) - MAX_SHOWN_CHANGES} more; --diff shows all"
    if restarts and loads:
        yield f"the restart loads {' and '.join(loads)}"
    elif restarts and not changes:
        yield "the restart loads a changed file, such as a drop-in"


def _describe_change(name: str, sides: dict[str, str]) -> str:
    before = sides.get("-", "")
    after = sides.get("+", "")
    if max(len(before), len(after)) > MAX_VALUE_LENGTH:
        old = dict.fromkeys(re.split("[, ]", before))  # as an ordered set
        new = dict.fromkeys(re.split("[, ]", after))
        items = (
            *(f"+{item}" for item in new if item and item not in old),
            *(f"−{item}" for item in old if item and item not in new),
        )
        return f"{name}: {' '.join(items) or 'another order'}"
    return f"{name}: {before or 'not set'} → {after or 'not set'}"
