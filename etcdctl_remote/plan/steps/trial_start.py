"""Start a temporary etcd beside the running one, with the unit's user, limits, sandbox and certificates.

It forms a cluster of its own, on free ports and in memory, and tests TLS handshakes with clients and members. Nothing
remains of it, even after an interruption: its directory and its processes go away with its unit.
"""

import json
import secrets
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from ... import scripts
from ...desired.host.render import escape_argument
from ...desired.host.spec import DirSpec, FileSpec
from ...desired.host.unit_template import with_edit_as_suspect
from ...desired.layout import Layout
from ...errors import CommandFailed, Refused
from ...observed.diagnosis.log_reader import find_failure
from ...remote import files
from ...remote.host import Command, Host
from ..step import Progress
from .snapshot import main_error_line

PKI = f"{Layout.TRIAL}/pki"
"""The directory for certificates that are not installed on the host yet."""
UNIT = "etcdctl-remote-trial.service"

CLIENTS = 81  # exit code of the script if etcd runs, but its handshake with clients fails
MEMBERS = 82  # likewise with a new member
OTHERS = 83  # likewise with the running members
DEFAULT_FIX = (
    "fix that under `settings` or `service` in the inventory, or on the host, then run the task again"
)
REASONS = {
    CLIENTS: "would start, but no client could use it",
    MEMBERS: "would start, but no member could connect",
    OTHERS: "would start, but could not talk to the running members",
}


# The trial's own [Service] settings, which follow those of etcd's unit. An empty value clears the unit's setting.
# A trial needs more memory, processes and time than the unit allows: it runs two etcds, and keeps the log in memory.
TRIAL_SERVICE = f"""\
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
ReadWritePaths={Layout.TRIAL}/work
StandardInput=null
StandardOutput=file:{Layout.TRIAL}/said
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
NO_OTHER_COMMANDS = "ExecCondition=\nExecStartPre=\nExecStopPost=\n"
"""Clears the operator's commands before and after etcd: they must not run beside a running member."""
_MEMBER_ONLY_FLAGS = {"listen-metrics-urls", "listen-client-http-urls", "log-output", "log-outputs"}
"""Flags that name an address or file of the running member. The trial uses other values, or none."""


@dataclass(frozen=True)
class TrialStart:
    """Start etcd briefly on its host, as its unit would, beside any member that runs there."""

    host: str
    version: str
    user: str
    unit: str
    """The unit, as it is written or will be."""
    release: str  # the directory of etcd's binaries
    name: str
    address: str
    """The host's address, in the form used in a URL."""
    words: tuple[str, ...]
    """The flags that are not about addresses or members."""
    trial_only_flags: tuple[str, ...] = ()
    """Flags for the temporary member only."""
    pki: str = PKI
    """The directory of its certificates."""
    certificates: tuple[FileSpec, ...] = field(default=(), repr=False)
    """The certificates that are not on the host yet."""
    enters: str = "/"
    """A directory on the way to the member's certificates. The unit could hide it, and the trial may use a copy."""
    writes: tuple[str, ...] = ()
    """Files that etcd must be able to write or create. A directory ends in `/.`, and need not exist yet."""
    peers: tuple[str, ...] = ()
    """Peer URLs of healthy members."""
    is_first_start: bool = False
    """Whether no etcd runs on the host."""
    adopting: bool = False
    """Whether etcd.service and its drop-ins are still another installation's."""

    disturbs = None  # in a unit, a directory and on ports of its own

    def __str__(self) -> str:
        return f"check that etcd {self.version} accepts its settings"

    def run(self, host: Host, progress: Progress) -> None:
        our_unit = "" if self.adopting else Layout.UNIT
        trial = Command(scripts.load("install/rehearse"), (Layout.TRIAL, UNIT, our_unit), timeout=90.0)
        command, payload = files.build_write_command(
            self._files(), self._dirs(), links=(), nonce=secrets.token_hex(6), by=trial
        )
        try:
            host.run(replace(command, about=str(self)), payload)
        except CommandFailed as error:
            raise self._refusal(error) from error

    @property
    def arguments(self) -> tuple[str, ...]:
        """What `scripts/install/trial_etcd.sh` is given."""
        lists = (*self.writes, "--", *self.peers, "--", *self.trial_only_flags, "--", *self.words)
        return (self.release, self.address, self.name, self.pki, self.enters, *lists)

    def _files(self) -> tuple[FileSpec, ...]:
        """Return the certificates, `play` (the trial's script), etcd's `unit`, and the settings to apply `last`."""
        texts = {
            "play": scripts.load("install/trial_etcd"),
            "unit": self.unit,
            "last": f"{TRIAL_SERVICE}{'' if self.is_first_start else NO_OTHER_COMMANDS}"
            f"UnsetEnvironment={' '.join(self._variables_to_unset())}\n"
            f"WorkingDirectory={Layout.TRIAL}/work\n"
            f"ExecStart=/bin/sh {Layout.TRIAL}/play {' '.join(map(escape_argument, self.arguments))}\n",
        }
        return (
            *(FileSpec(f"{Layout.TRIAL}/{name}", text.encode()) for name, text in texts.items()),
            *self.certificates,
        )

    def _variables_to_unset(self) -> list[str]:
        """Name the variables of flags that only the trial sets. etcd refuses a setting that is both flag and variable."""
        only_in_trial = (_flag_names(self.trial_only_flags) | _MEMBER_ONLY_FLAGS) - _flag_names(self.words)
        return sorted(f"ETCD_{name.upper().replace('-', '_')}" for name in only_in_trial)

    def _dirs(self) -> tuple[DirSpec, ...]:
        pki_dirs = (DirSpec(PKI, 0o750, group=self.user),) if self.certificates else ()
        return (DirSpec(Layout.TRIAL, 0o711), *pki_dirs)

    def _refusal(self, error: CommandFailed) -> Refused:
        why = REASONS.get(error.exit_status, "would not start")
        outcome = "nothing was started" if self.is_first_start else "nothing was stopped"
        hint = "" if error.exit_status in REASONS else _fix(self.host, error.stderr.splitlines())
        if error.exit_status == OTHERS:
            hint = (
                "members restart one by one, so deploy twice: first with a value that is compatible with both the old "
                "and the new one, then with the new one"
            )
        return Refused(
            f"{self.host}: etcd {self.version} {why}: {main_error_line(error.stderr)}; {outcome}",
            hint or with_edit_as_suspect(DEFAULT_FIX),
        )


def _flag_names(flags: Iterable[str]) -> set[str]:
    return {flag[2:].partition("=")[0] for flag in flags}


def _fix(node: str, lines: Iterable[str]) -> str:
    failure = find_failure(node, [json.dumps({"MESSAGE": line}) for line in lines])  # as journald gives them
    return str(failure.fix) if failure else ""
