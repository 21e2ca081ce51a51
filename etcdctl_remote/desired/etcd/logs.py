"""etcd's log targets: named streams, and files, whose directories must exist and be writable for etcd."""

import json
import posixpath
from collections.abc import Iterator, Mapping

from ..host import service
from ..inventory import value_checks
from .settings import Complaint

EXCLUSIVE_TARGETS = ("default", "systemd/journal")
"""Targets that etcd does not accept together with others (server/embed/config_logging.go)."""
STREAMS = (*EXCLUSIVE_TARGETS, "stderr", "stdout")
"""The targets that reach the unit's journal."""


def files(flags: Mapping[str, str]) -> tuple[str, ...]:
    """List the files that etcd logs to with these flags."""
    return tuple(target for target in _targets(flags) if target not in STREAMS)


def directories(flags: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(posixpath.dirname(path) for path in files(flags)))


def only_files(flags: Mapping[str, str]) -> tuple[str, ...]:
    """List the files if etcd logs to files only: the journal then has only systemd's own messages."""
    log_files = files(flags)
    return log_files if len(log_files) == len(_targets(flags)) else ()


def complaints(
    flags: Mapping[str, str], used_paths: Mapping[str, str], options: Mapping[str, object]
) -> Iterator[Complaint]:
    """List what would prevent etcd from logging, and so from starting.

    `used_paths` and `options` are the inventory's sections `paths` (directories by key) and `service` (the unit's options).
    """
    key = _outputs_flag(flags)
    targets = _targets(flags)
    exclusive = next((target for target in targets if target in EXCLUSIVE_TARGETS), None)
    if exclusive and len(targets) > 1:
        yield Complaint(key, f"`{exclusive}` cannot be combined with other targets; use `stderr` instead")
    for path in files(flags):
        if text := _why_unusable(path, used_paths, options):
            yield Complaint(key, f"`{key}`: {text}")
    if flags.get("enable-log-rotation") == "true":
        yield from _check_rotation(flags)


def _why_unusable(path: str, used_paths: Mapping[str, str], options: Mapping[str, object]) -> str:
    """Say why etcd cannot, or must not, log to a file; empty if it can."""
    try:
        directory = posixpath.dirname(value_checks.check_log_file(path))
    except ValueError as error:
        return str(error)
    for name, other in used_paths.items():
        if f"{directory}/".startswith(f"{other}/") or f"{other}/".startswith(f"{directory}/"):
            return f"{directory} and {other} (`paths.{name}`) overlap; expected a separate directory"
    return service.why_hidden(directory, options, writes=True)


def _check_rotation(flags: Mapping[str, str]) -> Iterator[Complaint]:
    if len(files(flags)) != 1:
        count = len(files(flags)) or "none"
        text = f"log rotation needs exactly one file in `log-outputs`; found {count}"
        yield Complaint("enable-log-rotation", text)
    key = "log-rotation-config-json"
    try:
        is_object = isinstance(json.loads(flags.get(key, "{}")), dict)
    except ValueError:
        is_object = False
    if not is_object:
        yield Complaint(key, f"`{key}` is not a JSON object; expected text such as '{{\"maxsize\": 100}}'")


def _outputs_flag(flags: Mapping[str, str]) -> str:
    """Return the name under which the flags list the targets: etcd 3.4 also accepts the old name `log-output`."""
    return "log-output" if "log-output" in flags else "log-outputs"


def _targets(flags: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(flags.get(_outputs_flag(flags), "default").split(",")))
