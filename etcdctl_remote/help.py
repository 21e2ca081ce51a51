"""The help screens: all tasks by subject, and one task with its flags."""

from __future__ import annotations

import inspect
from collections.abc import Iterable

from invoke.program import Program
from invoke.util import helpline

from .installed import page
from .tasks import namespace

EVERY_DAY = (
    "status", "health", "logs", "plan", "deploy", "restart", "etcdctl", "backup", "certs", "rotate-certs",
)  # fmt: skip

GROUPS = {
    "Start": ("init", "adopt", "check", "plan", "deploy", "destroy"),
    "Look": ("status", "health", "logs", "members", "versions", "alarms.list", "may", "audit", "etcdctl"),
    "Change": ("restart", "start", "stop", "upgrade", "downgrade", "defrag", "compact"),
    "Certificates": (
        "certs.list", "rotate-certs", "certs.init", "certs.issue", "certs.export", "certs.revoke",
        "certs.backup", "certs.restore",
    ),
    "Members": ("add-node", "remove-node", "replace-node", "promote", "readdress", "move-leader"),
    "Backups": ("backup.save", "backup.list", "backup.verify", "backup.schedule", "backup.prune"),
    "Emergencies": ("restore", "recover", "alarms.resolve"),
    "Lab": ("lab.up", "lab.list", "lab.down"),
}  # fmt: skip
"""Every task once, in the order of the manual."""


def print_tasks(program: Program) -> None:
    """Print the tasks of every day, then all tasks by subject, then where to read more."""
    print(f"Usage: {program.binary} TASK [FLAGS]\n")
    for title, names in {"Every day": EVERY_DAY, **GROUPS}.items():
        print(f"{title}:", *_summaries(names), "", sep="\n")
    print(f"Flags of a task:     {program.binary} TASK --help")
    print(f"Something is wrong:  {page('docs/troubleshooting.md')}")
    print(f"The manual:          {page('README.md')}")


def print_task(program: Program, name: str) -> None:
    """Print what one task does, and its flags."""
    print(f"Usage: {program.binary} {name} [FLAGS]\n")
    print(f"{inspect.getdoc(namespace[name])}\n")
    print("Flags:")
    context = program.parser.contexts[name]
    # Invoke shows a repeatable flag without its value, as if it were a switch.
    repeatable = {flag for flag, argument in context.flags.items() if argument.kind is list}
    program.print_columns(
        [(f"{flag}=STRING" if flag in repeatable else flag, text) for flag, text in context.help_tuples()]
    )


def _summaries(names: Iterable[str]) -> list[str]:
    width = max(map(len, namespace.task_names))
    return [f"  {name:<{width}}  {helpline(namespace[name])}" for name in names]
