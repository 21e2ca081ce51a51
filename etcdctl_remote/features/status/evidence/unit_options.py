"""The options of a member's unit: which are shown, which systemd's messages concern, and which differ. Pure."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

CONFINING = (
    "Protect*", "Private*", "Restrict*", "*Paths", "TemporaryFileSystem", "RootDirectory", "RootImage", "SystemCall*",
    "IPAddress*", "CapabilityBoundingSet", "DynamicUser", "Limit*", "Memory*", "TasksMax", "CPUQuota",
)  # fmt: skip
"""The options that take something away from etcd."""
SHOWN = (
    *CONFINING, "Type", "User", "Group", "SupplementaryGroups", "UMask", "*Directory", "EnvironmentFile",
    "StandardOutput", "StandardError", "Restart", "*Sec", "*PathExists*", "*PathIs*", "*NotEmpty", "Nice",
    "OOMScoreAdjust", "Slice", "NotifyAccess", "NoNewPrivileges", "AmbientCapabilities",
    "KillMode", "PIDFile", "Requi*", "BindsTo",
)  # fmt: skip
"""The options whose values are shown. The others, such as command lines, may hold secrets, and stay on their host."""
_NOT_COMPARED = ("Description", "Documentation", "ExecStart", "WantedBy", "Alias")
"""Options that are not compared between units. For `ExecStart`, etcd's settings are compared instead."""
_LIST_OPTION = re.compile("^(Exec|Environment|Condition|Assert|SystemCall|IPAddress)|(Paths|Groups)$")
_NO_PROCESS = "Resource temporarily unavailable"
_OPTIONS_BY_MESSAGE = {
    "/CHDIR": "WorkingDirectory",
    "/CHROOT": "Root*",
    _NO_PROCESS: "LimitNPROC TasksMax",
    rf"^(?!.*{_NO_PROCESS}).*Main process exited, \S+ \S+/EXEC\b": "ExecStart *ExecPaths Root*",
    "/USER": "User DynamicUser",
    "/GROUP": "*Group*",
    "/NAMESPACE": "*Paths TemporaryFileSystem Root*",
    "/NETWORK": "PrivateNetwork",
    "/STD(OUT|ERR)": "Standard*",
    "/LIMITS": "Limit*",
    "/NICE": "Nice",
    "/OOM_ADJUST": "OOMScoreAdjust",
    "_DIRECTORY": "*Directory",
    r"/SYS\b|/SECCOMP": "SystemCall*",
    "Control process": "ExecStartP*",
    "environment files": "EnvironmentFile",
    "[Cc]ondition": "ExecCondition Condition*",
    "Dependency failed": "Requi* BindsTo",
    "Assertion|asserts": "Assert*",
    "ExecStart=": "ExecStart",
    "timed out|'timeout'|'protocol'": "Type Timeout*Sec RuntimeMaxSec",
    "[Ww]atchdog": "WatchdogSec",
    "OOM killer|oom-kill": "Memory*",
}
"""For a regex of systemd's message, globs of the options that may cause it. `/CHDIR` is from exit status `200/CHDIR`."""


@dataclass(frozen=True)
class UnitOption:
    """One line of a unit or a drop-in."""

    name: str
    value: str
    """Ends with `…` where the rest is not shown."""
    file: str
    line: int

    def __str__(self) -> str:
        return f"{self.name}={self.value}"

    @property
    def place(self) -> str:
        return f"{self.file}:{self.line}"


def with_names(options: Iterable[UnitOption], patterns: Sequence[str]) -> list[UnitOption]:
    return [option for option in options if any(fnmatchcase(option.name, each) for each in patterns)]


def in_force(options: Iterable[UnitOption]) -> tuple[UnitOption, ...]:
    """Drop the lines that a later one overrides. Lists add up, until a line without a value empties them."""
    effective: list[UnitOption] = []
    for option in options:
        adds_to_list = option.value and _LIST_OPTION.search(option.name)
        if not adds_to_list:
            effective = [earlier for earlier in effective if earlier.name != option.name]
        if option.value:
            effective.append(option)
    return tuple(effective)


def in_messages(options: Iterable[UnitOption], messages: Iterable[str]) -> list[UnitOption]:
    """Select the options that systemd's messages are about. If they name a path, prefer the options with that path."""
    text = " ".join(messages)
    globs = " ".join(names for regex, names in _OPTIONS_BY_MESSAGE.items() if re.search(regex, text))
    candidates = with_names(options, globs.split())
    with_path = [option for option in candidates if any(path in text for path in paths_of(option))]
    return with_path or candidates


def paths_of(option: UnitOption) -> list[str]:
    return re.findall(r"/[^\s:]+", option.value)


def differing_names(own: Sequence[UnitOption], working: Sequence[Sequence[UnitOption]]) -> Iterator[str]:
    """Name the options on which all working units agree, and this unit differs."""
    for name in dict.fromkeys(option.name for options in (own, *working) for option in options):
        usual = {values_of(options, name) for options in working}
        if len(usual) == 1 and values_of(own, name) not in usual and name not in _NOT_COMPARED:
            yield name


def values_of(options: Iterable[UnitOption], name: str) -> frozenset[str]:
    """Collect an option's values. etcd's own variables are left to the comparison of its settings."""
    values = (option.value for option in options if option.name == name)
    return frozenset(value for value in values if not value.startswith("ETCD_"))
