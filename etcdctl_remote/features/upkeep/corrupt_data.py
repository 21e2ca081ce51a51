"""Handle a CORRUPT alarm: find the member that really differs, by etcd's own hash, and advise how to replace it.

The alarm stays until all members agree, because disarming it would serve wrong data. The alarm may be false, or belong
to a removed member. If it names no member (always before 3.6), we raise another alarm for the member that differs, so that
the gate (the safety check) knows which member is bad, and allows its replacement.
"""

from functools import partial

from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.canary import connect
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.diagnosis.remedies import wording_of
from ...observed.member.member_state import CORRUPT, NO_ID
from ...observed.rows import alarms_by_member
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ..compare.compare import compare_hashes, compare_serving
from ..compare.comparison import Comparison, advise_replacement
from ..compare.refusals import refusal
from .steps.upkeep import RaiseCorruptAlarm


def refuse_different(session: Session, consent: Consent, state: ClusterState) -> str:
    """Compare the members' data; raises Refused if it differs. Return a warning about members not compared."""
    replace_command = wording_of(session.cluster, state).replace
    silent = {  # the id of each member that does not serve, by name
        membership.member_label(state, member): member.id
        for member in state.members
        if not any(host.member_id == member.id for host in state.serving.values())
    }
    for name, id in silent.items():
        if CORRUPT in alarms_by_member(state).get(id, ()):
            raise Refused(
                f"{name} raised the alarm {CORRUPT} and does not respond, so its data cannot be checked",
                _then_rerun(f"{replace_command(name)} to copy the data from the other members"),
            )
    comparison = compare_hashes(session, state) if consent.dry_run else compare_serving(session, state)
    if comparison.has_mismatch:
        _report_and_refuse(session, consent, state, comparison)
    if not comparison.serving.isdisjoint(comparison.skipped):  # a serving member was skipped
        raise Refused(
            "not all members could be compared; no alarm was disarmed", "see `compare`", comparison.skipped
        )
    session.ui.tell(comparison.summary)
    if not silent:
        return ""
    return (
        f"{', '.join(silent)} did not respond and could not be compared, so the wrong data may be there. Replace it "
        f"right after this task, before it runs again: {replace_command(next(iter(silent)))}"
    )


def _report_and_refuse(
    session: Session, consent: Consent, state: ClusterState, comparison: Comparison
) -> None:
    """Raise an alarm for the first member that differs, if needed, and refuse."""
    if not comparison.majority:
        raise refusal(comparison)
    plan = plan_named_alarm(session, state, comparison.minority[0])
    dry_run_note = ""
    if plan and not confirm_and_execute(session, consent, plan, state):  # false in a dry run
        dry_run_note = (
            "without --dry-run, this task first reports the member with the wrong data to etcd; then "
        )
    raise Refused(
        "the members hold different data; no alarm was disarmed",
        dry_run_note + _then_rerun(advise_replacement(comparison, comparison.minority[:1])),
        comparison.evidence,
    )


def plan_named_alarm(session: Session, state: ClusterState, name: str) -> Plan:
    """If etcd's alarm names no member, plan one that names this member. Another member gets the request."""
    id = state.hosts[name].member_id or NO_ID
    alarms = alarms_by_member(state)
    other_node, _ = membership.choose_voter(state, but=[name])
    step = RaiseCorruptAlarm(other_node, name, id, partial(connect, session, other_node))
    needed = NO_ID in alarms and CORRUPT not in alarms.get(id, ())  # `alarms` is by member id
    stages = (Stage("Report the member with the wrong data to etcd", (step,)),) if needed else ()
    return Plan(f"resolve {CORRUPT} of {session.cluster.name}", stages)


def _then_rerun(fix: str) -> str:
    return f"{fix}; then run `alarms.resolve` again"
