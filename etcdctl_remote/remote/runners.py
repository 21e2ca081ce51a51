"""What runs a member: a systemd unit (as in our own clusters), a static pod, or a container with or without a unit."""

import json
import posixpath
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime

from .. import scripts
from ..desired.layout import Layout
from ..values.fix import Fix, by_hand, on_host, steps, when
from . import units
from .host import Command, Host

KUBEADM_MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
ENGINES = ("docker", "podman")
POD_GRACE = 30
"""Seconds that the process of a pod or container gets to end. This is kubelet's default."""
WEEK = 7 * 86400.0
"""The timeout, in seconds, for following a log: a command needs one, although the log has no end."""


class Runner(ABC):
    """What runs one member. As text, it says where the member's settings are."""

    acts_at_once = True
    """Whether a command starts or stops the process at once. kubelet and container engines do so with a delay."""

    @property
    def service(self) -> str:
        """The name of its systemd unit; empty if it has none."""
        return ""

    @property
    def reloads(self) -> bool:
        """Whether a start first has systemd read the edited files of its unit."""
        return False

    @property
    def key(self) -> str:
        """Its name in `--run-by` and in the inventory."""
        return self.service

    @abstractmethod
    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        """Read the end of the member's log, as journald's JSON entries. `since` is in seconds before now."""

    @abstractmethod
    def advise_start(self, node: str) -> Fix:
        """Say how the member is started by hand."""


class Stoppable(Runner):
    """A runner whose member can be stopped and started again, with its settings as they were."""

    @abstractmethod
    def advise_stop(self, node: str) -> Fix:
        """Say how the member is stopped by hand."""

    @abstractmethod
    def stop_command(self, *, kill: bool = False) -> Command:
        """Return the command that stops etcd. With `kill`, etcd may be killed instead of waiting for its clients."""

    @abstractmethod
    def start_command(self) -> Command:
        """Start etcd without waiting until it is ready, which needs a quorum."""

    @abstractmethod
    def restart_command(self, pid: int) -> Command:
        """Restart etcd, which now runs as `pid`. Once that has ended, the new one starts even if this run is interrupted."""


@dataclass(frozen=True)
class Unit(Stoppable):
    name: str  # such as `etcd.service`
    edited: bool = field(default=False, compare=False)
    """Whether the unit's files have edits that systemd has not loaded. We judged the edited files, so a start reloads."""

    def __str__(self) -> str:
        return self.name

    @property
    def service(self) -> str:
        return self.name

    @property
    def reloads(self) -> bool:
        return self.edited

    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        entries = host.lines(units.journal(lines, self.name, follow=follow, since=since))
        return reversed(list(entries)) if since and not follow else entries

    def advise_start(self, node: str) -> Fix:
        return on_host(node, f"sudo systemctl start --no-block {self.name}")

    def advise_stop(self, node: str) -> Fix:
        return on_host(node, f"sudo systemctl stop {self.name.removesuffix('.service')}")

    def stop_command(self, *, kill: bool = False) -> Command:
        return units.stop_or_kill(self.name) if kill else units.stop(self.name)

    def start_command(self) -> Command:
        return units.start(self.name, reload=self.edited)

    def restart_command(self, pid: int) -> Command:
        words = (self.name, "reload") if self.edited else (self.name,)
        return Command(scripts.load("attach/restart_unit"), words, f"restart {self}")


OUR_UNIT = Unit(units.UNIT)


@dataclass(frozen=True)
class StaticPod(Stoppable):
    """A pod that kubelet runs from a file."""

    acts_at_once = False

    manifest: str
    patience: float | None = None
    """Seconds without an answer after which kubelet may kill etcd; None without a liveness probe."""
    stopped: bool = False
    """Whether the pod was stopped by moving its manifest to `stopped_manifest`."""
    probes: tuple[str, ...] = field(default=(), compare=False)
    """Describes each probe whose failure makes kubelet stop the pod."""

    def __str__(self) -> str:
        return f"the static pod {self.manifest}"

    @property
    def key(self) -> str:
        return self.manifest

    @property
    def by_kubeadm(self) -> bool:
        return self.manifest == KUBEADM_MANIFEST

    @property
    def stopped_manifest(self) -> str:
        """Where the manifest is kept while the pod is stopped: outside kubelet's folder, but on the same file system."""
        folder, name = posixpath.split(self.manifest)
        return f"{posixpath.dirname(folder)}/{name}.stopped"

    def advise_stop(self, node: str) -> Fix:
        return on_host(node, f"sudo mv {self.manifest} {self.stopped_manifest}")

    def stop_command(self, *, kill: bool = False) -> Command:
        values = (self.manifest, self.stopped_manifest, Layout.POD_LOGS)
        return Command(scripts.load("attach/stop_pod"), values, f"stop {self}")

    def start_command(self) -> Command:
        return Command(
            scripts.load("attach/start_pod"), (self.manifest, self.stopped_manifest), f"start {self}"
        )

    def restart_command(self, pid: int) -> Command:
        values = (self.manifest, str(pid), str(POD_GRACE))
        return Command(scripts.load("attach/restart_pod"), values, f"restart {self}", timeout=4 * POD_GRACE)

    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        values = (str(lines), "follow" if follow else "")
        command = Command(
            scripts.load("attach/pod_log"),
            values,
            "read etcd's log",
            writes=False,
            timeout=WEEK if follow else 60,
        )
        return _journal_entries(_whole_lines(host.lines(command)), since)

    def advise_start(self, node: str) -> Fix:
        if self.stopped:
            return on_host(node, f"sudo mv {self.stopped_manifest} {self.manifest}")
        if not self.by_kubeadm:  # a manifest at another path is assumed to be RKE2's, whose service starts it
            return Unit("rke2-server.service").advise_start(node)
        why = on_host(node, "sudo journalctl -u kubelet -n 50", "see")
        return steps(
            "wait: kubelet starts it again by itself, within five minutes", when("if it does not", why)
        )


