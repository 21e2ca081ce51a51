"""Time every task once, along the life of one cluster: the part `tasks`.

The baseline is a login to all hosts, which no task can beat. The other parts compare single tasks with their plain way.
"""

import json
import shutil
import sys
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.features.lab import access
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.plan.quorum_view import JUST_BOOTED
from etcdctl_remote.tasks import namespace
from tests.cluster import installers, matrix_tasks
from tests.lab import faults

from .rounds import NEWER, OLDER, Samples
from .snapshots import local_programs, snapshot_with
from .timing import Stopwatch

BIN = Path(sys.executable).parent
ENTRIES = {
    "program": (str(BIN / "etcdctl-remote"),),
    "invoke": (str(BIN / "invoke"), "--search-root", str(Path(__file__).parent.parent)),
}
SHAPES = {"small": (3, 1_000), "large": (7, 48_000)}
"""The members and the keys of each cluster."""
LOGIN = "ssh true"
PREFIX = "/bench/pods/some-namespace/some-deployment-00000001"
"""A hundred of the keys begin with it."""
FOUND_A_FAULT = (0, 1, 3, 4, 5)
"""The exit codes of a task beside a member that is down. The table shows which it was."""
LOOKS = (
    *("health", "status", "members", "versions", "alarms.list", "may --node n1", "logs", "logs --node n1"),
    *("etcdctl -c version --node n1", "diagnose", "compare", "usage", "certs.list", "check", "plan"),
    *("backup.save", "backup.list", "backup.verify", "maintain", "deploy"),
)
"""These change nothing that a later task sees, so they also run beside a stopped member and an absent host."""
LINKS_END = 10
"""Seconds within which members notice that a peer is gone."""
NOT_TIMED = {
    "salvage": "it has a benchmark of its own",
    **dict.fromkeys(("lab.up", "lab.list", "lab.down"), "it waits for the container engine"),
}


