"""Where etcd logs to: streams by their names, and files, whose directories must be there and open to it."""

from __future__ import annotations

import json
import posixpath
from collections.abc import Iterator, Mapping

from ..host import service
from ..inventory import words
from .settings import Complaint

ALONE = ("default", "systemd/journal")
"""Targets that etcd takes only by themselves (server/embed/config_logging.go)."""
STREAMS = (*ALONE, "stderr", "stdout")
"""What reaches the unit's journal."""


def files(flags: Mapping[str, str]) -> tuple[str, ...]:
    """List the files that a command line has etcd log to."""
    return tuple(target for target in _targets(flags) if target not in STREAMS)


def directories(flags: Mapping[str, str]) -> tuple[str, ...]:
    """List the directories of these files, each once."""
    return tuple(dict.fromkeys(posixpath.dirname(path) for path in files(flags)))


def only_files(flags: Mapping[str, str]) -> tuple[str, ...]:
    """List the files if the log goes there alone: then the journal has only what systemd says."""
    found = files(flags)
    return found if len(found) == len(_targets(flags)) else ()


def complaints(
    merged: Mapping[str, str], taken: Mapping[str, str], options: Mapping[str, object]
) -> Iterator[Complaint]:
    """List what keeps etcd from logging, which keeps it from starting.

    `taken` are the directories of `paths`, `options` the operator's of the unit.
    """
    key, targets = _key(merged), _targets(merged)
    lonely = next((target for target in targets if target in ALONE), None)
    if lonely and len(targets) > 1:
        yield Complaint(key, f"etcd takes `{lonely}` only alone; expected `stderr` beside other targets")
    for path in files(merged):
        if text := _misplaced(path, taken, options):
            yield Complaint(key, f"`{key}`: {text}")
    if merged.get("enable-log-rotation") == "true":
        yield from _rotation(merged)


def _misplaced(path: str, taken: Mapping[str, str], options: Mapping[str, object]) -> str:
    """Say why etcd cannot, or must not, log to a file; empty if it can."""
    try:
        place = posixpath.dirname(words.log_file(path))
    except ValueError as error:
        return str(error)
    for name, other in taken.items():
        if f"{place}/".startswith(f"{other}/") or f"{other}/".startswith(f"{place}/"):
            return f"{place} and {other} (`paths.{name}`) overlap; expected a directory of its own"
    return service.hidden(place, options, writes=True)


def _rotation(merged: Mapping[str, str]) -> Iterator[Complaint]:
    if len(files(merged)) != 1:
        text = (
            f"etcd rotates one file, `log-outputs` names {len(files(merged)) or 'none'}; expected one there"
        )
        yield Complaint("enable-log-rotation", text)
    key = "log-rotation-config-json"
    try:
        fits = isinstance(json.loads(merged.get(key, "{}")), dict)
    except ValueError:
        fits = False
    if not fits:
        yield Complaint(key, f"`{key}` is no JSON object; expected text such as '{{\"maxsize\": 100}}'")


def _key(flags: Mapping[str, str]) -> str:
    """Name the setting: 3.4 knows its old name, too."""
    return "log-output" if "log-output" in flags else "log-outputs"


def _targets(flags: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(flags.get(_key(flags), "default").split(",")))
