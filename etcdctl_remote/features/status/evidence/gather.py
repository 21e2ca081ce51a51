"""Read what may explain why a member does not serve: its log, its unit, and the paths that the log names. Only reads."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from .... import scripts
from ....etcd.files.stored_cluster import has_nospace
from ....observed.connectivity.setup import MemberSetup
from ....observed.diagnosis.examine import LINES, failure_in
from ....observed.diagnosis.journal_lines import parse as parse_line
from ....observed.diagnosis.journal_lines import quote_log
from ....observed.diagnosis.remedies import runner_on
from ....observed.member.log_secrets import without_secrets
from ....observed.state import HostState
from ....remote.host import Command, Host, Result
from ....remote.runners import StaticPod
from ....values import untrusted
from ....values.secret import HIDDEN, redact
from .excerpt import Excerpt, excerpt
from .unit_options import SHOWN, UnitOption, in_force

MAX_PATHS = 2
"""How many of the paths in a log are looked at."""
_SHOWN = "|".join(SHOWN).replace("*", "[A-Za-z]*")  # the globs, as one regular expression for the script
_OPTION = re.compile(r"(/[^:]+):([0-9]{1,9}):([A-Za-z]+)=(.*)")  # FILE:LINE:NAME=VALUE
_PATH = re.compile(r"""(?<![\w/.:])/[\w.@+-]+(?:/[\w.@+-]+)*""", re.ASCII)  # an absolute path, but no URL's
# VERDICT|OWNER:GROUP|MODE|READ-ONLY MOUNT|ENTRY|PATH; see `NamedPath`.
_PATH_STATE = re.compile(r"(open|closed)\|([\w.:@-]+)\|([0-7]{1,4})\|([^|]*)\|([^|]+)\|([^|]+)")
_WAIT = re.compile(r"[0-9]+ [0-9]+ (?P<function>[\w.]{1,80}) ?(?P<file>.*)", re.ASCII)
_READY = "ready to serve client requests"
_NO_CAUSE = re.compile(r"/run/systemd/(?:unit-root|mount-rootfs)|(?<!EXEC) spawning \S+")
"""Paths in systemd's messages that are no cause: its sandbox's root, and the program that it names at any failed step."""


@dataclass(frozen=True)
class NamedPath:
    """A path that the log names."""

    path: str
    entry: str
    """What `owner` and `mode` describe: the first folder that is closed to etcd's user, or else as much as exists."""
    owner: str
    mode: str
    is_closed: bool = False
    read_only_mount: str = ""


@dataclass(frozen=True)
class HostEvidence:
    """What was read from one member's host. For a working member, that is only its settings, unit options and changes."""

    observed: HostState
    setup: MemberSetup | None
    options: tuple[UnitOption, ...] = ()
    unit: Mapping[str, str] = field(default_factory=dict)
    """Some of what `systemctl show` prints; empty without a unit."""
    log: Excerpt = field(default_factory=Excerpt)
    complaints: tuple[str, ...] = ()
    """What systemd has said of the unit's present files, and of the step at which the last start has failed."""
    paths: tuple[NamedPath, ...] = ()
    changed: tuple[str, ...] = ()
    """Its files that have changed since the last start in which it served. For a working member, that is the present one."""
    edited: tuple[str, ...] = ()
    """Its files that have changed since its last failure was logged."""
    waits: tuple[tuple[str, str], ...] = ()
    """For each thread that hangs in the kernel: the kernel's function, and the file that it works on, if any."""
    lockers: tuple[str, ...] = ()
    """The IDs of other processes that have locked its database."""
    is_database_open: bool = False
    has_nospace: bool = False
    """Whether that alarm is stored in its database."""
    flags: tuple[str, ...] = ()
    """The flags in the file of our own unit. If the member is down, there is no process to read them from."""

    @property
    def node(self) -> str:
        return self.observed.node


def read_working(host: Host, observed: HostState, setup: MemberSetup | None) -> HostEvidence:
    answer = _ask(host, observed, data="", paths=(), files=_loaded_files(setup))
    started = 0.0 if observed.unit.age is None else observed.clock - observed.unit.age
    return parse(
        HostEvidence(observed, setup), answer.text, ready=started and started + 1
    )  # the clocks are coarse