KUBEADM_ETCD = StaticPod(KUBEADM_MANIFEST)
API_SERVER = StaticPod("/etc/kubernetes/manifests/kube-apiserver.yaml")


@dataclass(frozen=True)
class Container(Stoppable):
    """A container of root's `docker` or `podman`."""

    acts_at_once = False

    engine: str
    name: str

    def __str__(self) -> str:
        return f"the {self.engine} container {self.name}"

    @property
    def key(self) -> str:
        return f"{self.engine}:{self.name}"

    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        values = (str(lines), "follow" if follow else "", self.engine, self.name)
        command = Command(
            scripts.load("attach/container_log"),
            values,
            "read etcd's log",
            writes=False,
            timeout=WEEK if follow else 60,
        )
        return _journal_entries(host.lines(command), since)

    def advise_start(self, node: str) -> Fix:
        return on_host(node, f"sudo {self.engine} start {self.name}")

    def advise_stop(self, node: str) -> Fix:
        return on_host(node, f"sudo {self.engine} stop {self.name}")

    def stop_command(self, *, kill: bool = False) -> Command:
        return self._command("stop", "-t", str(1 if kill else POD_GRACE))

    def start_command(self) -> Command:
        return self._command("start")

    def restart_command(self, pid: int) -> Command:
        return self._command("restart", "-t", str(POD_GRACE))

    def _command(self, verb: str, *options: str) -> Command:
        words = (self.engine, verb, *options, self.name)
        return Command(scripts.load("attach/container"), words, f"{verb} {self}", timeout=4 * POD_GRACE)


@dataclass(frozen=True)
class ContainerUnit(Stoppable):
    """A systemd service that runs a container, and would restart it after a mere `docker stop`. So we stop the unit."""

    acts_at_once = False

    unit: Unit
    engine: str
    container: str = ""
    """The container's name, if it exists now."""
    engine_has_log: bool = False  # whether to read the log from the engine instead of the unit's journal

    def __str__(self) -> str:
        return f"{self.unit} ({self.engine})"

    @property
    def service(self) -> str:
        return self.unit.name

    @property
    def reloads(self) -> bool:
        return self.unit.edited

    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        source = Container(self.engine, self.container) if self.engine_has_log else self.unit
        return source.log(host, lines, follow=follow, since=since)

    def advise_start(self, node: str) -> Fix:
        return self.unit.advise_start(node)

    def advise_stop(self, node: str) -> Fix:
        return self.unit.advise_stop(node)

    def stop_command(self, *, kill: bool = False) -> Command:
        words = (self.service, self.engine, self.container)
        return Command(scripts.load("attach/stop_container_unit"), words, f"stop {self}", timeout=300)

    def start_command(self) -> Command:
        return self.unit.start_command()

    def restart_command(self, pid: int) -> Command:
        return self.unit.restart_command(pid)


@dataclass(frozen=True)
class MissingRunner(Runner):
    """Nothing on the host would start the member, so only its data directory is known."""

    former: str
    """The `key` of the runner that ran the member before; empty if unknown."""
    data: str  # the path of the data directory

    def __str__(self) -> str:
        return f"{self.former} (not found)" if self.former else "no known unit or container"

    @property
    def key(self) -> str:
        return self.former

    def log(self, host: Host, lines: int, *, follow: bool = False, since: int = 0) -> Iterator[str]:
        if self.former.endswith(".service"):
            return Unit(self.former).log(host, lines, follow=follow, since=since)
        return iter(())

    def advise_start(self, node: str) -> Fix:
        engine, _, container = self.former.partition(":")  # ENGINE:NAME, NAME.service, or a manifest's path
        data = f"with its data in {self.data}"
        if engine in ENGINES:
            create = (
                f'create the container {container} on {node} again {data}, as with "{engine} compose up -d"'
            )
            return by_hand(create).or_else(f"start {engine} if that is stopped")
        if self.former.endswith(".service"):
            return by_hand(f"unmask {self.former} on {node}, or put it and its settings back, {data}")
        if self.former:
            return by_hand(f"put {self.former} back on {node}, {data}")
        return by_hand(f"start etcd on {node} in a unit or a container, {data}")


def _whole_lines(lines: Iterable[str]) -> Iterator[str]:
    """Turn kubelet's `TIME STREAM MARK TEXT` into `TIME TEXT`. The mark P means that the next line continues the text."""
    whole_line = ""
    for line in lines:
        with suppress(ValueError):
            stamp, _, mark, text = line.split(" ", 3)
            whole_line += text
            if mark != "P":
                yield f"{stamp} {whole_line}"
                whole_line = ""


def _journal_entries(lines: Iterable[str], since: int) -> Iterator[str]:
    """Turn lines `TIME TEXT` into journald's JSON entries. With `since`, drop those older than that many seconds."""
    oldest = time.time() - since if since else 0
    for line in lines:
        stamp, _, text = line.partition(" ")
        with suppress(ValueError, OverflowError):
            logged_at = datetime.fromisoformat(stamp).timestamp()
            if logged_at >= oldest:
                yield json.dumps({"__REALTIME_TIMESTAMP": f"{logged_at * 1e6:.0f}", "MESSAGE": text})
