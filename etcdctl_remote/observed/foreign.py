"""An etcd that somebody else installed on a host: how it is found, what is known of it, and how that is said.

The distribution's package, another tool, a pod of Kubernetes, somebody's own hands: its unit, its places and its
certificates have any name. So a member that runs is known by the database that it has open, and one that does not
by a unit or a static pod of it whose data directory holds a member, or by a member below the directory that ours
would have. It is only looked for where no etcd of ours is installed. Pure, but for the shell that looks.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from .. import untrusted
from ..desired.inventory.model import ClusterSpec
from ..quantities import size
from ..remote.as_owner import OWN

PORTS = frozenset({2379, 2380})
"""Those of an etcd that nobody gave others: of one that could be started it is not known."""
UNIT = "etcd.service"
STAYS = "leave it as it is, and take the node out of the inventory"
"""What to do about an etcd, or its data, that is somebody else's: whatever else one did there might end it."""

# What a process says of itself is data: no path of it is written to, and its program, which may be anybody's, runs as
# nobody. k3s and rke2 have an etcd inside. A drill of ours has its data in a place of its own.
# A container with a network of its own has a port of the host's only where somebody listens there for it.
OTHERS = (
    r"""
# $1 a program of the host's, for its version; a script might do anything else
version_of() {
  case $1 in /*/etcd) ;; *) return ;; esac
  [ "$(head -c 4 -- "$1" 2>/dev/null)" = "$(printf '\177ELF')" ] || return
  setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs timeout 2 /proc/self/fd/8 --version \
    8<"$1" 2>/dev/null </dev/null | sed -n 's/^etcd Version: /version=/p'
}
running_others() {
  for d in /proc/[0-9]*; do
    name=; read -r name 2>/dev/null <"$d/comm"
    case $name in etcd*|k3s*|rke2*) ;; *) continue ;; esac
    db=$(find "$d/fd" -lname '*/member/snap/db*' -printf '%l\n' -quit 2>/dev/null)
    case $db in ''|"""
    + OWN
    + r"""/*) continue ;; esac
    tr '\0' '\n' 2>/dev/null <"$d/environ" | grep -q '^ETCDCTL_REMOTE_DIGEST=' && continue
    theirs "process=${d#/proc/}"; theirs "data=${db%/member/snap/db*}"
    echo "size=$(stat -L -c %s -- "$d/root$db" 2>/dev/null)"
    theirs "unit=$(sed -n 's/.*[/]\([^/]*[.]\(service\|scope\)\).*/\1/p' "$d/cgroup" | head -n 1)"
    grep -q kubepods "$d/cgroup" && echo pod=yes
    [ "$d/root$db" -ef "$db" ] || echo elsewhere=yes
    if [ "$d/root/" -ef / ]; then
      program=$(readlink "$d/exe"); theirs "program=$program"; version_of "$program"
    else
      echo contained=yes
      sed -n 's/^[ -]*image: .*etcd:v\{0,1\}\([0-9.]*\).*/version=\1/p' /etc/kubernetes/manifests/*.yaml | head -n 1
    fi
    inodes=$(find "$d/fd" -lname 'socket:*' -printf '%l ' 2>/dev/null)
    grep -h ' 0A ' "$d/net/tcp" "$d/net/tcp6" 2>/dev/null | while read -r _ at _ _ _ _ _ _ _ inode _; do
      case $inodes in *"[$inode]"*) at=${at##*:} ;; *) continue ;; esac
      [ "$d/ns/net" -ef /proc/1/ns/net ] || grep -q ":$at 0*:0000 0A " /proc/1/net/tcp /proc/1/net/tcp6 || at=0
      printf 'port=%d\n' "0x$at"
    done | sort -u
  done
}
# $1 what says where the data is, `data-dir` or a variable for it; the last one counts
told_place() {
  printf '%s\n' "$1" |
    sed -n 's/.*\(ETCD_DATA_DIR=\|--data-dir[= ]\|^ *data-dir: *\)["'\'']\{0,1\}\([^"'\'' ]*\).*/\2/p' | tail -n 1
}
idle() {
  [ -e "$1/member/snap/db" ] || [ -e "$1/member/wal" ] || return
  theirs "idle=$1"; theirs "unit=$2"; echo "size=$(stat -c %s -- "$1/member/snap/db" 2>/dev/null)"; version_of "$3"
}
idle_others() {
  for unit in $(cd / && grep -lsE '^[^#]*[/ ]etcd([ :"\\]|$)' etc/systemd/system/*.service run/systemd/system/*.service \
    usr/lib/systemd/system/*.service lib/systemd/system/*.service | sed 's/.*[/]//' | sort -u); do
    says=$(systemctl show "$unit" -p ExecStart -p Environment -p EnvironmentFiles -p MainPID)
    case $says in *MainPID=0*) ;; *) continue ;; esac
    start=$(printf '%s\n' "$says" | sed -n 's/^ExecStart=//p')
    printf '%s\n' "$start" | grep -qE '[/ ]etcd([ :"]|$)' || continue
    more=$(printf '%s\n' "$says" | sed -n 's/^EnvironmentFiles=\([^ ]*\).*/\1/p'
      printf '%s\n' "$start" | sed -n 's/.*--config-file[= ]\([^ ;]*\).*/\1/p')
    for file in $more; do says=$says$nl$(grep -v '^ *#' -- "$file" 2>/dev/null); done
    program=${start#*path=}; idle "$(told_place "$says")" "$unit" "${program%% *}"
  done
  for f in /etc/kubernetes/manifests/*.yaml; do
    [ -e "$f" ] && grep -qE '^[ -]*image: .*etcd' "$f" && idle "$(told_place "$(cat -- "$f")")" "$f"
  done
  for f in "$data"/*/member; do
    case $f in "$data"/moved-aside.*|"$data"/restored*) ;; *) idle "${f%/member}" ;; esac
  done
}
others_etcd() { running_others; idle_others; }
"""
)
"""Shell functions: what `Foreign` has of each, for `foreign` to read. They need `AS_OWNER`, `theirs`, `$nl` and `$data`."""


