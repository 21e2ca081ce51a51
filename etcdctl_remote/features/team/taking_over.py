"""Which unfinished work a later run finishes or gives up, so that it leaves the hosts' record. Pure.

Any other work stays there, until `unfinished/recorded.py` sees that nothing of it is left.
"""

from ...engine.rollout.pending_change import PendingChange, Task
from ...engine.session.task_policy import TaskPolicy
from ...values.ending import UNRECORDED, Ending

VERSION_TASKS = ("upgrade", "downgrade")
OUTAGES = ("stop", "destroy")
"""The tasks that are given up by bringing the members back."""
ON_THE_HOSTS = ("reboot", "backup.schedule")
"""The tasks whose work remains when all members get other data."""


def takes_over(policy: TaskPolicy, earlier: Ending) -> bool:
    if policy.task == "destroy":
        return True
    if policy.rebuilds and not policy.undoes:
        return earlier.task not in ON_THE_HOSTS
    if earlier.has(UNRECORDED) and policy.task == "start":  # the way to give up a `reboot --run`
        return True
    if earlier.task in OUTAGES:
        return policy.task in ("start", "deploy", earlier.task)
    return policy.ending is not None and _replaces(policy.ending, earlier)


def _replaces(later: Ending, earlier: Ending) -> bool:
    if later.task in VERSION_TASKS:
        return earlier.task in VERSION_TASKS
    if later.task != earlier.task or member_changes(later):
        return later == earlier or _overrules(later, earlier)
    if later.task == "backup.schedule":
        return True
    if later.task == "restore":  # of some keys; from which backup is the operator's choice
        return all(later.values(flag) == earlier.values(flag) for flag in ("prefix", "key", "namespace"))
    does_the_same = later.task == "defrag" or later.without("node") == earlier.without("node")
    return (does_the_same or _renews_more(later, earlier)) and _has_all_nodes(later, earlier)


def _renews_more(later: Ending, earlier: Ending) -> bool:
    is_renewal = not (earlier.has("ca") or earlier.has("ca-only"))
    return is_renewal and later.has("force") and not later.has("only")


def _has_all_nodes(later: Ending, earlier: Ending) -> bool:
    """Without `--node`, a task takes all nodes."""
    nodes = set(earlier.values("node"))
    return not later.has("node") or (bool(nodes) and nodes <= set(later.values("node")))


def _overrules(later: Ending, earlier: Ending) -> bool:
    older = member_changes(earlier)
    changes = member_changes(later)
    return bool(older) and all(any(change.overrules(old) for change in changes) for old in older)


def member_changes(ending: Ending) -> list[PendingChange]:
    """Describe the command's member changes as their notes do, but without the members' ids."""
    if ending.task not in list(Task):
        return []
    successors = ending.values("with")
    return [
        PendingChange(successors[0] if successors else name, Task(ending.task), name)
        for name in ending.values("name")
    ]
