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
from ...engine.session.histories import find_doubt
from ...engine.session.session import Session
from ...local.background import start_in_background
from ...observed.certificates.unloadable_files import with_unusable
from ...observed.clients.old_port import last_on_old_port
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import DataDoubt, advise_rebuild
from ...observed.state import ClusterState, Data
from ...pki.generation import Generation
from ...values.finding import ANY_MEMBER_FAULT, Finding, Layer, Trait, consequences, in_layer
from ...values.fix import by_hand, run
from ..backups.baselines import Fall, local_baselines, revision_fall
from ..backups.fall_report import fall_finding, remember_fall
from ..backups.known import known_backups
from ..backups.newer_records import newer_records
from ..compare.revisions import RevisionGap, observed_gap
from ..unfinished.in_etcd import has_our_pause
from ..unfinished.running import describe_running
from . import fault_tolerance
from .auth_faults import AuthFindings, ask_about_auth, not_checked
from .client_urls import try_client_urls
from .connection_faults import connection_faults
from .connection_report import ConnectionFaults, ConnectionScope
from .during_restore import advise_during_restore
from .log_events import SLOW, Log
from .open_access import unfinished_revocation, working_keys
from .own_installation import installation_findings
from .protection import Protection, judge_protection, timers_backups
from .rejected_clients import rejected_clients
from .renewal import advise_renewal, days_left, used_leaves
from .report import Status
from .report import status as report
from .selection import select
from .stop_signals import MINUTE, find_told_to_stop, read_recent_logs
from .write_trial import write_faults

if TYPE_CHECKING:
    from .evidence.report import StatusEvidence

SLOW_EVENTS = 10
"""The number of slow events in a minute that is worth a note. A few are normal, for example after a start."""


@dataclass(frozen=True)
class _StatusFacts:
    """All that `status` has read and tested."""

    generation: Generation | None
    doubt: DataDoubt  # members whose data may be newer than the others', or must be replaced
    network: ConnectionFaults
    cert_days: Mapping[str, int | None]
    unfinished: Sequence[Finding]
    recorded: Sequence[Finding]  # other work that the hosts record as begun, and not as ended
    logs: Mapping[str, Log]
    write_faults: Sequence[Finding]
    fall: Fall | None  # set if the revision has fallen below one that was recorded here
    gap: RevisionGap | None  # set if the members stay at different revisions
    auth: AuthFindings
    evidence: StatusEvidence | None
    due_certificates: Sequence[Finding]
    protection: Protection

    @property
    def state(self) -> ClusterState:
        return self.doubt.state


def status(session: Session) -> Status:
    """Describe every member, including unreachable nodes and members that the inventory lacks."""
    session.require_a_host()
    facts = _gather_facts(session)
    state = facts.state
    result = report(session.cluster, state, facts.cert_days, _formed_record(facts.generation, state))
    result = _with_connection_faults(result, state, facts.network)
    _mention_slow_work(session, state, facts.logs)
    unwritable = (*facts.write_faults, *find_told_to_stop(session, state, facts.logs))
    findings = select((*_about_cluster(session, facts, result.findings), *unwritable))
    in_doubt = (node for finding in (*facts.doubt.findings, *unwritable) for node in finding.nodes)
    return replace(
        result,
        findings=facts.evidence.added_to(findings) if facts.evidence else findings,
        unhealthy=tuple(
            dict.fromkeys((*(facts.gap.minority if facts.gap else ()), *in_doubt, *result.unhealthy))
        ),
        writes_fail=state.has_quorum and state.serving.keys() <= {fault.node for fault in facts.write_faults},
        last_change=session.records.last,
        copies=facts.doubt.copies,
        revision_fell=bool(facts.fall),
        protection=facts.protection,
    )


