"""The flags and variables that systemd would give etcd, from what `scripts/lib/start_sources.sh` prints. Pure.

A restart uses what systemd has loaded. After a reload or a reboot, the files on disk count instead.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from itertools import zip_longest
from posixpath import basename

from ...values import untrusted

_ASSIGNMENT = re.compile(r"""^[ \t]*(\w+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)')?[ \t]*(.*)""", re.M)
"""A line of an environment file: NAME="value", NAME='value' or NAME=value. Text after a quote belongs to the value."""
_VARIABLE = re.compile(r"\$+\{?(\w+)\}?")  # $NAME, ${NAME} or $$NAME


class SourceKind(StrEnum):
    UNIT = "unit"
    OTHER_UNIT = "other-unit"
    """An etcd.service in a directory that systemd prefers to ours."""
    DROP_IN = "drop-in"
    LOADED = "loaded"  # the unit as systemd has it in memory
    VARIABLES = "variables"  # a file that `EnvironmentFile=` names
    MANAGER = "manager"  # systemd's present environment for all services
    DEFAULTS = "defaults"
    """systemd's own configuration files, for their `DefaultEnvironment=`."""


@dataclass(frozen=True)
class StartSource:
    """A file, or what systemd has in memory."""

    kind: SourceKind
    file: str = ""
    text: str = field(default="", repr=False)
    path_in_unit: str = ""
    """For a file of variables: how `EnvironmentFile=` names it."""

    @cached_property
    def options(self) -> list[tuple[str, str]]:
        """Its `KEY=value` lines as pairs. A line that ends in a backslash continues on the next."""
        pairs = (line.partition("=") for line in re.sub(r"\\\r?\n", " ", self.text).split("\n"))
        return [(key.strip(), value.strip()) for key, equals, value in pairs if equals]


@dataclass(frozen=True)
class SourcedValue:
    value: str = field(repr=False)
    source: StartSource
    variable: str = ""
    """The variable that holds it, if one does."""


@dataclass(frozen=True)
class Launch:
    """What one start would give etcd. `flags` and `variables` are keyed by flag: ETCD_DATA_DIR is under `data-dir`."""

    command: StartSource | None
    """The source that sets the command line; None if no source sets one yet."""
    runs_etcd: bool
    flags: Mapping[str, SourcedValue]
    variables: Mapping[str, SourcedValue]
    words: tuple[str, ...] = field(repr=False)
    """The whole command line, with its variables filled in."""
    environment: Mapping[str, str] = field(repr=False)


def read_sources(lines: Sequence[str]) -> tuple[StartSource, ...]:
    """Read the sources. Each is a line `KIND=[PATH_IN_UNIT|]FILE`, then its own lines, each with a `|` in front."""
    sources = []
    for block in re.split(r"\n(?!\|)", "\n".join(lines)):
        head, *text = block.split("\n|")
        kind, _, name = head.partition("=")
        in_unit, _, file = name.rpartition("|")
        if kind in set(SourceKind):
            sources.append(StartSource(SourceKind(kind), untrusted.clean(file), "\n".join(text), in_unit))
    return tuple(sources)


def in_order(sources: Sequence[StartSource], *kinds: SourceKind) -> list[StartSource]:
    """Select files in the order in which systemd applies them: drop-ins last and by name, each name once."""
    first_by_name = {basename(source.file): source for source in reversed(sources) if source.kind in kinds}
    return sorted(first_by_name.values(), key=lambda source: (".d/" in source.file, basename(source.file)))


def option(files: Iterable[StartSource], *keys: str) -> list[SourcedValue]:
    """Collect the lines of an option that may be repeated. An empty one drops those before it."""
    lines: list[SourcedValue] = []
    for file in files:
        for value in (value for key, value in file.options if key in keys):
            lines = [*lines, SourcedValue(value, file)] if value else []
    return lines


