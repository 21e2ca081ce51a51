"""Have etcd start once as its unit will start it, beside what runs: its user, limits, sandbox and certificates.

It makes a cluster of its own for an instant, on free ports and in memory, and shakes hands with clients and members. Nothing
of it stays, whatever it is cut off by: its directory goes with its processes, and both with its unit.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from ... import scripts
from ...desired.host.render import systemd
from ...desired.host.spec import DirSpec, FileSpec
from ...errors import CommandFailed, Refused
from ...remote import files
from ...remote.host import Command, Host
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
class TrialStart:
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
        trial = Command(scripts.load("install/rehearse"), (PLACE, UNIT), timeout=90.0)
        command, payload = files.written(self._files(), self._dirs(), (), secrets.token_hex(6), trial)
        try:
            host.run(replace(command, about=str(self)), payload)
        except CommandFailed as error:
            raise self._explained(error) from error

    @property
    def arguments(self) -> tuple[str, ...]:
        """What `scripts/install/trial_etcd.sh` is given."""
        lists = (*self.writes, "--", *self.peers, "--", *self.alone, "--", *self.words)
        return (self.release, self.address, self.name, self.pki, *lists)

    def _files(self) -> tuple[FileSpec, ...]:
        texts = {
            "play": scripts.load("install/trial_etcd"),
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
