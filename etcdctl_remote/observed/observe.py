"""Observe hosts: one round trip each, all at once, reading only.

One shell script prints every fact in sections; `parse` turns them into a `HostState`.
Nothing in it needs more than coreutils, systemd and, where etcd is installed, etcdctl.
"""

from __future__ import annotations

import base64
import hashlib
import re
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import dropwhile
from typing import TypeVar

from .. import untrusted
from ..desired.host import identity
from ..desired.inventory import words
from ..desired.inventory.model import ClusterSpec, NodeSpec, url
from ..errors import Failed
from ..remote.as_owner import AS_OWNER
from ..remote.host import Command, Host
from . import etcdctl
from .data_directory import HOLDS, holding, whose
from .data_location import PLACES, Place, former, found, places
from .disk import DISK, disk, mounts
from .foreign import OTHERS, foreign
from .host_activity import AROUND, around, since
from .release_files import UNPACKED
from .state import HostState, Marker, PathState, Told, UnitState

T = TypeVar("T")

ETCDCTL_TIMEOUT = 1.0
"""Seconds for one etcdctl call: a local read takes milliseconds, and a hung one must not make the whole
observation too old for a gate (`plan.execute.FRESH`), on a busy host neither: half the time is for all else."""

# Where things are is told by the unit, if it is ours; the wish may say otherwise. Only the endpoint is taken
# from the process, which may not have been restarted yet: what a process says of itself could
# be forged by whoever broke into it, and must never name what root runs or removes.
# etcd answers nothing before it is ready, so only a ready one is asked, beside all the rest. The
# first call has standard error to itself, and the others wait in a pipe for their turn: what two
# processes write to one place at once would mix. Texts are for diffs of what we write, so a big
# file (somebody's own binary where ours goes) gives none. Drop-ins are looked for on disk too:
# until it reloads, systemd does not see a directory that is younger than its last look. etcd 3.4
# answers the member list from memory, so there (and where the version is unknown) a read is made
# besides: `endpoint health` does a linearizable one, and takes no denial by etcd's auth for a
# failure. One whose address was taken from its host still answers on the loopback. Every gate looks, on
# hosts that have other work: what the shell can do itself starts no program.
# What etcd and its process say goes through `theirs`: a line that would begin a section could name what root runs.
_SCRIPT = (
    AS_OWNER
    + HOLDS
    + PLACES
    + DISK
    + AROUND
    + OTHERS
    + UNPACKED
    + r"""
trap - HUP INT TERM PIPE
ask=$1 config=$2 data=$3 wal=$4 user=$5 etcdctl=$6 endpoint=$7 wait=$8; shift 8
nl='
'
section() { printf '\n@@%s\n' "$1"; }
theirs() { case $nl$1 in *"$nl@@"*) ;; *) printf '%s\n' "$1" ;; esac; }
# a small file's text, if it can be read
text() { while IFS= read -r line || [ -n "$line" ]; do printf '%s\n' "$line"; done 2>/dev/null <"$1"; }
call() {
  name=$1; shift
  out=$("$etcdctl" --endpoints="$endpoint" --cacert="$config/pki/current/ca.crt" \
    --cert="$config/pki/current/etcdctl.crt" --key="$config/pki/current/etcdctl.key" \
    --command-timeout="$wait" --dial-timeout="$wait" -w json "$@" 2>&1)
  code=$?
  case $nl$out in *"$nl@@"*) out= ;; esac
  printf '\n@@%s\n%s\n%s\n' "$name" "$code" "$out"
}
# $1 lines, $2 what one of them begins with: the rest of it
after() {
  rest=
  case $nl$1 in *"$nl$2"*) rest=$nl$1 rest=${rest#*"$nl$2"} rest=${rest%%"$nl"*} ;; esac
}
unit=$(systemctl show etcd.service -p ActiveState -p SubState -p MainPID -p UnitFileState \
  -p FragmentPath -p DropInPaths -p NeedDaemonReload -p Result -p Job -p NRestarts -p ExecMainStartTimestampMonotonic)
after "$unit" MainPID=; pid=${rest:-0}
told=$(text /etc/systemd/system/etcd.service)
case $told in *ETCDCTL_REMOTE_DIGEST=*--data-dir=*) wal= ;; *) told= ;; esac
token= members= put=$data putwal=$wal guard= marked=
while IFS= read -r line; do
  line=${line#"${line%%[! ]*}"} line=${line% \\}
  case $line in
    --data-dir=*) data=${line#*=} data=${data%/} ;;
    --wal-dir=*) wal=${line#*=} wal=${wal%/wal} ;;
    --cert-file=*/pki/*) config=${line#*=} config=${config%/pki/*} ;;
    --listen-client-urls=*) endpoint=${line#*=} endpoint=${endpoint%%,*} ;;
    --initial-cluster-token=*) token=${line#*=} ;;
    --initial-cluster=*|\"--initial-cluster=*) members=${line#*=} ;;
    ExecStart=/*/etcd) etcdctl=${line#ExecStart=}ctl ;;
    AssertPathIsSymbolicLink=\|!/*/member) marked=${line#*!} marked=${marked%/member} ;;
    AssertPathExistsGlob=\|/*/wal/\*.wal) guard=${line#*|} guard=${guard%/wal/*} ;;
  esac
done <<EOF
$told
EOF
config=${marked:-$config}
after "$unit" DropInPaths=
dropins=
for f in $rest /etc/systemd/system/etcd.service.d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
  [ -e "$f" ] && case $nl$dropins in *"$nl$f$nl"*) ;; *) dropins=$dropins$f$nl ;; esac
done
each() { [ -z "$dropins" ] || printf '%s' "$dropins" | while IFS= read -r f; do "$@"; done; }
places= by=
if [ -n "$told" ]; then
  of_unit=$data of_unit_wal=$wal
  [ -z "$dropins" ] || while IFS= read -r f; do sends "$f"; done <<EOF
${dropins%"$nl"}
EOF
  place "$data" "$wal"; place "$of_unit" "$of_unit_wal"; place "$put" "$putwal"
  case $guard in
    */member) place "${guard%/member}" '' ;;
    /*) place "$of_unit" "$guard"; place "$put" "$guard" ;;
  esac
fi
case $places in *"$nl"*) ;; *) places= ;; esac
# whether the host still has the address of a URL; where nobody tells it has
here() { ip_=${1#*://} ip_=${ip_%:*} ip_=${ip_#[} ip_=${ip_%]}; [ -n "$(ip -o addr show to "$ip_" 2>&1)" ]; }
program= told_endpoint=$endpoint
if [ "$pid" != 0 ]; then
  program=$(readlink "/proc/$pid/exe")
  flags=$(tr '\0' '\n' <"/proc/$pid/cmdline")
  after "$flags" --listen-client-urls=; endpoint=${rest%%,*} endpoint=${endpoint:-$told_endpoint}
  case $rest in *,*) here "$endpoint" || endpoint=${rest##*,} ;; esac
fi
asked() {
  case $program in /opt/etcd/v3.4.*) ;; /opt/etcd/v*) call members member list; return ;; esac
  call read endpoint health | { call members member list; cat; }
}
looked() {
section unit; printf '%s\n' "$unit"
case $told in '') section foreign; others_etcd 2>/dev/null ;; *)
  section told; printf '%s\n' "data=$data" "wal=$wal" "config=$config" "etcdctl=$etcdctl" "endpoint=$endpoint" \
    "token=$token" "members=$members" "by=$by"
  section missing; for f in "${etcdctl%ctl}" "$etcdctl"; do runs "$f" || printf '%s\n' "$f"; done
  for f in ca.crt peer-ca.crt server.crt server.key peer.crt peer.key etcdctl.crt etcdctl.key; do
    [ -e "$config/pki/current/$f" ] || printf '%s\n' "$config/pki/current/$f"
  done ;;
esac
section host; uname -m; date +%s.%N
section around; around 2>/dev/null
section releases; for f in /opt/etcd/v*/.complete; do unpacked "${f%/.complete}" && echo "$f"; done
section data; data_holds
[ -z "$places" ] || places_hold
section disk; disks
section unmounted; unmounted
case $unit in *ActiveState=activating*) section takes; stat -c %s -- "$data"/member/snap/* 2>/dev/null ;; esac
if [ "$pid" != 0 ]; then
  after "$(tr '\0' '\n' <"/proc/$pid/environ")" ETCDCTL_REMOTE_DIGEST=
  section process; theirs "$program$nl$rest"
  section flags; theirs "$flags"
fi
section marker
if [ -e "$config/member" ] || [ -L "$config/member" ]; then cat "$config/member" 2>/dev/null || echo '{}'; fi
whole() { sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' -- "$f"; }
sum() { sha256sum -- "$f"; }
empties() {
  whole | grep -oE '^[[:space:]]*(ExecStartPost|Assert[A-Za-z]*)[[:space:]]*=[[:space:]]*$' |
    while IFS= read -r line; do printf '%s:%s\n' "$f" "$line"; done
}
commands() { whole | grep -qE '^[[:space:]]*ExecStart[[:space:]]*=' && printf '%s\n' "$f"; }
section dropins; each sum
section emptied; each empties
section commanded; each commands
[ $# = 0 ] || paths "$@"
}
# $1 a directory: one name in it that no task of ours gives; what etcd has in its own is another matter
crowded() {
  case $1 in
    /opt/etcd|*/pki) ;;
    "$config") [ -z "$(crowded "$1/pki")" ] || { theirs "$1|pki"; return; } ;;
    *) return ;;
  esac
  for f in "$1"/* "$1"/.[!.]*; do
    name=${f##*/}
    case $name in
      '*'|'.[!.]*'|pki|current|identity|member|before-restore|etcdctl.env|backup.sh|v[0-9]*|etcd-v[0-9]*) ;;
      lost+found|.etcdctl-remote.*) ;;
      ????????????????) case $name in *[!0-9a-f]*) theirs "$1|$name"; return ;; esac ;;
      *) theirs "$1|$name"; return ;;
    esac
  done
}
paths() {
section user; getent group "$user" >/dev/null && id -u "$user" 2>/dev/null
section stat; stat -c '%n|%F|%a|%U|%G' -- "$@" 2>/dev/null
section others; for p do crowded "$p"; done
section links; for p do [ -L "$p" ] && theirs "$p|$(readlink "$p")"; done
section sums
his=
for p do
  if [ -f "$p" ] && [ ! -L "$p" ]; then
    others "${p%/*}"
    if [ -z "$at" ]; then set -- "$@" "$p"; else his=$his$p$nl; fi
  fi
  shift
done
[ $# -gt 0 ] && sha256sum -- "$@"
# $1 a program for the shell, run for each file in a directory of another user's as he
his() {
  [ -z "$his" ] || printf %s "$his" | while IFS= read -r p; do
    as_owner "${p%/*}" sh -c "[ -r \"\$1\" ] && $1" sh "$p"
  done
}
his 'printf "%s  %s\n" "$(head -c 67108864 -- "$1" | sha256sum | cut -c -64)" "$1"'
section texts
for p do case $p in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$p")" -le 65536 ] && { printf '%s|' "$p"; base64 -w0 "$p"; echo; } ;;
esac; done
his 'case $1 in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$1")" -le 65536 ] && printf "%s|%s\n" "$1" "$(head -c 65536 -- "$1" | base64 -w0)" ;;
esac'
section lists
for p do case $p in */current/*.crl)
  [ "$(stat -c %s "$p")" -le 1048576 ] && { printf '%s|' "$p"; base64 -w0 "$p"; echo; } ;;
esac; done
}
case $ask$unit in
  yes*ActiveState=active*) call status endpoint status >&2 & asked | { looked "$@"; cat; } ;;
  *) looked "$@" ;;
esac
wait
section end
exit 0
"""
)

