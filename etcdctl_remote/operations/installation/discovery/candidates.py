"""Read what `scripts/attach/find.sh` prints: every etcd on a host, running or not, and what runs it. Pure.

The output is untrusted. What cannot be read is left out.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import dropwhile
from pathlib import PurePosixPath
from typing import Any

import yaml

from ....observed.diagnosis.start_sources import SourceKind, StartSource, launch
from ....observed.host.addresses import Addresses, HostNetwork, read_network
from ....observed.host.answer import said_values
from ....remote.runners import KUBEADM_ETCD, Container, Runner, StaticPod, Unit
from ....scripts import sections
from ....values import untrusted
from . import config

_RKE2_ETCD = StaticPod("/var/lib/rancher/rke2/agent/pod-manifests/etcd.yaml")
MANIFESTS = {
    KUBEADM_ETCD.manifest: KUBEADM_ETCD,
    KUBEADM_ETCD.stopped_manifest: replace(KUBEADM_ETCD, stopped=True),
    _RKE2_ETCD.manifest: _RKE2_ETCD,
}
_DECIDE_DATA = ("data-dir", "wal-dir", "config-file", "force-new-cluster")
_UNREADABLE = (ValueError, LookupError, TypeError, AttributeError, RecursionError, yaml.YAMLError)
_OURS = "ETCDCTL_REMOTE_DIGEST="
Facts = Mapping[str, str]


@dataclass(frozen=True)
class FoundEtcd:
    """One etcd, as it runs or as it would start."""

    runner: Runner
    flags: config.Flags
    user: str = "0"
    """A name or an id."""
    cwd: str = "/"
    pid: int = 0
    mounts: Mapping[str, str] | None = None
    """The host's directory for each one in its container; None without a container."""
    address: str = ""
    """Of its container, if that has a network of its own."""
    program: str = ""
    """The path in its unit, or the name of its image."""
    ours: bool = False
    undeclared: tuple[str, ...] = ()
    """Flags that decide on its data, and that its unit gives differently, or through a script."""
    config_file: str = ""
    """The host's path of its `--config-file`, once `flags` are those of that file."""
    environment_files: Mapping[str, str] = field(default_factory=dict)
    """The `EnvironmentFile=` of each flag that one sets."""
    missing_files: tuple[str, ...] = ()
    """The `EnvironmentFile=` that its unit names, and that do not exist."""
    unit_files: tuple[str, ...] = ()
    """The paths of its unit and then of its drop-ins."""
    own_network: bool = False
    """Whether its container does not use the host's addresses."""
    host_network: HostNetwork = field(default_factory=HostNetwork)

    @property
    def addresses(self) -> Addresses:
        return Addresses(self.flags, HostNetwork() if self.own_network else self.host_network)

    def source_of(self, flag: str) -> str:
        """Say what decides a setting."""
        if self.config_file:
            return f"{self.config_file} (with a config file, etcd ignores its flags and its environment)"
        return self.environment_files.get(flag) or str(self.runner)

    def on_host(self, path: str) -> str:
        """Translate a path that etcd sees. A file in no volume can be reached only while it runs."""
        if self.mounts is None:
            return path
        for inside in sorted(self.mounts, key=len, reverse=True):
            if PurePosixPath(path).is_relative_to(inside):
                return str(self.mounts[inside] / PurePosixPath(path).relative_to(inside))
        return f"/proc/{self.pid}/root{path}"


@dataclass(frozen=True)
class EtcdProcess:
    """A process that has an etcd database open."""

    pid: int
    facts: Facts = field(repr=False)

    def status(self, name: str) -> str:
        found = re.search(rf"^{name}:\s*([0-9]{{1,10}})", self.facts["status"], re.M)
        return found[1] if found else ""

    @property
    def ours(self) -> bool:
        return _OURS in self.facts.get("environment", "")

    @property
    def flags(self) -> dict[str, str]:
        return self.read_flags(strict=False)

    def read_flags(self, *, strict: bool) -> dict[str, str]:
        """k3s has no flags of etcd. It writes a config file into the data directory."""
        program, *words = self.facts["words"].removesuffix("\0").split("\0")
        if posixpath.basename(program).startswith("k3s"):
            words = [f"--config-file={self.facts['database'].rpartition('/member/')[0]}/config"]
        return config.from_process(words, self.facts["environment"].split("\0"), strict=strict)

    def running(self, declared: FoundEtcd) -> FoundEtcd:
        """A running member has the settings that it was started with, whatever its files say by now."""
        cwd = untrusted.clean(self.facts["cwd"])
        return replace(declared, flags=self.flags, user=self.status("Uid"), cwd=cwd, pid=self.pid)


def etcd_processes(output: str) -> list[EtcdProcess]:
    """List the processes, whatever runs them."""
    return [
        EtcdProcess(int(name.split()[1]), said_values(lines))
        for name, lines in sections(output).items()
        if re.fullmatch("process [0-9]{1,9}", name)
    ]


def candidates(output: str) -> Iterator[FoundEtcd]:
    """List static pods, then units, then containers."""
    printed = sections(output)
    network = read_network(printed.pop("network", []))
    said = {name: said_values(lines) for name, lines in printed.items()}
    processes = etcd_processes(output)
    readers = {"pod": _pod, "unit": _unit, "container": _container}
    for heading, facts in said.items():
        kind, _, name = heading.partition(" ")
        with suppress(*_UNREADABLE):
            if kind in readers and (found := readers[kind](name, facts, processes)):
                yield replace(found, host_network=network)