@dataclass(frozen=True)
class Tour:
    """One cluster, and the way in which its tasks are called. The lab has one host more than the cluster has members."""

    watch: Stopwatch
    entry: tuple[str, ...]
    keys: int
    login: tuple[str, ...]
    """The baseline's script."""
    samples: Samples
    say: Callable[[str], None]

    @property
    def members(self) -> Lab:
        return replace(self.watch.lab, nodes=self.watch.lab.nodes[:-1])

    def run(self) -> None:
        self._install()
        self._look()
        self._look_beside_faults()
        self._keep()
        self._renew()
        self._change_members()
        self._bring_back()
        self._adopt()
        if missed := namespace.task_names.keys() - NOT_TIMED.keys() - self._timed_tasks():
            raise AssertionError(f"the benchmark lacks the tasks {', '.join(sorted(missed))}")

    def _timed_tasks(self) -> set[str]:
        return {name.replace(",", " ").split()[0] for name in self.samples.by_name}

    def _install(self) -> None:
        lab = self.members
        lab.inventory.write_text(access.inventory(lab, NEWER), "utf-8")
        self.time("help")
        self.time("completion", "bash")
        self.time("init", "-i", lab.state / "example.yaml")
        self.time("certs.init")
        self.time("check", note="new hosts")
        self.time("deploy", note="new hosts")
        snapshot = snapshot_with(self.keys, local_programs(reader.load(lab.inventory)))
        self.time(
            "restore", "--from", snapshot, "--foreign", "--allow=unverified-backup", note="a plain snapshot"
        )

    def _look(self) -> None:
        self._record(LOGIN, self.login)
        for line in LOOKS:
            self.time(line, exits=(0, 1) if line == "diagnose" else (0,))  # a shared machine is slow
        self.time("overview", self.members.inventory)
        self.time("audit")
        self.time("monitoring", "--out", self.members.state / "monitoring")

    def _look_beside_faults(self) -> None:
        node = self.members.nodes[-1]
        execute(node, "systemctl stop etcd")
        for line in LOOKS:
            self.time(line, note="a member stopped", exits=FOUND_A_FAULT)  # the last one starts it
        faults.close(node, 22)
        for line in LOOKS:
            self.time(line, note="a host silent", exits=FOUND_A_FAULT)
        faults.isolate(self.members, node)
        time.sleep(LINKS_END)
        for line in LOOKS:
            self.time(line, note="a host lost", exits=FOUND_A_FAULT)
        faults.rejoin(self.members)

    def _keep(self) -> None:
        self.time("move-leader")
        self.time("restart")
        self.time("reboot --node n1")
        time.sleep(JUST_BOOTED)  # the gate waits that long for a host that came up just now
        matrix_tasks.leave_free_pages(self.members)
        self.time("defrag", "--free", "1", "--size", "1")
        written = json.loads(execute(self.members.nodes[0], "etcdctl.sh put key value -w json"))
        self.time("compact", "--revision", str(written["header"]["revision"]))
        self.time("alarms.resolve")
        self.time("backup.schedule")
        self.time("backup.schedule --remove")
        self.time("backup.prune")
        self.time("downgrade", "--to", OLDER)
        self.time("upgrade", "--to", NEWER)
        self.time("stop")
        self.time("start")

    def _renew(self) -> None:
        lab = self.members
        self.time("rotate-certs --force")
        self.time("certs.issue", "--name", "app", "--out", lab.state / "app")
        self.time("certs.export", "--out", lab.state / "operator")
        self.time("certs.revoke", "--name", "app")
        self.time("rotate-certs --ca", "--allow", "locks-out")
        archive = lab.state / "certs.age"
        self.time("certs.backup", "--out", archive, "--recipient", Path(f"{lab.key}.pub").read_text("ascii"))
        shutil.rmtree(lab.state / "certs")
        self.time("certs.restore", "--from", archive, "--identity", lab.key)

    def _change_members(self) -> None:
        lab = self.watch.lab
        spare = lab.nodes[-1].name
        matrix_tasks.add_to_inventory(lab, spare)
        self.time("add-node")
        self.time("remove-node", "--name", spare)
        matrix_tasks.leave_learner(lab, spare)
        self.time("promote", "--name", spare)
        self.time("remove-node", "--name", spare)
        execute(lab.node("n3"), "systemctl stop etcd && rm -r /var/lib/etcd/member")
        self.time("replace-node", "--name", "n3")
        matrix_tasks.add_second_address(lab)
        self.time("readdress", "--name", "n3", "--address", matrix_tasks.second_address(lab))

    def _bring_back(self) -> None:
        self.time("backup.save --no-drill")
        self.time("backup.save")
        execute(self.members.nodes[0], f"etcdctl.sh del --prefix {PREFIX}")
        self.time("restore --prefix", PREFIX, "--from", "latest")
        self.time("restore", "--from", "latest")
        self.time("restore --undo")
        each(self.members.nodes[1:], lambda node: execute(node, "systemctl stop etcd && rm -r /var/lib/etcd"))
        self.time("recover")
        self.time("destroy")

    def _adopt(self) -> None:
        lab = self.members
        faults.reset(lab)
        shutil.rmtree(lab.state / "certs")
        release = f'release: {{archive: "{reader.load(lab.inventory).release.archive}"}}\n'
        hosts = [f"--host={node.address}" for node in lab.nodes]
        login = ("--user", "ops", "--key", lab.key, "--known-hosts", lab.known_hosts)
        with installers.installed_cluster(lab, installers.INSTALLERS["kubespray"], lab.state / "theirs"):
            self.time("attach", "--cluster", lab.name, *hosts, *login)
            with lab.inventory.open("a", encoding="utf-8") as inventory:
                inventory.write(release)
            self.time("status", note="attached")
            self.time("adopt", note="its inventory")
            self.time("adopt")

    def time(self, line: str, *more: str | Path, note: str = "", exits: Collection[int] = (0,)) -> None:
        """Run a task with the inventory and a yes, where it takes them. `line` and `note` name the sample."""
        task, *words = (*line.split(), *map(str, more))
        flags = {argument.name for argument in namespace[task].get_arguments()}
        if "inventory" in flags and "-i" not in words:
            words += ["-i", str(self.members.inventory)]
        if "confirm" in flags:
            words += ["--confirm", self.members.name]
        elif "yes" in flags:
            words.append("--yes")
        self._record(f"{line}, {note}" if note else line, (*self.entry, task, *words), exits)

    def _record(self, name: str, argv: tuple[str, ...], exits: Collection[int] = (0,)) -> None:
        sample = self.watch.run(argv, exits)
        self.samples.add(name, sample)
        self.say(f"{name}: {sample.seconds:.2f} s")
