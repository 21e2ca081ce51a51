"""Find settings that wait for a member's next start, and would change its identity, membership or data. Pure.

A start with one may succeed, and that is the danger. Other sources are compared with our unit. The unit itself is
compared with what the member has been running with, and with the inventory.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from ...desired.host.build_host_spec import Membership, flags
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...values import untrusted
from ..state import Data, HostState
from .next_start import Obstacle
from .start_sources import Launch, SourcedValue, SourceKind, StartSource, in_order, launch, option

NEVER = {
    "force-new-cluster": "would eject all other members, and lose the writes that this one lacks",
    "config-file": "would make etcd ignore all its flags, also its name and its data directory",
    "proxy": "would make etcd a proxy instead of a member",
    **dict.fromkeys(("discovery", "discovery-srv", "discovery-endpoints"), "would look for another cluster"),
}
"""The flags that no unit of ours has, each with its effect."""
PLACES = ("data-dir", "wal-dir")
FIXED = {
    "name": "would give the member another name",
    **dict.fromkeys(PLACES, "would start the member with other data"),
    **dict.fromkeys(
        ("initial-advertise-peer-urls", "listen-peer-urls", "advertise-client-urls"),
        "would give the member another address",
    ),
    "unsafe-no-fsync": "would lose acknowledged writes in a power failure",
    "v2-deprecation": "would delete the member's v2 data",
}
"""The flags that only the inventory may change."""
FOUNDING = dict.fromkeys(
    ("initial-cluster", "initial-cluster-state", "initial-cluster-token"), "would begin another cluster"
)
"""The flags that etcd reads only if it has no data."""
_OFF = ("", "0", "f", "false", "off", "existing", "not-yet", "write-only")
"""The values with which a flag of `NEVER`, `FIXED` or `FOUNDING` does nothing."""
_RELOAD = "sudo systemctl daemon-reload"
_MOVED_BY_ADOPTION = tuple(
    f"{place}/etcd.service.d/"
    for place in (
        Layout.UNITS,
        f"{Layout.UNITS}.control",
        "/run/systemd/system",
        "/usr/lib/systemd/system",
        "/lib/systemd/system",
    )
)


@dataclass(frozen=True)
class _Change:
    """What one source does to one setting."""

    setting: str
    given: SourcedValue
    does: str


def find_overrides(
    cluster: ClusterSpec, host: HostState, sources: Sequence[StartSource]
) -> tuple[Obstacle, ...]:
    """Judge a start from the files on disk, and from what systemd has loaded. Return one obstacle for each source."""
    if host.old_unit or (host.unit.running and not host.installed):
        sources = [each for each in sources if not each.file.startswith(_MOVED_BY_ADOPTION)]
    expected = _expected(cluster, host, in_order(sources, SourceKind.UNIT))
    on_disk = launch(in_order(sources, SourceKind.UNIT, SourceKind.DROP_IN), sources)
    changes = [*_changes(host, on_disk, expected), *_replacements(cluster, sources)]
    if units := in_order(sources, SourceKind.LOADED):
        loaded = launch(units, [each for each in sources if each.kind is not SourceKind.DEFAULTS])
        known = {each.setting for each in changes}
        changes += [each for each in _changes(host, loaded, expected) if each.setting not in known]
    by_source: dict[StartSource, Obstacle] = {}
    for change in changes:
        by_source.setdefault(change.given.source, _override(host, change, expected))
    return tuple(by_source.values())


def _expected(cluster: ClusterSpec, host: HostState, unit: Sequence[StartSource]) -> dict[str, str]:
    """Return the flags of our unit, without edits by hand; before there is a unit, those of the inventory."""
    node = cluster.node(host.node)
    wanted = {}
    if node.address:
        wanted = flags(cluster, node, Membership("", "existing", {}, initial_cluster=node.name))
    if not unit:
        return wanted
    expected = {name: given.value for name, given in launch(unit, ()).flags.items() if name not in NEVER}
    for name, value in _as_written(host, unit).items():
        if expected.get(name) != wanted.get(name):
            expected[name] = value
    return expected


def _as_written(host: HostState, unit: Sequence[StartSource]) -> dict[str, str]:
    """Return what the unit said when we wrote it: by a process with its digest, or else by its guard and the marker."""
    if host.unit.flags and host.unit.digest and host.unit.digest in unit[0].text:
        running = dict(untrusted.name_and_value(flag.lstrip("-")) for flag in host.unit.flags)
        written = {name: running.get(name, "") for name in FIXED}
        if host.installed and written["data-dir"] == host.installed.data:
            del written["data-dir"]  # the same directory, though the unit may reach it by a link
    else:
        logs = [line.value for line in option(unit, "AssertPathExistsGlob") if "/member/wal/" in line.value]
        written = {"data-dir": logs[0][1:].partition("/member/wal/")[0], "wal-dir": ""} if logs else {}
    if host.marker and host.marker.name:
        written["name"] = host.marker.name
    return written


def _changes(host: HostState, start: Launch, expected: Mapping[str, str]) -> Iterator[_Change]:
    """Yield what a start would change, the worst first. A path that leads to no data is left to `HostState.wrong_dir`."""
    if start.command and not start.runs_etcd:
        does = "starts another program than etcd, so the member's settings cannot be checked"
        yield _Change("ExecStart", SourcedValue("", start.command), does)
    founding = FOUNDING if host.installed and host.data is not Data.MEMBER else {}
    for name, effect in (NEVER | FIXED | founding).items():
        given = start.flags.get(name) or start.variables.get(name)
        usual = expected.get(name, "")
        if name in PLACES and host.wrong_dir:
            continue
        if given and _meaning(given.value) != _meaning(usual):
            spelled = f"--{name}" if name in start.flags else given.variable
            value = untrusted.line(given.value, 200).replace("`", "'")
            yield _Change(name, given, f"sets {spelled}={value}, which {effect}")
        elif start.command and _meaning(usual) and not given:
            yield _Change(name, SourcedValue("", start.command), f"leaves out --{name}, which {effect}")
    for name, given in start.variables.items():
        if name in (start.flags or expected):
            yield _Change(
                name, given, f"sets {given.variable}, which makes etcd exit, as it also has --{name}"
            )


def _meaning(value: str) -> set[str]:
    return {each.rstrip("/") for each in value.split(",") if each.lower() not in _OFF}


def _replacements(cluster: ClusterSpec, sources: Sequence[StartSource]) -> Iterator[_Change]:
    """Find what replaces the whole unit, or shows etcd another directory in the place of its data."""
    for other in in_order(sources, SourceKind.OTHER_UNIT):
        yield _Change("unit", SourcedValue("", other), f"would be used instead of {Layout.UNIT}")
    for key in ("BindPaths", "TemporaryFileSystem"):
        for line in option(in_order(sources, SourceKind.DROP_IN), key):
            for mount in line.value.split():
                paths = [path.rstrip("/") for path in mount.lstrip("-").split(":") if path.startswith("/")]
                replaces = len(set(paths)) == (2 if key == "BindPaths" else 1)
                if replaces and paths[-1].removesuffix("/member") in cluster.paths.directories:
                    yield _Change(key, line, f"sets {key} for {paths[-1]}, which {FIXED['data-dir']}")


def _override(host: HostState, change: _Change, expected: Mapping[str, str]) -> Obstacle:
    """Name the source, and the command that takes the setting out of it."""
    source = change.given.source
    variable = shlex.quote(change.given.variable)
    seen = f"{source.file} {change.does}"
    file = shlex.quote(source.file)
    node = host.node
    edit = "sudo sed -i --follow-symlinks"
    match source.kind:
        case SourceKind.UNIT if (
            change.setting in PLACES and expected.get(change.setting) and not change.given.variable
        ):
            back = shlex.quote(
                f"s#--{change.setting}=[^ ]*#--{change.setting}={untrusted.line(expected[change.setting])}#"
            )
            fix = f"unless etcd has run with that, undo the edit: run `{edit} {back} {file} && {_RELOAD}` on {node}"
        case SourceKind.UNIT:
            fix = "run `deploy` to fix the unit"
        case SourceKind.LOADED:
            files = [Layout.UNIT, *(untrusted.line(each.value) for each in option([source], "DropInPaths"))]
            seen = f"what systemd loaded earlier from {' '.join(files)} {change.does}"
            # A deploy also ends a start that is under way.
            down = host.unit.needs_reload and host.unit.active != "active"
            fix = "run `deploy` to load the files" if down else f"run `{_RELOAD}` on {node}"
        case SourceKind.MANAGER:
            seen = f"systemd's environment for all services {change.does}"
            fix = f"run `sudo systemctl unset-environment {variable} && {_RELOAD}` on {node}"
        case SourceKind.VARIABLES | SourceKind.DEFAULTS:
            fix = f"remove it there, or rename it with `{edit} 's/{variable} *=/OFF_&/g' {file} && {_RELOAD}` on {node}"
        case _:
            fix = f"correct that file, or disable it with `sudo mv {file} {file}.off && {_RELOAD}` on {node}"
    return Obstacle(seen, fix, by_deploy=source.kind in (SourceKind.UNIT, SourceKind.LOADED))