END = "\n@@end\n"
"""The last line of a whole answer."""


@dataclass(frozen=True)
class Question:
    """What to ask one host: the wish it is compared with names the paths."""

    node: NodeSpec
    paths: tuple[str, ...]
    etcdctl: bool = True
    """Whether the member is asked by `etcdctl` there; `answers` does it for less."""


def command(cluster: ClusterSpec, question: Question) -> Command:
    """Build the one command that observes a host."""
    node = question.node
    endpoint = url(node.address or "127.0.0.1", cluster.ports.client)
    values = (
        "yes" if question.etcdctl else "no",
        cluster.paths.config,
        cluster.paths.data,
        cluster.paths.wal or "",
        cluster.user,
        f"{cluster.paths.bin}/etcdctl",
        endpoint,
        f"{ETCDCTL_TIMEOUT:g}s",
    )
    return Command(_SCRIPT, (*values, *question.paths), about="observe", writes=False, timeout=30)


def observe(cluster: ClusterSpec, question: Question, host: Host) -> HostState:
    """Ask one host for everything we need to know; Failed if its answer was cut off."""
    before = time.time()
    result = host.run(command(cluster, question))
    if not result.text.endswith(END):
        raise Failed(
            f"{question.node.name}: observe: the answer was cut off after {len(result.stdout)} bytes",
            "run the task again; if it stays so, run `sh -c true` there by hand",
        )
    output = result.text + "\n" + result.stderr.decode("utf-8", "replace")
    return replace(parse(question.node.name, output), asked_at=(before + time.time()) / 2)


