"""`check` on an attached cluster: test and grade its members and connections. It changes nothing, and opens no port."""

from collections.abc import Iterator
from dataclasses import replace

from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.connectivity import follow_connections
from ...engine.session.session import Session
from ...observed.connectivity import wording
from ...observed.connectivity.cause import DATA_TOPICS
from ...observed.connectivity.evidence import Attempt
from ...observed.connectivity.setup import Port
from ...observed.connectivity.wording import Connectivity
from ...observed.diagnosis.member_cause import describe_cause, nodes_with_own_cause
from ...observed.host.findings import CheckResult, Grade
from ...observed.state import AllLinks, ClusterState
from ...values.finding import Finding, Trait
from ...values.fix import see
from ..unfinished.changes import unfinished_restore


def check_attached(session: Session) -> tuple[CheckResult, ...]:
    session.require_a_host()
    links = AllLinks(session.fleet.hosts)  # observe the connections between all members
    state = session.observer.examine(observe_stable(session, dials=links, within=SHORT_SETTLE))
    test = follow_connections(session, state, nodes_with_own_cause(session.cluster, state))
    causes = _reliable_causes(session, state, test)
    findings = [_finding(test, cause) for cause in causes]
    explained = {node for cause in causes for node in cause.victims}  # unhealthy for a known cause
    findings += _member_findings(session, state, test, explained)
    return (*findings, *_connection_findings(test, explained | {cause.node for cause in causes}))


def _reliable_causes(session: Session, state: ClusterState, test: Connectivity) -> list[Finding]:
    """Leave out the causes about data while a restore is unfinished, and warn of that restore instead."""
    for change in unfinished_restore(session, state):
        if change.code == "restore-unfinished":
            session.ui.warn(change.sentence)
            return [cause for cause in test.causes if cause.topic not in DATA_TOPICS]
    return list(test.causes)


def _finding(test: Connectivity, cause: Finding) -> CheckResult:
    """Grade a cause. A fault of the client port may be intended, so it only warns, unless the member lets no client in."""
    is_fatal = cause.basis.is_decisive and cause.has(Trait.PEER_PORT | Trait.BLOCKS_CLIENTS)
    check = "peers" if cause.has(Trait.PEER_PORT) else "clients"
    return CheckResult(
        cause.node, check, Grade.FAIL if is_fatal else Grade.WARN, test.by_node([cause])[cause.node]
    )


def _member_findings(
    session: Session, state: ClusterState, test: Connectivity, explained: set[str]
) -> Iterator[CheckResult]:
    for name, why in state.unreachable.items():
        if name not in explained:
            yield CheckResult(name, "owner" if name in state.foreign_hosts else "ssh", Grade.FAIL, why)
    for name, host in state.hosts.items():
        if name in explained and not host.health.ok:
            yield CheckResult(name, "member", Grade.FAIL, "it does not serve, for a cause that is named here")
        elif cause := describe_cause(session.cluster, state, name):
            yield CheckResult(name, "member", Grade.FAIL, f"{name} {cause}")
        elif host.health.ok:
            yield CheckResult(name, "member", Grade.PASS, "it serves")
        elif host.may_be_serving:
            yield CheckResult(name, "member", Grade.FAIL, f"it could not be asked: {host.endpoint_error}")
        elif not host.unit.running:
            yield CheckResult(name, "member", Grade.FAIL, "etcd does not run: see `status`")
        else:
            tested = replace(
                wording.without_cause(test.evidence, [name]), fix=see("status").which("shows the evidence")
            )
            yield CheckResult(name, "member", Grade.FAIL, tested.sentence)


def _connection_findings(test: Connectivity, with_cause: set[str]) -> Iterator[CheckResult]:
    """For each port of a member without a known cause, report the connections that failed, or else those that worked."""
    by_port: dict[tuple[str, Port], list[Attempt]] = {}
    for attempt in test.evidence.attempts:
        if with_cause.isdisjoint((attempt.path.source, attempt.path.target)):
            by_port.setdefault((attempt.path.target, attempt.path.side), []).append(attempt)
    for (name, side), attempts in by_port.items():
        failed = [attempt for attempt in attempts if not attempt.works]
        message = "; ".join(
            f"{attempt.path.url} from {attempt.path.source}: {attempt.result}"
            for attempt in failed or attempts
        )
        check = "peers" if side is Port.PEER else "clients"
        yield CheckResult(name, check, Grade.WARN if failed else Grade.PASS, message)
