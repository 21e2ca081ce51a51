"""Shared steps for tests that deploy with a released version and continue with this checkout."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from etcdctl_remote.features.lab.model import Lab
from tests.released import Installed, since
from tests.waiting import until

from . import drive, folders, invariants
from .killing import KILLED

MAIN = drive.PROGRAM[1:]
"""The arguments with which any Python runs the program that it has installed."""
ETCD = "3.5.16"
"""A version of etcd that all our releases know. Debian has it, so it need not be built."""
STOPPED = "stop etcd"
MOVED_ASIDE = "move * aside*"
STARTED = "start etcd"
SERVING = "record * that the data is in place"  # a step's title
MEMBER_REMOVED = "remove n3 *"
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


@dataclass(frozen=True)
class Former:
    """A released version that works on a lab. Each command is a line of words."""

    lab: Lab
    release: Installed

    @property
    def program(self) -> tuple[str, ...]:
        return program(self.release)

    def is_since(self, version: str) -> bool:
        return self.release.version in since(version)

    def run(self, command: str, exit_code: int = 0) -> drive.Done:
        done = drive.run(self.lab, *command.split(), program=self.program)
        assert done.code == exit_code, done
        return done

    def change(self, command: str) -> drive.Done:
        """Run a task, and accept its risks."""
        return self.run(f"{command} -y --confirm {self.lab.name}")

    def kill_after(self, step: str, command: str) -> None:
        kill_after(self.lab, self.release, step, *command.split(), "-y", "--confirm", self.lab.name)


def advice_codes(lab: Lab) -> list[str]:
    """Return the codes of what `status` advises, without rejected clients.

    Released versions do not mark their probes, so for half a minute `status` reports these like any other client's.
    """
    return [code for code in drive.document(lab, "status")["advice_codes"] if code != "client-rejected"]


def member_ids(lab: Lab) -> dict[str, str]:
    """Return the ID of each member, by its node."""
    return {row["node"]: row["id"] for row in drive.document(lab, "members")["members"]}


def await_learner(lab: Lab, name: str) -> None:
    """Wait until a learner has published its name. A killed run has not waited for that."""
    starred = f"{name}*"  # `member_list` marks learners with a star
    until(lambda: starred in invariants.member_list(lab.nodes[0]), f"the learner {name}", pause=0.2)


def deploy_without_restart(lab: Lab) -> None:
    """Deploy with this checkout: only `etcdctl.sh` and the record change."""
    with drive.assert_untouched(lab, but=r"/var/lib(/etcd|$)|/usr/local/bin(/etcdctl\.sh)?$"):
        drive.must(lab, "deploy", "-y")
        drive.assert_converged(lab)


def share_store(lab: Lab, folder: Path) -> None:
    """Have the inventory share the certificate store in a folder."""
    shared = {
        "at": str(folder / "shared"),
        "recipients": [folders.new_identity(folder)],
        "identity": str(folder / "identity"),
    }
    drive.edit(lab, pki=json.dumps({"shared": shared}))


def last_change(lab: Lab, release: Installed) -> Any:
    """Return the last change as a released version reads it."""
    return drive.must(lab, "status", "-o", "json", program=program(release)).json()["last_change"]
