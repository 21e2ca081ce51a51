"""The cluster's state as one table, once it has settled. Only observes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import ClusterSpec
from ...engine.rollout import pending_change
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.rollout.traces import has_traces, trace_paths
from ...engine.session import histories
from ...engine.session.session import Session
from ...local.background import start_in_background
from ...observed.certificates.unloadable_files import with_unusable
from ...observed.clients.old_port import last_on_old_port
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import DataDoubt, advise_rebuild
from ...observed.diagnosis.data_loss import quorum_has_data
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings, select
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.state import ClusterState, Data
from ...pki.generation import Generation
from ...values.codes import Coded
from ..backups.baselines import Fall, local_baselines, remember_fall, revision_fall
from ..backups.known import known_backups
from ..backups.newer_records import newer_records
from ..compare.revisions import RevisionGap, observed_gap
from ..unfinished.in_etcd import has_our_pause
from ..unfinished.running import describe_running, is_being_done
from . import fault_tolerance
from .auth_faults import AuthFindings, ask_about_auth, not_checked
from .client_urls import try_client_urls
from .connection_faults import connection_faults
from .connection_report import ConnectionFaults, PriorFindings
from .during_restore import advise_during_restore
from .failed_writes import WriteFault
from .log_events import SLOW, Log
from .open_access import unfinished_revocation, working_keys
from .own_installation import not_ours, with_own_advice
from .protection import Protection, judge_protection, timers_backups
from .rejected_clients import rejected_clients
from .renewal import advise_renewal, days_left, used_leaves
from .report import Status
from .report import status as report
from .signal_rules import ToldToStop
from .stop_signals import MINUTE, find_told_to_stop, read_recent_logs
from .write_trial import write_faults

if TYPE_CHECKING:
    from ..unfinished.recorded import Left
    from .evidence.report import StatusEvidence

MENDED_BY_MEMBER_CHANGE = ("even-voters", "schedule-incomplete")
"""The codes of temporary faults during a member change, which that change mends at its end."""
LEFTOVERS = ("restore-leftovers", "version-change-unfinished")
"""The codes of unfinished changes that no other advice shows."""
SLOW_EVENTS = 10
"""The number of slow events in a minute that is worth a note. A few are normal, for example after a start."""


@dataclass(frozen=True)
class _StatusFacts:
    """All that `status` has read and tested."""

    generation: Generation | None
    doubt: DataDoubt  # members whose data may be newer than the others', or must be replaced
    network: ConnectionFaults
    cert_days: Mapping[str, int | None]
    unfinished: Sequence[Coded]
    recorded: Sequence[Left]  # other work that the hosts record as begun, and not as ended
    logs: Mapping[str, Log]
    write_faults: Sequence[WriteFault]
    fall: Fall | None  # set if the revision has fallen below one that was recorded here
    gap: RevisionGap | None  # set if the members stay at different revisions
    auth: AuthFindings
    evidence: StatusEvidence | None
    due_certificates: Sequence[StatusFinding]
    protection: Protection

    @property
    def state(self) -> ClusterState:
        return self.doubt.state


def status(session: Session) -> Status:
    """Describe every member, including unreachable nodes and members that the inventory lacks."""
    session.require_a_host()
    facts = _gather_facts(session)
    state = facts.state
    network = facts.network
    changing = (
        *pending_change.advice(session.cluster, state),
        *(name for left in facts.recorded for name in left.nodes),
    )
    last_endpoints = last_on_old_port(session.cluster, state, session.records.last)
    result = report(
        session.cluster,
        state,
        cert_days=facts.cert_days,
        served=_formed_record(facts.generation, state),
        pending=(*changing, *facts.doubt.nodes, *network.explained),
        explained=network.wrong_certificates,
    )
    result = _with_connection_faults(result, state, network)
    _mention_slow_work(session, state, facts.logs)
    told_to_stop = find_told_to_stop(session, state, facts.logs)
    no_writes = [fault.node for fault in facts.write_faults]
    on_members = _about_members(session, facts, result.findings)
    which_history = (finding for finding in on_members if finding.advice.code == histories.CODE)
    findings = select(  # drops advice that is dangerous, or only about a consequence
        [
            *which_history,  # the advice on data takes the members that answer for the cluster
            *_about_data(session.cluster, facts),
            *_about_writes(facts.write_faults, told_to_stop),
            *seen_findings(Layer.UNFINISHED, _urgent_changes(state, facts.unfinished)),
            *on_members,
            *_about_recorded_work(facts.recorded, last_endpoints),
            *facts.due_certificates,
        ]
    )
    findings = _without_running_work(session, findings)
    in_doubt = (*(facts.gap.minority if facts.gap else ()), *facts.doubt.nodes)
    return replace(
        result,
        findings=facts.evidence.added_to(findings) if facts.evidence else findings,
        unhealthy=tuple(dict.fromkeys((*in_doubt, *no_writes, *told_to_stop, *result.unhealthy))),
        writes_fail=state.has_quorum and state.serving.keys() <= set(no_writes),
        last_change=session.records.last,
        copies=facts.doubt.copies,
        revision_fell=bool(facts.fall),
        protection=facts.protection,
    )


def _gather_facts(session: Session) -> _StatusFacts:
    """Read the hosts and run the tests. Work that needs no earlier result runs in the background."""
    cluster = session.cluster
    paths = dict.fromkeys(session.fleet.hosts, trace_paths(cluster))
    generation = session.certs.readable()
    # `dials`: the nodes whose links are tested. `ignores_store`: the store is outdated, or the cluster is attached.
    dials = tuple(session.fleet.hosts) if generation or session.access.ignores_store else ()
    reading_certificates = start_in_background(session.observer.certificates)
    reading_pause = start_in_background(has_our_pause, session)
    asking_auth = start_in_background(ask_about_auth, session)
    reading_baselines = start_in_background(local_baselines, cluster)
    listing_backups = start_in_background(known_backups, cluster, datetime.now(UTC))
    trying_urls = start_in_background(try_client_urls, session)
    state = session.observer.examine(observe_stable(session, paths, dials, within=SHORT_SETTLE))
    reading_evidence = start_in_background(_read_evidence, session, state)
    trying_writes = start_in_background(write_faults, session, state)
    comparing = start_in_background(observed_gap, session.fleet, state)
    reading_logs = start_in_background(read_recent_logs, session, state)
    asking_timers = start_in_background(timers_backups, session, state)
    certificates = reading_certificates.result()
    state = with_unusable(state, generation, certificates)
    cert_days = {
        name: days_left(on_node, session.observer.running(name).tls) for name, on_node in certificates.items()
    }
    fall = revision_fall(reading_baselines.result(), state)
    if fall:
        remember_fall(session, "status", reading_baselines.result(), fall)
    judging_data = start_in_background(_judge_data, session, state, revision_fell=bool(fall))
    unfinished = _list_unfinished(session, state, paused=state.has_quorum and reading_pause.result())
    prior = PriorFindings(
        trying_urls.result(),
        explained_nodes=pending_change.advice(cluster, state),
        expired=[name for name, days in cert_days.items() if (days or 0) < 0],
        revision_fell=bool(fall),
        restoring=_is_restoring(unfinished),
    )
    network = connection_faults(session, state, certificates, prior)
    auth = asking_auth.result() if state.has_quorum else AuthFindings()
    now = datetime.now(UTC)
    leaves = {
        name: used_leaves(on_node, session.observer.running(name).tls)
        for name, on_node in certificates.items()
    }
    protection = judge_protection(
        cluster, generation, [*listing_backups.result(), *asking_timers.result()], now
    )
    return _StatusFacts(
        generation,
        network=network,
        doubt=judging_data.result(),
        cert_days=cert_days,
        unfinished=unfinished,
        recorded=_list_recorded(session, state, (*unfinished, *auth.faults)),
        logs=reading_logs.result(),
        write_faults=trying_writes.result(),
        fall=fall,
        gap=comparing.result(),
        auth=auth,
        evidence=reading_evidence.result(),
        due_certificates=list(advise_renewal(cluster, generation, leaves, now)),
        protection=protection
        if state.has_quorum
        else replace(protection, warnings=()),  # the repair comes first
    )


def _read_evidence(session: Session, state: ClusterState) -> StatusEvidence | None:
    not_serving = (name for name, host in state.hosts.items() if host.installed and not host.health.ok)
    suspects = {*not_serving, *_ends_of_broken_links(state)}
    if not suspects:
        return None
    from .evidence.report import read_evidence  # noqa: PLC0415 (a healthy cluster needs none of this)

    return read_evidence(session, state, suspects)


def _ends_of_broken_links(state: ClusterState) -> list[str]:
    return [name for link in fault_tolerance.broken_links(state) for name in (link.first, link.second)]


def _is_restoring(unfinished: Iterable[Coded]) -> bool:
    return any(change.code == "restore-unfinished" for change in unfinished)


def _about_members(
    session: Session, facts: _StatusFacts, on_members: Sequence[StatusFinding]
) -> list[StatusFinding]:
    """Collect the causes, the advice on single members, and the warnings."""
    state = facts.state
    cluster = session.cluster
    restoring = _is_restoring(facts.unfinished)
    member_changes = list(pending_change.unfinished_advice(cluster, state, session.records.removed_nodes))
    findings = _with_open_changes(cluster, facts, _with_quorum_explained(cluster, facts, on_members))
    if has_store(cluster):
        learners = (change for change in facts.unfinished if change.code == "learner")
        findings = seen_findings(Layer.MEMBER, not_ours(session, state)) or findings  # it replaces the others
        findings += seen_findings(Layer.MEMBER, learners)
    changing = pending_change.advice(cluster, state)
    causes = facts.evidence.causes if facts.evidence and not restoring else ()
    causes = tuple(cause for cause in causes if changing.keys().isdisjoint(cause.nodes))
    findings = [*causes, *facts.network.findings, *seen_findings(Layer.CONNECTION, member_changes), *findings]
    if has_store(cluster):
        findings = with_own_advice(session, state, findings)
    if member_changes or any(left.advice.code == pending_change.CODE for left in facts.recorded):
        findings = [finding for finding in findings if finding.advice.code not in MENDED_BY_MEMBER_CHANGE]
    if facts.generation and state.has_quorum and not restoring:
        findings += seen_findings(Layer.WARNING, unfinished_revocation(facts.generation, state))
        findings += seen_findings(Layer.WARNING, working_keys(session, facts.generation))
    if facts.auth.lacks_certificates:
        findings += seen_findings(Layer.WARNING, not_checked(cluster, restoring=restoring))
    if facts.network.blamed_topics or any(
        finding.layer is Layer.CONNECTION for finding in facts.network.findings
    ):
        return findings  # a member's own certificate may be the rejected one
    return [*findings, *seen_findings(Layer.WARNING, rejected_clients(session, state, facts.logs))]


def _with_quorum_explained(
    cluster: ClusterSpec, facts: _StatusFacts, findings: Sequence[StatusFinding]
) -> list[StatusFinding]:
    """Put a lost quorum after its causes. If they explain it, its advice is dropped, but its code stays for scripts."""
    state = facts.state
    stopped = [host for host in state.hosts.values() if not host.unit.running]
    stopped_cannot_start = stopped and not state.unreachable and all(map(fails_to_start, stopped))
    is_explained = facts.network.explained or (stopped_cannot_start and quorum_has_data(cluster, state))

    def after_causes(finding: StatusFinding) -> StatusFinding:
        without_fix = Coded("no-quorum", "there is no quorum until that is corrected")
        return replace(finding, layer=Layer.WARNING, advice=without_fix if is_explained else finding.advice)

    is_consequence = is_explained or (stopped_cannot_start and not state.formed)
    return [
        after_causes(finding) if is_consequence and finding.advice.code == "no-quorum" else finding
        for finding in findings
    ]


def _with_open_changes(
    cluster: ClusterSpec, facts: _StatusFacts, findings: list[StatusFinding]
) -> list[StatusFinding]:
    state = facts.state
    leftovers = (change for change in facts.unfinished if change.code in LEFTOVERS)
    findings = [*findings, *seen_findings(Layer.MEMBER, (*facts.auth.faults, *leftovers))]
    if _is_restoring(facts.unfinished):
        findings = advise_during_restore(cluster, state, findings)
    if not state.may_have_quorum:
        # In any other case, the members' own answers have already produced a finding on mixed versions.
        mixed_versions = (change for change in facts.unfinished if change.code == "mixed-versions")
        findings += seen_findings(Layer.MEMBER, mixed_versions)
    return findings


def _about_data(cluster: ClusterSpec, facts: _StatusFacts) -> Iterator[StatusFinding]:
    doubt = facts.doubt
    yield from seen_findings(Layer.DATA, doubt.choice_advice, *doubt.ahead)
    if facts.fall:
        rebuild = advise_rebuild(doubt.copies or CopyRanking())
        yield from seen_findings(Layer.DATA, [facts.fall.advice(cluster.name, rebuild)])
    if facts.gap:
        skipping = {fault.node for fault in facts.write_faults if fault.skips_entries}  # log entries
        is_explained = skipping and skipping.issuperset(facts.gap.minority)
        yield from seen_findings(Layer.MEMBER if is_explained else Layer.DATA, [facts.gap.advice])
    for name, advice in doubt.replacements.items():
        yield from seen_findings(Layer.DATA, [advice], name)


def _about_writes(
    faults: Iterable[WriteFault], told_to_stop: Mapping[str, ToldToStop]
) -> Iterator[StatusFinding]:
    for fault in faults:
        yield from seen_findings(Layer.WRITES, [fault.advice], fault.node)
    for name, stops in told_to_stop.items():
        advice = Coded("told-to-stop", f"{name} {stops.symptom}").with_fix(stops.fix, ": ")
        yield from seen_findings(Layer.WRITES, [advice], name)


def _judge_data(session: Session, state: ClusterState, *, revision_fell: bool) -> DataDoubt:
    all_serve = state.serving.keys() == state.hosts.keys()
    if all_serve and not (revision_fell or newer_records(session.cluster, state)):
        return DataDoubt(state)
    from .doubtful_data import judge_data  # noqa: PLC0415 (a healthy cluster needs none of this)

    return judge_data(session, state, revision_fell=revision_fell)


def _with_connection_faults(result: Status, state: ClusterState, network: ConnectionFaults) -> Status:
    """Count broken links in the fault tolerance, and mark the nodes that fail."""
    unusable = tuple(dict.fromkeys((*network.unusable, *result.unhealthy)))
    result = replace(result, unhealthy=unusable, links=network.links)
    if result.tolerates is None:  # it is unknown how many members may fail
        return result
    unhealthy = tuple(
        dict.fromkeys((*result.unhealthy, *_ends_of_broken_links(state), *network.wrong_certificates))
    )
    return replace(result, tolerates=fault_tolerance.tolerates(state), unhealthy=unhealthy)


def _list_unfinished(session: Session, state: ClusterState, *, paused: bool) -> list[Coded]:
    if not (paused or session.found_unfinished or has_traces(session.cluster, state)):
        return []
    from ..unfinished.changes import unfinished_changes  # noqa: PLC0415 (slow to load)

    return unfinished_changes(session, state)


def _list_recorded(session: Session, state: ClusterState, unfinished: Iterable[Coded]) -> list[Left]:
    if not session.records.unfinished:
        return []
    from ..unfinished.recorded import work_left  # noqa: PLC0415 (slow to load)

    return work_left(session, state, {change.code for change in unfinished})


def _about_recorded_work(
    recorded: Iterable[Left], last_endpoints: Mapping[str, str]
) -> Iterator[StatusFinding]:
    yield from seen_findings(Layer.WARNING, (left.advice for left in recorded))
    for name, reason in last_endpoints.items():
        advice = Coded("last-endpoint", reason).with_fix("keep it running, and finish with `deploy`", ": ")
        yield from seen_findings(Layer.WARNING, [advice], name)


def _without_running_work(session: Session, findings: Sequence[StatusFinding]) -> tuple[StatusFinding, ...]:
    """Say that a task is running, in place of the advice to finish it."""
    others = (finding for finding in findings if not is_being_done(session, finding.advice))
    return select([*seen_findings(Layer.UNFINISHED, describe_running(session)), *others])


def _urgent_changes(state: ClusterState, unfinished: Iterable[Coded]) -> list[Coded]:
    """Select the unfinished changes that are reported before all other advice.

    An unfinished adoption is among them only if no member has lost its data.
    """
    urgent = {"restore-unfinished", "patroni-paused"}
    if not any(host.marker and host.data is not Data.MEMBER for host in state.hosts.values()):
        urgent.add("adoption-unfinished")
    return [change for change in unfinished if change.code in urgent]


def _mention_slow_work(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> None:
    def is_slow(name: str) -> bool:
        since = state.hosts[name].clock - MINUTE
        return sum(event.at >= since for event in logs[name].of(*SLOW)) >= SLOW_EVENTS

    if names := ", ".join(filter(is_slow, logs)):
        session.ui.tell(f"note: {names} logged slow work in the last minute: `diagnose` looks for the cause")


def _formed_record(generation: Generation | None, state: ClusterState) -> str:
    """Return this computer's record that the cluster had formed, if no host knows of the cluster any more."""
    if generation and generation.formed and not (state.formed or state.unreachable):
        return str(generation.formed)
    return ""
