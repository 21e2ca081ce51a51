"""Have etcd start once as its unit will start it, beside what runs: its user, limits, sandbox and certificates.

It makes a cluster of its own for an instant, on free ports and in memory, and shakes hands with clients and members. Nothing
of it stays, whatever it is cut off by: its directory goes with its processes, and both with its unit.
"""

from __future__ import annotations

import json
import secrets
import shlex
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from ...desired.host.render import systemd
from ...desired.host.spec import DirSpec, FileSpec
from ...errors import CommandFailed, Refused
from ...remote import files
from ...remote.as_owner import TAKE_AWAY
from ...remote.host import Host
from ..explain import explain_node
from ..step import Progress
from .snapshot import said

PLACE = "/run/etcdctl-remote.trial"
"""In memory, and root's. We have the lock, so there is one at a time."""
PKI = f"{PLACE}/pki"
"""Where certificates lie that are not on the host yet."""
UNIT = "etcdctl-remote-trial.service"

CLIENTS, MEMBERS, OTHERS = 81, 82, 83
"""Exit codes of the far script: etcd lives, and does not shake hands with these."""
REASONS = {
    CLIENTS: "would start, and no client could use it",
    MEMBERS: "would start, and no member could connect",
    OTHERS: "would start, and not come to terms with the members that run",
}

# Runs as etcd will. $1 the release, $2 the address, $3 the name, $4 the certificates; then up to `--` each: what it has to
# be able to write, peer URLs of members that serve, flags of the one that serves here; then the flags of all.
# Who joins is given an address that nobody is listed at: it takes all its settings, asks a member who is listed, and ends.
PLAY = r"""
release=$1 at=$2 name=$3 pki=$4; shift 4
end() { printf '\n@@%s\n' "$1"; exit 0; }
while [ "$1" != -- ]; do
  there=$1; [ -e "$there" ] || there=${1%/*}
  { [ ! -e "$there" ] || [ -w "$there" ]; } || { echo "${1%/.} is not for $(id -un) to write to"; end 1; }
  shift
done
shift; others=; while [ "$1" != -- ]; do others="$others $1"; shift; done
shift; alone=; while [ "$1" != -- ]; do alone="$alone $1"; shift; done
shift
port=$((20000 + $$ % 10000))
free() {
  while port=$((port + 1)); cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -q "$(printf ':%04X ' "$port")"; do :; done
}
free; client=https://$at:$port; free; peer=https://$at:$port; free; nobody=https://$at:$port
mkdir serves joins && : >log && cd serves || end 1
"$release/etcd" "$@" --name="$name" --listen-client-urls="$client" --advertise-client-urls="$client" \
  --listen-peer-urls="$peer" --initial-advertise-peer-urls="$peer" --initial-cluster="$name=$peer" \
  --initial-cluster-state=new $alone >../log 2>&1 &
etcd=$!
cd ../joins || end 1
died() { grep -v 'schema version' ../log; end 1; }  # which 3.6 misses in each new database
trap 'kill "$etcd" 2>/dev/null' EXIT
tries=0
until grep -q 'serving client traffic' ../log; do
  { kill -0 "$etcd" 2>/dev/null && [ $((tries += 1)) -lt 600 ]; } || died
  sleep 0.03
done
join() {
  url=$1; shift
  said=$(timeout "$wait" "$release/etcd" "$@" --name="$name" --listen-client-urls="https://$at:0" \
    --advertise-client-urls="$nobody" --listen-peer-urls="https://$at:0" \
    --initial-advertise-peer-urls="$nobody" --initial-cluster="$name=$nobody,other=$url" \
    --initial-cluster-state=existing 2>&1)
  case $said in *"error validating peerURLs"*) return 0 ;; esac
  return 1
}
lives() { kill -0 "$etcd" 2>/dev/null || died; }
refused() { grep 'rejected connection' ../log | grep -v 'remote error'; }
wait=15
join "$peer" "$@" || {
  lives
  case $said in *"remote error: tls"*) refused ;; esac
  printf '%s\n' "$said"
  case $said in *"could not retrieve cluster information"*) end 82 ;; esac
  end 1
}
said=$("$release/etcdctl" --endpoints="$client" --cacert="$pki/ca.crt" --cert="$pki/etcdctl.crt" --key="$pki/etcdctl.key" \
  --dial-timeout=5s --command-timeout=5s put tried "$name" 2>&1) || {
  lives
  refused || printf '%s\n' "$said"
  end 81
}
wait=3
for url in $others; do
  join "$url" "$@" || case $said in
    *"handshake failure"* | *"protocol version"* | *"unsupported versions"* | *"certificate authentication failed"*)
      printf '%s\n' "$said"; end 83 ;;
  esac
done
end 0
"""

