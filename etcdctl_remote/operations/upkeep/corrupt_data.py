"""Handle a CORRUPT alarm: find the member that really differs, by etcd's own hash, and advise how to replace it.

The alarm stays until all members agree, because disarming it would serve wrong data. It may be false, or belong to a
removed member. If it names no member (always before 3.6), we raise one for the member that differs, so that the gate
allows its replacement.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from ...errors import Refused
from ...observed.member_state import CORRUPT, NO_ID
from ...observed.rows import raised
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...plan.steps.upkeep import RaiseCorruptAlarm
from ..carry_out import carry_out
from ..consent import Consent
from ..rollout import data_checks, membership
from ..rollout.canary import connect
from ..rollout.data_checks import Hash
from ..session import Session


def refuse_different(session: Session, consent: Consent, now: ClusterState) -> str:
    """Compare the members' data; raises Refused if it differs. Return a warning about members not compared."""
    silent = {
        membership.gate_name(now, member): member.id
        for member in now.members
        if not any(host.member_id == member.id for host in now.serving.values())
    }
    for name, id in silent.items():
        if CORRUPT in raised(now).get(id, ()):
            raise Refused(
                f"{name} raised the alarm {CORRUPT} and does not respond, so its data cannot be checked",
                _again(f"run `{_replace(session, name)}` to copy the data from the other members"),
            )
    found = data_checks.held(session, now)
    if differ := data_checks.minority(found):
        _refuse(session, consent, now, differ, found)
    session.ui.tell(f"{', '.join(sorted(found))} hold the same data: same HashKV at the same revision")
    if not silent:
        return ""
    return (
        f"{', '.join(silent)} did not respond and could not be compared, so the wrong data may be there. Replace it "
        f"right after this task, before it runs again: `{_replace(session, next(iter(silent)))}`"
    )


def _refuse(
    session: Session, consent: Consent, now: ClusterState, differ: Sequence[str], found: Mapping[str, Hash]
) -> None:
    """Raise an alarm for the member that differs, if needed, and refuse."""
    differ = sorted(differ, key=lambda name: name != now.leader)  # a new member copies the leader's data
    known, first = 2 * len(differ) < len(found), ""
    todo = plan_named_alarm(session, now, differ[0]) if known else None
    if todo and not carry_out(session, consent, todo, now):
        first = "without --dry-run, this task first reports the member with the wrong data to etcd; then "
    raise Refused(
        "the members hold different data; no alarm was disarmed",
        first
        + _again(data_checks.advise_resync(differ[:1] if known else differ, found, session.cluster.name)),
        {name: f"HashKV {one.value:08x} at revision {one.revision}" for name, one in found.items()},
    )


def plan_named_alarm(session: Session, now: ClusterState, name: str) -> Plan:
    """Plan an alarm for a member if the only alarm names none. Another member gets the request."""
    id, stands = now.hosts[name].member_id or NO_ID, raised(now)
    via, _ = membership.voter_to_ask(now, but=[name])
    step = RaiseCorruptAlarm(via, name, id, partial(connect, session, via))
    needed = NO_ID in stands and CORRUPT not in stands.get(id, ())
    stages = (Stage("Report the member with the wrong data to etcd", (step,)),) if needed else ()
    return Plan(f"resolve {CORRUPT} of {session.cluster.name}", stages)


def _again(fix: str) -> str:
    return f"{fix}; then run `alarms.resolve` again"


def _replace(session: Session, name: str) -> str:
    return f"replace-node --name {name} --confirm {session.cluster.name}"
