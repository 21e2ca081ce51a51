"""Commands for systemd: built here, run elsewhere, tested as strings."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from .files import Around
from .host import Command

UNIT = "etcd.service"

# `enable` reloads by itself, so it is not asked to once the unit is enabled: a reload costs the
# host 0.12 s of CPU (measured), much of it for its generators.
_LOAD = """
if [ "$(systemctl is-enabled "$1" 2>/dev/null)" = enabled ]; then exec systemctl daemon-reload; fi
exec systemctl enable --quiet "$1"
"""

# A timer that runs goes by its new times from the reload on.
_TIME = """
systemctl daemon-reload && exec systemctl enable --quiet --now "$1"
"""


MISFIT = 78
"""Exit code of the far scripts for a unit that systemd complains of (EX_CONFIG)."""
WITHOUT = "without "
"""Begins what `lint` prints of a line that systemd ignores, and may."""
MEND = "mend it under `service` in the inventory (or in the drop-in, where systemd names one)"

# systemd's releases count the lines of a file in three ways: what is linted has neither comments, empty
# lines nor continued ones, so that a number means one line. $1 the unit; its neighbours go with it.
_PLAIN = r"""
plain() {
  mkdir -p -- "${1%/*}/lint"
  for file in "${1%/*}"/*.*; do
    sed '/^[[:space:]]*[#;]/d;/^[[:space:]]*$/d' <"$file" |
      sed -e ':next' -e '/^\(.*[^\\]\)\{0,1\}\(\\\\\)*\\$/{N;s/\\\n/ /;b next' -e '}' >"${1%/*}/lint/${file##*/}"
  done
}
# Of one file, what is said of its lines: each complaint begins with file and number. Each counts, whatever its
# words, which change with systemd's releases; but for polite ones ("please use MemoryMax="): such a line is in force.
numbered='^[^:]+:[0-9]+: '
complaints() { printf '%s\n' "$said" | grep -F -e "$1" | grep -E "$numbered" | sed '/: .*[Ii]gnor/b;/: .*[Pp]lease/d'; }
"""

# $1 a program that may be missing as yet, or nothing; $2 lines that may be ignored; $3 the unit.
_LINT = (
    _PLAIN
    + rf"""
plain "$3" || exit
unit=${{3%/*}}/lint/${{3##*/}}
said=$(SYSTEMD_LOG_LEVEL=warning systemd-analyze verify --man=no "$unit" 2>&1) || {{
  missing="Command $1 is not executable" why=$said
  case $said in
    *"$missing"*) why=$(printf '%s\n' "$said" | grep -F -e "${{3##*/}}" | grep -vF -e "$missing" | grep -vE "$numbered") ;;
  esac
  [ -z "$why" ] || {{ echo "$why" >&2; exit {MISFIT}; }}
}}
judged=$(complaints "$unit:" | while IFS= read -r complaint; do
  complaint=${{complaint#"$unit:"}} line=$(sed -n "${{complaint%%:*}}p" "$unit")
  if printf '%s\n' "$line" | grep -qxF -e "$2"; then echo "{WITHOUT}$line"; else echo "bad $line:${{complaint#*:}}"; fi
done)
bad=$(printf '%s\n' "$judged" | sed -n 's/^bad //p')
[ -z "$bad" ] || {{ echo "systemd would ignore $bad" >&2; exit {MISFIT}; }}
"""
)

# $1 and $2 as above; the unit comes by standard input, and lies under its own name meanwhile.
_TRY = (
    r"""
place=$(mktemp -d /run/etcdctl-remote.XXXXXX) || exit 1
trap 'rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
cat >"$place/$3" || exit 1
set -- "$1" "$2" "$place/$3"
"""
    + _LINT
    + r"""
printf '%s\n' "$judged"
complaints "/${3##*/}.d/"
exit 0
"""
)


# While systemd waits to try a crashed unit again it only queues a start, for up to RestartSec; a
# restart it takes at once (src/core/service.c, `service_start`). There is no process to lose then.
_START = """
verb=start
[ "$(systemctl show -p SubState --value "$1")" != auto-restart ] || verb=restart
exec systemctl $verb --no-block "$1"
"""


# A look at the cluster costs the hosts more than etcd's own start does, so none is taken while systemd
# is at it. A member that needs others to be ready is at it until they are: that is for the gate to see.
_RESTART = """
systemctl restart --no-block "$1" || exit
tries=60
while [ $((tries -= 1)) -gt 0 ]; do
  case $(systemctl show -p Job --value "$1") in "" | 0) break ;; esac
  sleep 0.05
done
"""


# Killed while it is being stopped, systemd does not start it again; what it says of that, that the unit has failed, is
# no news. `kill` fails where it has just ended.
_END = """
systemctl stop --no-block "$1" || exit
tries=20
while [ $((tries -= 1)) -ge 0 ]; do
  case $(systemctl show -p ActiveState --value "$1") in inactive | failed) exit 0 ;; esac
  sleep 0.05
