"""Read what `scripts/observe/host.sh` prints into a `HostState`. Pure.

The output is untrusted, so it is checked here. `answer` is always that output as a map from a section's name to its lines.
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import dropwhile

from ...desired.etcd.release import arch_of
from ...desired.host import identity
from ...desired.inventory import value_checks
from ...desired.layout import Layout
from ...scripts import sections
from ...values import untrusted
from ..data.directory import log_ids, read_contents, read_log_id, read_moved_aside
from ..data.location import DataLocation, directories_in, find_real_data, former_directories, places
from ..diagnosis.next_start import read_next_start
from ..member import etcdctl
from ..state import HostState
from .activity import since, with_activity
from .disk import disk, inodes, mounts
from .file_state import Marker, PathState
from .foreign import foreign
from .unit_state import ClearedKey, UnitConfig, UnitState


def parse(node: str, output: str) -> HostState:
    """Turn the script's sections into a `HostState`.

    Never raises: what is missing or cannot be read is unknown, which is not the same as absent.
    """
    answer = sections(output)
    state = with_activity(basics(node, answer), answer.get("around", []))
    state = _with_installation(state, answer)
    state = _with_surroundings(state, answer)
    return with_answers(state, answer)


def _with_installation(state: HostState, answer: Mapping[str, list[str]]) -> HostState:
    """Add what the unit says. If it points etcd away from its member's data, describe the real data."""
    unit = answer.get("installed", [])
    marker = state.marker
    locations = places(answer)
    # `by=` names the drop-in that sets the data directory, if one does.
    drop_in = next((line.removeprefix("by=") for line in unit if line.startswith("by=")), "")
    marked_ids = (marker.cluster_id, marker.member_id) if marker and marker.cluster else None
    real_location, wrong_dir = find_real_data(locations, marked_ids, drop_in)
    if real_location:
        data, wal = real_location.holds
        state = replace(state, data=data, wal=wal, ids_in_log=real_location.ids, log_id="")
    dropin_sums = answer.get("dropins", [])  # HASH  PATH
    missing = [untrusted.clean(path) for path in answer.get("missing", [])]
    if wrong_dir:
        missing.append(str(wrong_dir))  # reads "the right --data-dir or --wal-dir in FILE"
    return replace(
        state,
        installed=_unit_config(unit, real_location),
        old_unit=untrusted.matching(untrusted.SERVICE, "".join(answer.get("old unit", []))),
        dropins_hash=_hash_of(dropin_sums),
        dropins=tuple(sorted({untrusted.clean(line.partition("  ")[2]) for line in dropin_sums})),
        cleared_keys=tuple(_cleared_key(line) for line in answer.get("emptied", [])),
        missing_files=tuple(missing),
        wrong_dir=wrong_dir,
        has_backup_timer="scheduled" in answer,
        former_directories=former_directories(locations, marked_ids),
    )


def _with_surroundings(state: HostState, answer: Mapping[str, list[str]]) -> HostState:
    return replace(
        state,
        user_exists=bool(answer.get("user")),
        paths=_paths(answer),
        disk=disk(answer.get("disk", []), answer.get("log files", [])),
        inodes=inodes(answer.get("inodes", [])),
        unlinked_log="unlinked" in answer.get("unmounted", []),
        unmounted=mounts(answer.get("unmounted", [])),
        # `takes` has the sizes of the files that a starting member loads.
        db_file_bytes=max(map(_number, answer.get("takes", [])), default=0),
        next_start=read_next_start(answer.get("start", [])),
        foreign=foreign(answer.get("foreign", [])),
    )


def basics(node: str, answer: Mapping[str, list[str]]) -> HostState:
    """Read the sections of `scripts/lib/basics.sh`, which the checks before a deploy get too."""
    host_lines = iter(answer.get("host", []))
    machine = next(host_lines, "")
    clock = next(host_lines, "")
    data, wal = read_contents(answer.get("data", []))
    return HostState(
        node=node,
        arch=_arch(machine),
        clock=untrusted.seconds(clock) or 0.0,
        unit=_unit(answer),
        releases=frozenset(filter(_VERSION.fullmatch, map(Layout.release_of, answer.get("releases", [])))),
        builds={
            Layout.release_of(path): build
            for path, build in _pairs(answer.get("releases", [])).items()
            if BUILD.fullmatch(build)
        },
        data=data,
        wal=wal,
        moved_aside=read_moved_aside(answer.get("data", [])),
        ids_in_log=log_ids(answer.get("data", [])),
        log_id=read_log_id(answer.get("data", [])),
        marker=_marker("\n".join(answer.get("marker", []))),
    )


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else 0