# $1 the directory, $2 the unit. Of the operator's drop-ins the section [Service] counts: others may stop or
# start units. What the unit's name stands for stays what it is. etcd takes 160 MB for its log, which `/run` may not have.
_TRY = (
    TAKE_AWAY
    + r"""
place=$1 unit=$2
away() { systemctl stop "$unit" 2>/dev/null; umount -- "$place/work" 2>/dev/null; take_away "$place/work"; }
clean() { away; rm -rf -- "/run/systemd/system/$unit" "$place"; }
trap clean EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
umask 077
service() {
  section=
  while read -r line || [ -n "$line" ]; do
    case $line in "["*"]") section=$line ;; *) [ "$section" != "[Service]" ] || printf '%s\n' "$line" ;; esac
  done
  echo
}
seen=
{
  service <"$place/unit"
  for f in $(systemctl show -p DropInPaths --value etcd.service) /etc/systemd/system/etcd.service.d/*.conf \
    /run/systemd/system/etcd.service.d/*.conf; do
    case " $seen " in *" $f "*) continue ;; esac
    seen="$seen $f"
    [ ! -f "$f" ] || service <"$f"
  done
} | sed 's/%%/%_/g; s/%n/etcd.service/g; s/%[Np]/etcd/g; s/%_/%%/g' >"$place/service"
{
  printf '[Unit]\nDescription=A trial start of etcd\nCollectMode=inactive-or-failed\n[Service]\n'
  cat "$place/service"
  cat "$place/last"
} >"/run/systemd/system/$unit"
chmod 644 "/run/systemd/system/$unit"
: >"$place/said"
away  # of a trial that was killed
mkdir -- "$place/work" || exit 1
mount -t tmpfs -o size=400m,nosuid,nodev,noexec tmpfs "$place/work" 2>/dev/null
user=$(sed -n 's/^User=//p' "$place/service" | tail -n 1)
chown -- "${user:-root}" "$place/work" && chmod 700 "$place/work" || exit 1
start() { systemctl start "$unit" 2>/dev/null; }
start || [ "$(systemctl show -p LoadState --value "$unit")" != not-found ] || { systemctl daemon-reload; start; }
telling() { grep -v -e '^@@' -e '"level":"info"' "$place/said" | sed 's/,"stacktrace":"[^"]*"//' | head -n 15; }
end=$(tail -n 1 "$place/said")
case $end in
  @@0) exit 0 ;;
  @@*) telling >&2; exit "${end#@@}" ;;
esac
telling >&2
journalctl --sync 2>/dev/null
journalctl -q --no-pager -o cat -u "$unit" -n 20 >&2
exit 1
"""
)

# Of memory, processes and time a trial takes more than etcd: there are two of it at once, and its log is in memory.
_LAST = f"""\
Type=oneshot
Restart=no
RemainAfterExit=no
RuntimeDirectoryPreserve=yes
TimeoutStartSec=50
TimeoutStopSec=2
KillMode=control-group
OOMScoreAdjust=1000
MemoryHigh=infinity
MemoryMax=infinity
TasksMax=infinity
LimitNPROC=infinity
CPUQuota=
ReadWritePaths={PLACE}/work
WorkingDirectory={PLACE}/work
StandardInput=null
StandardOutput=file:{PLACE}/said
StandardError=inherit
Slice=system.slice
ExecStartPost=
ExecStop=
ExecReload=
SuccessExitStatus=
RestartForceExitStatus=
NoExecPaths=
ExecPaths=
SocketBindAllow=
SocketBindDeny=
ExecStart=
"""
_AROUND = "ExecCondition=\nExecStartPre=\nExecStopPost=\n"
"""What the operator has run before and after etcd: not beside one that runs."""
_OURS = {"listen-metrics-urls", "listen-client-http-urls", "log-output", "log-outputs"}
"""Flags that stand for a place of the running member's: the trial has others, or none."""


