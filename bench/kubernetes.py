"""Measure `restart` and `restore` of a cluster that holds Kubernetes' keys: the part `kubernetes`."""

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from .rounds import Bench
from .sizes import KEYS, Database
from .snapshots import VALUE, snapshot_of

RESOURCES = (b"pods", b"configmaps", b"secrets", b"replicasets")
PLAN_KEYS = 200_000
PLANS = f"{PLAN_KEYS:,} objects"
"""Ends the names of the samples of dry runs."""
MEMBERS = (1, 3)
"""The sizes of the clusters. Only that of one member plans an outage for a restart."""


def restore_label(size: str, members: int) -> str:
    """Return the end of the names of a restore's samples."""
    return f"{size} of objects on {members}"


def measure_plans(bench: Bench) -> None:
    """Measure the dry runs. On a single member, all that the node sends is downloaded."""
    database = _new_database(bench, PLANS, PLAN_KEYS)
    database.measure("restart -n", (*bench.program.restart(), "--dry-run"))
    database.measure("restore -n", (*bench.program.restore(), "--dry-run"))


def measure_restore(bench: Bench, size: str) -> None:
    """Measure a restore, and before it the plain one."""
    database = _new_database(bench, restore_label(size, len(bench.watch.lab.nodes)), KEYS[size])
    database.measure("restore", bench.program.restore())


def _new_database(bench: Bench, name: str, keys: int) -> Database:
    """Make a new cluster with a backup. Our tasks then run at a terminal."""
    database = Database(bench, name)
    database.deploy()
    database.restore_by_ssh(snapshot_with_objects, keys)
    watched = Database(replace(bench, watch=replace(bench.watch, at_terminal=True)), name)
    watched.measure("backup", bench.program.backup())
    return watched


def snapshot_with_objects(count: int, programs: Path) -> Path:
    """Return a snapshot with this many keys below /registry/."""
    return snapshot_of(f"{count}-objects", _objects(count), programs)


def _objects(count: int) -> Iterator[tuple[bytes, bytes]]:
    """One name ends like a key of Patroni, as that of a lease may."""
    yield b"/registry/leases/team-0/leader", b"k8s\0"
    for number in range(1, count):
        resource = RESOURCES[number % len(RESOURCES)]
        key = b"/registry/%s/team-%d/some-deployment-%010d" % (resource, number // 1000, number)
        yield key, os.urandom(VALUE)