def parse(node: str, output: str) -> HostState:
    """Turn the script's sections into a `HostState`.

    Never raises: what is missing or cannot be read is unknown, which is not the same as absent.
    """
    said = sections(output)
    host = said.get("host", [])
    data, wal = holding(said.get("data", []))
    written_by, marker = whose(said.get("data", [])), _marker("\n".join(said.get("marker", [])))
    by = next((line[3:] for line in said.get("told", []) if line.startswith("by=")), "")
    marked = (marker.cluster_id, marker.member_id) if marker and marker.cluster else None
    put, astray = found(places(said), marked, by)
    if put:
        (data, wal), written_by = put.holds, put.ids
    near = around(said.get("around", []))
    state = HostState(
        node=node,
        arch=_arch(host[0]) if host else "",
        clock=untrusted.seconds(host[1]) or 0.0 if len(host) > 1 else 0.0,
        user_exists=bool(said.get("user")),
        releases=_releases(said.get("releases", [])),
        paths=_paths(said),
        unit=_unit(said),
        told=_told(said.get("told", []), put),
        dropins_hash=_dropins(said.get("dropins", [])),
        dropins=tuple(sorted({untrusted.clean(line.partition("  ")[2]) for line in said.get("dropins", [])})),
        missing=(*map(untrusted.clean, said.get("missing", [])), *((str(astray),) if astray else ())),
        astray=astray,
        disk=disk(said.get("disk", [])),
        unmounted=mounts(said.get("unmounted", [])),
        former=former(places(said), marked),
        emptied=tuple(_emptied(line) for line in said.get("emptied", [])),
        data=data,
        wal=wal,
        foreign=foreign(said.get("foreign", [])),
        taken_in=max(map(_size, said.get("takes", [])), default=0),
        marker=marker,
        written_by=written_by,
        booted=near.booted,
        halting=near.halting,
        packaging=near.packaging,
        up=near.up,
        systemd=near.systemd,
    )
    return _answers(state, said)


