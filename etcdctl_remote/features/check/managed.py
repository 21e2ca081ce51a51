"""Preflight: look for everything that can make a deploy fail."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from ...desired.inventory.model import ClusterSpec
from ...engine.preflight import checks
from ...engine.preflight.host_checks import RECORDED
from ...engine.rollout.checks.host_setup import shareable_directories, shared_directory_fault
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.cache import cache_dir
from ...engine.session.progress import LAPTOP, StageReporter
from ...engine.session.session import Session
from ...errors import NotOurs
from ...observed.certificates.handshake_failures import certificate_causes
from ...observed.certificates.report_model import Survey
from ...observed.diagnosis.member_cause import describe_cause, find_cause
from ...observed.diagnosis.other_clusters import describe_cloned_host, describe_other_data
from ...observed.host.findings import CheckResult, Grade, failed_check
from ...observed.state import ClusterState
from ...plan.journal import operator
from ...remote.lock import beside
from ...values.finding import Trait
from ..clients import notes
from ..clients.state import observe_directories, places_of
from ..patroni import patroni

PARTS = 4  # the slow parts of a check: the hosts, the unit, the connections and the disks


def check(session: Session) -> tuple[CheckResult, ...]:
    """Run every check on every node and client. An unreachable host is a finding, and the others are still checked."""
    unreachable = [
        failed_check(name, "owner" if isinstance(problem, NotOurs) else "ssh", problem)
        for name, problem in session.unreachable.items()
    ]
    local_warnings = tuple(_local_warnings(session))
    on_nodes = _check_nodes(session) if session.fleet.hosts else ()
    return (*local_warnings, *unreachable, *on_nodes, *_client_findings(session))


def _local_warnings(session: Session) -> Iterator[CheckResult]:
    for line in session.cluster.warnings:
        yield CheckResult(LAPTOP, "inventory", Grade.WARN, line)
    if session.access.outdated_parts:
        yield CheckResult(LAPTOP, "store", Grade.WARN, "the certificate store is an old copy: see `status`")


def _check_nodes(session: Session) -> tuple[CheckResult, ...]:
    """Check the nodes whose address is known: their hosts, their certificates, and the members that are installed."""
    addressed = tuple(node for node in session.cluster.nodes if node.address)
    narrowed = replace(session, cluster=replace(session.cluster, nodes=addressed))
    fleet = beside(narrowed.fleet, f"a check by {operator()}")  # no lock, but no tests during another run
    stage = partial(StageReporter(session, PARTS).stage, where="hosts", things=True)  # items, not bytes
    scope = checks.Scope(
        disk=True, units=tuple(fleet.hosts), cache=cache_dir(), part=lambda what, size: stage(what, size=size)
    )
    findings = checks.run(narrowed.cluster, narrowed.certs.prepare(), fleet, scope)
    on_disk = narrowed.observer.certificates()
    generation = narrowed.certs.readable()
    survey = Survey(narrowed.cluster, generation, on_disk, unreachable={}, now=datetime.now(UTC))
    certificate_faults = [
        CheckResult(name, "member", Grade.FAIL, why.sentence)
        for name, why in certificate_causes(survey).items()
    ]
    paths = dict.fromkeys(fleet.hosts, shareable_directories(session.cluster))
    examined = narrowed.observer.examine(observe_stable(narrowed, paths, within=SHORT_SETTLE))
    state = narrowed.observer.with_unusable(examined, on_disk)  # certificates that etcd could not load
    if certificate_faults or session.access.outdated_parts:  # either one explains the failed TLS handshakes
        findings = tuple(finding for finding in findings if not finding.tls)
    directories = _directory_findings(narrowed.cluster, state, generation.token if generation else None)
    return (*certificate_faults, *findings, *directories, *_member_findings(narrowed.cluster, state))


def _directory_findings(
    cluster: ClusterSpec, state: ClusterState, token: str | None
) -> Iterator[CheckResult]:
    for name, host in state.hosts.items():
        if fault := shared_directory_fault(cluster, host, token):
            yield CheckResult(name, "config", Grade.FAIL, fault.sentence)
        else:
            yield CheckResult(
                name, "config", Grade.PASS, f"{cluster.paths.config} can hold this cluster's files"
            )


def _member_findings(cluster: ClusterSpec, state: ClusterState) -> Iterator[CheckResult]:
    """Report what `status` finds on the host of an installed member. A failure that a deploy prevents is a warning."""
    for name in state.hosts:
        if wrong_data := describe_cloned_host(state, name) or describe_other_data(state, state.hosts[name]):
            yield CheckResult(name, "member", Grade.FAIL, f"this host {wrong_data}")
        elif cause := find_cause(cluster, state, name):
            # `overrides` are settings with which the next start would change the member's identity, membership or data.
            is_prevented = cause.has(Trait.MENDED_BY_DEPLOY) and not state.hosts[name].overrides
            grade = Grade.WARN if is_prevented else Grade.FAIL
            yield CheckResult(name, "member", grade, f"{name} {describe_cause(cluster, state, name)}")


def _client_findings(session: Session) -> Iterator[CheckResult]:
    delivered, problems = observe_directories(session)
    for client in session.cluster.clients:
        for place in places_of(client):
            if place in problems:
                yield CheckResult(place.host, "client", Grade.FAIL, f"{client.name}: {problems[place]}")
            elif delivered[place].deleted_mount:  # a container has mounted files that are gone
                yield CheckResult(place.host, "client", Grade.WARN, notes.deleted_mount(place))
            else:
                yield CheckResult(place.host, "client", Grade.PASS, f"{client.name}: {client.to}")
    yield from _recorded_keys(session)
    yield from _old_patroni(session)


def _recorded_keys(session: Session) -> list[CheckResult]:
    """Fail for each client's host where sudo logs input, and so an uploaded key. The nodes have this check already."""
    fleet, _ = session.client_hosts()
    others = fleet.among(fleet.hosts.keys() - session.fleet.hosts.keys())
    _, problems = others.ask_all(lambda host: host.refuse_recorded(), "ask what sudo logs")
    return [failed_check(name, RECORDED, problem) for name, problem in problems.items()]


def _old_patroni(session: Session) -> Iterator[CheckResult]:
    """Report each Patroni that would fail with auth. This is only a warning: a deploy goes on if that danger is accepted."""
    cluster = session.cluster
    if not cluster.auth:
        return
    for name, version in patroni.read_versions(session).items():
        if version:
            for why in patroni.failures(version, cluster.version, debians=cluster.release.from_distribution):
                yield CheckResult(name, "client", Grade.WARN, f"Patroni {version} {why}")
