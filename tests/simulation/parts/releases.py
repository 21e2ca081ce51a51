"""Several releases of etcd: which data each minor version reads, and how the cluster version changes."""

import re
from dataclasses import dataclass, field, replace

from etcdctl_remote.desired.etcd import settings
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import CommandFailed, Refused
from etcdctl_remote.features.releases.steps.release import (
    AwaitSnapshot,
    CancelDowngrade,
    CheckV2Store,
    EnableDowngrade,
    RewriteMembers,
)
from etcdctl_remote.observed.member.member_state import Endpoint
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.plan.step import Step
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.machine import Machine
from tests.simulation.parts.part import Part

ETCD_LINK = "/usr/local/bin/etcd"


@dataclass
class Releases(Part):
    runs: dict[str, Version] = field(default_factory=dict)
    """The release that each member was last started with."""
    agreed: str = ""
    """The cluster version, such as `3.6`."""
    observations_until_agreed: int = 0
    """How many observations pass before the cluster version rises. A real etcd needs some seconds."""
    downgrade: str = ""  # the target of an enabled downgrade, such as `3.5`; empty if there is none
    unread: set[str] = field(default_factory=set)
    """Members with entries of 3.5 or older in the log since their last snapshot: 3.7.0 to 3.7.3 cannot read them."""
    v2: set[str] = field(default_factory=set)
    """Members with data of the v2 API."""
    learners: set[str] = field(default_factory=set)
    """Members whose databases still list learners that 3.5 has promoted. etcd 3.6 does not start on such a database."""
    broken: set[tuple[str, str]] = field(default_factory=set)
    """Pairs of a node and a release. That release exits at once on that node's data."""
    fatal_flag: str = "--none"
    """A flag that every release accepts, but that makes etcd exit on real data."""
    skips_snapshots: bool = False
    """Whether members fail to write a snapshot when it is due."""
    backups: list[str] = field(default_factory=list)
    ends: list[str] = field(default_factory=list)
    """The reasons why processes exited right after their start."""

    def start(self, machine: Machine) -> bool:
        name = machine.name
        new = self._linked_version(machine)
        exit_reason = self._exit_reason(name, new, machine)
        if exit_reason:
            self.ends.append(f"{name} {new}: {exit_reason}")
            machine.failed = True
            machine.starts += 1
            self.world.settle()
            return True
        old = self.runs.get(name, new)
        is_early_3_5 = old.minor_version == "3.5" and old < Version(3, 5, 32)
        assert not (new.minor_version == "3.6" and is_early_3_5), "members get lost"
        assert not (self.downgrade and machine.log in (None, [])), (
            "etcd: incompatible with current running cluster"
        )
        self.runs[name] = new
        self.agreed = self.agreed or new.minor_version
        if new.minor_version in ("3.4", "3.5"):
            self.unread |= set(self.world.machines)
        if new.minor_version == "3.5":
            self.learners.add(name)
        return False

    def _exit_reason(self, name: str, new: Version, machine: Machine) -> str:
        if str(new) not in machine.releases:
            return "there is no such program"
        if (name, str(new)) in self.broken:
            return "it is broken"
        if self.fatal_flag in machine.unit:
            return f"{self.fatal_flag} is too much for this host"
        unknown = [flag for flag in _flags(machine) if not settings.flags()[flag].known_to(new)]
        if unknown:
            return f"unknown flags {unknown}"
        if self.agreed and new.minor < _minor(self.agreed):
            return f"lower than the cluster version {self.agreed}"
        if self.agreed and new.minor > _minor(self.agreed) + 1:
            return f"two lines above the cluster version {self.agreed}"
        if new.minor >= 6 and name in self.v2:
            return "v2 data"
        if new.minor_version == "3.6" and name in self.learners:
            return "too many learner members in cluster"
        crashes = new.minor_version == "3.7" and new.patch < 4 and name in self.unread
        return "unmarshal should never fail" if crashes else ""

    @staticmethod
    def _linked_version(machine: Machine) -> Version:
        match = re.search(r"/v([0-9.]+)/", machine.paths[ETCD_LINK].target or "")
        assert match
        return Version.parse(match[1])

    def after_settling(self) -> None:
        alive = {machine.name for machine in self.world.members() if machine.ready}
        if alive != self.world.listed() or not self.agreed:
            return
        low = min(self.runs[name] for name in alive).minor_version
        high = max(self.runs[name] for name in alive).minor_version
        if self.downgrade == high:  # every member runs the target, so the downgrade has ended
            self.downgrade = ""
        if not self.downgrade and low > self.agreed:
            self.observations_until_agreed -= 1
            if self.observations_until_agreed < 0:
                self.agreed = low

    def do(self, step: Step) -> bool:
        machine = self.world.machines[step.host]
        match step:
            case TrialStart(version=version, words=words):
                assert version in machine.releases, "asked before it is there"
                names = {word.removeprefix("--").partition("=")[0] for word in words if word.startswith("--")}
                if wrong := [n for n in names if not settings.flags()[n].known_to(Version.parse(version))]:
                    raise Refused(f"{step.host}: etcd {version} would not start: {wrong}")
                if "--enable-log-rotation=true" in words and "--log-outputs=stderr" in words:
                    raise Refused(f"{step.host}: --log-outputs requires a single file path")
            case CheckV2Store():
                if step.host in self.v2:
                    raise Refused(f"{step.host}: detected custom v2 content")
            case EnableDowngrade(line=line):
                assert self.runs[step.host].minor >= 6, "3.5 knows no downgrade"
                assert _minor(self.agreed) - _minor(line) == 1 or self.downgrade == line
                self.downgrade = self.agreed = line
                self.unread -= {name for name, runs in self.runs.items() if runs.minor >= 6}
            case CancelDowngrade():
                self.downgrade = ""
            case RewriteMembers():
                assert all(runs >= Version(3, 5, 20) for runs in self.runs.values()), "it keeps what it has"
                self.learners.clear()
            case AwaitSnapshot():
                assert step.host not in self.unread, "no snapshot ever came"
                if self.skips_snapshots:
                    raise CommandFailed(step.host, str(step), 1, "no snapshot within 15 s")
            case _:
                return False
        return True

    def observe_host(self, machine: Machine, host: HostState) -> HostState:
        version = f"{self.agreed}.0" if machine.running else ""
        return replace(
            host,
            endpoint=host.endpoint and self._with_versions(machine, host.endpoint),
            wire=host.wire and replace(host.wire, cluster_version=version),
        )

    def _with_versions(self, machine: Machine, endpoint: Endpoint) -> Endpoint:
        runs = self.runs[machine.name]
        if runs.minor < 6:
            return replace(endpoint, version=str(runs))
        downgrade = f"{self.downgrade}.0" if self.downgrade else ""
        return replace(endpoint, version=str(runs), storage=f"{self.agreed}.0", downgrade=downgrade)


def _minor(line: str) -> int:
    """Return 6 for "3.6"."""
    return int(line.removeprefix("3."))


def _flags(machine: Machine) -> list[str]:
    """List the flags in a machine's unit."""
    text = machine.paths[Layout.UNIT].text or ""
    return re.findall(r"^  --([a-z0-9-]+)=", text, re.MULTILINE)