_VERSION = re.compile(r"[0-9]{1,4}(\.[0-9]{1,4}){2}")
BUILD = re.compile(r"[0-9][A-Za-z0-9.+~:-]{0,99}")
"""The version of a Debian package."""
_TIME_SPAN = re.compile(r"[1-9][0-9a-z. ]{1,40}")
"""A limit of systemd, such as `1min 30s`. Neither `infinity` nor `0` is one."""
_MACHINE = re.compile(r"[a-z0-9_]{1,32}")
"""What `uname -m` says."""


def _arch(machine: str) -> str:
    """Name the CPU as release archives do. An unknown name is checked, because it becomes part of a local file name."""
    return arch_of(machine) or untrusted.matching(_MACHINE, machine)


def _unit(answer: Mapping[str, list[str]]) -> UnitState:
    show = _fields(answer.get("unit", []))
    process = answer.get("process", [])  # two lines: its program, and the digest in its environment
    digest = untrusted.matching(untrusted.SHA256, process[1]) if len(process) > 1 else ""
    return UnitState(
        active=show.get("ActiveState", "inactive"),
        sub=show.get("SubState", "dead"),
        enabled=show.get("UnitFileState", ""),
        fragment=show.get("FragmentPath", ""),
        needs_reload=show.get("NeedDaemonReload") == "yes",
        result=show.get("Result", ""),
        pid=_number(show.get("MainPID", "")),
        job=_number(show.get("Job", "")),
        crashes=_number(show.get("NRestarts", "")),
        age=since(answer.get("around", []), show.get("ExecMainStartTimestampMonotonic", "")),
        program=untrusted.clean(process[0]) if process else None,
        digest=digest or None,
        # `commanded` lists the drop-ins that set ExecStart=. The process's flags are then not ours.
        flags=None if answer.get("commanded") else _flags(answer.get("flags", [])),
        directories=directories_in(answer.get("flags", [])),
        load=show.get("LoadState", ""),
        frozen=_frozen(show.get("FreezerState", ""), answer.get("state", [])),
        start_timeout=untrusted.matching(_TIME_SPAN, show.get("TimeoutStartUSec")),
        stray=_stray(_fields(answer.get("stray", []))),
    )


def _stray(fields: Mapping[str, str]) -> str:
    if not (pid := _number(fields.get("StrayPID", ""))):
        return ""
    return f"process {pid} in {untrusted.quotable(fields.get('StrayGroup', ''), 100)}"


def _frozen(freezer: str, state: list[str]) -> str:
    if freezer == "frozen":
        return "freezer"
    return "signal" if state == ["T"] else ""  # T in /proc/PID/stat: stopped by a signal


def _fields(lines: Iterable[str]) -> dict[str, str]:
    pairs = (line.partition("=") for line in lines)
    return {key: untrusted.clean(value) for key, equals, value in pairs if equals}


def _flags(words: list[str]) -> tuple[str, ...] | None:
    """Return etcd's flags from a command line, without the binary and any emulator that runs it.

    With an emulator, the line starts with its path, then the binary's once or twice (`binfmt_misc`'s flag `P`).
    A process can overwrite its command line, so control characters are replaced. Our own flags have none.
    """
    start = next((i for i, word in enumerate(words) if word.startswith("/") and word.endswith("/etcd")), 0)
    arguments = dropwhile(lambda word: word.startswith("/"), words[start + 1 :])
    return tuple(untrusted.CONTROL.sub("?", word) for word in arguments) or None


def _unit_config(lines: list[str], real_location: DataLocation | None) -> UnitConfig | None:
    """Read an installed unit. If its paths are not valid in an inventory, it is not ours."""
    fields = dict(line.split("=", 1) for line in lines if "=" in line)
    if not fields:
        return None
    if real_location:
        fields |= {"data": real_location.data, "wal": real_location.wal}

    def path(name: str) -> str:
        text = fields.get(name, "")
        return value_checks.check_remote_path(untrusted.clean(text)) if text else ""

    try:
        data, wal, config, etcdctl = map(path, ("data", "wal", "config", "etcdctl"))
    except ValueError:
        return None
    return UnitConfig(
        data=data,
        wal=wal,
        config=config,
        etcdctl=etcdctl,
        endpoint=untrusted.url(fields.get("endpoint")),
        token=untrusted.matching(untrusted.MEMBER, fields.get("token")),
        initial_cluster=_initial_cluster(fields.get("members", "")),
    )


def _initial_cluster(members: str) -> tuple[str, ...]:
    """Read `NAME=URL,…`, which may end in a quote. Callers count the entries, so one with an invalid name is kept."""
    pairs = [pair.partition("=") for pair in members.removesuffix('"').split(",") if pair]
    return tuple(
        f"{untrusted.matching(untrusted.MEMBER, name) or 'unknown'}={untrusted.url(peer)}"
        for name, _, peer in pairs
    )


