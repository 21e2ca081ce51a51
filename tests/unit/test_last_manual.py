"""What the last release's manual shows still exists, unless the changelog lists it under "Removed"."""

import re

import pytest

from etcdctl_remote.desired.inventory import schema
from etcdctl_remote.tasks import namespace
from tests import released
from tests.unit.manual import inventory_keys, rows
from tests.unit.printed_strings import strings
from tests.unit.syntax import package_sources


@pytest.fixture(scope="module")
def last_manual(tmp_path_factory):
    *_, version = released.COMMITS
    docs = released.unpack_sources(version, tmp_path_factory.mktemp("released")) / "docs"
    return {page.stem: page.read_text("utf-8") for page in docs.glob("*.md")}


def removed():
    """Return the code spans under "Removed" in the changelog's newest version."""
    newest = (released.ROOT / "CHANGELOG.md").read_text("utf-8").split("\n## ")[1]
    section = newest.partition("\n### Removed\n")[2].partition("\n#")[0]
    return set(re.findall("`(.+?)`", section))


def test_its_tasks_and_flags_remain(last_manual):
    # A row is | `task` | purpose | flags |, and a cell may contain an escaped bar.
    task_rows = re.findall(r"^\| `([a-z][\w.-]*)` \|.*?[^\\\n]\|(.*)\|$", last_manual["tasks"], re.M)
    shown = {
        f"{task} {flag}".strip()
        for task, cell in task_rows
        for flag in ("", *re.findall(r"`(--?[a-z][\w-]*)", cell))
    }
    offered = {
        f"{context.name} {flag}".strip()
        for context in namespace.to_contexts()
        for flag in ("", *context.flags, *context.flags.aliases, *context.inverse_flags)
    }
    assert {"deploy", "restart --node"} <= shown
    assert shown - offered - removed() == set()


def test_its_keys_of_the_inventory_remain(last_manual):
    shown = {row for row in rows(last_manual["inventory"]) if re.fullmatch(r"[\w<>]+(\.[\w<>]+)+", row)}
    assert "ssh.user" in shown
    assert shown - set(inventory_keys(schema.Inventory)) - removed() == set()


def test_its_fields_and_codes_of_json_and_its_variables_remain(last_manual):
    """This looks only for the words in the source. The tests of each view pin where they stand."""
    section = last_manual["tasks"].partition("\n## Codes in JSON\n")[2].partition("\n#")[0]
    shown = set(re.findall(r"`([a-z_-]+)`", section)) | set(re.findall(r"`\$(\w+)`", last_manual["tasks"]))
    literals = {text for source in package_sources().values() for _, text in strings(source)}
    assert {"risk_codes", "outage", "NO_COLOR"} <= shown
    assert shown - literals - removed() == set()
