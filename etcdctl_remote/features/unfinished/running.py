"""A run that holds the lock is still going on, so what it has not done yet is not unfinished."""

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


def describe_running(session: Session) -> list[Finding]:
    holder = session.records.running
    if holder is None:
        return []
    problem = f"{holder.task[:40]}, begun by {holder.who[:100]}, is still running"
    passing = anywhere(*OWN_CODES.get(holder.task, ()), *OF_ANY_TASK)
    fix = by_hand("wait until it has ended")
    return [Finding("change-running", problem, fix, layer=Layer.RUNNING, explains=passing)]
