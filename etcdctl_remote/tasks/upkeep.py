"""The tasks that maintain members and their hosts."""

import functools
from dataclasses import replace

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from ..engine.session.task_policy import upkeep_policy
from ..errors import UsageError
from ..values.ending import Ending
from .runner.flags import choose_inventory, command, helps
from .runner.running import ChangeFlags, changing, look, run_and_report, screen


@changing
@helps(
    node="defragment only this node; can be repeated (default: all nodes)",
    free="defragment a database if at least this percentage of it is free (default: 45)",
    size="defragment a database if it has at least this many MiB (default: 100)",
    budget="refuse if a member would be unavailable for more than this many seconds (default: 10)",
)
def defrag(
    context: Context,
    flags: ChangeFlags,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    free: int = 45,
    size: int = 100,
    budget: int = 10,
) -> None:
    """Shrink the members' database files.

    Defragments one member at a time, the leader last. A member is unavailable
    while its database is copied; the plan estimates for how long. A database
    is defragmented if it reaches both --free and --size, or if free pages have
    brought it close to its quota.

    Example: `etcdctl-remote defrag --node n2 --budget 30`
    """
    from ..features.members import arguments
    from ..features.upkeep.defrag import Thresholds
    from ..features.upkeep.defrag import defrag as operation

    if free > 100:
        raise UsageError(
            f"--free {free}: must be at most 100 per cent", "give a lower value; the default is 45"
        )
    arguments.refuse_unknown_names(choose_inventory(flags.inventory), *node)
    defragment = functools.partial(operation, thresholds=Thresholds(free, size), budget=budget, nodes=node)
    journal_flags = {"node": node, "free": free, "size": size, "budget": budget}
    on_success = "every member has caught up"
    limits = {"free": str(free), "size": str(size), "budget": str(budget)}  # as text, because 0 is a value
    policy = upkeep_policy("defrag", Ending.of("defrag", node=node, **limits))
    run_and_report(policy, defragment, flags, on_success, journal_flags=journal_flags)


@changing
@helps(
    revision="discard the history before this revision",
    older_than="discard the history older than this, for example 24h or 7d",
)
def compact(context: Context, flags: ChangeFlags, revision: int = 0, older_than: str = "") -> None:
    """Discard the old history of keys.

    Give --revision or --older-than. Current values stay. Discarded history can
    only be restored from a backup. --older-than works only if a backup or an
    earlier `compact` recorded a revision that old. If a kube-apiserver
    compacts this cluster, you must type the cluster's name.

    Example: `etcdctl-remote compact --older-than 24h`
    """
    from ..features.upkeep.compact import CompactRequest
    from ..features.upkeep.compact import compact as operation

    if bool(revision) == bool(older_than):
        raise UsageError(
            "compact needs exactly one of --revision and --older-than",
            "give --revision N or --older-than 24h",
        )
    age = parse_duration(older_than, "--older-than") if older_than else None
    drop_history = functools.partial(operation, request=CompactRequest(revision, age))
    journal_flags = {"revision": revision, "older_than": older_than}
    on_success = "the old history is discarded. Next: `defrag` frees the disk space"
    run_and_report(upkeep_policy("compact"), drop_history, flags, on_success, journal_flags=journal_flags)


@command
def alarms_list(context: Context, inventory: str = "", output: str = "text") -> None:
    """List the active alarms, and what to do about them.

    Changes nothing. Exits 1 if no member reports the alarms, and 0 otherwise,
    even if an alarm is active.

    Example: `etcdctl-remote alarms`
    """
    from ..features.upkeep.alarms import alarms as operation
    from ..features.upkeep.views import alarms_document, alarms_table

    alarms = look("alarms", operation, inventory, output)
    screen(output).result(alarms_table(alarms), alarms_document(alarms))
    if not alarms.known:
        raise Exit(code=1)


@changing
def alarms_resolve(context: Context, flags: ChangeFlags) -> None:
    """Clear alarms so that the cluster accepts writes.

    NOSPACE: discards all history of keys, defragments the full members,
    disarms the alarm and tests a write. Current values stay.
    CORRUPT: compares the members' data. If it differs, the task names the
    member to replace, disarms nothing and exits 4.

    Example: `etcdctl-remote alarms.resolve`
    """
    from ..features.upkeep.resolve_alarms import resolve as operation

    policy = replace(upkeep_policy("alarms.resolve"), repairs_data=True)  # members' data may differ after it
    run_and_report(policy, operation, flags, "the cluster accepts writes")


@changing
@helps(
    run="a shell command to run as root on each host, while its member is stopped",
    if_needed="reboot only where the system asks for it",
    node="take only this node; can be repeated (default: all nodes)",
    within="how long a host may take to return (default: 15m)",
)
def reboot(
    context: Context,
    flags: ChangeFlags,
    run: str | None = None,
    if_needed: bool = False,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    within: str = "15m",
) -> None:
    """Patch and reboot the hosts, one at a time.

    On each host it stops the member, runs your command, reboots, and waits
    until the member has caught up. The leader goes last, and a safety check
    runs before each stop. If the command fails or a host does not return, the
    run stops and leaves the other hosts untouched.

    Example: `etcdctl-remote reboot --run 'apt-get -y upgrade' --if-needed`
    """
    from ..desired.inventory.reader import load, refuse_unknown
    from ..features.upkeep.reboot import RebootRequest
    from ..features.upkeep.reboot import reboot as operation

    refuse_unknown(node, load(choose_inventory(flags.inventory)))
    if run is not None and not run.strip():
        raise UsageError("--run was given no command", "leave it out to reboot without one")
    request = RebootRequest(node, run or "", if_needed, parse_duration(within, "--within").total_seconds())
    journal_flags = {"node": node, "run": bool(run), "if_needed": if_needed}
    on_success = "every member is back and healthy"
    reboot_hosts = functools.partial(operation, request=request)
    policy = upkeep_policy("reboot", Ending.of("reboot", node=node, run=bool(run), if_needed=if_needed))
    run_and_report(policy, reboot_hosts, flags, on_success, journal_flags=journal_flags)