done
systemctl kill --signal=KILL "$1" 2>/dev/null
systemctl stop "$1" || exit
systemctl reset-failed "$1" 2>/dev/null || :
"""


def systemctl(*words: str, timeout: float = 60.0) -> Command:
    """`systemctl WORDS`."""
    return Command('exec systemctl "$@"', words, about=f"systemctl {' '.join(words)}", timeout=timeout)


def start(unit: str = UNIT) -> Command:
    """Start without waiting: a first member is ready only once the others are."""
    return Command(_START, (unit,), about=f"start {unit}")


def ready(unit: str = UNIT) -> Command:
    """Wait three seconds at most for a start that is under way. Whether it succeeded is for a gate to see."""
    return Command('timeout 3 systemctl start "$1" || :', (unit,), about=f"wait for {unit}")


def restart(unit: str = UNIT) -> Command:
    """Restart, and wait a moment, three seconds or so: not until it is ready, for the same reason."""
    return Command(_RESTART, (unit,), about=f"restart {unit}")


def stop(unit: str = UNIT) -> Command:
    """Stop and wait until it has: systemd kills it after TimeoutStopSec."""
    return systemctl("stop", unit, timeout=180.0)


def end(unit: str = UNIT) -> Command:
    """Stop, and kill what has not ended within a second."""
    return Command(_END, (unit,), about=f"stop {unit}", timeout=180.0)


def load_unit(unit: str = UNIT) -> Command:
    """Have systemd read a new unit, and start it at boot: one round trip, one reload."""
    return Command(_LOAD, (unit,), about=f"load {unit}")


def replace_unit(may_be_ignored: Sequence[str] = (), unit: str = UNIT) -> Around:
    """Go with the write of a unit: lint it before it takes its place, load it afterwards.

    It is linted as it lies beside its place, under its own name: systemd then finds the
    operator's drop-ins for it where they are. To systemd a line that it ignores (an unknown
    key, a bad value) is no error. To whoever wrote it, it is: only lines that an older
    systemd `may_be_ignored` for are let pass.
    """
    return Around(accept=_linting(may_be_ignored), then=shlex.join(("sh", "-c", _LOAD, "sh", unit)))


def replace_timer(timer: str, may_be_ignored: Sequence[str] = ()) -> Around:
    """Go with the write of a timer and its service: lint both, then have the timer run, now and after a boot."""
    return Around(accept=_linting(may_be_ignored), then=shlex.join(("sh", "-c", _TIME, "sh", timer)))


def _linting(may_be_ignored: Sequence[str]) -> str:
    return shlex.join(("sh", "-c", _LINT, "sh", "", "\n".join(may_be_ignored)))


def lint(program: str, may_be_ignored: Sequence[str] = (), unit: str = UNIT) -> Command:
    """Lint a unit, given on standard input, as its write would; its `program` need not be there yet.

    What systemd ignores and may is told on standard output: lines `WITHOUT` which it runs, and what it
    says of a drop-in, which is the operator's.
    """
    args = (program, "\n".join(may_be_ignored), unit)
    return Command(_TRY, args, about=f"lint {unit}", timeout=30)


def forget_unit(path: str, unit: str = UNIT) -> Command:
    """Disable a unit and remove its file; drop-ins stay. Nothing to do is no error."""
    script = r"""
set -eu
[ ! -e "$2" ] || systemctl disable --quiet "$1"
rm -f -- "$2"
systemctl daemon-reload
systemctl reset-failed "$1" 2>/dev/null || :
"""
    return Command(script, (unit, path), about=f"disable and remove {path}")


def journal(lines: int, unit: str = UNIT, *, follow: bool = False) -> Command:
    """Read the end of a unit's journal as JSON, one entry a line, what systemd says of the unit included.

    Following has no end, so it gets a week.
    """
    fields = "--output-fields=MESSAGE,PRIORITY,_PID,_SYSTEMD_INVOCATION_ID,INVOCATION_ID"
    options = ("-q", "--no-pager", "-u", unit, "-n", str(lines), "-o", "json", fields)
    timeout = 7 * 86400.0 if follow else 60.0
    return Command(
        'exec journalctl "$@"',
        (*options, *(("--follow",) if follow else ())),
        about=f"read the journal of {unit}",
        writes=False,
        timeout=timeout,
    )
