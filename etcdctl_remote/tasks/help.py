"""The help: all tasks by subject, one task with its flags, or a page of the manual."""

import inspect
import re
import shutil
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from invoke.context import Context
from invoke.parser.argument import Argument

from ..errors import UsageError
from ..local.installed import manual
from .collection import all_tasks
from .runner.flags import command, helps
from .runner.printed_commands import program_name

VALUE_NAMES = {
    "FILE": "inventory file metrics csr crl identity key known_hosts backup",
    "NAME": "node name cluster confirm user with topic",
    "TIME": "within fail_within older_than since",
    "CERT,KEY": "import import_peer",
    "SOURCE": "passphrase root_password",
    "FORMAT": "output",
    "PATH": "out",
    "DIR": "wal etcd",
    "URL": "endpoint",
    "ARGS": "command",
    "CODE": "allow",
    "BACKUP": "from",
}
"""What a flag's value is called in the help, with the flags that use each name. Other flags use their own name."""

VALUE_NAMES_BY_TASK = {("salvage", "from"): "PATH", ("restore", "key"): "KEY", ("check", "from"): "HOST"}
"""The exceptions to `VALUE_NAMES`, by task and flag."""

EVERY_KEY = "every-key"
"""The one topic that is no page, but an inventory. It is printed as it is, to copy from."""

FIRST_STEPS = """
To create your first cluster:
  `{program} init`    writes inventory.yaml; put your hosts into it
  `{program} deploy`
  `{program} health`

To learn more:
  `{program} help first-cluster`    walks through these commands
  `{program} help troubleshooting`  helps when something is wrong
  `{program} help TASK`             shows the flags of a task
  `{program} help topics`           lists the pages of the manual
  `{program} TASK --debug`          shows each login, script and request"""


def groups() -> dict[str, list[str]]:
    """Return the tasks by subject, as the manual's tables of tasks list them."""
    text = topics()["tasks"].read_text("utf-8")
    return {
        section.partition("\n")[0]: re.findall(r"^\| `(.+?)` \|", section, re.M)
        for section in text.split("\n## ")
        if "\n| task |" in section
    }


def print_tasks(program: str) -> None:
    """Print what each task does. The first steps come last, where they stay on the screen."""
    print(f"Usage: {program} TASK [FLAGS]")
    for title, names in groups().items():
        print(f"\n{title}:")
        for name in names:
            summary = str(inspect.getdoc(all_tasks()[name])).splitlines()[0]
            print(_wrap(f"  {name:<17}", summary, width=80))
    print(FIRST_STEPS.format(program=program))


def print_task(program: str, name: str) -> None:
    """Print what one task does, and its flags."""
    task = all_tasks()[name]
    width = min(100, shutil.get_terminal_size().columns)
    flags = {_format_flag(name, flag): flag.help or "" for flag in task.get_arguments()}
    column = max(map(len, flags)) + 2
    print(f"Usage: {program} {name} [FLAGS]\n\n{inspect.getdoc(task)}\n\nFlags:")
    for flag in sorted(flags, key=lambda flag: flag.split("--")[-1]):  # by the long name
        print(_wrap(f"  {flag:<{column}}", flags[flag], width))


def _format_flag(task: str, flag: Argument) -> str:
    """Write a flag as the help lists it: `-i, --inventory FILE`."""
    long, *others = (name.strip("_").replace("_", "-") for name in flag.names)
    prefix = "".join(f"-{name}, " if len(name) == 1 else f"--{name}, " for name in others)
    if flag.kind is not bool:
        return f"{prefix}--{long} {_value_name(task, flag, long)}"
    return f"{prefix}--no-{long}" if flag.default is True else f"{prefix}--{long}"