@dataclass(frozen=True)
class Foreign:
    """One etcd of another installation, which has data."""

    data: str
    """As it sees it: in a container that may be a place of the container's."""
    runs: bool = False
    version: str = ""
    """Empty if nothing tells it."""
    unit: str = ""
    """The unit, or the manifest of a static pod, that runs it; empty if none does."""
    program: str = ""
    contained: bool = False
    elsewhere: bool = False
    """Whether its data is in a file system of the container's own: no place on the host."""
    pod: bool = False
    size: int | None = None
    """Bytes of its database."""
    ports: frozenset[int] = PORTS

    def __str__(self) -> str:
        """Say what it is, where, and how much it holds."""
        what = f"etcd {self.version}" if self.version else "an etcd"
        is_ = "runs here, with data" if self.runs else "is here, with data, and does not run"
        held = f" ({size(self.size)})" if self.size else ""
        return f"{what} of another installation {is_}: {', '.join(filter(None, (self._by, f'{self.data}{held}')))}"

    @property
    def _by(self) -> str:
        if self.contained:
            inside = "a pod of Kubernetes" if self.pod else "a container"
            return f"{self.unit}, in {inside}" if self.unit.endswith(".service") else inside
        return " runs ".join(filter(None, (self.unit, self.program)))

    def in_the_way(self, cluster: ClusterSpec) -> bool:
        """Whether ours would take its place: its unit, its data directory or one of its ports."""
        mine = {cluster.ports.client, cluster.ports.peer}
        places = {path for path in (cluster.paths.data, cluster.paths.wal) if path}
        within = any(f"{self.data}/".startswith(f"{path}/") for path in places)
        return self.unit == UNIT or (within and not self.elsewhere) or not mine.isdisjoint(self.ports)


def foreign(lines: Sequence[str]) -> tuple[Foreign, ...]:
    """Read what the shell saw; each place once, as whoever runs there has it."""
    found: dict[str, Foreign] = {}
    for said in _records(lines):
        data = next(iter(said.get("data") or said.get("idle") or ()), "")
        if data and data not in found:
            found[data] = _one(data, said)
    return tuple(found.values())


def _records(lines: Sequence[str]) -> list[dict[str, list[str]]]:
    records: list[dict[str, list[str]]] = []
    for line in lines:
        key, equals, value = line.partition("=")
        if key in ("process", "idle"):
            records.append({})
        if equals and records:
            records[-1].setdefault(key, []).append(untrusted.clean(value))
    return records


def _one(data: str, said: dict[str, list[str]]) -> Foreign:
    first = {key: values[0] for key, values in said.items()}
    ports = frozenset(int(port) for port in said.get("port", ()) if re.fullmatch(r"[0-9]{1,5}", port))
    bytes_ = first.get("size", "")
    return Foreign(
        data,
        runs="process" in said,
        version=untrusted.matching(untrusted.RELEASE, first.get("version")),
        unit=first.get("unit", ""),
        program=first.get("program", ""),
        contained="contained" in said,
        elsewhere="elsewhere" in said,
        pod="pod" in said,
        size=int(bytes_) if re.fullmatch(r"[0-9]{1,18}", bytes_) else None,
        ports=ports or (PORTS if first.get("unit") or "process" in said else frozenset()),
    )
