"""The cluster's state as one table, once it has settled. Only observes."""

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
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...values.finding import ANY_MEMBER_FAULT, Finding, Layer, Trait, consequences, in_layer
from ...values.fix import by_hand, run
from ..backups.baselines import Fall, local_baselines, revision_fall
from ..backups.fall_report import fall_finding, remember_fall
from ..backups.known import KnownBackup, known_backups
from ..backups.newer_records import newer_records
from ..compare.revisions import observed_gap
from ..team.inventory_check import unseen_changes
from ..unfinished.in_etcd import has_our_pause
from ..unfinished.running import changing_task, describe_running
from . import fault_tolerance
from .access import ask_about_auth, auth_faults, not_checked, open_access
from .client_urls import try_client_urls
from .connection_faults import connection_faults
from .during_restore import advise_during_restore, unless_restoring
from .inventory_gap import find_gap
from .log_events import SLOW, Log
from .log_warnings import frequent_warnings, kills
from .own_installation import installation_findings
from .protection import Protection, judge_protection
from .rejections import rejected_clients
from .renewal import advise_renewal, days_left
from .report import Links, Status
from .report import status as report
from .selection import select
from .stop_signals import MINUTE, find_told_to_stop, read_recent_logs
from .write_trial import write_faults

if TYPE_CHECKING:
    from .evidence.report import StatusEvidence

SLOW_EVENTS = 10
"""The number of slow events in a minute that is worth a note. A few are normal, for example after a start."""


class _Readings:
    """Observes the members, and reads all else in the background. Only the second half needs the observation."""

    def __init__(self, session: Session) -> None:
        cluster = session.cluster
        self.generation = session.certs.readable()
        self.certificates = start_in_background(session.observer.certificates)
        self.is_paused = start_in_background(has_our_pause, session)
        self.auth_is_on = start_in_background(ask_about_auth, session)
        self.baselines = start_in_background(local_baselines, cluster)
        self.backups = start_in_background(known_backups, cluster, datetime.now(UTC))
        self.working_urls = start_in_background(try_client_urls, session)
        self.state = _observe(session, self.generation)
        self.evidence = start_in_background(_read_evidence, session, self.state)
        self.write_faults = start_in_background(write_faults, session, self.state)
        self.gap = start_in_background(observed_gap, session.fleet, self.state)
        self.logs = start_in_background(read_recent_logs, session, self.state)
        self.schedule = start_in_background(_judge_schedule, session, self.state)


@dataclass(frozen=True)
class _Facts:
    """The readings, and the results of the tests that they have called for."""

    read: _Readings
    doubt: DataDoubt  # members whose data may be newer than the others', or must be replaced
    fall: Fall | None  # set if the revision has fallen below one that was recorded here
    unfinished: Sequence[Finding]
    connection_faults: Sequence[Finding]
    links: Links

    @property
    def state(self) -> ClusterState:
        return self.doubt.state


def status(session: Session) -> Status:
    """Describe every member, including unreachable nodes and members that the inventory lacks."""
    session.require_a_host()
    read = _Readings(session)
    facts = _gather_facts(session, read)
    state = facts.state
    certificates = read.certificates.result().items()
    cert_days = {
        name: days_left(on_node, session.observer.running(name).tls) for name, on_node in certificates
    }
    result = report(session.cluster, state, cert_days, _formed_record(read.generation, state))
    _mention_slow_work(session, state, read.logs.result())
    warnings = start_in_background(frequent_warnings, session, state, read.logs.result())
    stopped = find_told_to_stop(session, state, read.logs.result())
    outdated_keys = (revert.key for revert in unseen_changes(session))
    gap = find_gap(session.cluster, state, session.records, outdated_keys)
    findings = select(gap.applied_to((*_about_cluster(session, facts, result.findings), *stopped)))
    evidence = read.evidence.result()
    unwritable = {fault.node for fault in read.write_faults.result()}
    return replace(
        result,
        findings=evidence.added_to(findings) if evidence else findings,
        unhealthy=_unhealthy(facts, stopped, result.unhealthy),
        tolerates=None if result.tolerates is None else fault_tolerance.tolerates(state),
        links=facts.links,
        writes_fail=state.has_quorum and state.serving.keys() <= unwritable,
        last_change=session.records.last,
        copies=facts.doubt.copies,
        revision_fell=bool(facts.fall),
        protection=_protection(session.cluster, read),
        gap=gap,
        log_warnings=(*kills(state, read.logs.result()), *warnings.result()),
        changed_by=changing_task(session.records, datetime.now(UTC)),
    )