def sections(output: str) -> dict[str, list[str]]:
    """Split a script's answer into its `@@` sections; empty lines fall out.

    Of two that have one name the first counts: the script says each once.
    """
    said: dict[str, list[str]] = {}
    lines: list[str] = []
    for line in output.split("\n"):
        if line.startswith("@@"):
            lines = []
            said.setdefault(line[2:], lines)
        elif line:
            lines.append(line)
    return said


def _number(text: str) -> int:
    return int(text) if re.fullmatch(r"\d{1,9}", text, re.ASCII) else 0


def _size(text: str) -> int:
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else 0


def _releases(lines: Iterable[str]) -> frozenset[str]:
    """Name the releases that are there; a directory that was never moved to its place has another name."""
    found = (re.fullmatch(r"/opt/etcd/v([0-9]{1,4}(?:\.[0-9]{1,4}){2})/\.complete", line) for line in lines)
    return frozenset(match[1] for match in found if match)


_MACHINE = re.compile(r"[a-z0-9_]{1,32}")
"""What `uname -m` says."""


def _arch(machine: str) -> str:
    """Name it as archives do: it becomes part of a file's name on this computer."""
    known = {"x86_64": "amd64", "aarch64": "arm64"}
    return known.get(machine) or untrusted.matching(_MACHINE, machine)


