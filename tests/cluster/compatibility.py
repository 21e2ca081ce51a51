"""Shared steps for tests that deploy with a released version and continue with this checkout."""

import json
from pathlib import Path
from typing import Any

from etcdctl_remote.features.lab.model import Lab
from tests.released import Installed
from tests.waiting import until

from . import drive, folders, invariants
from .killing import KILLED

MAIN = drive.PROGRAM[1:]
"""The arguments with which any Python runs the program that it has installed."""
ETCD = "3.5.16"
"""A version of etcd that all our releases know. Debian has it, so it need not be built."""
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


def deploy_without_restart(lab: Lab) -> None:
    """Deploy with this checkout: only `etcdctl.sh` and the record change."""
    with drive.assert_untouched(lab, but=r"/var/lib(/etcd|$)|/usr/local/bin(/etcdctl\.sh)?$"):
        drive.must(lab, "deploy", "-y")
        drive.assert_converged(lab)


def last_change(lab: Lab, release: Installed) -> Any:
    """Return the last change as a released version reads it."""
    return drive.must(lab, "status", "-o", "json", program=program(release)).json()["last_change"]