def _observe(session: Session, generation: Generation | None) -> ClusterState:
    paths = dict.fromkeys(session.fleet.hosts, trace_paths(session.cluster))
    # `dials`: the nodes whose links are tested. `ignores_store`: the store is outdated, or the cluster is attached.
    dials = tuple(session.fleet.hosts) if generation or session.access.ignores_store else ()
    return session.observer.examine(observe_stable(session, paths, dials, within=SHORT_SETTLE))


def _gather_facts(session: Session, read: _Readings) -> _Facts:
    certificates = read.certificates.result()
    state = with_unusable(read.state, read.generation, certificates)
    if fall := revision_fall(read.baselines.result(), state):
        remember_fall(session, "status", read.baselines.result(), fall)
    judging_data = start_in_background(_judge_data, session, state, revision_fell=bool(fall))
    unfinished = _list_unfinished(session, state, paused=state.has_quorum and read.is_paused.result())
    faults, links = connection_faults(
        session, state, certificates, read.working_urls.result(), revision_fell=bool(fall)
    )
    return _Facts(read, judging_data.result(), fall, unfinished, faults, links)


def _read_evidence(session: Session, state: ClusterState) -> StatusEvidence | None:
    not_serving = (name for name, host in state.hosts.items() if host.installed and not host.health.ok)
    suspects = {*not_serving, *fault_tolerance.unlinked_members(state)}
    if not suspects:
        return None
    from .evidence.report import read_evidence  # noqa: PLC0415 (a healthy cluster needs none of this)

    return read_evidence(session, state, suspects)


def _judge_schedule(session: Session, state: ClusterState) -> tuple[list[KnownBackup], list[Finding]]:
    if not any(host.has_backup_timer for host in state.hosts.values()):
        return [], []
    from .schedule import judge_schedule  # noqa: PLC0415 (slow to load)

    return judge_schedule(session, state)


def _judge_data(session: Session, state: ClusterState, *, revision_fell: bool) -> DataDoubt:
    all_serve = state.serving.keys() == state.hosts.keys()
    if all_serve and not (revision_fell or newer_records(session.cluster, state)):
        return DataDoubt(state)
    from .doubtful_data import judge_data  # noqa: PLC0415 (a healthy cluster needs none of this)

    return judge_data(session, state, revision_fell=revision_fell)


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


def _about_cluster(session: Session, facts: _Facts, on_members: Sequence[Finding]) -> Iterator[Finding]:
    state = facts.state
    on_auth = list(auth_faults(session, facts.read.auth_is_on.result())) if state.has_quorum else []
    history = find_doubt(session.cluster, session.records, state)
    if history and history.nodes:  # the advice on members would take those that answer for the cluster
        yield replace(history, layer=Layer.DATA)
    else:
        yield from _about_members(session, facts, (*on_members, *on_auth))
    yield from _about_data(session.cluster, facts)
    yield from describe_running(session)
    yield from in_layer(Layer.UNFINISHED, _urgent_changes(state, facts.unfinished))
    yield from in_layer(Layer.WARNING, _list_recorded(session, state, (*facts.unfinished, *on_auth)))
    for name, reason in last_on_old_port(session.cluster, state, session.records.last).items():
        fix = by_hand("keep it running").also(run("deploy").remark("to finish"))
        yield Finding("last-endpoint", reason, fix, nodes=(name,), layer=Layer.WARNING)
    yield from in_layer(
        Layer.WARNING, advise_renewal(session, facts.read.certificates.result(), datetime.now(UTC))
    )


