"""Find settings that wait for a member's next start, and would change its identity, membership or data. Pure.

Such a setting is dangerous because the start may succeed. Drop-ins and other sources are compared with our unit. The
unit itself is compared with what the member has been running with, and with the inventory.

The command line and the environment are judged twice: as systemd has loaded them, and as the files say. Asking systemd
alone would miss what a reboot loads, and reloading systemd would activate the wrong setting.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from ...desired.host.build_host_spec import Membership, flags
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...values import untrusted
from ...values.finding import Finding
from ...values.fix import by_hand, on_host, run, when
from ..state import Data, HostState
from .start_obstacles import needs_repair
from .start_sources import Launch, SourcedValue, SourceKind, StartSource, in_order, launch, option

FORBIDDEN_FLAGS = {
    "force-new-cluster": "would eject all other members, and lose the writes that this one lacks",
    "config-file": "would make etcd ignore all its flags, also its name and its data directory",
    "proxy": "would make etcd a proxy instead of a member",
    **dict.fromkeys(("discovery", "discovery-srv", "discovery-endpoints"), "would look for another cluster"),
}
"""The flags that no unit of ours has, each with its effect."""
DIRECTORY_FLAGS = ("data-dir", "wal-dir")
FIXED_FLAGS = {
    "name": "would give the member another name",
    **dict.fromkeys(DIRECTORY_FLAGS, "would start the member with other data"),
    **dict.fromkeys(
        ("initial-advertise-peer-urls", "listen-peer-urls", "advertise-client-urls"),
        "would give the member another address",
    ),
    "unsafe-no-fsync": "would lose acknowledged writes in a power failure",
    "v2-deprecation": "would delete the member's v2 data",
}
"""The flags that only the inventory may change."""
FOUNDING_FLAGS = dict.fromkeys(
    ("initial-cluster", "initial-cluster-state", "initial-cluster-token"), "would begin another cluster"
)
"""The flags that etcd reads only if it has no data."""
_OFF = ("", "0", "f", "false", "off", "existing", "not-yet", "write-only")
"""The values with which a flag above does no harm, as in `--proxy=off` or `--v2-deprecation=not-yet`."""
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
"""The folders whose drop-ins `adopt` moves away. While the old installation runs, those drop-ins are not judged."""


@dataclass(frozen=True)
class _Change:
    """What one source does to one setting."""

    setting: str
    origin: SourcedValue
    effect: str


def find_overrides(
    cluster: ClusterSpec, host: HostState, sources: Sequence[StartSource]
) -> tuple[Finding, ...]:
    """Judge a start from the files on disk, and from what systemd has loaded. Return one obstacle for each source."""
    if host.old_unit or (host.unit.running and not host.installed):  # another installation still runs etcd
        sources = [source for source in sources if not source.file.startswith(_MOVED_BY_ADOPTION)]
    expected = _expected_flags(cluster, host, in_order(sources, SourceKind.UNIT))
    on_disk = launch(in_order(sources, SourceKind.UNIT, SourceKind.DROP_IN), sources)
    changes = [*_changes(host, on_disk, expected), *_replacements(cluster, sources)]
    if units := in_order(sources, SourceKind.LOADED):  # then systemd's environment in memory counts
        loaded = launch(units, [source for source in sources if source.kind is not SourceKind.DEFAULTS])
        changed_on_disk = {change.setting for change in changes}
        changes += [
            change for change in _changes(host, loaded, expected) if change.setting not in changed_on_disk
        ]
    by_source: dict[StartSource, Finding] = {}
    for change in changes:
        by_source.setdefault(change.origin.source, _to_obstacle(host, change, expected))
    return tuple(by_source.values()) or tuple(_return_to_old_data(host, on_disk))


def _return_to_old_data(host: HostState, start: Launch) -> Iterator[Finding]:
    """Find an edit of the data directory that was undone while etcd still runs with it."""
    named = start.flags.get("data-dir")
    if host.stray and host.unit.running and named and named.value.rstrip("/") != host.stray.data:
        directory = untrusted.quotable(named.value, most=200)
        symptom = f"it runs with its data in {host.stray}, but would start with that in {directory}"
        yield needs_repair(symptom, by_hand("follow the advice of `status`"), by_deploy=True)


def _expected_flags(cluster: ClusterSpec, host: HostState, unit: Sequence[StartSource]) -> dict[str, str]:
    """Return the flags of our unit, without edits by hand; before there is a unit, those of the inventory."""
    node = cluster.node(host.node)
    by_inventory = {}
    if node.address:
        membership = Membership(token="", state="existing", pki={}, initial_cluster=node.name)
        by_inventory = flags(cluster, node, membership)
    if not unit:
        return by_inventory
    in_unit = launch(unit, sources=()).flags
    expected = {name: flag.value for name, flag in in_unit.items() if name not in FORBIDDEN_FLAGS}
    for name, value in _flags_before_edits(host, unit).items():
        # A value in the unit that differs from the inventory's may be an edit by hand.
        if expected.get(name) != by_inventory.get(name):
            expected[name] = value
    return expected


def _flags_before_edits(host: HostState, unit: Sequence[StartSource]) -> dict[str, str]:
    """Return flags as the unit had them when we wrote it.

    A process whose digest is in the unit was started from that unit, so its flags count. Otherwise we only learn the data
    directory, from the unit's line `AssertPathExistsGlob=|DATA/member/wal/*.wal`. The host's marker gives the name.
    """
    if host.unit.flags and host.unit.digest and host.unit.digest in unit[0].text:
        written = {name: host.unit.settings.get(name, "") for name in FIXED_FLAGS}
        if host.installed and written["data-dir"] == host.installed.data:
            del written["data-dir"]  # the same directory, though the unit may reach it by a link
    else:
        logs = [line.value for line in option(unit, "AssertPathExistsGlob") if "/member/wal/" in line.value]
        written = {}
        if logs:
            pattern = logs[0][1:]  # without the `|`
            written = {"data-dir": pattern.partition("/member/wal/")[0], "wal-dir": ""}
    if host.marker and host.marker.name:
        written["name"] = host.marker.name
    return written


def _changes(host: HostState, start: Launch, expected: Mapping[str, str]) -> Iterator[_Change]:
    """Yield what a start would change, the worst first. Directories are skipped if `host.wrong_dir` reports them."""
    if start.command and not start.runs_etcd:
        description = "starts another program than etcd, so the member's settings cannot be checked"
        yield _Change("ExecStart", SourcedValue("", start.command), description)
    founding = FOUNDING_FLAGS if host.installed and host.data is not Data.MEMBER else {}
    for name, effect in (FORBIDDEN_FLAGS | FIXED_FLAGS | founding).items():
        actual = start.flags.get(name) or start.variables.get(name)
        expected_value = expected.get(name, "")
        if name in DIRECTORY_FLAGS and host.wrong_dir:
            continue
        if actual and _effective_entries(actual.value) != _effective_entries(expected_value):
            spelled = f"--{name}" if name in start.flags else actual.variable
            value = untrusted.quotable(actual.value, most=200)
            yield _Change(name, actual, f"sets {spelled}={value}, which {effect}")
        elif start.command and _effective_entries(expected_value) and not actual:
            yield _Change(name, SourcedValue("", start.command), f"leaves out --{name}, which {effect}")
    for name, actual in start.variables.items():  # etcd refuses a setting as both variable and flag
        if name in (start.flags or expected):  # without a command line yet, our flags will apply
            yield _Change(
                name, actual, f"sets {actual.variable}, which makes etcd exit, as it also has --{name}"
            )


def _effective_entries(value: str) -> set[str]:
    """Reduce a flag's value to the entries that have an effect, so that two spellings compare equal."""
    return {entry.rstrip("/") for entry in value.split(",") if entry.lower() not in _OFF}


