"""Find members that are down with data that the serving members have lost, and keep tasks from giving that data up.

etcd keeps its IDs if a majority starts again without data, or with older data. The member that still has the newest data
then looks like the broken one. Replacing it would leave the older state, and so might starting it: the leader overwrites
its log.

Every change loads this module, but few need `copy_survey`, which loads salvage and all backup stores.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime

from ...engine.change import Part
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Refused, unchanged
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import advise_rebuild, is_down
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, Data, HostState
from ...plan.step import Plan
from ...plan.steps.data import MoveAside
from ...plan.steps.membership import RemoveMember
from ...plan.unsafe_starts import starting
from ...values.codes import Coded
from ..patroni import old_keys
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
        if ahead := members_ahead(self.session, state, replaced | removed | started):
            ranking = rank_against_serving(self.session, state, ahead)
            raise unchanged(Refused(describe_ahead(ahead), advise(ranking)))
        return Plan("")


def members_ahead(session: Session, state: ClusterState, nodes: Collection[str]) -> list[str]:
    """Name those `nodes` that are down, and have acknowledged writes which the serving members lack."""
    down = {
        name: host
        for name, host in state.hosts.items()
        if name in nodes and not (host.endpoint or host.denied)
    }
    if not (down and state.has_quorum):
        return []
    logs = read_logs(session, replace(state, hosts=down), tell=False)
    logs = {name: log for name, log in logs.items() if _is_ahead(state, log)}
    without_log = [name for name, host in down.items() if _has_forgotten_database(session, state, host)]
    if not (logs or without_log):
        return []
    state = session.observe()  # a member that only we cannot reach may have gone on since `state`
    ahead = [name for name, log in logs.items() if _is_ahead(state, log)]
    if accepted := _last_acceptance(session):
        return [name for name in ahead if logs[name].written > accepted]
    return [*ahead, *without_log]


def refuse_outvoting(session: Session, state: ClusterState) -> None:
    """Refuse to start a cluster in which a majority with older data could elect a leader, and overwrite a newer log."""
    if not is_down(state):
        return
    from .copy_survey import outvoted_members, rank_if_in_doubt  # noqa: PLC0415 (see the module's docstring)

    outvoted = outvoted_members(session.cluster, state, read_logs(session, state, tell=False))
    if outvoted and (advice := rank_if_in_doubt(session, state)[0].rebuild_advice):
        message = f"the data of {' and '.join(outvoted)} has writes that a majority lacks, and a start could overwrite them"
        raise unchanged(Refused(Coded(CODE, message), advice))


def _has_forgotten_database(session: Session, state: ClusterState, host: HostState) -> bool:
    """Whether a member without a log has keys, although the cluster says that it has never started."""
    member = member_of(session.cluster, state, session.cluster.node(host.node))
    if not (host.data is Data.NO_LOG and host.installed and member) or member.started:
        return False
    return old_keys.on_host(session, host.node, host.installed.data).count > 0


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


def rank_against_serving(session: Session, state: ClusterState, ahead: Collection[str]) -> CopyRanking:
    """Rank the copies of a cluster that serves, but has lost its history. Only the members `ahead` still have it."""
    from .copy_survey import CopySurvey  # noqa: PLC0415 (see the module's docstring)

    logs = read_logs(session, replace(state, hosts={name: state.hosts[name] for name in ahead}), tell=False)
    with work_folder() as folder:
        return CopySurvey(session, state, logs, folder, anew=state.hosts.keys() - set(ahead)).ranking


def describe_ahead(ahead: Collection[str]) -> Coded:
    return Coded(
        CODE,
        f"the data of {' and '.join(ahead)} has writes that the serving members lack: they have started without their "
        "data, or with older data",
    )


def advise(ranking: CopyRanking) -> str:
    repair = advise_rebuild(ranking) or "keep its files, and try `recover --salvage --partial --node NODE`"
    return f"To get those writes back, {repair}. If the serving data is right, run `backup --accept`"
