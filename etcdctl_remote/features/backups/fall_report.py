"""Report a fallen revision: to the operator as a finding, and to later tasks in the journal."""

from collections.abc import Sequence

from ...engine.session.session import Session
from ...plan.journal_entries import Baseline
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, run, steps, when
from .baselines import Fall, revision_fall


def fall_finding(fall: Fall, cluster: str, rebuild: Fix = NO_FIX) -> Finding:
    """Describe the fall. `rebuild` is the advice from a ranking of all copies, if one was made."""
    change = f"has fallen from {fall.from_revision} to {fall.present}"
    if fall.present >= fall.from_revision:
        change = f"has fallen from {fall.from_revision}, and has since risen to {fall.present}"
    if fall.backup and not rebuild:
        rebuild = run("restore", from_=fall.backup).remark(
            "unless `backup.list` shows a newer backup that counts"
        )
    without_backup = "keep any old data directory, because no backup from before is known here"
    accept = when("if the present data is right, as after a restore by hand", run("backup", accept=True))
    fix = steps(when("to get the data back", rebuild) if rebuild else without_backup, accept)
    problem = f"the revision of {cluster} {change}: etcd has started without its data, or with older data"
    return Finding("revision-fell", problem, fix)


def remember_fall(session: Session, task: str, baselines: Sequence[Baseline], fall: Fall) -> None:
    """Record a new fall for a task that only reads, and so has no journal open.

    The members are asked again first. Their first answers may be older than a baseline, or from before they caught up.
    """
    confirmed = revision_fall(baselines, session.observe()) if fall.sighting else None
    if confirmed and confirmed.sighting:
        session.record_sighting(
            task, confirmed.sighting, fall_finding(confirmed, session.cluster.name).sentence
        )
