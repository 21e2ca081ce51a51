"""Date a backup, also if the clock of this computer is wrong."""

import time
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from statistics import median

from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...values.quantities import age
from .stored.manifest import CLOCK_TOLERANCE, Manifest


def time_of_backup(session: Session, state: ClusterState) -> datetime:
    """Return the present time by the earlier of two clocks: this computer's, and the hosts'. Warn if they differ."""
    offset = _local_clock_offset(state, datetime.now(UTC))
    if offset:
        session.ui.tell(_clock_warning(offset))
    return datetime.now(UTC) - max(offset, timedelta(0))


def await_free_name(earlier: Iterable[Manifest]) -> None:
    """Wait for the next second if a backup was taken in this one, because backups are named by the second."""
    now = datetime.now(UTC)
    if any(backup.taken_at == now.replace(microsecond=0) for backup in earlier):
        time.sleep(1 - now.microsecond / 1e6)


def _local_clock_offset(state: ClusterState, local_time: datetime) -> timedelta:
    """Return how far the local clock is ahead of the hosts' (negative: behind).

    Zero if the difference is so small that the observation itself may have caused it.
    """
    clocks = [host.clock for host in state.hosts.values() if host.clock]
    offset = timedelta(seconds=local_time.timestamp() - median(clocks)) if clocks else timedelta(0)
    return offset if abs(offset) > CLOCK_TOLERANCE else timedelta(0)


def _clock_warning(offset: timedelta) -> str:
    """Say that the clocks differ, and which date the backup gets: never one that may be in the future."""
    amount = age(timedelta(minutes=round(abs(offset) / timedelta(minutes=1))))
    is_ahead = offset > timedelta(0)
    direction = "ahead of" if is_ahead else "behind"
    dating_clock = "the hosts" if is_ahead else "this computer"
    return (
        f"warning: the clock of this computer is {amount} {direction} the clocks of the hosts. Run `date` on both to "
        f"see which is wrong. The backup is dated by the time on {dating_clock}"
    )
