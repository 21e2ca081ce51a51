"""Find the Patroni and the kube-apiserver of a host, running or not, with their arguments, variables and user."""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import IntEnum, auto
from itertools import dropwhile
from typing import Any

import yaml

from ... import scripts
from ...desired.layout import Layout
from ...engine.installation.discovery.candidates import UNREADABLE
from ...engine.installation.discovery.found import in_mounts
from ...engine.installation.discovery.pods import mounts_of
from ...engine.installation.discovery.processes import Facts
from ...engine.installation.discovery.services import FoundService
from ...observed.host.answer import read_encoded_values
from ...observed.host.owners_files import ROOT, Reader
from ...remote.host import Command, Host
from ...values import untrusted

PATRONI = "patroni"
API_SERVER = "kube-apiserver"
_RKE2_MANIFESTS = "/var/lib/rancher/rke2/agent/pod-manifests"
_MANIFESTS = ("/etc/kubernetes/manifests", _RKE2_MANIFESTS)
_UNITS = (Layout.UNITS, "/run/systemd/system", "/usr/lib/systemd/system")
_LAUNCHER = re.compile(r"(.*/)?((platform-)?python[0-9.]*|(ba)?sh|env|exec)|-\w+|\w+=.*", re.S)
"""A word that may stand before the program in its command line: an interpreter, an option, or NAME=value."""
_OTHER_USES = ("--generate", "--validate-config", "--version", "--help")
"""The flags with which a program does not connect to etcd."""
_SANDBOX = re.compile(
    r"^\s*(Inaccessible|TemporaryFile|IPAddressDeny|PrivateNetwork|ProtectHome|RestrictAddress)", re.M
)
"""The options of a unit that may hide files, or block connections."""
_OWN_FILES = re.compile(r"^\s*(Bind|LoadCredential|Root(Directory|Image)|DynamicUser)", re.M)
"""The unit options that give a program files or rights which exist only while it runs."""


class ProgramState(IntEnum):
    """Sorted by how likely the program is in use, the most likely first."""

    ACTIVE = auto()
    FAILED = auto()
    ENABLED = auto()
    DISABLED = auto()


@dataclass(frozen=True)
class FileView:
    """Where a program's paths lead on the host."""

    cwd: str = "/"
    mounts: Mapping[str, str] = field(default_factory=dict)
    root: str | None = ""
    """The prefix on the host of paths outside `mounts`; None if the program sees only its mounts."""
    is_exact: bool = True
    """Whether our access equals the program's: if we cannot read a file, neither can it."""

    def on_host(self, path: str) -> str | None:
        absolute = posixpath.join(self.cwd, path)
        return in_mounts(self.mounts, absolute) or (None if self.root is None else self.root + absolute)


