"""Shared steps for tests that deploy with a released version and continue with this checkout."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from etcdctl_remote.lab.model import Lab
from tests import exit_codes
from tests.released import Installed
from tests.waiting import until

from . import drive, folders, invariants
from .killing import KILLED

MAIN = drive.PROGRAM[1:]
"""The arguments with which any Python runs the program that it has installed."""
ETCD = "3.5.16"
"""A version of etcd that all our releases know. Debian has it, so it need not be built."""
READ_ONLY_TASKS = (
    "plan",
    "status",
    "health",
    "members",
    "versions",
    "alarms",
    "certs",
    "backup.list",
    "audit",
)
SLOWER = {"settings": "{heartbeat-interval: 200, election-timeout: 2000}"}
EXIT_CASES = (
    (exit_codes.CHANGES, SLOWER, ("plan",)),
    (0, SLOWER, ("deploy", "--dry-run")),
    (exit_codes.REFUSED, {"paths": "{data: /srv/etcd}"}, ("deploy", "-y")),
    (exit_codes.USAGE, {}, ("destroy", "--confirm", "another")),
)
"""Each case has the expected exit code, a change of the inventory, and the task."""
STOPPED = "stop etcd"
MOVED_ASIDE = "move * aside*"
SWITCHED = "write /etc/etcd/identity"
STARTED = "start etcd"
"""Titles of steps in the released versions, to kill them at."""


def program(release: Installed) -> tuple[str, ...]:
    """Return the command line of a released version."""
    return *release.python, *MAIN


def kill_after(lab: Lab, release: Installed, step: str, *words: str) -> None:
    """Kill a released version once all hosts of a stage have done a step.

    This uses the release's own `kill_at_step.py`, which matches its code.
    """
    script = release.source / "tests/cluster/kill_at_step.py"
    done = drive.run(lab, "all", step, "held", *words, program=(*release.python, str(script)))
    assert done.code == KILLED, done


def advice_codes(lab: Lab) -> list[str]:
    """Return the codes of what `status` advises, without rejected clients.

    Released versions do not mark their probes, so for half a minute `status` reports these like any other client's.
    """
    return [code for code in drive.document(lab, "status")["advice_codes"] if code != "client-rejected"]


def listed_backups(lab: Lab) -> dict[str, Any]:
    """Return what `backup.list` says about each backup of the only location, by name."""
    (location,) = drive.document(lab, "backup.list")["stores"]
    return {backup["name"]: backup for backup in location["backups"]}


def member_ids(lab: Lab) -> dict[str, str]:
    """Return the ID of each member, by its node."""
    return {row["node"]: row["id"] for row in drive.document(lab, "members")["members"]}


def await_learner(lab: Lab, name: str) -> None:
    """Wait until a learner has published its name. A killed run has not waited for that."""
    starred = f"{name}*"  # `member_list` marks learners with a star
    until(lambda: starred in invariants.member_list(lab.nodes[0]), f"the learner {name}", pause=0.2)


def assert_finished(lab: Lab, precious: str) -> None:
    """Assert that exactly the lab's nodes vote, that each has this value, and that nothing is left to do."""
    assert set(invariants.member_list(lab.nodes[0])) == {node.name for node in lab.nodes}
    assert {drive.get(node, "precious") for node in lab.nodes} == {precious}
    status = drive.document(lab, "status")
    assert (status["state"], status["advice_codes"]) == ("healthy", []), status["advice"]
    drive.assert_converged(lab)


def share_store(lab: Lab, folder: Path) -> None:
    """Have the inventory share the certificate store in a folder."""
    shared = {
        "at": str(folder / "shared"),
        "recipients": [folders.new_identity(folder)],
        "identity": str(folder / "identity"),
    }
    drive.edit(lab, pki=json.dumps({"shared": shared}))


def deploy_without_restart(lab: Lab, release: Installed, folder: Path) -> None:
    """Deploy with this checkout, through a copy of the released `tasks.py`: only `etcdctl.sh` and the record change."""
    shutil.copy(release.source / "tasks.py", folder)
    with drive.assert_untouched(lab, but=r"/var/lib(/etcd|$)|/usr/local/bin(/etcdctl\.sh)?$"):
        drive.must(lab, "deploy", "-y", program=(*drive.INVOKE, "--search-root", str(folder)))
        drive.assert_converged(lab)


def documents(lab: Lab, release: Installed, tasks: Sequence[str] = READ_ONLY_TASKS) -> dict[str, Any]:
    """Return the JSON that a released version prints, by task."""
    return {task: drive.must(lab, task, "-o", "json", program=program(release)).json() for task in tasks}


def assert_fields_remain(lab: Lab, before: dict[str, Any]) -> None:
    """Each task still prints every field of its former document, with a value of the same type."""
    for task, document in before.items():
        assert set(_fields(document)) - set(_fields(drive.document(lab, task))) == set(), task


def assert_same_exits(lab: Lab, release: Installed) -> None:
    """A pending change, a dry run, a refusal and a mistake have the same exit code and keep their fields."""
    inventory = lab.inventory.read_bytes()
    for code, change, words in EXIT_CASES:
        drive.edit(lab, **change)
        before, after = (
            drive.run(lab, *words, "-o", "json", program=command)
            for command in (program(release), drive.PROGRAM)
        )
        assert (before.code, after.code) == (code, code), (before, after)
        assert set(_fields(before.json())) - set(_fields(after.json())) == set(), words
        if release.version != "0.1.0":  # 0.2.0 reworded them
            assert after.json().get("risks") == before.json().get("risks"), words
        lab.inventory.write_bytes(inventory)


def _fields(document: Any, above: str = "") -> Iterator[str]:
    """Yield the path of every field of a JSON document, and that path with the type of its value."""
    if isinstance(document, dict):
        for name, value in document.items():
            yield f"{above}.{name}"
            if value is not None:
                yield f"{above}.{name}: {'number' if type(value) in (int, float) else type(value).__name__}"
            yield from _fields(value, f"{above}.{name}")
    elif isinstance(document, list):
        for value in document:
            yield from _fields(value, f"{above}[]")
