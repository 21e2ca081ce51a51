"""The help: all tasks on one screen, one task with its flags, or a page of the manual."""

from __future__ import annotations

import inspect
import re
import shutil
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

from invoke.context import Context
from invoke.parser.argument import Argument

from ..errors import UsageError
from ..local.installed import manual
from .runner.flags import command, helps

GROUPS = {
    "Start": ("init", "adopt", "check", "plan", "deploy", "destroy"),
    "Look": (
        "status", "overview", "health", "diagnose", "compare", "usage", "logs", "members", "versions",
        "alarms.list", "may", "audit", "etcdctl", "monitoring",
    ),
    "Change": ("restart", "reboot", "start", "stop", "upgrade", "downgrade", "defrag", "compact"),
    "Certificates": (
        "certs.list", "rotate-certs", "certs.init", "certs.issue", "certs.export", "certs.revoke",
        "certs.backup", "certs.restore",
    ),
    "Members": ("add-node", "remove-node", "replace-node", "promote", "readdress", "move-leader"),
    "Backups": ("backup.save", "backup.list", "backup.verify", "backup.schedule", "backup.prune"),
    "Emergencies": ("restore", "recover", "alarms.resolve"),
    "Lab": ("lab.up", "lab.list", "lab.down"),
    "Help": ("help", "completion"),
}  # fmt: skip
"""Every task once, in the order of the manual."""


VALUES = {
    "FILE": "inventory file metrics csr crl identity key known_hosts",
    "NAME": "node name cluster confirm user with topic",
    "TIME": "within fail_within older_than since",
    "CERT,KEY": "import import_peer",
    "SOURCE": "passphrase root_password",
    "FORMAT": "output",
    "PATH": "out",
    "ARGS": "command",
    "BACKUP": "from",
}
"""What a flag's value is called in the help, unless that is the flag's own name."""


def print_tasks(program: str) -> None:
    """Print all tasks by subject, on 24 lines of 80 columns."""
    print(f"Usage: {program} TASK [FLAGS]\n")
    for title, names in GROUPS.items():
        print(_filled(f"{title:<14}", " ".join(names), 80))
    print(f"\n{program} --list      says what each task does")
    print(f"{program} help TASK   shows its flags")
    print(f"{program} help TOPIC  shows the manual; start with `help troubleshooting`")
    print(_filled("Topics: ", " ".join(topics()), 80))


def print_task(program: str, name: str) -> None:
    """Print what one task does, and its flags."""
    from . import namespace

    task, width = namespace[name], min(100, shutil.get_terminal_size().columns)
    flags = {_spelled(each): each.help or "" for each in task.get_arguments()}
    column = max(map(len, flags)) + 2
    print(f"Usage: {program} {name} [FLAGS]\n\n{inspect.getdoc(task)}\n\nFlags:")
    for flag, text in sorted(flags.items(), key=lambda pair: pair[0].rpartition("--")[2]):
        print(_filled(f"  {flag:<{column}}", text, width))


def _spelled(flag: Argument) -> str:
    long, *short = (name.strip("_").replace("_", "-") for name in flag.names)
    if flag.kind is bool:
        value, long = "", f"no-{long}" if flag.default is True else long
    else:
        known: Iterator[str] = (
            word for word, names in VALUES.items() if long.replace("-", "_") in names.split()
        )
        named = re.search(r"\b(version|node)\b", flag.help or "") if long == "to" else None
        known = iter(()) if flag.kind is list and long == "key" else known  # one of etcd's, not a file
        value = " N" if flag.kind is int else f" {next(known, named[1] if named else long).upper()}"
    return "".join((*(f"-{each}, " for each in short), f"--{long}", value))


def _filled(head: str, text: str, width: int) -> str:
    indent = " " * len(head)
    return textwrap.fill(
        text,
        width,
        initial_indent=head,
        subsequent_indent=indent,
        break_on_hyphens=False,
        break_long_words=False,
    )


def topics() -> dict[str, Path]:
    """Return the pages of the manual by name."""
    return {path.stem: path for path in sorted((manual() / "docs").glob("*.md"))}


@command
@helps(topic="a task, or a page of the manual; write it after `help`")
def help_(context: Context, topic: list[str] = []) -> None:  # noqa: B006 (`help backup list` has two words)
    """Show a task's flags, or a page of the manual.

    Example: `etcdctl-remote help troubleshooting`
    """
    from ..desired.inventory.suggest import nearest
    from . import namespace

    name = ".".join(topic)
    program = "etcdctl-remote" if Path(sys.argv[0]).stem not in ("invoke", "inv", "__main__") else "invoke"
    if not name:
        print_tasks(program)
    elif name in topics():
        from ..console.manual import show

        show(topics()[name].read_text("utf-8"))
    elif name in namespace:
        print_task(program, name)
    else:
        meant = nearest(name, [*topics(), *namespace.task_names])
        raise UsageError(
            f"there is no task or topic {name}", f"did you mean `help {meant}`?" if meant else "see `help`"
        )
