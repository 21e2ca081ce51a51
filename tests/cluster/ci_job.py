"""A CI job that applies each commit of an inventory from a new checkout, with only `plan` and `deploy`."""

import re
from dataclasses import dataclass, field, replace
from pathlib import Path

import yaml

from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes

from . import drive, folders

_REMARK = re.compile(r"^(?:warning|note|unfinished): .*", re.M)


@dataclass
class Repository:
    """The commits of an inventory. The job's secrets, an SSH key and an age key, are outside of every checkout."""

    lab: Lab
    place: Path
    inventory: dict
    """The inventory of the next commit. A test edits it in place."""
    commits: list = field(default_factory=list)

    @classmethod
    def create(cls, lab, place):
        """Begin with the lab's inventory, and share the certificate store."""
        key = {"recipients": [folders.new_identity(place)], "identity": str(place / "identity")}
        inventory = yaml.safe_load(lab.inventory.read_text("utf-8"))
        return cls(lab, place, inventory | {"pki": {"shared": {"at": str(place / "shared"), **key}}})

    def commit(self):
        self.commits.append(yaml.safe_dump(self.inventory, sort_keys=False))

    def checkout(self, number=None):
        """Return the lab as it is run from a new folder with only a commit's inventory. The first has the number 1."""
        folder = self.place / "checkouts" / str(len(list(self.place.glob("checkouts/*/inventory.yaml"))))
        folder.mkdir(parents=True)
        checkout = replace(self.lab, state=folder)
        checkout.inventory.write_text(self.commits[number - 1 if number else -1], "utf-8")
        checkout.inventory.chmod(0o444)
        return checkout

    def run_job(self):
        """Apply the last commit, and return the codes of its risks and dangers.

        Afterwards the next checkout finds nothing to do, and is warned of nothing.
        """
        checkout = self.checkout()
        before = _version_of(checkout.inventory)
        plan = drive.ends(checkout, exit_codes.CHANGES, "plan")
        deploy = drive.finish(drive.start(checkout, "deploy", "-y", "-o", "json"), timeout=900)
        print(f"=== commit {len(self.commits)}\n{deploy.err}")  # shown if the test fails
        assert deploy.code == 0, deploy
        assert _version_of(checkout.inventory) == before
        self.assert_applied()
        return plan.codes | deploy.codes

    def assert_applied(self):
        done = drive.ends(self.checkout(), 0, "plan")
        assert (done.json()["stages"], done.json()["notes"]) == ([], []), done
        assert _REMARK.findall(done.err) == [], done


def _version_of(file):
    """Return what any edit of a file changes. The tests run as root, whom a read-only mode does not stop."""
    return file.read_bytes(), file.stat().st_ino, file.stat().st_ctime_ns