@dataclass(frozen=True)
class FoundProgram:
    """One Patroni or API server. Its arguments, variables and texts may hold passwords."""

    name: str
    origin: str
    """Its unit, its manifest, or its process."""
    arguments: tuple[str, ...] = field(repr=False)
    environment: Mapping[str, str] = field(repr=False)
    texts: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The content of the files that set its arguments and variables, by path. A later file overrides an earlier one."""
    reader: Reader = ROOT
    view: FileView = FileView()
    state: ProgramState = ProgramState.ACTIVE
    has_own_network: bool = False  # whether it runs in a container with a network of its own
    awaits_start: bool = False  # whether its unit is active, but has no process
    is_edited: bool = False
    """Whether systemd has not loaded the present files of its unit."""
    syntax_error: str = ""
    """The file and line at which its manifest cannot be parsed."""

    @property
    def is_running(self) -> bool:
        return self.state is ProgramState.ACTIVE

    @property
    def is_cleanly_stopped(self) -> bool:
        return self.state in (ProgramState.ENABLED, ProgramState.DISABLED)

    @property
    def has_failed(self) -> bool:
        """For a unit: whether it has ended with an error, or waits for its next start."""
        return self.state is ProgramState.FAILED or self.awaits_start

    @property
    def has_sandbox(self) -> bool:
        return any(map(_SANDBOX.search, self.texts.values()))

    @property
    def writer_note(self) -> str:
        """The words that follow the name of its manifest, if an edit there would not last."""
        is_rke2 = posixpath.dirname(self.origin) == _RKE2_MANIFESTS
        return ", which RKE2 writes at each start from its own settings" if is_rke2 else ""

    def place_of(self, name: str) -> str:
        """Find the line that sets a flag or a variable."""
        setting = re.compile(rf"^[^#\n]*(?<![\w-]){re.escape(name)}(?![\w-])", re.M)
        for path, text in reversed(list(self.texts.items())):
            if matches := list(setting.finditer(text)):
                line = text.count("\n", 0, matches[-1].start()) + 1
                return f"{untrusted.line(path, 200)}:{line}{self.writer_note}"
        return self.origin


def find_programs(host: Host) -> list[FoundProgram]:
    about = "look for Patroni and kube-apiserver"
    folders = (*_MANIFESTS, "--", *_UNITS)
    command = Command(scripts.load("applications/find"), folders, about, writes=False, prints_secret=True)
    return parse(host.run(command).text)


def parse(output: str) -> list[FoundProgram]:
    """Parse the script's output. List a program once: prefer its process to its unit, and its pod to its process."""
    by_kind: dict[str, dict[str, Facts]] = {"pod": {}, "unit": {}, "process": {}}
    for heading, lines in scripts.sections(output).items():
        kind, name = untrusted.name_and_value(heading, " ")
        by_kind.get(kind, {})[untrusted.quotable(name)] = read_encoded_values(lines)
    pods = [pod for path, facts in by_kind["pod"].items() for pod in _in_manifest(path, facts)]
    services = (FoundService(name, facts) for name, facts in by_kind["unit"].items())
    units = {
        (service.name, service.shown("MainPID")): unit for service in services for unit in _in_unit(service)
    }
    in_pods = {pod.name for pod in pods if not pod.syntax_error}
    programs = {unit.origin: unit for unit in units.values()}
    # This drops the processes that only name a program, such as its parents `dumb-init` and `runsv`.
    processes = {pid: each for pid, facts in by_kind["process"].items() for each in _in_process(pid, facts)}
    for pid, process in processes.items():
        facts = by_kind["process"][pid]
        parent = _status(facts).get("PPid", "")
        is_contained = bool(process.view.root)
        if is_contained and (process.name in in_pods or parent in processes):
            continue  # known by its pod, or a child: Patroni forks if it is a container's first process
        service = facts.get("service", "")
        unit = units.get((service, pid)) or units.get((service, parent))
        if unit:
            process = replace(process, origin=unit.origin, texts=unit.texts, is_edited=unit.is_edited)
        programs[process.origin] = process
    return [*pods, *programs.values()]


def in_use(programs: Sequence[FoundProgram]) -> list[FoundProgram]:
    """Leave out each stopped program if another of its kind is more likely to be in use."""
    return [
        program
        for program in programs
        if not any(other.name == program.name and other.state < program.state for other in programs)
    ]


