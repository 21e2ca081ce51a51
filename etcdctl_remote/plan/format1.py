"""Journals of format 1, which has texts and no facts: the one place where our own words are read back.

Those releases are out, so their texts are frozen. They are spelled out here, and must not follow a rewording elsewhere.
"""

from __future__ import annotations

import re
from typing import Any

from .step import StageKind

_REMOVAL = re.compile(r"remove (?:\S+ \()?([0-9a-f]+)\)? from the member list")
_TITLES = {
    StageKind.SWITCH_CERTIFICATES: re.compile(r"Switch \S+ to its new .*"),
    StageKind.STOP_REMOVED: re.compile(r"Stop \S+"),
    StageKind.UNINSTALL_REMOVED: re.compile(r"Take away what \S+ had of \S+"),
}
_FACTS = {"stage": "kind", "step": "removes", "end": "code"}
"""The field that format 2 adds, by event. A plan has `kind` in each of its stages."""


def with_facts(entry: dict[str, Any]) -> dict[str, Any]:
    """Give a sound entry the facts that it lacks. The code of an error cannot be told from format 1."""
    match entry["event"]:
        case "plan" if entry.get("stages"):
            return {**entry, "stages": [_with_kind(stage) for stage in entry["stages"]]}
        case "stage":
            return _with_kind(entry)
        case "step" if "removes" not in entry:
            found = _REMOVAL.fullmatch(entry.get("step") or "")
            return {**entry, "removes": found[1] if found else None}
    return entry


def without_facts(entry: dict[str, Any]) -> dict[str, Any]:
    """Return an entry as format 1 has it: `audit --json` keeps that shape."""
    if entry["event"] == "plan" and entry.get("stages"):
        return {**entry, "stages": [_without(stage, "kind") for stage in entry["stages"]]}
    return _without(entry, _FACTS.get(entry["event"]))


def _with_kind(stage: dict[str, Any]) -> dict[str, Any]:
    if "kind" in stage:
        return stage
    title = str(stage.get("title"))
    kind = next((kind for kind, pattern in _TITLES.items() if pattern.fullmatch(title)), StageKind.OTHER)
    return {**stage, "kind": kind.value}


def _without(fields: dict[str, Any], name: str | None) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if key != name}
