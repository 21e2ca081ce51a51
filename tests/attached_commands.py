"""Find the commands in a text that an attached cluster refuses."""

import re

from etcdctl_remote.desired.inventory.abilities import ON_ATTACHED
from etcdctl_remote.tasks import namespace

UNCHECKED = {"help", "attach", "adopt", "audit", "backup.list"}
"""These tasks do not consult `ON_ATTACHED`, and run on any inventory."""
REFUSED = {
    name
    for task, aliases in namespace.task_names.items()
    if (ON_ATTACHED | UNCHECKED).isdisjoint((task, *aliases))
    for name in (task, *aliases)
}
_OWNERS_ETCDCTL = re.compile(r"etcdctl (?!(.* )?-c )")
"""Matches a call of etcd's own etcdctl. Our task of that name has the flag `-c`."""


def refused_commands(text):
    commands = [" ".join(span.split()) for span in re.findall("`([^`]+)`", text)]
    return [command for command in commands if _is_refused(command.removeprefix("etcdctl-remote "))]


def _is_refused(command):
    task, _, flags = command.partition(" ")
    if task == "replace-node":
        return "--with" in flags
    return task in REFUSED and not _OWNERS_ETCDCTL.match(command)