def _unit(said: Mapping[str, list[str]]) -> UnitState:
    show = _fields(said.get("unit", []))
    process = said.get("process", [])
    return UnitState(
        active=show.get("ActiveState", "inactive"),
        sub=show.get("SubState", "dead"),
        enabled=show.get("UnitFileState", ""),
        fragment=show.get("FragmentPath", ""),
        needs_reload=show.get("NeedDaemonReload") == "yes",
        result=show.get("Result", ""),
        pid=_number(show.get("MainPID", "")),
        job=_number(show.get("Job", "")),
        fell=_number(show.get("NRestarts", "")),
        age=since(said.get("around", []), show.get("ExecMainStartTimestampMonotonic", "")),
        program=untrusted.clean(process[0]) if process else None,
        digest=untrusted.matching(untrusted.SHA256, process[1]) or None if len(process) > 1 else None,
        flags=None if said.get("commanded") else _flags(said.get("flags", [])),
    )


def _fields(lines: Iterable[str]) -> dict[str, str]:
    """Read lines of `KEY=value`, each a short word or a path."""
    pairs = (line.partition("=") for line in lines)
    return {key: untrusted.clean(value) for key, equals, value in pairs if equals}


def _flags(line: list[str]) -> tuple[str, ...] | None:
    """Return what a command line gives etcd; before it stands the program, and an emulator that runs it.

    An emulator's first words are its own path, then the program's once or twice (`binfmt_misc`'s flag `P`).
    A process may write there what it likes: a word with a control character is none that we gave it.
    """
    start = next((i for i, word in enumerate(line) if word.startswith("/") and word.endswith("/etcd")), 0)
    given = dropwhile(lambda word: word.startswith("/"), line[start + 1 :])
    return tuple(untrusted.CONTROL.sub("?", word) for word in given) or None


def _told(lines: list[str], put: Place | None) -> Told | None:
    """Read what an installed unit says. One whose paths no inventory could give is none of ours."""
    fields = dict(line.split("=", 1) for line in lines if "=" in line)
    if not fields:
        return None
    if put:
        fields |= {"data": put.data, "wal": put.wal}
    try:
        data, wal, config, etcdctl = (
            (text := fields.get(name, "")) and words.remote_path(untrusted.clean(text))
            for name in ("data", "wal", "config", "etcdctl")
        )
    except ValueError:
        return None
    endpoint = untrusted.url(fields.get("endpoint"))
    token = untrusted.matching(untrusted.MEMBER, fields.get("token"))
    return Told(data, wal, config, etcdctl, endpoint, token, _listed(fields.get("members", "")))


def _listed(members: str) -> tuple[str, ...]:
    """Read `--initial-cluster`, which may be quoted; how many there are counts, so a strange one stays, without a name."""
    pairs = [pair.partition("=") for pair in members.removesuffix('"').split(",") if pair]
    return tuple(
        f"{untrusted.matching(untrusted.MEMBER, name) or 'unknown'}={untrusted.url(peer)}"
        for name, _, peer in pairs
    )


def _emptied(line: str) -> str:
    path, _, key = untrusted.clean(line).rpartition(":")
    return f"{path}:{''.join(key.split())}"


