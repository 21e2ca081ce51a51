"""The help: all tasks by subject, one task with its flags, or a page of the manual."""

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
from . import all_tasks
from .runner.flags import command, helps

GROUPS = {
    "Start": ("init", "attach", "adopt", "check", "plan", "deploy", "destroy"),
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
    "Emergencies": ("restore", "recover", "salvage", "alarms.resolve"),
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
    "DIR": "wal etcd",
    "URL": "endpoint",
    "ARGS": "command",
    "BACKUP": "from",
}
"""What a flag's value is called in the help, unless that is the flag's own name."""

FIRST_STEPS = """
To create your first cluster:
  `{program} init --cluster demo --node n1=10.0.0.11`
  `{program} check`
  `{program} deploy`

To learn more:
  `{program} help first-cluster`    walks through these commands
  `{program} help troubleshooting`  helps when something is wrong
  `{program} help TASK`             shows the flags of a task
  `{program} help topics`           lists the pages of the manual"""


def print_tasks(program: str) -> None:
    """Print what each task does. The first steps come last, where they stay on the screen."""

    print(f"Usage: {program} TASK [FLAGS]")
    for title, names in GROUPS.items():
        print(f"\n{title}:")
        for name in names:
            print(_filled(f"  {name:<17}", str(inspect.getdoc(all_tasks()[name])).splitlines()[0], 80))
    print(FIRST_STEPS.format(program=program))


def print_task(program: str, name: str) -> None:
    """Print what one task does, and its flags."""

    task = all_tasks()[name]
    width = min(100, shutil.get_terminal_size().columns)
    flags = {_spelled(each): each.help or "" for each in task.get_arguments()}
    column = max(map(len, flags)) + 2
    print(f"Usage: {program} {name} [FLAGS]\n\n{inspect.getdoc(task)}\n\nFlags:")
    for flag, text in sorted(flags.items(), key=lambda pair: pair[0].rpartition("--")[2]):
        print(_filled(f"  {flag:<{column}}", text, width))


def _spelled(flag: Argument) -> str:
    long, *short = (name.strip("_").replace("_", "-") for name in flag.names)
    if flag.kind is bool:
        value = ""
        long = f"no-{long}" if flag.default is True else long
    elif pair := re.search(r"\bas (NAME=)(?:\[USER@\])?([A-Z]+)", flag.help or ""):
        value = f" {pair[1]}{pair[2]}"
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


def sections(page: str) -> Iterator[tuple[str, str]]:
    """Yield each heading as a link names it, with its text up to the next heading of its rank."""
    headings = [found for found in re.finditer(r"(?s:```.*?```)|^(#+) (.+)", page, re.M) if found[1]]
    for number, found in enumerate(headings, 1):
        end = next((later.start() for later in headings[number:] if len(later[1]) <= len(found[1])), None)
        yield _anchor(found[2]), page[found.start() : end]


def _anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-").lstrip("-")


def look_up(words: list[str]) -> tuple[str, str] | None:
    """Return a page's name and its text, or else the section with the shortest heading that has the words.

    If the first word names a page, only that page is searched. The glossary is the last resort.
    """
    pages = {name: path.read_text("utf-8") for name, path in topics().items()}
    if (wanted := _anchor(" ".join(words))) in pages:
        return wanted, pages[wanted]
    if words[0] in pages:
        pages = {words[0]: pages[words[0]]}
        wanted = _anchor(" ".join(words[1:]))
    found = [
        (name, anchor, text)
        for name, page in pages.items()
        for anchor, text in sections(page)
        if wanted and f"-{wanted}-" in f"-{anchor}-"
    ]
    if not found:
        return (
            ("glossary", pages["glossary"])
            if f"\n| {' '.join(words)} |" in pages.get("glossary", "")
            else None
        )
    # The architecture is for contributors, so it comes last.
    (name, _, text), *others = sorted(found, key=lambda each: (each[0] == "architecture", len(each[1])))
    places = (f"{page} {anchor}" for page, anchor, _ in others)
    more = "".join(f"- `help {place}`\n" for place in places)
    return name, f"{text.rstrip()}\n\nSee also:\n\n- `help {name}`, the whole page\n{more}"


def print_topics() -> None:
    """Print the name and the title of each page."""
    for name, path in topics().items():
        print(_filled(f"{name:<16} ", path.read_text("utf-8").partition("\n")[0].lstrip("# "), 80))
    print("\nName a page, as in `help backups`, or a word of a heading, as in `help auth`.")


@command
@helps(topic="a task, a page or heading of the manual, or `topics`; write it after `help`")
def help_(context: Context, topic: list[str] = []) -> None:  # noqa: B006 (`help backup list` has two words)
    """Show a task's flags, or a page of the manual.

    Example: `etcdctl-remote help troubleshooting`
    """
    from ..desired.inventory.suggest import nearest

    name = ".".join(topic)
    program = "etcdctl-remote" if Path(sys.argv[0]).stem not in ("invoke", "inv", "__main__") else "invoke"
    if not name:
        print_tasks(program)
    elif name == "topics":
        print_topics()
    elif name in all_tasks() and name not in topics():
        print_task(program, name)
    elif found := look_up(topic):
        from ..console.views.manual import show

        page, text = found
        show(text, page)
    else:
        meant = nearest(name, [*topics(), *all_tasks().task_names])
        raise UsageError(
            f"there is no task or topic {' '.join(topic)}",
            f"did you mean `help {meant}`?" if meant else "see `help` and `help topics`",
        )