@dataclass(frozen=True)
class RehearseStart:
    """Have etcd start on its host as its unit will have it, for an instant and beside what runs there."""

    host: str
    version: str
    user: str
    unit: str
    """The unit, as it is written or will be."""
    release: str
    name: str
    address: str
    """As it stands in a URL."""
    words: tuple[str, ...]
    """Flags that say nothing of addresses and members."""
    alone: tuple[str, ...] = ()
    """Flags for the one that serves for an instant."""
    pki: str = PKI
    """Where its certificates lie."""
    certificates: tuple[FileSpec, ...] = field(default=(), repr=False)
    """Those that are not on the host yet."""
    writes: tuple[str, ...] = ()
    """Files that etcd has to be able to write, or to make; a directory ends in `/.`, and may be yet to come."""
    peers: tuple[str, ...] = ()
    """Peer URLs of members that serve."""
    first: bool = False
    """Whether no etcd runs there."""
    diff: str = ""

    def __str__(self) -> str:
        return f"ask etcd {self.version} whether it takes its settings"

    def run(self, host: Host, progress: Progress) -> None:
        command, payload = files.written(
            self._files(), self._dirs(), (), secrets.token_hex(6), files.Around(then=self._try())
        )
        try:
            host.run(replace(command, about=str(self), timeout=90.0), payload)
        except CommandFailed as error:
            raise self._explained(error) from error

    @property
    def arguments(self) -> tuple[str, ...]:
        """What `PLAY` is given."""
        lists = (*self.writes, "--", *self.peers, "--", *self.alone, "--", *self.words)
        return (self.release, self.address, self.name, self.pki, *lists)

    def _files(self) -> tuple[FileSpec, ...]:
        texts = {
            "play": PLAY,
            "unit": self.unit,
            "last": f"{_LAST}{'' if self.first else _AROUND}UnsetEnvironment={' '.join(self._unset())}\n"
            f"ExecStart=/bin/sh {PLACE}/play {' '.join(map(systemd, self.arguments))}\n",
        }
        return (
            *(FileSpec(f"{PLACE}/{name}", text.encode()) for name, text in texts.items()),
            *self.certificates,
        )

    def _unset(self) -> list[str]:
        """Name the variables that etcd would refuse beside flags that only the trial has."""
        own, set_ = ({word[2:].partition("=")[0] for word in words} for words in (self.alone, self.words))
        return sorted(f"ETCD_{name.upper().replace('-', '_')}" for name in (own | _OURS) - set_)

    def _dirs(self) -> tuple[DirSpec, ...]:
        own = (DirSpec(PKI, 0o750, group=self.user),) if self.certificates else ()
        return (DirSpec(PLACE, 0o711), *own)

    def _try(self) -> str:
        return shlex.join(("sh", "-c", _TRY, "sh", PLACE, UNIT))

    def _explained(self, error: CommandFailed) -> Refused:
        why = REASONS.get(error.exit_status, "would not start")
        done = "nothing was started" if self.first else "nothing was stopped"
        hint = "" if error.exit_status in REASONS else _fix(self.host, error.stderr.splitlines())
        if error.exit_status == OTHERS:
            hint = "members restart one by one: deploy twice, first with a value that goes with both the present and the new"
        return Refused(
            f"{self.host}: etcd {self.version} {why}: {said(error.stderr)}; {done}",
            hint or "mend that under `settings` or `service` (or on the host), then run the task again",
        )


def _fix(node: str, lines: Iterable[str]) -> str:
    """Say what helps, if it is something that we know."""
    return explain_node(node, [json.dumps({"MESSAGE": line}) for line in lines])[1]
