"""Put the evidence on one member into lines: what systemd says, what etcd says, and what differs. Pure."""

from collections.abc import Iterable, Iterator, Sequence

from ....desired.host import sandbox
from ....desired.layout import Layout
from ....observed.connectivity import differences
from ....observed.connectivity.setup import MemberSetup
from ....observed.diagnosis.start_obstacles import fails_to_start
from ....observed.state import Data
from ....values.finding import Clue
from ....values.groups import grouped
from ....values.quantities import join_words
from . import unit_options
from .gather import HostEvidence, NamedPath
from .unit_options import UnitOption

MAX_LINES = 3
"""The most lines of one kind. More would push the others off the screen."""
_ONLY_AT_FIRST_START = ("initial-cluster", "initial-cluster-state", "initial-cluster-token")
_RELOADED = ("cert-file", "key-file", "peer-cert-file", "peer-key-file")
"""The files that a running etcd reads again for each connection."""
_GUARD_OPTIONS = ("Environment", "EnvironmentFile", "ExecStartPre", "ExecStartPost")
"""The options with which our unit protects a member's data and its first start."""


def clues(member: HostEvidence, working: Sequence[HostEvidence]) -> tuple[Clue, ...]:
    """List the evidence on a failing member. An option is *odd* if all `working` members agree on it, and this one not."""
    odd_names = odd_options(member, working)
    odd = [option for option in member.options if option.name in odd_names]
    notable = [each for each in _notable_options(member, compared=bool(working)) if each not in odd]
    differing = (
        *(_describe_option(member, working, name) for name in odd_names),
        *(
            differences.describe(member.setup, _setups(working), [flag])
            for flag in odd_flags(member, working)
            if member.setup
        ),
    )
    changed = [f"{', '.join(member.changed)}, since its last good start"] if member.changed else []
    return (
        *_first_clues("systemd says", _systemd(member)),
        *_first_clues("etcd says", member.log.etcd),
        *_first_clues("waits for", _waits(member)),
        *_first_clues("path", dict.fromkeys(_describe_path(member, state) for state in member.paths)),
        *_first_clues("unit sets", (f"{option}   ({option.place})" for option in notable)),
        *_first_clues("differs", differing),
        *_first_clues("changed", changed),
        *_first_clues("changed too", _same_changes(member, working)),
    )


def _waits(member: HostEvidence) -> Iterator[str]:
    for locker in member.lockers:
        yield f"process {locker}, which has locked its database"
    for function, file in () if member.observed.unit.frozen else member.waits:
        is_stream = file.startswith(("socket:", "pipe:"))
        subject = "the reader of a socket or pipe, such as journald for its log" if is_stream else file
        yield f"{subject or 'the kernel'}   (a thread hangs in {function})"


def _same_changes(member: HostEvidence, working: Sequence[HostEvidence]) -> Iterator[str]:
    """Name the working members that have not yet started with the files after whose change this one fails."""
    if not fails_to_start(member.observed):
        return
    reloaded = [
        path for flag, path in (member.setup.flags if member.setup else {}).items() if flag in _RELOADED
    ]
    suspects = [path for path in member.changed if path not in reloaded]
    shared = ((tuple(path for path in other.changed if path in suspects), other.node) for other in working)
    for paths, nodes in grouped(shared).items():
        if paths:
            yield f"{', '.join(paths)} on {join_words(nodes)}: do not restart etcd there before that is mended"


def odd_options(member: HostEvidence, working: Sequence[HostEvidence]) -> list[str]:
    names = unit_options.differing_names(member.options, [each.options for each in working])
    return [
        name
        for name in names
        if not (is_deployed(member) and _is_only_in_our_units(name, (member, *working)))
    ]


def odd_flags(member: HostEvidence, working: Sequence[HostEvidence]) -> list[str]:
    flags = differences.odd_flags(member.setup, _setups(working)) if member.setup else []
    is_past_first_start = member.observed.data is Data.MEMBER or is_deployed(member)
    return [flag for flag in flags if not (is_past_first_start and flag in _ONLY_AT_FIRST_START)]


def _setups(members: Iterable[HostEvidence]) -> list[MemberSetup]:
    return [member.setup for member in members if member.setup]


def _first_clues(label: str, texts: Iterable[str]) -> list[Clue]:
    lines = list(texts)
    if len(lines) > MAX_LINES + 1:  # "and 1 more" would save no line
        lines[MAX_LINES:] = [f"and {len(lines) - MAX_LINES} more"]
    return [Clue(label, line) for line in lines]


