"""One cluster, its two operators' folders, and the model of what it must hold."""

import re
import shlex
import shutil
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path

import yaml

from etcdctl_remote.desired.inventory.reader import load
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.pki.store import Store
from etcdctl_remote.tasks import namespace
from tests import exit_codes
from tests.cluster import adopting, drive, follow_advice

from .changes import Change

PREFIX = "/data/"
HARMLESS = {"even-voters", "keys-still-work", "no-tls", "store-outdated", "inventory-outdated"}
"""Advice codes that `status` may give about a healthy cluster."""
UNFINISHED = "unfinished: "
NO_LAST_LINES = {
    "overview": "it has one row for a cluster",
    "backup.list": "it reads no record of the hosts",
    **dict.fromkeys(("audit", "monitoring", "backup.prune", "backup.verify"), "it needs no host"),
    **dict.fromkeys(("certs.init", "certs.issue", "certs.export", "certs.restore"), "it works on the store"),
}
"""The tasks that need not report an open change, and why."""
_SERVES = "systemctl is-active -q etcd && etcdctl.sh --command-timeout=3s get none && echo yes || :"


@dataclass
class Model:
    """What the cluster must hold. The inventory is the rest of the model: members, clients and auth."""

    facts: frozenset = frozenset()
    """The facts that decide which steps can run. See `steps.step`."""
    keys: dict = field(default_factory=dict)
    before_restore: dict = field(default_factory=dict)
    restored_members: set = field(default_factory=set)
    """The IDs of the members that have their data from before the last restore."""
    swapped_in: dict | None = None
    """The keys that a killed restore or undo may have put in place. They count once a member has served them."""
    in_use: dict | None = None
    """`swapped_in` once a member has served it. A rerun of that restore must keep the newer writes."""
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
    """The folder for all that survives a lost laptop: backups, the shared store, the age key, the transcript."""
    etcdctl: Path
    program: tuple = drive.PROGRAM
    folders: dict = field(default_factory=dict)
    model: Model = field(default_factory=Model)
    recipient: str = ""
    steps_left: int = 0
    change: Change | None = None
    """The change that was paused or killed, until the step `finish`. Following advice may end it earlier."""
    complete: Callable | None = None
    """Completes that change, if following the advice has not."""
    status: dict | None = None
    """The cached output of `status`. Any other task clears it."""
    unreported: list = field(default_factory=list)
    """The runs whose last lines were wrong about an open change."""

    @property
    def inventory(self):
        return yaml.safe_load(self.here.inventory.read_text("utf-8"))

    @property
    def members(self):
        nodes = self.inventory["nodes"]
        return [self.here.node(name) for name in sorted(nodes) if not _is_marked(nodes[name])]

    @property
    def attached(self):
        return "attached" in self.model.facts

    @property
    def confirm(self):
        return f"--confirm {self.here.name}"

    def member(self, number):
        """Pick a member: one that serves, if there is any."""
        nodes = self.usable() or self.members
        return nodes[number % len(nodes)]

    def usable(self):
        """Return the members to read from and write to. Only during an open change may some be down."""
        return self.serving() if self.change else self.members

    def serving(self):
        nodes = self.members
        answers = each(nodes, lambda node: execute(node, _SERVES))
        return [node for node, answer in zip(nodes, answers, strict=True) if answer]

    def keys_on(self, node):
        words = execute(node, 'etcdctl.sh get --prefix "$1"', PREFIX).split()
        return dict(zip(words[::2], words[1::2], strict=True))

    def settle_keys(self):
        """Update the model after a killed restore.

        Either the old or the new data is acceptable, but whichever a member serves first must stay.
        """
        model = self.model
        if model.swapped_in is None or not (serving := self.serving()):
            return
        if self.keys_on(serving[0]) == model.swapped_in:
            model.before_restore = model.keys
            model.keys = dict(model.swapped_in)
            model.in_use = model.swapped_in
        model.swapped_in = None

    def edit(self, **sections):
        """Change the inventory. A mapping is merged into its section, and None removes a key there."""
        for name, new in sections.items():
            if isinstance(new, dict):
                merged = self.inventory.get(name, {}) | new
                removed = {key for key, value in new.items() if value is None}
                sections[name] = {key: value for key, value in merged.items() if key not in removed}
        adopting.edit(self.here, **sections)

    def move_to(self, name):
        """Continue in a folder. The inventory comes along, as through git; the certificate store does not."""
        self.status = None
        if self.folders[name] != self.here:
            shutil.copy(self.here.inventory, self.folders[name].inventory)
            self.here = self.folders[name]

    def log(self, text):
        with (self.place / "transcript").open("a", encoding="utf-8") as transcript:
            print(text, file=transcript)

    def write_keys(self, number):
        """Create one key, change one and delete one, unless an open change has stopped the cluster."""
        if not self.usable():
            return
        self.settle_keys()
        written = (f"{PREFIX}{number}", f"{PREFIX}last")
        deleted = f"{PREFIX}{number - 5}"
        lines = "".join(f"put {key} {number}\n" for key in written) + f"del {deleted}\n"
        execute(self.member(number), 'printf %s "$1" | etcdctl.sh txn', f"\n{lines}\n\n")
        self.model.keys |= dict.fromkeys(written, str(number))
        self.model.keys.pop(deleted, None)

    def attempt(self, line, program=None):
        """Run a task, and accept any exit code. Answer its questions, and update the store first if it is outdated."""
        self.status = None
        words = shlex.split(line)
        flags = {flag.name for flag in namespace[words[0]].get_arguments()}
        if self.model.in_use is not None and not self.change.is_open(self):
            self.model.in_use = None
        done = drive.run(
            self.here, *words, *(["-y"] if "yes" in flags else []), program=program or self.program
        )
        self.log(f"$ {line}    # {done.seconds:.1f} s\n{done}")
        if (agreeing := with_printed_flags(line, done)) != line and not _has_safe_way(done):
            return self.attempt(agreeing, program)
        if _needs_newer_store(words[0], done) and self._catch_up():
            return self.attempt(line, program)
        self._update_model(words, done)
        was_killed = done.code < 0
        is_this_checkout = self.program == drive.PROGRAM
        if not was_killed and is_this_checkout and not self._reports_open_change(words[0], done):
            self.log(f"=== wrong last lines: {line}")
            self.unreported.append(f"{line}: {done}")
        return done

    def run(self, line, waiting=()):
        """Run a task that must succeed: at once, or after the commands that its refusals print.

        `waiting` are the refused commands whose advice led here. Advice that leads back to one of them is a circle.
        An objection is overruled only when none of its advice is left to follow.
        """
        chain = (*waiting, line.partition(f" {self.confirm}")[0])
        assert chain[-1] not in waiting, f"a circle of advice: {' → '.join(chain)}"
        followed = []
        while (done := self.attempt(line)).code == exit_codes.REFUSED:
            message = [text for text in follow_advice.error_lines(done) if not text.startswith(UNFINISHED)]
            command = self.advised_command(message, followed)
            if not command and (agreeing := with_printed_flags(line, done)) != line:
                return self.run(agreeing, waiting)
            assert command, f"{line} is refused after {followed}, and names nothing else: {done}"
            assert len(waiting) + len(followed) <= follow_advice.LIMIT, f"too much advice: {chain}: {done}"
            self.run(command, chain)
            followed.append(command)
        assert done.code == 0 or self._has_valid_omissions(done), f"{line}: {done}"
        return done

    def _has_valid_omissions(self, done):
        """During an open change, a task may exit 1 for members that are down, or for clients while the CA's key is lost."""
        left_out = set(done.out.partition("; left out: ")[2].partition("\n")[0].split())
        if not (self.change and done.code == exit_codes.FAILED and left_out):
            return False
        down = {node.name for node in self.members} - {node.name for node in self.serving()}
        clients = self.inventory.get("clients", {}) if self._has_lost_ca_key() else ()
        return all(place.partition("@")[0] in clients for place in left_out - down)

    def _has_lost_ca_key(self):
        generation = Store.beside(load(self.here.inventory)).load()
        return bool(generation) and any(ca.key_lost for ca in generation.authorities.by_port.values())

    def advised_command(self, message, followed=()):
        """Return the next task that a message advises; empty if there is none, or it is read-only."""
        lines = [line.replace(f" -i {self.here.inventory}`", "`") for line in message]
        command = follow_advice.next_command(lines, self.here, followed)
        if command is None or command.is_read_only:
            return ""
        return command.text

    def complaints(self, but=()):
        """Return the advice of `status`, except that with these codes."""
        status = self.status or self.run("status -o json").json()
        self.status = status
        advice = zip(status["advice_codes"], status["advice"], strict=True)
        relevant = [(code, text) for code, text in advice if not self._is_about_our_checks(code, text)]
        if "store-outdated" in status["advice_codes"]:  # which says how to catch up
            relevant = [(code, text) for code, text in relevant if code != "not-checked"]
        serious_codes = {code for code, _ in relevant} - HARMLESS
        assert serious_codes or status["state"] == "healthy", status
        return [text for code, text in relevant if code not in (*HARMLESS, *but)]

    def _is_about_our_checks(self, code, text):
        return code == "client-rejected" and (self._is_about_revoked(text) or self._is_about_reader(text))

    def _is_about_reader(self, text):
        """Whether our own check `clients` caused this advice. It tries a write as each client that may only read."""
        denied = re.search(r'the user "([\w-]+)(@\d+)?" .*: auth: permission denied', text)
        clients = self.inventory.get("clients", {})
        return denied is not None and clients.get(denied[1], {}).get("access") == "read"

    def _is_about_revoked(self, text):
        """Whether our own check `revoked` caused this advice. It connects from here with withdrawn certificates."""
        return (
            bool(self.model.revoked)
            and re.search(r"certificate (signed by unknown authority|serial \w+ revoked)", text) is not None
            and not any(f" at {node.address} " in text for node in self.here.nodes)
        )

    def repair(self):
        """After a mishap, do what `status` says. One command must be enough, unless a change is open."""
        complaints = self.complaints()
        command = self.advised_command(complaints)
        assert command, f"`status` names no repair: {complaints}"
        self.run(command)
        if self.change:
            self.follow_status(but=self.change.codes)

    def follow_status(self, but=()):
        """Do what `status` says, until it has only advice with these codes."""
        followed = []
        while complaints := self.complaints(but):
            command = self.advised_command(complaints)
            assert command, f"`status` names no repair: {complaints}"
            assert command not in followed, f"a circle of advice: {' → '.join((*followed, command))}"
            assert len(followed) < follow_advice.LIMIT, f"not well after {followed}: {complaints}"
            self.run(command)
            followed.append(command)

    def _reports_open_change(self, task, done):
        """Whether a run's last lines name the command for an open change. The advice of `status` or of a refusal counts."""
        if task in NO_LAST_LINES:
            return True
        lines = list(takewhile(lambda line: line.startswith(UNFINISHED), reversed(done.err.splitlines())))
        if self.change is None:
            return bool(done.code) or not lines
        report = "".join(lines) + (done.out if task == "status" else "")
        if done.code == exit_codes.REFUSED:
            report += follow_advice.error_lines(done)[0]
        return any(f"`{name}" in report for name in self.change.tasks) or not self.change.is_open(self)

    def _catch_up(self):
        """Copy the other folder's certificate store here, as the task advises. False if that was done already."""
        (other,) = (folder for folder in self.folders.values() if folder != self.here)
        file = self.place / f"store-{hash(str(drive.folder(other.state / 'certs')))}.age"
        if file.exists():
            return False
        drive.must(other, "certs.backup", "--out", str(file), "--recipient", self.recipient)
        self.run(f"certs.restore --from {file} --identity {self.place}/identity")
        return True

    def _update_model(self, words, done):
        """Record the keys of new backups in the model, and apply a restore to it.

        Keys change only between tasks, so a new backup has the current ones.
        """
        model = self.model
        if done.code == 0:
            self.settle_keys()
        for manifest in (self.place / "backups").glob("*.json"):
            model.backups.setdefault(manifest.name.partition(".db")[0], dict(model.keys))
        if words[0] != "restore" or "--dry-run" in words or done.code:
            return
        if "--undo" in words:
            model.keys = model.before_restore if model.in_use is None else model.keys
            return
        finishes_killed_restore = (
            model.in_use == model.backups[max(model.backups)] and "--prefix" not in words
        )
        if finishes_killed_restore:
            return
        output = done.out + done.err
        announced = min((name for name in model.backups if name in output), key=output.index)
        assert announced == max(model.backups), f"`latest` is not the newest backup: {done}"
        restored = model.backups[announced]
        if "--prefix" in words:
            model.keys = restored | model.keys
        else:
            model.before_restore = model.keys
            model.keys = dict(restored)


def with_printed_flags(line, done):
    """Add the flags that a run without a terminal has named in place of its question, and that the line lacks."""
    flags = re.split(r" (?=--)", " ".join(follow_advice.confirming_flags(done)))
    return " ".join([line, *(flag for flag in flags if flag not in line)])


def _is_marked(node_entry):
    return isinstance(node_entry, dict) and node_entry.get("remove", False)


def _has_safe_way(done):
    """Whether a refusal advises a command, beside the flags that overrule it.

    That a host has, or may have, a newer backup than `latest` does not count. The model knows only the stored ones.
    """
    if done.code != exit_codes.REFUSED or "unread-backups" in follow_advice.confirming_flags(done):
        return False
    hint = follow_advice.error_lines(done)[0]
    first_command = re.search(r"`(.+?)`", hint)
    return bool(first_command) and not re.match(r"restore --from n\d+:", first_command[1])


def _needs_newer_store(task, done):
    """Whether a task was refused because of this folder's store. `start` only leaves the clients out, and exits 1."""
    exit_code = exit_codes.FAILED if task == "start" else exit_codes.REFUSED
    is_advised = any(command.startswith("certs.restore --from FILE") for command in done.commands)
    return is_advised and done.code in (exit_code, exit_codes.REFUSED)