def read_failing(host: Host, observed: HostState, setup: MemberSetup | None) -> HostEvidence:
    """Read the log first, because it says which paths to look at."""
    journal = list(runner_on(observed).log(host, LINES))
    observed = replace(observed, failure=observed.failure or failure_in(observed, journal))
    log = excerpt(journal, observed)
    named = _PATH.findall(_NO_CAUSE.sub("", " ".join((*log.etcd, *log.systemd))))
    paths = list(dict.fromkeys(path.rstrip(".") for path in named))[:MAX_PATHS]
    data = observed.installed.data if observed.installed else "/"
    answer = _ask(host, observed, data, paths, files=_loaded_files(setup))
    ready_times = (line.at for line in map(parse_line, journal) if line and _READY in line.text)
    return parse(HostEvidence(observed, setup, log=log), answer.text, max(ready_times, default=0.0))


def _ask(
    host: Host, observed: HostState, data: str, paths: Sequence[str], files: Sequence[str] = ()
) -> Result:
    words = (runner_on(observed).service, _SHOWN, data, "\n".join(paths), str(observed.unit.pid), *files)
    command = Command(scripts.load("status/evidence"), words, "read etcd's unit", writes=False, timeout=10)
    return host.run(command)


def _loaded_files(setup: MemberSetup | None) -> list[str]:
    if setup is None:
        return []
    manifest = setup.runner.manifest if isinstance(setup.runner, StaticPod) else ""
    in_flags = (path for flag, path in setup.flags.items() if flag.endswith("-file"))
    return list(dict.fromkeys(filter(None, (manifest, setup.config_file, *in_flags))))


def parse(member: HostEvidence, output: str, ready: float = 0.0) -> HostEvidence:
    """Add the script's answer. `ready` is when etcd last began to serve, for a log that is not in the journal."""
    sections = scripts.sections(output)
    change_times = dict(_change_times(sections.get("changed", ())))
    ready = untrusted.seconds("".join(sections.get("ready", ()))) or ready
    failed = member.observed.failure.at if member.observed.failure else 0.0
    return replace(
        member,
        options=in_force(_options(sections.get("options", ()))),
        unit=dict(untrusted.name_and_value(_text(line)) for line in sections.get("unit", ())),
        complaints=tuple(
            dict.fromkeys(_text(without_secrets(line)) for line in sections.get("complaints", ()))
        ),
        flags=tuple(map(untrusted.line, sections.get("flags", ()))),
        paths=tuple(_paths(sections.get("paths", ()))),
        changed=tuple(path for path, at in change_times.items() if 0 < ready < at),
        edited=tuple(path for path, at in change_times.items() if 0 < failed < at),
        waits=tuple(dict.fromkeys(_waits(sections.get("waits", ())))),
        lockers=tuple(filter(str.isdecimal, dict.fromkeys(sections.get("lockers", ())))),
        is_database_open=bool(sections.get("holders")),
        has_nospace=has_nospace(untrusted.from_base64("".join(sections.get("bucket", ()))) or b""),
    )


def _text(text: str) -> str:
    return quote_log(redact(text), 300)


def _options(lines: Sequence[str]) -> Iterator[UnitOption]:
    for match in filter(None, map(_OPTION.fullmatch, lines)):
        file, line, name, value = match.groups()  # the script ends a value with `...` where it hides the rest
        yield UnitOption(name, _text(re.sub(r"\.\.\.$", HIDDEN, value)), _text(file), int(line))


def _paths(lines: Sequence[str]) -> Iterator[NamedPath]:
    for match in filter(None, map(_PATH_STATE.fullmatch, lines)):
        verdict, owner, mode, mount, entry, path = map(_text, match.groups())
        yield NamedPath(path, entry, owner, mode, is_closed=verdict == "closed", read_only_mount=mount)


def _waits(lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    for match in filter(None, map(_WAIT.fullmatch, lines)):
        yield match["function"], _text(match["file"])


def _change_times(lines: Sequence[str]) -> Iterator[tuple[str, float]]:
    for line in lines:
        changed_at, path = untrusted.name_and_value(line, " ")  # CTIME PATH
        yield _text(path), untrusted.seconds(changed_at) or 0.0
