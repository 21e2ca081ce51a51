"""Spare a simulated task the work that it would only repeat. Every result stays the same.

A task reads its inventory and its store, and computes what each host should have, dozens of times. Beside SSH that takes
no time, but here it would take a third of it.
"""

import os
import time
from functools import cache
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout import desired_state
from etcdctl_remote.pki import reading

UNREAD_FOLDERS = ("generations", "issued", "given", "left")
"""The folders of a store whose files `reading.load` does not read, except through the link `current`."""
CLOCK_TICK = 10_000_000
"""The resolution of a file's times, in nanoseconds. A second write within one tick may leave them as they are."""


def take_shortcuts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reader, "parse", cache(reader.parse))
    monkeypatch.setattr(desired_state, "host_spec", _remember_specs(desired_state.host_spec))
    monkeypatch.setattr(reading, "load", _remember_stores(reading.load))


def _remember_specs(host_spec):
    known = {}

    def remembering(cluster, node, membership, platform):
        facts = vars(membership) | {"pki": tuple(membership.pki.items())}
        key = id(cluster), id(node), platform, *facts.values()
        if key not in known:
            # The entry keeps both objects alive, so that no other gets their `id`.
            known[key] = host_spec(cluster, node, membership, platform), cluster, node
        return known[key][0]

    return remembering


def _remember_stores(load):
    known = {}

    def remembering(root: Path, opener):
        now = time.time_ns()
        changes = _changes_in_store(root)
        key = root, *changes.items()
        if key in known:
            return known[key]
        generation = load(root, opener)
        is_settled = changes and max(changes.values()) < now - CLOCK_TICK
        needs_opener = any(path.endswith(reading.SEALED) for path in changes)
        if is_settled and not needs_opener:
            known[key] = generation
        return generation

    return remembering


def _changes_in_store(root: Path) -> dict[str, int]:
    """Return when each file that is read has last changed. Empty if the store has no current generation."""
    changes = {}
    folders = [f"{root}/current", str(root)]
    try:
        while folders:
            for entry in os.scandir(folders.pop()):
                changes[entry.path] = entry.stat(follow_symlinks=False).st_ctime_ns
                if entry.is_dir(follow_symlinks=False) and entry.name not in UNREAD_FOLDERS:
                    folders.append(entry.path)
    except OSError:
        return {}
    return changes
