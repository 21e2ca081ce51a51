"""Only gated steps may stop, restart, remove, promote, defragment or move a member, or transfer its leadership.

The tests search the source and its scripts for such commands, and compare what they find with what the steps declare.

A step is *gated* if the executor runs it only after the safety check, the gate.
"""

import ast
import importlib
import pkgutil
import re
from collections.abc import Iterator
from dataclasses import MISSING, fields, is_dataclass
from inspect import signature
from pathlib import Path
from typing import Any

import etcdctl_remote
from etcdctl_remote import scripts
from tests.unit.syntax import tree_of

OTHER_DISTURBERS = {
    "stay_stopped": "stops only the transient unit that would start a stopped member",
    "RewriteMembers": "tells the members the addresses that they have",
    "TrialStart": "stops the unit of its own trial",
    "TryNextStart": "stops the unit of its own trial",
    "units.stop_or_kill": "the command of StopEtcd if the member's data will be replaced",
    "units.restart": "the command of RestartEtcd",
    "units.stop": "the command of StopEtcd",
    "Unit": "it gives StopEtcd its command",
    "ContainerUnit": "it gives StopEtcd and RestartByRunner their commands",
    "StopApiServer": "stops a client",
    "ByEtcdctl": "it makes the requests of gated steps",
    "ByApi": "it makes the requests of gated steps",
    "FirstIdentity": "it only prints the command",
    "update_command": "it only prints the command",
    "RejoinByHand": "it only prints the command",
    "_advise_move": "it only prints the command",
}
"""The definitions, other than gated steps, that contain a command which disturbs a member. Each has its reason."""

# The pattern's lines match, in turn: our helpers that stop or restart a unit; systemctl, unless it is advice with `sudo`;
# methods that send such a request to a member; paths of etcd's JSON API; and etcdctl's `member`, `defrag` and
# `move-leader`. Those three appear as Python arguments (`*client, "move-leader"`), or in a script (`move-leader "$2"`).
DISTURBS = re.compile(
    r"""\bunits\.(stop|end|restart)\b | \bunits\ import\b | \.(stop|restart)_command\(
    | (?<!sudo\ )\bsystemctl\ (stop|restart|kill|try-restart|--no-block\ reboot)\b
    | \)\.(defragment|move_leader|remove_member|promote_member)\(
    | ask\("/v3/(maintenance/(defragment|transfer)|cluster/member/remove)
    | "member",\s+"(remove|promote|update)" | \bmember\ (remove|promote|update)\ \W{0,2}\$
    | \*\w+(\.\w+)*,[^)]*"defrag"\) | \bdefrag\ \W{0,2}\$
    | \*\w+(\.\w+)*,\s+"move-leader" | \bmove-leader\ \W{0,2}\$""",
    re.VERBOSE,
)
"""Matches a disturbing command: as a call, or in a script before a variable. Advice in messages has neither form."""


def step_classes() -> dict[str, type[Any]]:
    """Find every class that has the attributes of a step."""
    classes = {}
    for module in pkgutil.walk_packages(etcdctl_remote.__path__, "etcdctl_remote."):
        for name, kind in vars(importlib.import_module(module.name)).items():
            names = {f.name for f in fields(kind)} if isinstance(kind, type) and is_dataclass(kind) else set()
            if "host" in names and hasattr(kind, "run") and "progress" in signature(kind.run).parameters:
                classes[name] = kind
    return classes


def gated_step_names() -> set[str]:
    """Return the names of the step classes that the executor runs only behind a gate."""
    return {name for name, kind in step_classes().items() if _dummy_step(kind).disturbs}


def _dummy_step(kind: type[Any]) -> Any:
    """Return an instance with "n1" in every field that has no default."""
    needed = [
        field.name for field in fields(kind) if field.default is MISSING and field.default_factory is MISSING
    ]
    return kind(**dict.fromkeys(needed, "n1"))


def test_every_step_says_what_it_disturbs() -> None:
    classes = step_classes()
    assert {"RestartEtcd", "Reboot", "WriteKeys"} <= set(classes)
    silent = [name for name, kind in classes.items() if "disturbs" not in vars(kind)]
    assert set(silent) <= gated_step_names(), "only a gated step may inherit its answer"


def test_only_gated_steps_contain_disruptive_commands() -> None:
    root = Path(etcdctl_remote.__path__[0])
    sources = [path for path in root.rglob("*.py") if "lab" not in path.relative_to(root).parts]
    disturbers = {name for path in sources for name in _disturbers(path)}
    assert disturbers == gated_step_names() | set(OTHER_DISTURBERS)


def _disturbers(path: Path) -> Iterator[str]:
    """Yield the definitions that contain a disturbing command, directly or through a constant or a script."""
    source = path.read_text("utf-8")
    if not DISTURBS.search(_with_scripts(source)):
        return
    lines = [_with_scripts(line) for line in source.splitlines()]
    # Each top-level statement, with its text.
    statements = [
        (node, "\n".join(lines[node.lineno - 1 : node.end_lineno])) for node in tree_of(source).body
    ]
    command_constants = [
        name for node, text in statements for name in _constants(node) if DISTURBS.search(text)
    ]
    for node, text in statements:
        disturbs = DISTURBS.search(text) or any(re.search(rf"\b{name}\b", text) for name in command_constants)
        if disturbs and not _constants(node):
            name = getattr(node, "name", text)
            yield f"units.{name}" if path.name == "units.py" else name


def _with_scripts(line: str) -> str:
    """Replace each `scripts.load(…)` with the script's text."""
    return re.sub(r'scripts\.load\("([^"]+)"\)', lambda match: scripts.load(match[1]), line)


def _constants(node: ast.stmt) -> list[str]:
    """Return the names that a statement assigns; none if it is no assignment."""
    targets = node.targets if isinstance(node, ast.Assign) else []
    return [target.id for target in targets if isinstance(target, ast.Name)]
