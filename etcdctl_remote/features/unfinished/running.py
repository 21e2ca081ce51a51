"""A run that holds the lock is still going on, so what it has not done yet is not unfinished."""

from contextlib import suppress
from datetime import datetime, timedelta

from ...engine.session.records import Records
from ...engine.session.session import Session
from ...values.finding import Finding, Layer, anywhere
from ...values.fix import by_hand

_OF_MEMBERS = ("member-change-unfinished", "learner")
_OF_VERSIONS = ("mixed-versions", "downgrade-unfinished", "upgrade-unfinished")
_OF_REBUILDS = ("restore-unfinished", "restore-leftovers")
OWN_CODES = {
    **dict.fromkeys(("add-node", "remove-node", "replace-node", "promote"), _OF_MEMBERS),
    **dict.fromkeys(("upgrade", "downgrade"), _OF_VERSIONS),
    **dict.fromkeys(("restore", "recover", "start", "readdress"), _OF_REBUILDS),
    "rotate-certs": ("ca-replacement-unfinished", "password-change-unfinished"),
    "certs.revoke": ("revocation-unfinished",),
    "deploy": ("revocation-unfinished", "password-change-unfinished"),
    "adopt": ("adoption-unfinished",),
}
"""By task, the codes of the states that are observed while it is half-way."""
OF_ANY_TASK = ("patroni-paused",)
_ON_THE_WAY = (
    *("not-a-member", "never-started", "not-in-inventory", "replaceable", "node-leaving"),
    *("even-voters", "schedule-incomplete", "keys-still-work"),
)
_ALSO_PASSING = {
    **dict.fromkeys(("add-node", "remove-node", "replace-node", "promote"), _ON_THE_WAY),
    "deploy": (*_OF_MEMBERS, *_OF_VERSIONS, *_ON_THE_WAY),
}
"""By task, the further codes that pass while it runs. After a kill, they do not say that this task has to be repeated."""
PATIENCE = timedelta(hours=3)
"""A run that has held the lock for longer may be a forgotten question, which must not silence cron."""


def describe_running(session: Session) -> list[Finding]:
    holder = session.records.running
    if holder is None:
        return []
    problem = f"{holder.task[:40]}, begun by {holder.who[:100]}, is still running"
    passing = anywhere(*OWN_CODES.get(holder.task, ()), *_ALSO_PASSING.get(holder.task, ()), *OF_ANY_TASK)
    fix = by_hand("wait until it has ended")
    return [Finding("change-running", problem, fix, layer=Layer.RUNNING, explains=passing)]


def changing_task(records: Records, now: datetime) -> str:
    """Name the task that holds the lock, unless it has done so for too long; empty if none does."""
    holder = records.running
    with suppress(ValueError, TypeError):  # no time, or one without a zone
        if holder and abs(now - datetime.fromisoformat(holder.since)) < PATIENCE:
            return holder.task
    return ""