def _systemd(member: HostEvidence) -> Iterator[str]:
    if unit := member.unit:
        state = f"{unit.get('ActiveState')} ({unit.get('SubState')})"
        if unit.get("SubState") != "start":  # a start resets the result
            state += f", result {unit.get('Result')}"
        load = unit.get("LoadState")
        yield state if load == "loaded" else f"{load}, {state}"
    if unit.get("NeedDaemonReload") == "yes":
        yield "the unit's files have changed since it was loaded"
    yield from list(dict.fromkeys((*member.complaints[:2], *member.log.systemd)))[:MAX_LINES]


def _describe_path(member: HostEvidence, state: NamedPath) -> str:
    description = f"{state.entry} belongs to {state.owner}, with mode {state.mode}"
    if state.read_only_mount:
        description += f", and {state.read_only_mount} is mounted read-only"
    if state.is_closed:
        return f"{description}: etcd's user cannot enter it"
    is_reported_absent = state.entry != state.path and "no such file" in _all_messages(member)
    return f"{state.path} does not exist" if is_reported_absent else description


def is_denied(member: HostEvidence) -> bool:
    return "permission denied" in _all_messages(member)


def _all_messages(member: HostEvidence) -> str:
    return " ".join((*member.log.etcd, *member.log.systemd, *member.complaints)).lower()


def restricting_option(member: HostEvidence, path: str) -> UnitOption | None:
    """Find the option of the unit that hides a path from etcd, or makes it read-only."""
    values = grouped((option.name, option.value) for option in member.options)
    name = sandbox.hiding_option(path, values)
    if "read-only file system" in " ".join(member.log.etcd):
        name = name or sandbox.protecting_option(path, values)
    options = [option for option in member.options if option.name == name]
    enclosing = (option for option in options if any(map(path.startswith, unit_options.paths_of(option))))
    return next(enclosing, options[-1] if options else None)


def concerned_options(member: HostEvidence) -> list[UnitOption]:
    """Select the options that systemd's messages are about, except the checks by which our unit guards the data."""
    guards = unit_options.with_names(member.options, ("Assert*", *_GUARD_OPTIONS))
    others = [option for option in member.options if not (option in guards and is_ours(member, option))]
    return unit_options.in_messages(others, (*member.log.systemd, *member.complaints))


def _notable_options(member: HostEvidence, *, compared: bool) -> list[UnitOption]:
    """Select the options that the messages concern. If no other unit can be compared, add all that confine etcd."""
    options = concerned_options(member)
    options += filter(None, (restricting_option(member, state.path) for state in member.paths))
    if is_denied(member):
        options += unit_options.with_names(member.options, ("User",))
    if not compared and fails_to_start(member.observed):
        confining = unit_options.with_names(member.options, unit_options.CONFINING)
        options += (option for option in confining if not is_ours(member, option))
    return list(dict.fromkeys(options))


def is_deployed(member: HostEvidence) -> bool:
    config = member.observed.installed
    return not (config and config.connect)  # only an attached member has `connect`


def is_ours(member: HostEvidence, option: UnitOption) -> bool:
    """Whether `deploy` has written the option."""
    return option.file == Layout.UNIT and is_deployed(member)


def describe_place(member: HostEvidence, option: UnitOption, place: str) -> str:
    """Say where an option is changed. `deploy` writes our own unit anew, which undoes an edit by hand."""
    if is_ours(member, option):
        return f"{option.name} under `service` in the inventory (if it is set there)"
    return f"{option.name} in {place}"


def _is_only_in_our_units(name: str, members: Iterable[HostEvidence]) -> bool:
    """Whether only `deploy` has set this option, to guard the first start. Members that joined later lack it."""
    lines = ((member, option) for member in members for option in member.options if option.name == name)
    return name in _GUARD_OPTIONS and all(is_ours(*line) for line in lines)


def _describe_option(member: HostEvidence, working: Sequence[HostEvidence], name: str) -> str:
    others = ", ".join(other.node for other in working)
    usual = unit_options.values_of(working[0].options, name)
    own = [option for option in member.options if option.name == name]
    own_values = unit_options.values_of(own, name)
    only_there = sorted(usual - own_values)
    if added := [option for option in own if option.value in own_values - usual]:
        there = f"{' '.join(only_there)} on {others}" if only_there else f"not on {others}"
        return f"{join_words(map(str, added))}   ({added[0].place}; {there})"
    return f"no {name}={' '.join(only_there)}   (set on {others})"