def _about_cluster(session: Session, facts: _StatusFacts, on_members: Sequence[Finding]) -> Iterator[Finding]:
    state = facts.state
    history = find_doubt(session.cluster, session.records, state)
    if history and history.expulsion:  # the advice on members would take those that answer for the cluster
        yield replace(history.finding, layer=Layer.DATA)
    else:
        yield from _about_members(session, facts, on_members)
    yield from _about_data(session.cluster, facts)
    yield from describe_running(session)
    yield from in_layer(Layer.UNFINISHED, _urgent_changes(state, facts.unfinished))
    yield from in_layer(
        Layer.WARNING, (*facts.recorded, *_last_endpoints(session, state), *facts.due_certificates)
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
    changing = pending_change.advice(cluster, state).keys()
    scope = ConnectionScope(trying_urls.result(), changing, bool(fall), _is_restoring(unfinished))
    network = connection_faults(session, state, certificates, scope)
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


def _is_restoring(unfinished: Iterable[Finding]) -> bool:
    return any(change.code == "restore-unfinished" for change in unfinished)


def _about_members(session: Session, facts: _StatusFacts, on_members: Sequence[Finding]) -> Iterator[Finding]:
    """Collect the causes, the advice on single members, and the warnings."""
    state = facts.state
    cluster = session.cluster
    restoring = _is_restoring(facts.unfinished)
    yield from facts.network.findings
    yield from pending_change.unfinished_advice(cluster, state, session.records.removed_nodes)
    usual = (*on_members, *facts.auth.faults, *_open_changes(cluster, facts))
    yield from advise_during_restore(cluster, state, usual) if restoring else usual
    if facts.evidence and not restoring:
        yield from facts.evidence.causes
    if has_store(cluster):
        yield from installation_findings(session, state)
    yield from in_layer(Layer.WARNING, _warnings(session, facts, restoring=restoring))


def _open_changes(cluster: ClusterSpec, facts: _StatusFacts) -> list[Finding]:
    """Select the unfinished changes that the members' own answers do not show."""
    codes = ["restore-leftovers", "version-change-unfinished"]
    if has_store(cluster):
        codes.append("learner")
    if not facts.state.may_have_quorum:
        codes.append("mixed-versions")
    return [change for change in facts.unfinished if change.code in codes]


def _warnings(session: Session, facts: _StatusFacts, *, restoring: bool) -> Iterator[Finding]:
    if facts.generation and facts.state.has_quorum and not restoring:
        yield from unfinished_revocation(facts.generation, facts.state)
        yield from working_keys(session, facts.generation)
    if facts.auth.lacks_certificates:
        yield from not_checked(session.cluster, restoring=restoring)
    if not facts.network.findings:  # otherwise a member's own certificate may be the rejected one
        yield from rejected_clients(session, facts.state, facts.logs)


def _about_data(cluster: ClusterSpec, facts: _StatusFacts) -> Iterator[Finding]:
    doubt = facts.doubt
    for finding in doubt.findings:  # the usual advice for these members would be wrong
        yield replace(finding, layer=Layer.DATA, explains=consequences(finding.nodes, ANY_MEMBER_FAULT))
    if facts.fall:
        rebuild = advise_rebuild(doubt.copies or CopyRanking())
        yield replace(fall_finding(facts.fall, cluster.name, rebuild), layer=Layer.DATA)
    if facts.gap:
        skipping = {fault.node for fault in facts.write_faults if fault.has(Trait.SKIPS_ENTRIES)}
        is_explained = skipping and skipping.issuperset(facts.gap.minority)
        yield replace(facts.gap.finding, layer=Layer.MEMBER if is_explained else Layer.DATA)


def _last_endpoints(session: Session, state: ClusterState) -> Iterator[Finding]:
    for name, reason in last_on_old_port(session.cluster, state, session.records.last).items():
        fix = by_hand("keep it running").also(run("deploy").remark("to finish"))
        yield Finding("last-endpoint", reason, fix, nodes=(name,))


def _judge_data(session: Session, state: ClusterState, *, revision_fell: bool) -> DataDoubt:
    all_serve = state.serving.keys() == state.hosts.keys()
    if all_serve and not (revision_fell or newer_records(session.cluster, state)):
        return DataDoubt(state)
    from .doubtful_data import judge_data  # noqa: PLC0415 (a healthy cluster needs none of this)

    return judge_data(session, state, revision_fell=revision_fell)


def _with_connection_faults(result: Status, state: ClusterState, network: ConnectionFaults) -> Status:
    """Count broken links in the fault tolerance, and mark the nodes that fail."""
    unusable = (
        node for finding in network.findings if finding.has(Trait.BLOCKS_CLIENTS) for node in finding.nodes
    )
    result = replace(result, unhealthy=(*unusable, *result.unhealthy), links=network.links)
    if result.tolerates is None:  # it is unknown how many members may fail
        return result
    unhealthy = (*result.unhealthy, *_ends_of_broken_links(state))
    return replace(result, tolerates=fault_tolerance.tolerates(state), unhealthy=unhealthy)


def _list_unfinished(session: Session, state: ClusterState, *, paused: bool) -> list[Finding]:
    if not (paused or session.found_unfinished or has_traces(session.cluster, state)):
        return []
    from ..unfinished.changes import unfinished_changes  # noqa: PLC0415 (slow to load)

    return unfinished_changes(session, state)


def _list_recorded(session: Session, state: ClusterState, unfinished: Iterable[Finding]) -> list[Finding]:
    if not session.records.unfinished:
        return []
    from ..unfinished.recorded import work_left  # noqa: PLC0415 (slow to load)

    return work_left(session, state, {change.code for change in unfinished})


def _urgent_changes(state: ClusterState, unfinished: Iterable[Finding]) -> list[Finding]:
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
