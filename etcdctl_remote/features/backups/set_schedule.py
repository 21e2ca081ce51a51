"""The task `backup.schedule`: install, change or remove the hosts' timer, and keep the inventory's key in step.

An inventory without `backup.schedule` leaves the timer as it is, so it is in step already, and is not edited. The edit comes
last. After a kill before it, the next run has nothing to do on the hosts, and edits the file.
"""

from ...desired.host.schedule import Schedule
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, ScheduleSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.state import ClusterState
from ...plan.step import Note, Plan
from ...values.codes import Coded
from . import schedule


def set_schedule(session: Session, consent: Consent, request: schedule.Wanted) -> Plan:
    """Apply the flags over the inventory's key; False removes the timer. A schedule is done once it has taken a backup."""
    cluster = session.cluster
    wanted = request and _over_inventory(cluster, request)
    edits_inventory = cluster.backup.schedule not in (None, wanted)
    if edits_inventory:
        editing.refuse_uneditable(editing.set_schedule, cluster.source, wanted)
    observed = schedule.observe(session)
    _refuse_unlisted_members(session, observed.state)
    plan = schedule.plan(cluster, observed, wanted)
    if edits_inventory:
        plan = plan.with_notes(
            [Note.fact(f"{cluster.source.name} gets `schedule: {editing.schedule_text(wanted)}`")]
        )
    if plan:
        confirm_and_execute(session, consent, plan, observed.state)
    if consent.dry_run:
        return plan
    if edits_inventory:
        editing.set_schedule(cluster.source, wanted)
    if plan and wanted:
        schedule.refuse_unfinished(schedule.plan(cluster, schedule.observe(session), wanted))
    return plan


def _refuse_unlisted_members(session: Session, state: ClusterState) -> None:
    """A deployed member that the inventory lacks would keep its timer as it is, and lose its turns on the others."""
    if unlisted := session.unlisted_members(state):
        message = f"the inventory lacks {', '.join(unlisted)}, which the cluster has as a member"
        raise Refused.unchanged(Coded("inventory-outdated", message), "put it in, or get the newer inventory")


def _over_inventory(cluster: ClusterSpec, request: ScheduleSpec) -> ScheduleSpec:
    written = cluster.backup.schedule
    if written is False:
        written = ScheduleSpec(every=Schedule.every)
    return schedule.overridden(written, request) if written else request