def _value_name(task: str, flag: Argument, long: str) -> str:
    text = flag.help or ""
    # The help text may name the form: "as NAME=[USER@]HOST[:PORT]" gives NAME=HOST.
    if pair := re.search(r"\bas NAME=(?:\[USER@\])?(?P<value>[A-Z]+)", text):
        return f"NAME={pair['value']}"
    if flag.kind is int:
        return "N"
    if (task, long) in VALUE_NAMES_BY_TASK:
        return VALUE_NAMES_BY_TASK[task, long]
    if long == "to" and (noun := re.search(r"\b(version|node)\b", text)):  # --to VERSION, or --to NODE
        return noun.group().upper()
    for value_name, flags in VALUE_NAMES.items():
        if long.replace("-", "_") in flags.split():
            return value_name
    return long.upper()


def _wrap(head: str, text: str, width: int) -> str:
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
    """Yield the anchor of each heading, and its text up to the next heading of the same or a higher rank."""
    code_or_headings = re.finditer(r"(?s:```.*?```)|^(?P<rank>#+) (?P<title>.+)", page, re.M)
    headings = [match for match in code_or_headings if match["rank"]]  # a `#` in a code block is no heading
    for number, heading in enumerate(headings):
        following = headings[number + 1 :]
        ends = (later.start() for later in following if len(later["rank"]) <= len(heading["rank"]))
        yield _anchor(heading["title"]), page[heading.start() : next(ends, None)]


def _anchor(heading: str) -> str:  # "Lost quorum?" gives "lost-quorum"
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-").lstrip("-")


class _Section(NamedTuple):
    page: str
    anchor: str
    text: str


def look_up(words: list[str]) -> tuple[str, str] | None:
    """Return a page's name and the text to show: the page that the words name, or the section that fits best.

    That is the one with the shortest heading that has the words. `help PAGE WORDS` looks only in PAGE. The glossary
    is the last resort.
    """
    pages = {name: path.read_text("utf-8") for name, path in topics().items()}
    if (query := _anchor(" ".join(words))) in pages:
        return query, pages[query]
    if words[0] in pages:
        query = _anchor(" ".join(words[1:]))
        pages = {words[0]: pages[words[0]]}
    matches = [
        _Section(name, anchor, text)
        for name, page in pages.items()
        for anchor, text in sections(page)
        if query and f"-{query}-" in f"-{anchor}-"  # only whole words match
    ]
    if not matches:
        glossary = pages.get("glossary", "")
        is_defined = f"\n| {' '.join(words)} |" in glossary  # a row of the glossary's table
        return ("glossary", glossary) if is_defined else None
    # The architecture is for contributors, so it comes last.
    best, *others = sorted(matches, key=lambda section: (section.page == "architecture", len(section.anchor)))
    places = (f"{section.page} {section.anchor}" for section in others)
    links = "".join(f"- `help {place}`\n" for place in places)
    return best.page, f"{best.text.rstrip()}\n\nSee also:\n\n- `help {best.page}`, the whole page\n{links}"


def print_topics() -> None:
    for name, path in topics().items():
        title = path.read_text("utf-8").partition("\n")[0].lstrip("# ")
        print(_wrap(f"{name:<16} ", title, width=80))
    print(f"{EVERY_KEY:<16} An inventory with every key")
    print("\nName a page, as in `help backups`, or a word of a heading, as in `help auth`.")


@command
@helps(topic="a task, a page or heading of the manual, or `topics`; write it after `help`")
def help_(context: Context, topic: list[str] = []) -> None:  # noqa: B006 (`help backup list` has two words)
    """Show a task's flags, or a page of the manual.

    Example: `etcdctl-remote help troubleshooting`
    """
    from ..desired.inventory.suggest import nearest

    name = ".".join(topic)
    program = program_name()
    if not name:
        print_tasks(program)
    elif name == "topics":
        print_topics()
    elif name == EVERY_KEY:
        print((manual() / "docs" / f"{EVERY_KEY}.yaml").read_text("utf-8"), end="")
    elif name in all_tasks() and name not in topics():
        print_task(program, name)
    elif section := look_up(topic):
        from ..console.manual import show

        page, text = section
        show(text, page)
    else:
        meant = nearest(name, [*topics(), EVERY_KEY, *all_tasks().task_names])
        raise UsageError(
            f"there is no task or topic {' '.join(topic)}",
            f"did you mean `help {meant}`?" if meant else "see `help` and `help topics`",
        )
