"""Say in a few words what a diff of the unit changes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ...plan.step import Step
from ...plan.steps.node import InstallUnit

_SETTING = re.compile(r'([+-]) *"?(?:--)?([A-Za-z][\w-]*)=(.*?)"?(?: \\)?')
_INTERNAL = ("ETCDCTL_REMOTE_", "etcdctl-remote.first-start")
_DIGEST = "+Environment=ETCDCTL_REMOTE_DIGEST="
_FOUNDING = ("initial-cluster", "initial-cluster-state", "initial-cluster-token")
"""etcd reads these only when it has no data."""
SHOWN = 8
MAX_VALUE_LENGTH = 60
"""Of a value with more characters than this, only the added and removed items are shown."""


def changed_lines(diff: str) -> list[str]:
    """Return the added and removed lines, without the headers of files."""
    lines = (line for line in diff.splitlines() if not line.startswith(("--- ", "+++ ")))
    return [line for line in lines if line.startswith(("+", "-"))]


def step_in_words(step: Step) -> Iterator[str]:
    """Name the settings that a step changes, and what else makes its member restart."""
    return in_words(step.diff, step.loads if isinstance(step, InstallUnit) else ())


def in_words(diff: str, loads: Sequence[str] = ()) -> Iterator[str]:
    """Name each flag or option that changes in a file that exists, with both values."""
    values: dict[str, dict[str, str]] = {}
    existing = False
    restarts = False
    for line in diff.splitlines():
        if line.startswith("@@ "):
            existing = not line.startswith("@@ -0,0 ")
        restarts |= existing and line.startswith(_DIGEST)
        setting = _SETTING.fullmatch(line)
        if not (existing and setting) or any(word in line for word in _INTERNAL):
            continue
        sign, name, value = setting.groups()
        if name not in _FOUNDING:
            sides = values.setdefault(name, {})
            sides[sign] = " ".join(filter(None, (sides.get(sign), value))) or '""'
    changes = [_change(name, sides) for name, sides in values.items() if sides.get("-") != sides.get("+")]
    yield from changes[:SHOWN]
    if len(changes) > SHOWN:
        yield f"and {len(changes) - SHOWN} more; --diff shows all"
    if restarts and loads:
        yield f"the restart loads {' and '.join(loads)}"
    elif restarts and not changes:
        yield "the restart loads a changed file, such as a drop-in"


def _change(name: str, sides: dict[str, str]) -> str:
    before = sides.get("-", "")
    after = sides.get("+", "")
    if max(len(before), len(after)) > MAX_VALUE_LENGTH:
        old = dict.fromkeys(re.split("[, ]", before))
        new = dict.fromkeys(re.split("[, ]", after))
        items = (
            *(f"+{each}" for each in new if each and each not in old),
            *(f"−{each}" for each in old if each and each not in new),
        )
        return f"{name}: {' '.join(items) or 'another order'}"
    return f"{name}: {before or 'not set'} → {after or 'not set'}"