def _about_members(session: Session, facts: _Facts, on_members: Sequence[Finding]) -> Iterator[Finding]:
    """Collect the causes, the advice on single members, and the warnings."""
    state = facts.state
    cluster = session.cluster
    restoring = any(change.code == "restore-unfinished" for change in facts.unfinished)
    yield from facts.connection_faults
    yield from pending_change.unfinished_advice(cluster, state, session.records.removed_nodes)
    usual = (*on_members, *_open_changes(cluster, facts))
    yield from advise_during_restore(cluster, state, usual) if restoring else usual
    if evidence := facts.read.evidence.result():
        yield from unless_restoring(evidence.causes)
    if has_store(cluster):
        _, schedule_faults = facts.read.schedule.result()
        yield from in_layer(Layer.WARNING, schedule_faults)
        yield from installation_findings(session, state)
    if facts.read.generation and state.has_quorum:
        yield from in_layer(
            Layer.WARNING, unless_restoring(open_access(session, facts.read.generation, state))
        )
    if state.has_quorum and facts.read.auth_is_on.result() is None:
        yield from in_layer(Layer.WARNING, not_checked(session, restoring=restoring))
    yield from rejected_clients(session, state, facts.read.logs.result())


def _about_data(cluster: ClusterSpec, facts: _Facts) -> Iterator[Finding]:
    doubt = facts.doubt
    on_members = [  # the usual advice for these members would be wrong
        replace(finding, layer=Layer.DATA, explains=consequences(finding.nodes, ANY_MEMBER_FAULT))
        for finding in doubt.findings
    ]
    empty = [finding for finding in on_members if finding.code == "never-started"]
    yield from (finding for finding in on_members if finding not in empty)
    if facts.fall:
        rebuild = advise_rebuild(doubt.copies or CopyRanking())
        yield replace(fall_finding(facts.fall, cluster.name, rebuild), layer=Layer.DATA)
    yield from facts.read.write_faults.result()  # before the gap, which a member that skips entries causes
    if gap := facts.read.gap.result():
        yield replace(gap.finding, layer=Layer.DATA)
    yield from empty  # last, because a replacement is refused while the others differ


def _open_changes(cluster: ClusterSpec, facts: _Facts) -> list[Finding]:
    """Select the unfinished changes that the members' own answers do not show."""
    codes = ["restore-leftovers", "version-change-unfinished"]
    if has_store(cluster):
        codes.append("learner")
    if not facts.state.may_have_quorum:
        codes.append("mixed-versions")
    return [change for change in facts.unfinished if change.code in codes]


def _urgent_changes(state: ClusterState, unfinished: Iterable[Finding]) -> list[Finding]:
    """Select the unfinished changes that are reported before all other advice.

    An unfinished adoption is among them only if no member has lost its data.
    """
    urgent = {"restore-unfinished", "patroni-paused"}
    if not any(host.has_lost_data for host in state.hosts.values()):
        urgent.add("adoption-unfinished")
    return [change for change in unfinished if change.code in urgent]


def _unhealthy(facts: _Facts, stopped: Iterable[Finding], observed: Iterable[str]) -> tuple[str, ...]:
    """Add the members that fail a test to those whose fault the observation shows."""
    gap = facts.read.gap.result()
    blocking = (fault for fault in facts.connection_faults if fault.has(Trait.BLOCKS_CLIENTS))
    faults = (*facts.doubt.findings, *facts.read.write_faults.result(), *stopped, *blocking)
    failing = (node for fault in faults for node in fault.nodes)
    unlinked = fault_tolerance.unlinked_members(facts.state)
    return tuple(dict.fromkeys((*(gap.minority if gap else ()), *failing, *observed, *unlinked)))


def _protection(cluster: ClusterSpec, read: _Readings) -> Protection:
    on_hosts, _ = read.schedule.result()
    protection = judge_protection(
        cluster, read.generation, [*read.backups.result(), *on_hosts], datetime.now(UTC)
    )
    return protection if read.state.has_quorum else replace(protection, warnings=())  # the repair comes first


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
