"""The manual keeps up with the program: every task, flag, key of the inventory, link and quoted message."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import schema
from etcdctl_remote.tasks import namespace
from tests.cluster import guide_pages
from tests.unit.manual import inventory_keys, rows
from tests.unit.printed_strings import strings
from tests.unit.syntax import package_sources

ROOT = Path(__file__).resolve().parents[2]
TASKS = tuple(sorted(namespace.task_names))
CONTEXTS = {context.name: context for context in namespace.to_contexts()}
# The task that each name or alias stands for.
OWN_NAMES = {name: own for own, aliases in namespace.task_names.items() for name in (own, *aliases)}


def documents() -> tuple[Path, ...]:
    """List the Markdown files that git tracks or does not ignore."""
    git_files = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.md"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    names = [name for name in git_files.stdout.split("\0") if name]
    paths = [ROOT / name for name in names] or [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]  # without git
    return tuple(sorted(path for path in paths if path.is_file()))


def anchors(path: Path) -> set[str]:
    """Return the anchors that GitHub makes of a file's headings."""
    prose = re.sub(r"^```.*?^```", "", path.read_text("utf-8"), flags=re.M | re.S)
    titles = re.findall(r"^#+ (.+)$", prose, re.M)
    return {re.sub(r"[^\w\- ]", "", title.lower()).strip().replace(" ", "-") for title in titles}