def _cleared_key(line: str) -> ClearedKey:
    path, _, key = untrusted.clean(line).rpartition(":")  # PATH:KEY=
    return ClearedKey(path, key.partition("=")[0].strip())


def _hash_of(lines: Iterable[str]) -> str:
    listing = "\n".join(sorted(set(lines)))
    return hashlib.sha256(listing.encode(errors="replace")).hexdigest() if listing else ""


def _marker(text: str) -> Marker | None:
    if not text:
        return None
    try:
        decoded = identity.Identity.decode(text.encode("utf-8", "replace"))
    except ValueError:
        # Even a marker that cannot be read shows that this host was a member.
        return Marker(cluster="", cluster_id=0, member_id=0, name="")
    return Marker(decoded.cluster, int(decoded.cluster_id, 16), int(decoded.member_id, 16), decoded.name)


def _paths(answer: Mapping[str, list[str]]) -> dict[str, PathState]:
    sums = {path: digest for digest, _, path in (line.partition("  ") for line in answer.get("sums", []))}
    texts = _pairs(answer.get("texts", []))
    links = _pairs(answer.get("links", []))
    revocation_lists = _pairs(answer.get("lists", []))
    others = _pairs(answer.get("others", []))  # for a directory, one entry that is neither ours nor etcd's
    paths: dict[str, PathState] = {}
    for line in answer.get("stat", []):
        fields = line.rsplit("|", 4)  # PATH|KIND|MODE|OWNER|GROUP
        if len(fields) != 5 or not re.fullmatch(r"[0-7]{1,5}", fields[2]):
            continue
        path, kind, mode, owner, group = map(untrusted.clean, fields)
        paths[path] = PathState(
            kind=_kind(kind),
            mode=int(mode, 8),
            owner=owner,
            group=group,
            sha256=untrusted.matching(untrusted.SHA256, sums.get(path)) or None,
            text=_text(texts.get(path)),
            target=untrusted.clean(links[path]) if path in links else None,
            content=untrusted.from_base64(revocation_lists.get(path)),
            foreign_entries=(untrusted.clean(others[path]),) if path in others else (),
        )
    return paths


def _pairs(lines: Iterable[str]) -> dict[str, str]:
    return {path: value for path, bar, value in (line.partition("|") for line in lines) if bar}


def _text(encoded: str | None) -> str | None:
    content = untrusted.from_base64(encoded)
    return None if content is None else untrusted.unpack_text(content)


def _kind(described: str) -> str:
    if described.startswith("regular"):
        return "file"
    return {"directory": "directory", "symbolic link": "link"}.get(described, "other")


def with_answers(state: HostState, answer: Mapping[str, list[str]]) -> HostState:
    """Add what etcdctl printed in the sections `status`, `read` and `members`."""
    status = answer.get("status")
    members = answer.get("members")
    if status:
        endpoint, error = _read(etcdctl.endpoint, status)
        state = replace(state, endpoint=endpoint, endpoint_error=error)
    if not members:
        return state
    if _lists_from_memory(state):
        has_quorum, error = _read(etcdctl.healthy, answer.get("read") or [""])
        if not has_quorum:
            return replace(state, members_error=error)
    listed, error = _read(etcdctl.members, members)
    source, _ = _read(etcdctl.listed_by, members)
    return replace(state, members=listed, members_error=error, listed_by=source if listed else None)


def _lists_from_memory(state: HostState) -> bool:
    """Whether the member list proves no quorum: 3.4 returns it without one. An unknown version counts as 3.4."""
    version = state.endpoint.version if state.endpoint else Layout.release_of(state.unit.program or "")
    return version.startswith("3.4.") or not version


def _read[T](reader: Callable[[str], T | None], lines: list[str]) -> tuple[T | None, str]:
    """Read the result of one call, or the reason why there is none. `lines` is the exit code, then the output."""
    try:
        result = reader(_json(lines)) if lines[0] == "0" else None
    except ValueError:
        result = None
    if result:
        return result, ""
    return None, etcdctl.error_line("\n".join(lines[1:])) or "no response"


def _json(lines: list[str]) -> str:
    """Return the one JSON answer among the lines: warnings and logs of etcdctl come before it."""
    for line in reversed(lines[1:]):
        if line.startswith("[") or line.startswith('{"header"'):
            return line
    return ""


def read_encoded_values(lines: Sequence[str]) -> dict[str, str]:
    """Read the `KEY=BASE64` lines that `lib/say.sh` prints."""
    pairs = (line.partition("=") for line in lines)
    return {key: (untrusted.from_base64(value) or b"").decode("utf-8", "replace") for key, _, value in pairs}
