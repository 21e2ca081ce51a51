"""What an alarm about data that differs comes to: who really differs, by etcd's own hash, and how he gets the same.

The alarm stays until all are alike: to disarm it would hand out wrong data. It may be false, or of a member that is gone.
Where it names nobody (always before 3.6) who differs gets one of his own: then the gate lets him be replaced.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from ...errors import Refused
from ...observed.rows import raised
from ...observed.state import CORRUPT, NOBODY, ClusterState
from ...plan.step import Plan, Stage
from ...plan.steps.upkeep import RaiseCorruptAlarm
from ..consent import Consent
from ..rollout import data_checks, membership
from ..rollout.canary import connect
from ..rollout.data_checks import Hash
from ..session import Session


def refuse_different(session: Session, consent: Consent, now: ClusterState) -> str:
    """Compare what the members hold; Refused where they differ. Say whose data could not be seen."""
    silent = {
        membership.gate_name(now, member): member.id
        for member in now.members
        if not any(host.serving and host.member_id == member.id for host in now.hosts.values())
    }
    for name, id in silent.items():
        if CORRUPT in raised(now).get(id, ()):
            raise Refused(
                f"{name} raised the alarm {CORRUPT}, and does not answer: nobody can tell whether it was right",
                _again(f"`{_replace(session, name)}`: it takes what the others hold"),
            )
    found = data_checks.held(session, now)
    if differ := data_checks.minority(found):
        _refuse(session, consent, now, differ, found)
    session.ui.tell(f"{', '.join(sorted(found))} hold the same: one HashKV, at one revision")
    if not silent:
        return ""
    return (
        f"{', '.join(silent)} does not answer and was not compared: it may hold the wrong data. Replace it right after "
        f"this, before it runs again: `{_replace(session, next(iter(silent)))}`"
    )


def _refuse(
    session: Session,
    consent: Consent,
    now: ClusterState,
    differ: Sequence[str],
    found: Mapping[str, Hash],
) -> None:
    """Name who differs, to etcd as well, and refuse."""
    differ = sorted(differ, key=lambda name: name != now.leader)  # whoever joins copies what the leader holds
    known, first = 2 * len(differ) < len(found), ""
    if known and (todo := plan_named_alarm(session, now, differ[0])):
        if consent.given(todo):
            session.execute(todo)
        else:
            first = "without --dry-run this says to etcd whose data it is; then "
    raise Refused(
        "the members hold different data; no alarm was disarmed",
        first
        + _again(data_checks.advise_resync(differ[:1] if known else differ, found, session.cluster.name)),
        {name: f"HashKV {one.value:08x} at revision {one.revision}" for name, one in found.items()},
    )


def plan_named_alarm(session: Session, now: ClusterState, name: str) -> Plan:
    """Plan an alarm that names a member, where there is only one that names nobody; asked of another member."""
    id, stands = now.hosts[name].member_id or NOBODY, raised(now)
    via, _ = membership.voter_to_ask(now, but=[name])
    step = RaiseCorruptAlarm(via, name, id, partial(connect, session, via))
    needed = NOBODY in stands and CORRUPT not in stands.get(id, ())
    stages = (Stage("Say whose data is wrong", (step,)),) if needed else ()
    return Plan(f"resolve {CORRUPT} of {session.cluster.name}", stages)


def _again(way: str) -> str:
    return f"{way}; then `alarms.resolve` again"


def _replace(session: Session, name: str) -> str:
    return f"replace-node --name {name} --confirm {session.cluster.name}"