def links(path: Path) -> Iterator[str]:
    """Yield the targets of a file's relative links, except those in code."""
    prose = re.sub(r"^```.*?^```", "", path.read_text("utf-8"), flags=re.M | re.S)
    for target in re.findall(r"\[[^\]]*\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose)):
        if not re.match(r"[a-z]+:", target):
            yield target


def test_our_wrapper_is_called_by_its_path() -> None:
    """RHEL's sudo does not look into /usr/local/bin."""
    texts = [*documents(), *(ROOT / "etcdctl_remote").rglob("*.py"), *ROOT.glob("etcdctl_remote/**/*.sh")]
    assert [str(path) for path in texts if re.search(r"sudo etcd", path.read_text("utf-8"))] == []


def manual(name):
    return (ROOT / "docs" / name).read_text("utf-8")


def flags(task):
    """Return every accepted spelling of a task's flags, and the task's parser context."""
    context = CONTEXTS[task]
    return {*context.flags, *context.flags.aliases, *context.inverse_flags}, context


@pytest.mark.parametrize("task", TASKS)
def test_a_row_has_the_flags_of_its_task(task):
    # A row is | `task` | purpose | flags |, and a cell may contain an escaped bar.
    (cell,) = re.findall(rf"^\| `{re.escape(task)}` \|.*?[^\\]\|(.*)\|$", manual("tasks.md"), re.M)
    # The manual's shorthand.
    cell = cell.replace("plan flags", "`--confirm` `--allow` `-y` `-n` `--diff` `--no-canary`")

    named = set(re.findall(r"`(--?[a-z][\w-]*)", cell))
    accepted, context = flags(task)
    assert named <= accepted

    # `inverse_flags` maps `--no-x` to `--x`.
    documented = {context.flags[context.inverse_flags.get(flag, flag)].name for flag in named}
    # A row may leave out only these common flags.
    assert {argument.name for argument in context.flags.values()} - documented <= {
        "inventory",
        "output",
        "diff",
    }


def commands(text):
    """Yield the task and the rest of each command in code; a code span may omit the program's name."""
    blocks = "".join(re.findall(r"^ *```.*?^ *```", text, re.M | re.S))
    spans = re.findall(r"`([^`\n]+)`", text)
    # `etcdctl ...` in a span means etcd's own program.
    short = [f"etcdctl-remote {span}" for span in spans if span.split()[0] in OWN_NAMES.keys() - {"etcdctl"}]
    for line in (*blocks.splitlines(), *spans, *short):
        unquoted = re.sub(r"""(["']).*?\1""", "", line)
        # The program's name, unless it ends a path; the task; and the rest, up to a comment or a shell operator.
        yield from re.findall(r"(?<![\w/.-])etcdctl-remote ([a-z][\w.-]*)([^#|>&;]*)", unquoted)


@pytest.mark.parametrize("path", documents(), ids=lambda path: str(path.relative_to(ROOT)))
def test_commands_in_pages_have_real_tasks_and_flags(path):
    """Operators copy these commands, except those that the changelog lists as removed."""
    text = re.sub(r"(?s)\n### Removed\n.*?(?=\n#)", "", path.read_text("utf-8"))
    for task, rest in commands(text):
        accepted, _ = flags(OWN_NAMES[task])
        assert set(re.findall(r" (--?[a-z][\w-]*)", rest)) <= accepted | {"--help", "--debug"}, task + rest


@pytest.mark.parametrize("path", documents(), ids=lambda path: str(path.relative_to(ROOT)))
def test_commands_to_paste_have_no_comments(path):
    """At its prompt, zsh takes a comment for arguments. A block that begins with `#!` is a file."""
    blocks = re.findall(r"^ *```(\w*)\n(.*?)^ *```", path.read_text("utf-8"), re.M | re.S)
    typed = [text for kind, text in blocks if kind in ("", "sh") and not text.startswith("#!")]
    typed += [
        command.text for kind, text in blocks if kind == "console" for command in guide_pages.commands(text)
    ]
    assert [line for text in typed for line in text.splitlines() if re.search(r"(^|\s)#", line)] == []


def test_examples_for_people_do_not_use_confirm():
    """A line that mentions scripts may use `--confirm`."""
    pages = [path.read_text("utf-8") for path in documents() if path.name != "CHANGELOG.md"]
    for_people = (re.sub(r".*\bscripts?\b.*", "", page) for page in pages)
    assert [task + rest for page in for_people for task, rest in commands(page) if "--confirm" in rest] == []


def test_every_command_of_a_page_is_found():
    page = (
        "Run `start -n`, not `ls -l`.\n```\netcdctl-remote backup && etcdctl-remote backup.prune --yes\n```"
    )
    assert list(commands(page)) == [("backup", " "), ("backup.prune", " --yes"), ("start", " -n")]


@pytest.mark.parametrize("key", tuple(inventory_keys(schema.Inventory)))
def test_the_manual_lists_the_key(key: str) -> None:
    documented = rows(manual("inventory.md"))
    assert key in documented or any(row.startswith(f"{key}.") for row in documented)


def test_the_manual_lists_no_unknown_key() -> None:
    dotted = {row for row in rows(manual("inventory.md")) if re.fullmatch(r"[\w<>]+\.[\w<>.]+", row)}
    assert dotted <= set(inventory_keys(schema.Inventory))


def test_symptoms_quote_what_the_program_prints():
    """An operator searches the page for the words on the screen; … stands for what varies."""
    printed = "\n".join(text for source in package_sources().values() for _, text in strings(source))
    # Each section has a paragraph that begins with "**You see**", and quotes messages in backticks.
    symptoms = manual("troubleshooting.md").split("\n## ")[1:]
    descriptions = [
        " ".join(re.search(r"\*\*You see\*\*(.+?)\n\n", section, re.S)[1].split()) for section in symptoms
    ]
    quoted = [
        part.strip()
        for description in descriptions
        for code in re.findall("`(.+?)`", description)
        for part in code.split("…")
    ]
    assert len(quoted) > len(symptoms)
    assert [words for words in quoted if words not in printed] == []


def test_headings_that_messages_name_exist():
    sources = "".join(package_sources().values())
    # A message names a heading in quotes after the page: `{page(...)}, "Heading"` or `{..._PAGE}, "Heading"`.
    named = re.findall(r"""(?:troubleshooting\.md["']\)|_PAGE)}, "([^"]+)\"""", sources)
    assert len(named) >= 4
    assert set(named) <= set(re.findall(r"^## (.+)$", manual("troubleshooting.md"), re.M))
    pages = re.findall(r"""page\(["'](.+?)["']""", sources)  # the PATH of each `page("PATH")`
    assert [name for name in pages if not (ROOT / name).is_file()] == []


@pytest.mark.parametrize("path", documents(), ids=lambda path: str(path.relative_to(ROOT)))
def test_relative_links_resolve(path: Path) -> None:
    for target in links(path):
        name, _, anchor = target.partition("#")
        place = (path.parent / name).resolve() if name else path
        assert place.exists(), f"{path.name} links to {target}"
        if anchor:
            assert anchor in anchors(place), f"{path.name} links to {target}"


def test_paths_that_the_guides_name_exist():
    tracked = [
        str(path) for folder in ("etcdctl_remote", "tests", "scripts") for path in (ROOT / folder).rglob("*")
    ]
    text = (ROOT / "CONTRIBUTING.md").read_text("utf-8") + manual("architecture.md")
    named = set(re.findall(r"`([a-z_][a-z_/]*\.(?:py|sh))`", text)) - {"tasks.py", "etcdctl.sh"}
    assert len(named) > 20
    assert [name for name in named if not any(path.endswith(f"/{name}") for path in tracked)] == []
