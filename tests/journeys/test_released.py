"""An operator deployed with the released commit, and goes on with this one."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.lab.model import Lab
from tests import released
from tests.cluster import drive

pytestmark = pytest.mark.cluster

MAIN = drive.PROGRAM[1:]
KNOWN = "3.5.16"
"""An etcd that the released commit knows, and that Debian has: it need not be built."""
LOOKING = ("plan", "status", "health", "members", "versions", "alarms", "certs", "backup.list", "audit")
SLOWER = {"settings": "{heartbeat-interval: 200, election-timeout: 2000}"}
ENDS = (
    (5, SLOWER, ("plan",)),
    (0, SLOWER, ("deploy", "--dry-run")),
    (4, {"paths": "{data: /srv/etcd}"}, ("deploy", "-y")),
    (2, {}, ("destroy", "--confirm", "another")),
)
"""The exit code, after what change to the inventory, of which task."""
OFFERED = """
import json, etcdctl_remote
from etcdctl_remote.tasks import namespace
flags = [
    [name, flag, argument.kind.__name__]
    for context in namespace.to_contexts()
    for name in (context.name, *context.aliases)
    for argument in context.args.values()
    for flag in argument.names
]
print(json.dumps({"package": etcdctl_remote.__file__, "flags": flags}))
"""


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> tuple[str, ...]:
    """The Python of the released commit."""
    return released.install(tmp_path_factory.mktemp("released"))


def test_every_task_flag_and_key_is_still_offered(python: Sequence[str]) -> None:
    """By the same names, and of the same types."""
    before, now = (said(each, "-c", OFFERED) for each in (python, (sys.executable,)))
    assert not Path(before["package"]).is_relative_to(drive.ROOT)
    assert ["deploy", "y", "bool"] in before["flags"]
    assert [flag for flag in before["flags"] if flag not in now["flags"]] == []

    before, now = (keys(said(each, *MAIN, "init", "--schema")) for each in (python, (sys.executable,)))
    assert "nodes" in before
    assert before - now == set()


def test_its_cluster_needs_no_restart(lab_factory: drive.Factory, python: Sequence[str]) -> None:
    """Only `etcdctl.sh` changes and no member restarts; documents keep their fields, and its backup restores."""
    lab3, former = lab_factory(version=KNOWN), (*python, *MAIN)
    drive.must(lab3, "deploy", "-y", program=former)
    drive.put(lab3.nodes[0], "before", "kept")
    drive.must(lab3, "backup", program=former)
    documents = {task: drive.must(lab3, task, "-o", "json", program=former).json() for task in LOOKING}

    with drive.untouched(lab3, r"/var/lib/etcd|/usr/local/bin(/etcdctl\.sh)?$"):
        drive.deploy(lab3)
        drive.settle_nothing(lab3)
    for task, before in documents.items():
        assert set(fields(before)) - set(fields(drive.document(lab3, task))) == set(), task
    ends_alike(lab3, former)

    drive.put(lab3.nodes[0], "before", "overwritten")
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert {drive.get(node, "before") for node in lab3.nodes} == {"kept"}
    drive.settle_nothing(lab3)


def ends_alike(lab: Lab, former: Sequence[str]) -> None:
    """A pending change, a dry run, a refusal and a mistake have the same exit code and keep their fields."""
    inventory = lab.inventory.read_bytes()
    for code, change, words in ENDS:
        drive.edit(lab, **change)
        before, now = (drive.run(lab, *words, "-o", "json", program=each) for each in (former, drive.PROGRAM))
        assert (before.code, now.code) == (code, code), (before, now)
        assert set(fields(before.json())) - set(fields(now.json())) == set(), words
        lab.inventory.write_bytes(inventory)


def said(python: Sequence[str], *words: str) -> Any:
    """Run Python, and read the JSON that it prints."""
    return json.loads(
        subprocess.run([*python, *words], cwd=drive.ROOT, capture_output=True, check=True).stdout
    )


def keys(schema: Any) -> set[str]:
    """Name the keys that an inventory's JSON schema allows, each after its section."""
    sections = {"": schema, **{f"{name}.": each for name, each in schema["$defs"].items()}}
    return {name + key for name, each in sections.items() for key in each.get("properties", ())}


def fields(document: Any, above: str = "") -> Iterator[str]:
    """Yield the path of every field of a JSON document, and that path with the type of its value."""
    if isinstance(document, dict):
        for name, value in document.items():
            yield f"{above}.{name}"
            if value is not None:
                yield f"{above}.{name}: {'number' if type(value) in (int, float) else type(value).__name__}"
            yield from fields(value, f"{above}.{name}")
    elif isinstance(document, list):
        for value in document:
            yield from fields(value, f"{above}[]")
