"""Only gated steps may stop, restart, remove, promote, defragment or move a member, or transfer its leadership.

The tests search the source and its scripts for such commands, and compare what they find with the lists below.

A step is *gated* if the executor runs it only after the safety check, the gate.
"""

from __future__ import annotations

import ast
import importlib
import pkgutil
import re
from collections.abc import Iterator
from dataclasses import MISSING, fields, is_dataclass
from pathlib import Path
from typing import Any

import etcdctl_remote
import etcdctl_remote.plan as plan
from etcdctl_remote import scripts
from etcdctl_remote.plan.permit import disturbance
from tests.unit.syntax import tree_of

HARMLESS = {
    "RaiseCorruptAlarm": "there is an alarm already",
    "AwaitSnapshot": "reads",
    "BeginRecord": "copies into a directory of its own",
    "CopyRelease": "into a directory of its own",
    "RestorePrograms": "a running process keeps its old program",
    "UnpackPackage": "a running process keeps its old program",
    "CancelDowngrade": "tells etcd which version to accept; no member restarts",
    "AddEntries": "changes no key",
    "EndRecord": "planned after all members are given back",
    "RetireUnit": "its etcd is stopped, and no member of ours",
    "LinkLog": "etcd ignores the link",
    "RemoveV2Keys": "removes keys, as a client would",
    "SecureReleases": "the running etcd writes nothing there",
    "CheckV2Store": "reads",
    "Compact": "history only; members serve meanwhile",
    "CreateUser": "creates a system user before etcd is installed",
    "DisarmAlarms": "lets writes in again",
    "EnableDowngrade": "tells etcd which version to accept; no member restarts",
    "ForgetUnit": "a running process does not need its unit file",
    "ForgetTimer": "ends only the backup timer's service",
    "InstallRelease": "into a directory of its own",
    "InstallTimer": "the backups that it starts only read",
    "InstallUnit": "systemd reads the unit, but restarts nothing",
    "JoinAsLearner": "a learner has no vote, so the quorum stays what it was",
    "AddLearner": "a learner has no vote",
    "ReceiveData": "runs a learner, beside the data",
    "UseReceivedData": "checks that no etcd has the data open",
    "RewriteMembers": "says what every member knows already",
    "LoadUnit": "systemd reads the unit, but restarts nothing",
    "DeleteData": "planned only after the stop of the host's member",
    "MoveAside": "planned only after the stop of the host's member",
    "MoveBack": "checks that no etcd runs",
    "RunCommand": "planned only after the stop of the host's member",
    "WriteKeys": "writes as a client does",
    "PrepareData": "beside the data, which nobody touches",
    "ProveWrites": "writes nothing",
    "PutBack": "checks that no etcd has the data open",
    "TrialStart": "in a unit, a directory and on ports of its own",
    "TryNextStart": "in a unit, a directory and a network of its own",
    "ReplaceOldUnit": "planned only after the stop of the host's member",
    "RemoveCopies": "of files that no process has open",
    "Remove": "planned only after the stop of the member that uses the files",
    "SetAside": "checks that no etcd has the data open",
    "StartEtcd": "restarts only what systemd is about to start again: there is no process",
    "StartApiServer": "is about a client",
    "StopApiServer": "is about a client",
    "SwapData": "checks that no etcd has the data open",
    "TakeBackup": "only reads, at a low priority",
    "EditSnapshot": "starts a temporary etcd, in its own directory and on sockets there",
    "SnapshotFromData": "starts a copy, in its own directory and on sockets there",
    "ChangeAuth": "changes users and roles, which no member needs",
    "ShareStore": "is about the certificate store",
    "Reload": "is about a client",
    "WriteClientFiles": "is about a client",
    "WriteFolder": "is about a client",
    "WriteFiles": "a running etcd has already read them",
}
"""The steps that need no gate, each with the reason why it is harmless."""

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
    for module in pkgutil.walk_packages(plan.__path__, f"{plan.__name__}."):
        for name, kind in vars(importlib.import_module(module.name)).items():
            names = {f.name for f in fields(kind)} if isinstance(kind, type) and is_dataclass(kind) else set()
            if {"host", "diff"} <= names and hasattr(kind, "run"):
                classes[name] = kind
    return classes


def gated_step_names() -> set[str]:
    """Return the names of the step classes that the executor runs only behind a gate."""
    return {name for name, kind in step_classes().items() if disturbance(_dummy_step(kind))}


def _dummy_step(kind: type[Any]) -> Any:
    """Return an instance with "n1" in every field that has no default."""
    needed = [
        field.name for field in fields(kind) if field.default is MISSING and field.default_factory is MISSING
    ]
    return kind(**dict.fromkeys(needed, "n1"))


def test_every_step_is_gated_or_known_to_be_harmless() -> None:
    """A new kind of step must be classified as one or the other."""
    classes = step_classes()
    assert gated_step_names() | set(HARMLESS) == set(classes)
    assert not gated_step_names() & set(HARMLESS)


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
