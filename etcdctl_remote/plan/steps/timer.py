"""Steps about the timer by which a node takes backups on its own. None touches the member."""

from __future__ import annotations

from dataclasses import dataclass

from ...desired.host import service
from ...desired.host.schedule import SERVICE, TIMER
from ...desired.host.spec import FileSpec
from ...errors import CommandFailed
from ...remote import files, units
from ...remote.as_owner import AS_OWNER
from ...remote.host import Command, Host
from ...untrusted import line
from ..step import Progress

LONGEST = 7300.0
"""Seconds: the service itself gives up after two hours."""

# What it said last is the answer, whether it took a backup, left it to another node, or failed.
_TAKEN = r"""
while job=$(systemctl show -p Job --value "$1") && [ "${job:-0}" != 0 ]; do sleep 0.2; done
journalctl --sync 2>/dev/null
said=$(journalctl -q -t "${1%.service}" -n 1 -o cat)
[ "$(systemctl show -p Result --value "$1")" = success ] || { printf '%s\n' "${said:-see journalctl -u $1}" >&2; exit 1; }
printf '%s\n' "$said"
"""

# A backup that is under way ends with its service. Those that are there are data: the folder goes only without any.
# What lies in it may be anything its owner wanted: it is removed with no more rights than his.
_FORGET = (
    AS_OWNER
    + r"""
set -eu
timer=$1 service=$2 folder=$3; shift 3
for unit in "$timer" "$service"; do
  [ "$(systemctl show -p LoadState --value "$unit")" = not-found ] || systemctl disable --quiet --now "$unit"
done
rm -f -- "$@" "/var/lib/systemd/timers/stamp-$timer"
if [ -d "$folder" ]; then
  as_owner "$folder" sh -c 'rm -f -- "$1"/*-????????T??????Z.db.*part' sh "$folder"
  rmdir -- "$folder" 2>/dev/null || :
fi
systemctl daemon-reload
systemctl reset-failed "$timer" "$service" 2>/dev/null || :
"""
)


@dataclass(frozen=True)
class InstallTimer:
    """Lint a service and its timer on their host, write both, and have the timer run."""

    host: str
    units: tuple[FileSpec, ...]
    diff: str = ""

    def __str__(self) -> str:
        return f"write {SERVICE} and {TIMER}, and start the timer"

    def run(self, host: Host, progress: Progress) -> None:
        try:
            files.write(host, files=self.units, around=units.replace_timer(TIMER, service.LINES))
        except CommandFailed as error:
            hint = units.MEND if error.exit_status == units.MISFIT else error.hint
            raise CommandFailed(error.host, error.about, error.exit_status, error.stderr, hint) from error


@dataclass(frozen=True)
class TakeBackup:
    """Have a node do now what its timer does later: take a backup, if it is its turn.

    We only watch it: whoever comes after a run that was killed does not have to wait for it.
    """

    host: str
    diff: str = ""

    def __str__(self) -> str:
        return "take a backup, if it is its turn"

    def run(self, host: Host, progress: Progress) -> str | None:
        host.run(Command('exec systemctl start --no-block "$1"', (SERVICE,), about=f"start {SERVICE}"))
        found = host.run(Command(_TAKEN, (SERVICE,), about="take a backup", writes=False, timeout=LONGEST))
        return line(found.text) or None


@dataclass(frozen=True)
class ForgetTimer:
    """End the timer, and remove all there is of the schedule but the backups."""

    host: str
    files: tuple[str, ...]
    folder: str
    diff: str = ""

    def __str__(self) -> str:
        return f"end and remove {TIMER}; backups in {self.folder} stay"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(_FORGET, (TIMER, SERVICE, self.folder, *self.files), about=str(self), timeout=120.0))