def _replacements(cluster: ClusterSpec, sources: Sequence[StartSource]) -> Iterator[_Change]:
    """Find what replaces the whole unit, or shows etcd another directory in the place of its data."""
    for other in in_order(sources, SourceKind.OTHER_UNIT):
        yield _Change("unit", SourcedValue("", other), f"would be used instead of {Layout.UNIT}")
    for key in ("BindPaths", "TemporaryFileSystem"):
        for line in option(in_order(sources, SourceKind.DROP_IN), key):
            for mount in line.value.split():  # [-]SOURCE:TARGET[:OPTIONS], or PATH[:OPTIONS] for a tmpfs
                paths = [path.rstrip("/") for path in mount.lstrip("-").split(":") if path.startswith("/")]
                # A bind needs two different paths: onto itself it is harmless. A tmpfs has one path.
                replaces = len(set(paths)) == (2 if key == "BindPaths" else 1)
                if replaces and paths[-1].removesuffix("/member") in cluster.paths.directories:
                    yield _Change(key, line, f"sets {key} for {paths[-1]}, which {FIXED_FLAGS['data-dir']}")


def _to_obstacle(host: HostState, change: _Change, expected: Mapping[str, str]) -> Finding:
    """Name the source, and the command that takes the setting out of it."""
    source = change.origin.source
    variable = shlex.quote(change.origin.variable)
    symptom = f"{source.file} {change.effect}"
    file = shlex.quote(source.file)
    node = host.node
    edit = "sudo sed -i --follow-symlinks"
    is_edited_directory = change.setting in DIRECTORY_FLAGS and not change.origin.variable
    match source.kind:
        case SourceKind.UNIT if is_edited_directory and expected.get(change.setting):
            undo_script = shlex.quote(
                f"s#--{change.setting}=[^ ]*#--{change.setting}={untrusted.line(expected[change.setting])}#"
            )
            fix = when(
                "unless etcd has run with that",
                on_host(node, f"{edit} {undo_script} {file} && {_RELOAD}").remark("to undo the edit"),
            )
        case SourceKind.UNIT:
            fix = run("deploy").remark("to fix the unit")
        case SourceKind.LOADED:
            files = [Layout.UNIT, *(untrusted.line(line.value) for line in option([source], "DropInPaths"))]
            symptom = f"what systemd loaded earlier from {' '.join(files)} {change.effect}"
            # For a member that is down, advise `deploy`: it reloads, and also ends a start that is under way.
            is_down = host.unit.needs_reload and host.unit.active != "active"
            fix = run("deploy").remark("to load the files") if is_down else on_host(node, _RELOAD)
        case SourceKind.MANAGER:
            symptom = f"systemd's environment for all services {change.effect}"
            fix = on_host(node, f"sudo systemctl unset-environment {variable} && {_RELOAD}")
        case SourceKind.VARIABLES | SourceKind.DEFAULTS:
            rename = on_host(node, f"{edit} 's/{variable} *=/OFF_&/g' {file} && {_RELOAD}")
            fix = by_hand("remove it there").or_else(rename.remark("to rename it"))
        case _:
            disable = on_host(node, f"sudo mv {file} {file}.off && {_RELOAD}")
            fix = by_hand("correct that file").or_else(disable.remark("to disable it"))
    is_our_unit = source.kind in (SourceKind.UNIT, SourceKind.LOADED)
    return needs_repair(symptom, fix, by_deploy=is_our_unit)