def launch(units: Sequence[StartSource], sources: Sequence[StartSource]) -> Launch:
    """Work out a start from these unit files, with the environment that `sources` add."""
    environment = _environment(units, sources)
    commands = option(units, "ExecStart")
    words = [word for command in commands for word in _expand_command(command, environment)]
    for word in words:  # as in `env NAME=value etcd`
        name, equals, value = word.value.partition("=")
        if equals:
            environment[name] = SourcedValue(value, word.source, name)
    variables = {
        name.removeprefix("ETCD_").lower().replace("_", "-"): variable
        for name, variable in environment.items()
        if re.fullmatch("ETCD_[A-Z0-9_]{1,80}", name)
    }
    runs_etcd = any(basename(word.value) == "etcd" and "=" not in word.value for word in words)
    return Launch(
        command=commands[-1].source if commands else None,
        runs_etcd=runs_etcd,
        flags=dict(_flags(words)),
        variables=variables,
        words=tuple(word.value for word in words),
        environment={name: variable.value for name, variable in environment.items()},
    )


def _environment(units: Sequence[StartSource], sources: Sequence[StartSource]) -> dict[str, SourcedValue]:
    """Collect the variables. Later sources win: the manager, `Environment=`, `EnvironmentFile=`, `UnsetEnvironment=`."""
    lines = [SourcedValue(source.text, source) for source in sources if source.kind is SourceKind.MANAGER]
    lines += option(in_order(sources, SourceKind.DEFAULTS), "DefaultEnvironment")
    environment = {}
    for line in (*lines, *option(units, "Environment")):
        for name, _, value in (word.partition("=") for word in _words(line.value)):
            environment[name] = SourcedValue(value, line.source, name)
    for line in option(units, "EnvironmentFile", "EnvironmentFiles"):
        # A unit has `[-]PATH`, and `systemctl show` prints `PATH (ignore_errors=…)`.
        named = line.value.removeprefix("-").partition(" (ignore_errors=")[0]
        files = (
            source
            for source in sources
            if source.kind is SourceKind.VARIABLES and source.path_in_unit == named
        )
        for file in files:
            for name, *value in _ASSIGNMENT.findall(file.text.replace("\\\n", "")):
                environment[name] = SourcedValue("".join(value).strip(), file, name)
    unset = {word for line in option(units, "UnsetEnvironment") for word in _words(line.value)}
    return {
        name: variable
        for name, variable in environment.items()
        if name not in unset and f"{name}={variable.value}" not in unset
    }


def _words(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:
        return line.split()


def _expand_command(command: SourcedValue, environment: Mapping[str, SourcedValue]) -> Iterator[SourcedValue]:
    """Split a command line, and fill in its variables. Quotes are ignored, so that `sh -c '…'` hides nothing."""

    def value(match: re.Match[str]) -> str:
        return environment[match[1]].value if match[1] in environment else ""

    # `systemctl show` prints `{ path=… ; argv[]=COMMAND ; ignore_errors=… }`. A unit file has only the command.
    command_line = command.value.rpartition("argv[]=")[2].partition(" ; ignore_errors=")[0]
    for word in command_line.split():
        used = _VARIABLE.search(word)
        origin = environment.get(used[1], command) if used else command
        unquoted = re.sub(r"""["']|;(?![\w/])""", "", _VARIABLE.sub(value, word))  # also drops a final `;`
        for part in unquoted.split():  # a variable may hold several words
            yield SourcedValue(part, origin.source, origin.variable)


def _flags(words: Sequence[SourcedValue]) -> Iterator[tuple[str, SourcedValue]]:
    """Read flags as Go does: with one dash or two, and the value after `=` or in the next word."""
    for word, following in zip_longest(words, words[1:]):
        if word.value.startswith("-"):
            name, equals, value = word.value.lstrip("-").partition("=")
            if not equals:
                value = following.value if following and not following.value.startswith("-") else "true"
            yield name, SourcedValue(value, word.source, word.variable)
