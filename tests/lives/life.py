"""One cluster, its two operators' folders, and the model of what it must hold."""

from __future__ import annotations

import shlex
import shutil
from dataclasses import dataclass, field
from pathlib import Path

import yaml

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab
from etcdctl_remote.tasks import namespace
from tests.cluster import adopting, drive, follow_advice

PREFIX = "/data/"
REFUSED = 4
HARMLESS = {"even-voters", "no-tls", "store-outdated", "inventory-outdated"}
"""Advice that `status` rightly gives about a sound cluster."""


@dataclass
class Model:
    """What the cluster must hold. The inventory is the rest of the model: members, clients and auth."""

    facts: frozenset = frozenset()
    """See `steps.step`."""
    keys: dict = field(default_factory=dict)
    before_restore: dict = field(default_factory=dict)
    backups: dict = field(default_factory=dict)
    """The keys in each backup, by its name."""
    revoked: list = field(default_factory=list)
    """Folders with credentials that must never work again."""
    owners_files: set = field(default_factory=set)
    """The programs and settings on the hosts of an attached cluster."""


@dataclass
class Life:
    """Runs tasks as an operator does, from the folder `here`."""

    here: Lab
    place: Path
    """For all that outlives a laptop: backups, the shared store, the age key, the transcript."""
    etcdctl: Path
    program: tuple = drive.PROGRAM
    folders: dict = field(default_factory=dict)
    model: Model = field(default_factory=Model)
    recipient: str = ""
    steps_left: int = 0

    @property
    def inventory(self):
        return yaml.safe_load(self.here.inventory.read_text("utf-8"))

    @property
    def members(self):
        return [self.here.node(name) for name in sorted(self.inventory["nodes"])]

    @property
    def attached(self):
        return "attached" in self.model.facts

    @property
    def confirm(self):
        return f"--confirm {self.here.name}"

    def member(self, number):
        return self.members[number % len(self.members)]

    def edit(self, **sections):
        """Change the inventory. A mapping is merged into its section, and None removes a key there."""
        for name, new in sections.items():
            if isinstance(new, dict):
                merged = self.inventory.get(name, {}) | new
                sections[name] = {key: value for key, value in merged.items() if new.get(key, "") is not None}
        adopting.edit(self.here, **sections)

    def move_to(self, name):
        """Continue in a folder. The inventory comes along, as through git; the certificate store does not."""
        if self.folders[name] != self.here:
            shutil.copy(self.here.inventory, self.folders[name].inventory)
            self.here = self.folders[name]

    def log(self, text):
        with (self.place / "transcript").open("a", encoding="utf-8") as transcript:
            print(text, file=transcript)

    def write_keys(self, number):
        """Create one key, change one and delete one."""
        written, deleted = (f"{PREFIX}{number}", f"{PREFIX}last"), f"{PREFIX}{number - 5}"
        lines = "".join(f"put {key} {number}\n" for key in written) + f"del {deleted}\n"
        execute(self.member(number), 'printf %s "$1" | etcdctl.sh txn', f"\n{lines}\n\n")
        self.model.keys |= dict.fromkeys(written, str(number))
        self.model.keys.pop(deleted, None)

    def attempt(self, line, program=None):
        """Run a task to any end. Say yes, type the cluster's name if asked, and catch up if the store is outdated."""
        words = shlex.split(line)
        flags = {flag.name for flag in namespace[words[0]].get_arguments()}
        asks = "yes" in flags and words[0] != "backup"  # it never asks, and 0.1.0 refuses the flag
        done = drive.run(self.here, *words, *(["-y"] if asks else []), program=program or self.program)
        self.log(f"$ {line}\n{done}")
        if done.code == 2 and f"to confirm, give {self.confirm}" in done.err:
            return self.attempt(f"{line} {self.confirm}", program)
        if done.code == REFUSED and "`certs.restore --from FILE" in done.err + done.out and self._catch_up():
            return self.attempt(line, program)
        self._update_model(words, done)
        return done

    def run(self, line, advice=follow_advice.LIMIT):
        """Run a task that must succeed: at once, or after the commands that its refusals print."""
        done = self.attempt(line)
        if done.code == REFUSED and advice and (command := self.advised(follow_advice.error_lines(done))):
            self.run(command, advice - 1)
            return self.run(line, advice - 1)
        assert done.code == 0, f"{line}: {done}"
        return done

    def advised(self, message):
        """Return the first task that a message tells to run, unless it only looks."""
        command = follow_advice.next_command(message, self.here)
        return command.text if command and not command.looks else ""

    def complaints(self):
        status = self.run("status -o json").json()
        advice = zip(status["advice_codes"], status["advice"], strict=True)
        found = [text for code, text in advice if code not in HARMLESS]
        assert found or status["state"] == "healthy", status
        return found

    def repair(self):
        """After a mishap, do what `status` says."""
        complaints = self.complaints()
        assert self.advised(complaints), f"`status` names no repair: {complaints}"
        self.run(self.advised(complaints))

    def _catch_up(self):
        """Bring the other folder's store here, as the refusal says. False if that has been done already."""
        (other,) = (folder for folder in self.folders.values() if folder != self.here)
        file = self.place / f"store-{hash(str(drive.folder(other.state / 'certs')))}.age"
        if file.exists():
            return False
        drive.must(other, "certs.backup", "--out", str(file), "--recipient", self.recipient)
        self.run(f"certs.restore --from {file} --identity {self.place}/identity")
        return True

    def _update_model(self, words, done):
        """Keys change only between tasks, so a new backup has the present ones. A restore names its backup."""
        model = self.model
        for manifest in (self.place / "backups").glob("*.json"):
            model.backups.setdefault(manifest.name.partition(".db")[0], dict(model.keys))
        if words[0] != "restore" or "--dry-run" in words or done.code:
            return
        if "--undo" in words:
            model.keys = model.before_restore
            return
        said = done.out + done.err
        announced = min((name for name in model.backups if name in said), key=said.index)
        assert announced == max(model.backups), f"`latest` is not the newest backup: {done}"
        restored = model.backups[announced]
        if "--prefix" in words:
            model.keys = restored | model.keys
        else:
            model.before_restore, model.keys = model.keys, dict(restored)
