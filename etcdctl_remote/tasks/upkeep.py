"""The tasks that look after a cluster's database."""

from __future__ import annotations

import functools

from invoke.collection import Collection
from invoke.context import Context
from invoke.exceptions import Exit

from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, changing, look, screen


@changing
@helps(
    node="only this node; repeatable",
    free="per cent of the file that have to be free",
    size="MiB that the file has to have",
    budget="seconds that a member may answer nobody; above that it is refused",
)
def defrag(
    context: Context,
    asked: ChangeFlags,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    free: int = 45,
    size: int = 100,
    budget: int = 10,
) -> None:
    """Give free pages of databases back to the disk: where it is worth it, one member at a time, the leader last.

    A member answers nobody while its database is copied; the plan says for how long, and --budget limits it.
    """
    from ..errors import UsageError
    from ..operations.members import arguments
    from ..operations.upkeep.defrag import Thresholds
    from ..operations.upkeep.defrag import defrag as operation

    if free > 100:
        raise UsageError(f"--free {free}: no file has more than 100 per cent", "without it, 45 are enough")
    arguments.known(inventory_path(asked.inventory), *node)
    run = functools.partial(operation, worth=Thresholds(free, size), budget=budget, nodes=node)
    noted = {"node": node, "free": free, "size": size, "budget": budget}
    change("defrag", run, asked, "every member has caught up", partial=True, noted=noted)


@changing
@helps(
    revision="discard what was before this revision",
    older_than="discard what is older: 24h, 7d; somebody has to have noted the revision of that time",
    confirm="the cluster's name: agreement to go ahead of a kube-apiserver that compacts it",
)
def compact(context: Context, asked: ChangeFlags, revision: int = 0, older_than: str = "") -> None:
    """Discard the history of keys before --revision N, or what is --older-than 24h, and wait until it is gone.

    Where a kube-apiserver compacts the cluster, it needs --confirm CLUSTER, given or typed.
    """
    from ..desired.inventory.durations import parse_duration
    from ..errors import UsageError
    from ..operations.upkeep.compact import CompactRequest
    from ..operations.upkeep.compact import compact as operation

    if bool(revision) == bool(older_than):
        raise UsageError("how far? One of --revision N and --older-than 24h", "give one of them")
    age = parse_duration(older_than, "--older-than") if older_than else None
    run = functools.partial(operation, wanted=CompactRequest(revision, age))
    noted = {"revision": revision, "older_than": older_than}
    done = "it is gone. Next: `defrag` gives the room back to the disk"
    change("compact", run, asked, done, partial=True, noted=noted)


@command
def alarms_list(context: Context, inventory: str = "", output: str = "text") -> None:
    """Every alarm that stands, by member, with what to do; exit 1 if no member tells."""
    from ..console.alarms import alarms_document, alarms_table
    from ..operations.status.alarms import alarms as operation

    found = look("alarms", operation, inventory, output)
    screen(output).result(alarms_table(found), alarms_document(found))
    if not found.told:
        raise Exit(code=1)


@changing
def alarms_resolve(context: Context, asked: ChangeFlags) -> None:
    """Have the cluster take writes again: compact, defragment each member, disarm, prove it.

    With data that differs it names the member and disarms nothing.
    """
    from ..operations.upkeep.resolve_alarms import resolve as operation

    done = "the cluster takes writes"
    change("alarms.resolve", operation, asked, done, partial=True)


TASKS = (defrag, compact)
namespace = Collection("alarms")
namespace.add_task(alarms_list, name="list", default=True)
namespace.add_task(alarms_resolve, name="resolve")
