"""Find members that are down with data that the serving members have lost, and keep tasks from giving that data up.

etcd keeps its IDs if a majority starts again without data, or with older data. The member that still has the newest data
then looks like the broken one. Replacing it would leave the older state, and so might starting it: the leader overwrites
its log.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime

from ...engine.change import Part
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Refused, unchanged
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import advise_rebuild
from ...observed.state import ClusterState, Data
from ...plan.step import Plan
from ...plan.steps.data import MoveAside
from ...plan.steps.membership import RemoveMember
from ...plan.unsafe_starts import starting
from ...values.codes import Coded
from .copy_survey import CopySurvey
from .surviving_logs import Survivor, read_logs

CODE = "newer-data"


@dataclass(eq=False)
class NewerDataPart(Part):
    """Refuse a plan that removes such a member, moves its data aside, or starts it. It has no steps."""

    session: Session

    def forecast(self, plan: Plan) -> Plan:
        state = self.session.observer.last_seen
        replaced = {step.host for step in plan.steps if isinstance(step, MoveAside)}
        removed = {step.target for step in plan.steps if isinstance(step, RemoveMember)}
        # An ordinary start should not wait for a log to be read.
        started = starting(plan.steps) & _listed_as_never_started(state)
        if logs := logs_ahead(self.session, state, replaced | removed | started):
            ranking = rank_against_serving(self.session, state, logs)
            raise unchanged(Refused(describe_ahead(logs), advise(ranking)))
        return Plan("")


def logs_ahead(session: Session, state: ClusterState, nodes: Collection[str]) -> Mapping[str, Survivor]:
    """Return the logs of those `nodes` that are down, and have acknowledged writes which the serving members lack."""
    down = {
        name: host
        for name, host in state.hosts.items()
        if name in nodes and host.data is Data.MEMBER and not (host.endpoint or host.denied)
    }
    if not (down and state.has_quorum):
        return {}
    logs = read_logs(session, replace(state, hosts=down), tell=False)
    logs = {name: log for name, log in logs.items() if _is_ahead(state, log)}
    if not logs:
        return {}
    state = session.observe()  # a member that only we cannot reach may have gone on since `state`
    accepted = _last_acceptance(session)
    return {
        name: log
        for name, log in logs.items()
        if _is_ahead(state, log) and not (accepted and accepted > log.written)
    }


def _is_ahead(state: ClusterState, log: Survivor) -> bool:
    """Whether a log has committed entries beyond the cluster's, or has had a leader in a past that the cluster lacks."""
    answers = [host.endpoint for host in state.serving.values() if host.endpoint]
    if not any(answer.cluster_id == log.tail.cluster for answer in answers):
        return False
    is_forgotten = any(member.id == log.tail.member and not member.started for member in state.voters)
    return (is_forgotten and log.had_leader) or log.tail.state.commit > max(
        each.raft_index for each in answers
    )


def _listed_as_never_started(state: ClusterState) -> set[str]:
    unstarted = {member.id for member in state.voters if not member.started}
    return {name for name, host in state.hosts.items() if host.data_member_id in unstarted}


def _last_acceptance(session: Session) -> datetime | None:
    """Return when the operator last declared the serving data right, with `backup --accept`."""
    accepting_runs = set()
    last = None
    for entry in session.past_entries():
        if entry["event"] == "start" and entry.get("arguments", {}).get("accept"):
            accepting_runs.add(entry["run"])
        elif entry["event"] == "baseline" and entry["run"] in accepting_runs:
            last = datetime.fromisoformat(entry["at"])
    return last


def rank_against_serving(session: Session, state: ClusterState, ahead: Mapping[str, Survivor]) -> CopyRanking:
    """Rank the copies of a cluster that serves, but has lost its history. Only the members `ahead` still have it."""
    with work_folder() as folder:
        return CopySurvey(session, state, ahead, folder, anew=state.hosts.keys() - ahead.keys()).ranking


def describe_ahead(logs: Mapping[str, Survivor]) -> Coded:
    return Coded(
        CODE,
        f"the data of {' and '.join(logs)} has writes that the serving members lack: they have started without their "
        "data, or with older data",
    )


def advise(ranking: CopyRanking) -> str:
    repair = advise_rebuild(ranking) or "keep its files, and try `recover --salvage --partial --node NODE`"
    return f"To get those writes back, {repair}. If the serving data is right, run `backup --accept`"