def _dropins(lines: Iterable[str]) -> str:
    listing = "\n".join(sorted(set(lines)))
    return hashlib.sha256(listing.encode()).hexdigest() if listing else ""


def _marker(text: str) -> Marker | None:
    if not text:
        return None
    try:
        found = identity.Marker.decode(text.encode("utf-8", "replace"))
    except ValueError:
        # A marker we cannot read still says: a member lived here.
        return Marker(cluster="", cluster_id=0, member_id=0, name="")
    return Marker(found.cluster, int(found.cluster_id, 16), int(found.member_id, 16), found.name)


def _paths(said: Mapping[str, list[str]]) -> dict[str, PathState]:
    sums = {path: digest for digest, _, path in (line.partition("  ") for line in said.get("sums", []))}
    texts = _pairs(said.get("texts", []))
    links = _pairs(said.get("links", []))
    lists = _pairs(said.get("lists", []))
    others = _pairs(said.get("others", []))
    found: dict[str, PathState] = {}
    for line in said.get("stat", []):
        fields = line.rsplit("|", 4)
        if len(fields) != 5 or not re.fullmatch(r"[0-7]{1,5}", fields[2]):
            continue
        path, kind, mode, owner, group = map(untrusted.clean, fields)
        found[path] = PathState(
            kind=_kind(kind),
            mode=int(mode, 8),
            owner=owner,
            group=group,
            sha256=untrusted.matching(untrusted.SHA256, sums.get(path)) or None,
            text=_text(texts.get(path)),
            target=untrusted.clean(links[path]) if path in links else None,
            content=_content(lists.get(path)),
            others=(untrusted.clean(others[path]),) if path in others else (),
        )
    return found


def _pairs(lines: Iterable[str]) -> dict[str, str]:
    return {path: value for path, bar, value in (line.partition("|") for line in lines) if bar}


def _text(encoded: str | None) -> str | None:
    content = _content(encoded)
    return None if content is None else content.decode("utf-8", "replace")


def _content(encoded: str | None) -> bytes | None:
    try:
        return None if encoded is None else base64.b64decode(encoded, validate=True)
    except ValueError:
        return None


def _kind(described: str) -> str:
    if described.startswith("regular"):
        return "file"
    return {"directory": "directory", "symbolic link": "link"}.get(described, "other")


def _answers(state: HostState, said: Mapping[str, list[str]]) -> HostState:
    status, members = said.get("status"), said.get("members")
    if status:
        found, error = _read(etcdctl.endpoint, status)
        state = replace(state, endpoint=found, endpoint_error=error)
    if not members:
        return state
    if _lists_from_memory(state):
        read, error = _read(etcdctl.healthy, said.get("read") or [""])
        if not read:
            return replace(state, members_error=error)
    listed, error = _read(etcdctl.members, members)
    source, _ = _read(etcdctl.listed_by, members)
    return replace(state, members=listed, members_error=error, listed_by=source if listed else None)


def _lists_from_memory(state: HostState) -> bool:
    """Whether the member list proves no quorum: 3.4 gives it without one. Unknown counts as that."""
    program = re.match(r"/opt/etcd/v([^/]+)/", state.unit.program or "")
    version = state.endpoint.version if state.endpoint else program[1] if program else ""
    return version.startswith("3.4.") or not version


def _read(reader: Callable[[str], T | None], lines: list[str]) -> tuple[T | None, str]:
    """Read one call's answer, or say why there is none: exit code first, then what it printed."""
    try:
        found = reader(_json(lines)) if lines[0] == "0" else None
    except ValueError:
        found = None
    if found:
        return found, ""
    return None, etcdctl.error_line("\n".join(lines[1:])) or "no answer"


def _json(lines: list[str]) -> str:
    """Return the one JSON answer among the lines: warnings and logs of etcdctl come before it."""
    for line in reversed(lines[1:]):
        if line.startswith("[") or line.startswith('{"header"'):
            return line
    return ""