def _unit(name: str, facts: Facts, processes: Sequence[EtcdProcess]) -> FoundEtcd | None:
    """A unit that merely contains the process, as sshd's or cron's may, does not run it."""
    loaded = StartSource(SourceKind.LOADED, text=facts["show"])
    shown = dict(loaded.options)
    if not untrusted.SERVICE.fullmatch(name) or shown["Id"] != name:  # the second name of another unit
        return None
    files = [
        StartSource(SourceKind.VARIABLES, text=text, named=key.removeprefix("file "))
        for key, text in facts.items()
    ]
    start = launch([loaded], files)
    settings = {**start.variables, **start.flags}
    words = [f"--{flag}={given.value}" for flag, given in settings.items()]
    program = re.search(r"/[\w./-]*/etcd(?= )", shown.get("ExecStart", ""), re.ASCII)
    declared = FoundEtcd(
        Unit(name),
        config.from_process(words, (), strict=False),
        user=untrusted.clean(shown.get("User") or "0"),
        cwd=untrusted.clean(shown.get("WorkingDirectory", "").lstrip("!-") or "/"),
        program=program[0] if program else "",
        ours=_OURS in facts["show"],
        missing_files=tuple(
            untrusted.line(path)
            for path in re.findall(r"^EnvironmentFiles=(.*) \(", facts["show"], re.M)
            if f"file {path}" not in facts
        ),
        unit_files=tuple(
            untrusted.clean(path)
            for key in ("FragmentPath", "DropInPaths")
            for path in shown.get(key, "").split()
        ),
        environment_files={
            flag: untrusted.line(given.source.named) for flag, given in settings.items() if given.source.named
        },
    )
    for process in processes:
        if shown["MainPID"] in (str(process.pid), process.status("PPid")) and name in process.facts["cgroup"]:
            next_flags = declared.flags if start.runs_etcd else {}
            differing = (
                flag
                for flag in _DECIDE_DATA
                if process.flags.get(flag, "false") != next_flags.get(flag, "false")
            )
            return replace(process.running(declared), undeclared=tuple(differing))
    return declared if start.runs_etcd and declared.flags else None


def _pod(manifest: str, facts: Facts, processes: Sequence[EtcdProcess]) -> FoundEtcd | None:
    """The manifest has the present settings, because kubelet restarts a pod whose manifest changes."""
    if manifest not in MANIFESTS:
        return None
    spec = yaml.safe_load(facts["manifest"])["spec"]
    container = {each["name"]: each for each in spec["containers"]}["etcd"]
    volumes = {each["name"]: each["hostPath"]["path"] for each in spec["volumes"] if "hostPath" in each}
    mounts = {
        untrusted.clean(each["mountPath"]): untrusted.clean(
            posixpath.join(volumes[each["name"]], each.get("subPath", ""))
        )
        for each in container["volumeMounts"]
        if each["name"] in volumes
    }
    environment = [f"{each['name']}={each.get('value', '')}" for each in container.get("env", ())]
    flags = _flags([*container.get("command", ()), *container.get("args", ())], environment)
    probe = container.get("livenessProbe")
    patience = (
        (int(probe.get("failureThreshold", 3)) - 1) * float(probe.get("periodSeconds", 10)) if probe else None
    )
    pid = next((process.pid for process in processes if process.flags == flags), 0)
    return FoundEtcd(
        replace(MANIFESTS[manifest], patience=patience, probes=tuple(_probes(container))),
        flags,
        pid=pid,
        mounts=mounts,
        program=str(container["image"]),
    )


def _probes(container: Mapping[str, Any]) -> Iterator[str]:
    """Describe the probes whose failure stops a container. A probe may give its port by name."""
    ports = {each.get("name"): each.get("containerPort") for each in container.get("ports") or ()}
    for kind in filter(container.get, ("startupProbe", "livenessProbe")):
        if request := container[kind].get("httpGet"):
            port = ports.get(request.get("port"), request.get("port"))
            target = untrusted.line(f"{request.get('path', '/')} on port {port}", 100).replace("`", "'")
            yield f"{kind} ({target})"
        else:
            yield kind


def _container(heading: str, facts: Facts, processes: Sequence[EtcdProcess]) -> FoundEtcd | None:
    engine, id = heading.split()
    (seen,) = json.loads(facts["inspect"])
    name = untrusted.matching(untrusted.MEMBER, seen["Name"].removeprefix("/"))
    if (
        engine not in ("docker", "podman")
        or not name
        or "io.kubernetes.pod.name" in (seen["Config"].get("Labels") or ())
    ):
        return None
    networks = (seen["NetworkSettings"].get("Networks") or {}).values()
    declared = FoundEtcd(
        Container(engine, name),
        _flags(seen["Args"], seen["Config"]["Env"] or ()),
        cwd=untrusted.clean(seen["Config"].get("WorkingDir") or "/"),
        mounts={
            untrusted.clean(each["Destination"]): untrusted.clean(each["Source"]) for each in seen["Mounts"]
        },
        address=next((untrusted.clean(each["IPAddress"]) for each in networks if each.get("IPAddress")), ""),
        program=str(seen["Config"]["Image"]),
        own_network=seen.get("HostConfig", {}).get("NetworkMode") != "host",
    )
    for process in processes:
        if process.pid == seen["State"]["Pid"] or id in process.facts["cgroup"]:
            # Its user may not pass the host's directories above a volume.
            return replace(process.running(declared), user="0")
    return declared if declared.flags else None


def _flags(command: Sequence[str], environment: Sequence[str]) -> dict[str, str]:
    words = list(dropwhile(lambda word: not word.startswith("-"), command))
    return config.from_process(words, environment, strict=False)
