"""Read a systemd service, and the etcd that it runs without a container. Pure."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from ....observed.diagnosis.start_sources import Launch, SourcedValue, SourceKind, StartSource, launch, option
from ....remote.runners import Unit
from ....values import untrusted
from . import config
from .found import FoundEtcd
from .platforms import KnownPlatform, platform_of_unit
from .processes import OUR_VARIABLE, EtcdProcess, Facts

_OTHER_ENGINES = ("nerdctl", "ctr", "rkt", "systemd-nspawn")
"""Programs under which etcd's paths are not the host's."""
_DIRECTORIES = {  # for each variable that systemd sets: the unit's option, and the directory that it is below
    "STATE_DIRECTORY": ("StateDirectory", "/var/lib"),
    "CONFIGURATION_DIRECTORY": ("ConfigurationDirectory", "/etc"),
}
_COMMANDS = ("ExecStartPre", "ExecStart", "ExecStop", "ExecStopPost")
_SHOWN_UNCHANGED = (  # the options that `systemctl show` prints as the file has them
    "User",
    "Group",
    "SupplementaryGroups",
    "WorkingDirectory",
    "StateDirectory",
    "ConfigurationDirectory",
    "Environment",
)
_FROM_FILES = (*_COMMANDS, *_SHOWN_UNCHANGED, "EnvironmentFiles")  # the lines of its output that are replaced


@dataclass(frozen=True)
class FoundService:
    """A unit as `scripts/attach/find.sh` describes it."""

    name: str
    facts: Facts = field(repr=False)

    @cached_property
    def _reloaded(self) -> str:
        """The unit's properties after a reload; empty if it needs none.

        Also empty if the unit starts a script, because only the script of the loaded unit was read.
        """
        if "script" in self.facts:
            return ""
        return after_reload(self.facts.get("show", ""), self.facts.get("edited", ""))

    @property
    def properties(self) -> str:
        """What `systemctl show` would print when a task starts this unit."""
        return self._reloaded or self.facts.get("show", "")

    @property
    def unit(self) -> Unit:
        return Unit(self.name, edited=bool(self._reloaded))

    @cached_property
    def _loaded(self) -> StartSource:
        return StartSource(SourceKind.LOADED, text=self.properties)

    def shown(self, key: str) -> str:
        return dict(self._loaded.options).get(key, "")  # one of `properties`, such as MainPID

    @property
    def is_valid(self) -> bool:
        """Whether its name is safe to use, and is no alias of another unit."""
        return bool(untrusted.SERVICE.fullmatch(self.name)) and self.shown("Id") == self.name

    @property
    def is_idle(self) -> bool:
        return self.shown("ActiveState") in ("inactive", "failed")

    @property
    def is_wanted(self) -> bool:
        if self.shown("ActiveState") == "failed":
            return self.shown("UnitFileState") == "enabled"
        return self.shown("ActiveState") in ("active", "activating")

    @property
    def groups(self) -> tuple[str, ...]:
        lists = (value for key, value in self._loaded.options if key == "SupplementaryGroups")
        return tuple(" ".join((self.shown("Group"), *lists)).split())

    @property
    def cwd(self) -> str:
        return untrusted.clean(self.shown("WorkingDirectory").lstrip("!-") or "/")  # `!`, `-`: optional

    @cached_property
    def start(self) -> Launch:
        """The command, flags and variables of its next start. A fact `file PATH` holds an `EnvironmentFile=`."""
        files = [
            StartSource(SourceKind.VARIABLES, text=text, path_in_unit=key.removeprefix("file "))
            for key, text in self.facts.items()
        ]
        from_systemd = StartSource(SourceKind.MANAGER, text=self._directory_variables)
        return launch([self._loaded], [from_systemd, *files])

    @property
    def settings(self) -> dict[str, SourcedValue]:
        """What its next start gives etcd, by flag."""
        return {**self.start.variables, **self.start.flags}

    @property
    def _directory_variables(self) -> str:
        """The variables by which systemd tells the unit its directories."""
        variables = {}
        for variable, (key, parent) in _DIRECTORIES.items():
            names = (name for line in option([self._loaded], key) for name in line.value.split())
            variables[variable] = ":".join(f"{parent}/{name}" for name in names)
        return " ".join(f"{variable}={path}" for variable, path in variables.items())

    @property
    def platform(self) -> KnownPlatform | None:
        return platform_of_unit(self.name, next(iter(self.start.words), ""))

    def runs(self, process: EtcdProcess) -> bool:
        """Whether this unit has started the process. Being in its cgroup is not enough: that may be sshd's or cron's."""
        is_main_or_child = self.shown("MainPID") in (str(process.pid), process.status("PPid"))
        return is_main_or_child and self.name in process.facts["cgroup"]


def read_service(service: FoundService, processes: Sequence[EtcdProcess]) -> FoundEtcd | None:
    """Return the etcd that a unit runs or would start."""
    declared = _declared_etcd(service, service.settings)
    process = next(filter(service.runs, processes), None)
    is_started_directly = process is not None and service.start.words[:1] == (process.program,)
    next_flags = declared.flags if service.start.runs_etcd or is_started_directly else {}
    if process is None:
        return declared if next_flags else None
    declares_urls = is_started_directly and "config-file" not in next_flags  # a script may set other ones
    return replace(
        process.with_its_settings(declared),
        differs_from_unit=config.deciding_differences(process.flags, next_flags),
        next_urls=config.changed_urls(process.flags, next_flags) if declares_urls else {},
        mounts={} if "own_mounts" in process.facts else None,  # `{}`: its paths are not the host's
    )


def read_unit_without_settings(service: FoundService, run_by: str) -> FoundEtcd | None:
    """Return the etcd of a unit that gives it no setting, or that systemd rejects. `run_by` is from the inventory."""
    is_rejected = service.shown("LoadState") in ("bad-setting", "error")
    if not (service.start.runs_etcd or (is_rejected and service.name in (run_by, "etcd.service"))):
        return None
    garbled = [setting for setting in service.settings.values() if not setting.value.isprintable()]
    etcd = _declared_etcd(service, {} if garbled else service.settings)
    unit_file = etcd.unit_files[0] if etcd.unit_files else service.name
    if is_rejected:
        return etcd.without_settings(f"systemd cannot load {unit_file}", f"correct {unit_file}")
    if garbled:
        place = untrusted.line(f"{garbled[0].variable} in {garbled[0].source.path_in_unit or unit_file}")
        why = f"{place} has a line break or control character, as after an open quote"
        return etcd.without_settings(why, f"correct {place}")
    required = re.findall(r"^EnvironmentFiles=(.*) \(ignore_errors=no", service.properties, re.M)
    if missing := [path for path in etcd.missing_files if path in required]:
        return etcd.without_settings(
            f"its EnvironmentFile {missing[0]} does not exist", f"put {missing[0]} back"
        )
    return etcd


def _declared_etcd(service: FoundService, settings: Mapping[str, SourcedValue]) -> FoundEtcd:
    words = [f"--{flag}={setting.value}" for flag, setting in settings.items()]
    program = re.search(r"/[\w./-]*/etcd(?= )", service.shown("ExecStart"), re.ASCII)
    variable_files = re.findall(r"^EnvironmentFiles=(.*) \(", service.properties, re.M)
    unit_files = f"{service.shown('FragmentPath')} {service.shown('DropInPaths')}".split()
    has_unknown_engine = any(word.rpartition("/")[2] in _OTHER_ENGINES for word in service.start.words)
    return FoundEtcd(
        service.unit,
        config.from_process(words, environment=(), strict=False),
        user=untrusted.clean(service.shown("User") or "0"),
        groups=service.groups,
        is_wanted=service.is_wanted,
        cwd=service.cwd,
        mounts={} if has_unknown_engine else None,
        program=program[0] if program else "",
        managed_by_us=OUR_VARIABLE in service.facts["show"],
        variable_files=tuple(map(untrusted.line, variable_files)),
        missing_files=tuple(
            untrusted.line(path) for path in variable_files if f"file {path}" not in service.facts
        ),
        unit_files=tuple(map(untrusted.clean, unit_files)),
        variables={
            flag: untrusted.line(setting.variable) for flag, setting in settings.items() if setting.variable
        },
        shadowed={
            flag: untrusted.line(variable.source.path_in_unit)
            for flag, variable in service.start.variables.items()
            if flag in service.start.flags
        },
        environment_files={
            flag: untrusted.line(setting.source.path_in_unit)
            for flag, setting in settings.items()
            if setting.source.path_in_unit
        },
    )


def after_reload(shown: str, settings: str) -> str:
    """Put the `settings` of a unit's files into the output of `systemctl show`; empty if only systemd can tell.

    Only systemd can tell if a specifier such as `%i` is left in the settings, or if a reload generates the unit anew.
    """
    files = [StartSource(SourceKind.UNIT, text=settings.replace("%%", "%"))]  # `%%` is a literal `%`
    has_specifier = "%" in settings.replace("%%", "")
    if has_specifier or "FragmentPath=/run/systemd/generator" in shown or not option(files, "ExecStart"):
        return ""
    other_lines = (line for line in shown.split("\n") if line.partition("=")[0] not in _FROM_FILES)
    return "\n".join((*other_lines, *_as_shown(files)))


def _as_shown(files: list[StartSource]) -> Iterator[str]:
    for key in _SHOWN_UNCHANGED:
        yield from (f"{key}={line.value}" for line in option(files, key))
    for line in option(files, "EnvironmentFile"):
        yield f"EnvironmentFiles={line.value.removeprefix('-')} (ignore_errors=no)"
    for key in _COMMANDS:  # `-@:+!` are systemd's prefixes of a command
        for line in option(files, key):
            yield f"{key}={{ argv[]={line.value.lstrip('-@:+!')} ; ignore_errors=no }}"
