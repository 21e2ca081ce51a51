"""Build the commands for systemd. The callers run them."""

from collections.abc import Sequence

from .. import scripts
from ..desired.layout import Layout
from .host import Command

UNIT = "etcd.service"
BAD_UNIT = 78
"""Exit code of the remote scripts for a unit that systemd complains about (EX_CONFIG)."""
WITHOUT = "without "
"""`lint` prints `without LINE` for each optional line of the unit (`may_be_ignored`) that this systemd is too old for."""
FIX = "fix it under `service` in the inventory (or in the drop-in file, if systemd names one)"


def start(unit: str = UNIT, *, reload: bool = False) -> Command:
    """Start a unit without waiting for it: the first member becomes ready only once there is a quorum."""
    words = (unit, "reload") if reload else (unit,)
    return Command(scripts.load("systemd/start"), words, about=f"start {unit}")


def await_start() -> Command:
    """Wait up to three seconds for a start to finish. A later safety check finds out whether it succeeded."""
    return Command(scripts.load("systemd/await_start"), (UNIT,), about=f"wait for {UNIT}")


def restart() -> Command:
    """Restart, and wait about three seconds. As with `start`, do not wait until the member is ready."""
    return Command(scripts.load("systemd/restart"), (UNIT,), about=f"restart {UNIT}")


def stop(unit: str = UNIT) -> Command:
    """Stop a unit and wait for its end. systemd kills the unit after TimeoutStopSec."""
    return Command(scripts.load("systemd/stop"), (unit,), about=f"systemctl stop {unit}", timeout=180.0)


def stop_or_kill(unit: str = UNIT) -> Command:
    """Stop, and kill what has not ended within a second."""
    return Command(scripts.load("systemd/kill"), (unit,), about=f"stop {unit}", timeout=180.0)


def load_unit() -> Command:
    """Have systemd read a new unit, and start it at boot: one round trip, one reload."""
    return Command(scripts.load("systemd/load"), (UNIT,), about=f"load {UNIT}")


def replace_unit(may_be_ignored: Sequence[str] = (), *, lint: bool = True) -> Command:
    """Return the command to give `files.write` as `by`: it lints the new unit, puts it in place, and loads it.

    It is linted in its temporary directory under its real name, so that systemd finds the
    operator's drop-ins. systemd does not treat a line that it ignores (an unknown key, a bad
    value) as an error, but we do. The only exceptions are the lines in `may_be_ignored`, which
    an older systemd may not know.
    """
    return Command(
        scripts.load("systemd/write_unit"), ("lint" if lint else "", "\n".join(may_be_ignored), UNIT)
    )


def replace_timer(timer: str, may_be_ignored: Sequence[str] = ()) -> Command:
    """Like `replace_unit`, for a timer and its service. It also starts the timer, now and at boot."""
    return Command(scripts.load("systemd/write_timer"), ("\n".join(may_be_ignored), timer))


def lint(program: str, may_be_ignored: Sequence[str] = ()) -> Command:
    """Lint a unit from standard input, as writing it would. Its `program` need not be installed yet.

    Standard output has the harmless findings: lines that systemd may ignore (prefixed with `WITHOUT`), and its
    remarks about the operator's own drop-ins.
    """
    args = (program, "\n".join(may_be_ignored), UNIT, Layout.TEMPORARY)
    return Command(scripts.load("systemd/lint"), args, about=f"lint {UNIT}", timeout=30)


def forget_unit(path: str) -> Command:
    """Disable our unit and remove its file; drop-ins stay. A missing unit is not an error."""
    return Command(scripts.load("systemd/forget"), (UNIT, path), about=f"disable and remove {path}")


def main_pid() -> Command:
    return Command(scripts.load("systemd/main_pid"), (UNIT,), about="ask whether etcd runs", writes=False)


def journal(lines: int, unit: str = UNIT, *, follow: bool = False, since: int = 0) -> Command:
    """Read the end of a unit's journal as JSON, one entry a line. It includes systemd's own messages about the unit.

    `since` is in seconds before now, by the host's clock. Following has no end, so its timeout is a week.

    Without `follow`, `since` gives the newest entry first. Before systemd 254, journalctl would else count from the oldest.
    """
    fields = "--output-fields=MESSAGE,PRIORITY,_PID,_SYSTEMD_INVOCATION_ID,INVOCATION_ID"
    options: tuple[str, ...] = (
        "-q",
        "--no-pager",
        "--all",
        "-u",
        unit,
        "-n",
        str(lines),
        "-o",
        "json",
        fields,
    )
    if since:
        options += (f"--since=-{since}s",)
    if follow:
        options += ("--follow",)
    elif since:
        options += ("--reverse",)
    timeout = 7 * 86400.0 if follow else 60.0
    return Command(
        scripts.load("systemd/journal"),
        options,
        about=f"read the journal of {unit}",
        writes=False,
        timeout=timeout,
    )