def _split_command(words: Sequence[str]) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the name and the arguments once if this command runs Patroni or kube-apiserver; otherwise yield nothing."""
    program, *arguments = list(dropwhile(_LAUNCHER.fullmatch, words)) or [""]
    name = posixpath.basename(program).removesuffix(".py")
    if name in (PATRONI, API_SERVER) and not any(word.startswith(_OTHER_USES) for word in arguments):
        yield name, tuple(arguments)


def _in_manifest(path: str, facts: Facts) -> Iterator[FoundProgram]:
    with suppress(*UNREADABLE):
        try:
            spec = yaml.safe_load(facts["manifest"])["spec"]
        except yaml.MarkedYAMLError as error:
            if error.problem_mark and posixpath.basename(path).startswith(API_SERVER):
                place = f"{path}:{error.problem_mark.line + 1}"
                unparsed = FoundProgram(API_SERVER, path, arguments=(), environment={})
                yield replace(unparsed, state=ProgramState.FAILED, syntax_error=place)
            return
        for container in spec["containers"]:
            environment = {entry["name"]: str(entry.get("value", "")) for entry in container.get("env") or ()}
            words = [*(container.get("command") or ()), *(container.get("args") or ())]
            for name, arguments in _split_command([_with_variables(word, environment) for word in words]):
                reader = _pod_user(spec, container)
                view = FileView(mounts=dict(mounts_of(spec, container)), root=None, is_exact=reader == ROOT)
                yield FoundProgram(
                    name, path, arguments, environment, {path: facts["manifest"]}, reader, view
                )


def _with_variables(word: str, environment: Mapping[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda match: environment.get(match[1], match[0]), word)  # fills in $(NAME)


def _pod_user(spec: Mapping[str, Any], container: Mapping[str, Any]) -> Reader:
    context = {**(spec.get("securityContext") or {}), **(container.get("securityContext") or {})}
    if not context.get("runAsUser"):
        return ROOT
    groups = (context.get("runAsGroup", 0), *context.get("supplementalGroups", ()))
    return Reader(str(untrusted.number(context["runAsUser"])), tuple(map(str, groups)))


def _in_unit(service: FoundService) -> Iterator[FoundProgram]:
    if not service.is_valid:
        return
    texts = {
        key.removeprefix("file "): text for key, text in service.facts.items() if key.startswith("file ")
    }
    binds = f"{service.shown('BindPaths')} {service.shown('BindReadOnlyPaths')}".split()
    # A bind is `[-]HOST_PATH:PATH_IN_UNIT[:OPTIONS]`.
    mounts = {paths[1]: paths[0] for bind in binds if len(paths := bind.lstrip("-").split(":")) > 1}
    view = FileView(service.cwd, mounts, is_exact=not any(map(_OWN_FILES.search, texts.values())))
    for program, arguments in _split_command(service.start.words):
        yield FoundProgram(
            program,
            service.name,
            arguments,
            service.start.environment,
            texts,
            Reader(service.shown("User") or ROOT.user, service.groups),
            view,
            _state_of(service),
            awaits_start=not service.is_idle and service.shown("MainPID") == "0",
            is_edited=service.shown("NeedDaemonReload") == "yes",
        )


def _state_of(service: FoundService) -> ProgramState:
    if not service.is_idle:
        return ProgramState.ACTIVE
    if service.shown("ActiveState") == "failed":
        return ProgramState.FAILED
    return ProgramState.ENABLED if service.shown("UnitFileState") == "enabled" else ProgramState.DISABLED


def _status(facts: Facts) -> dict[str, str]:
    return dict(re.findall(r"^(PPid|Uid|Gid|Groups):[ \t]*([0-9 \t]*)", facts.get("status", ""), re.M))


def _in_process(pid: str, facts: Facts) -> Iterator[FoundProgram]:
    """Describe a process. Any user can name a process `patroni`, so a setuid one, which has two user ids, is left out."""
    with suppress(*UNREADABLE):
        status = _status(facts)
        (user,) = set(status["Uid"].split())
        reader = Reader(user, (status["Gid"].split()[0], *status["Groups"].split()), untrusted.digits(pid))
        root = f"/proc/{pid}/root" if "contained" in facts else ""
        view = FileView(facts["cwd"], root=root, is_exact=not root)
        environment = dict(map(untrusted.name_and_value, filter(None, facts["environment"].split("\0"))))
        for name, arguments in _split_command(facts["words"].removesuffix("\0").split("\0")):
            program = FoundProgram(name, f"process {pid}", arguments, environment, reader=reader, view=view)
            yield replace(program, has_own_network="own_network" in facts)
