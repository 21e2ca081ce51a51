"""Test whether an application's host can use etcd: for `check --from HOST`, and for the inventory's clients in `check`."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...desired.inventory.ssh_target import SshTarget
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...errors import message_without_host
from ...local.background import start_in_background
from ...observed.host.findings import CheckResult, Grade
from ...observed.state import ClusterState
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...values.basis import Basis
from ...values.finding import Finding, Layer
from ...values.fix import by_hand, see
from ...values.quantities import join_words
from ..patroni import patroni as patroni_versions
from ..status.rejections import SHOWN, RejectedClient, describe_rejected, still_rejected
from ..status.stop_signals import read_recent_logs
from . import patroni
from .check_host import HostReport, check_host
from .members import MemberDemands, read_members
from .needs import ClientNeeds, client_needs, gateway_warnings

JUST_NOW = 10.0
"""The age in seconds up to which a rejection counts as current. Patroni tries again within that time."""


def check_from(session: Session, target: SshTarget) -> HostReport:
    """Log in to a host, and test from there. If nothing fails, add what etcd has logged about that host."""
    session.require_a_host()
    login = replace(session.cluster, nodes=(_login_for(session.cluster, target),))  # a one-host inventory
    ui = session.ui
    fleet, _ = Fleet.connect(login, read_only=True, password=ui.password, tell=ui.tell, called="client host")
    with closing(fleet):
        (host,) = fleet.hosts.values()
        state = observe_stable(session, within=SHORT_SETTLE)
        logs = start_in_background(read_recent_logs, session, state)
        members = read_members(session, state)
        report = check_host(session, members, host)
        report = replace(report, findings=(*report.findings, *_quorum_findings(session.cluster, state)))
        if report.fails:
            return report
        rejected = still_rejected(session, state, logs.result())
        old_patroni = _patroni_warnings(session.cluster, members, host, report)
        warnings = (*old_patroni, *_rejection_warnings(rejected, state, report))
        return replace(report, findings=(*report.findings, *warnings))


def _quorum_findings(cluster: ClusterSpec, state: ClusterState) -> list[Finding]:
    """Report a lost quorum or an alarm. `check_host` misses both, because such a member still answers its probes."""
    if state.has_quorum and not any(endpoint.errors for endpoint in state.endpoints.values()):
        return []
    all_were_asked = not (
        state.unreachable or state.denied or any(host.may_be_serving for host in state.hosts.values())
    )
    if all_were_asked and not state.has_quorum:
        problem = f"{cluster.name} has no quorum, so no client can write"
        return [Finding("no-quorum", problem, see("status"), layer=Layer.CONNECTION)]
    problem = f"{cluster.name} may take no writes from any client"
    return [Finding("unhealthy", problem, see("status"), layer=Layer.WARNING)]


def _rejection_warnings(
    rejected: Sequence[RejectedClient], state: ClusterState, report: HostReport
) -> list[Finding]:
    """Report the clients on the tested host that etcd has rejected. These are warnings: the client may be another program.

    If an application's settings are right, they may just have been corrected, so only a very recent rejection counts.
    """
    from_there = [client for client in rejected if client.last.address in report.addresses]
    if any(result.usable for result in report.applications):
        from_there = [client for client in from_there if _age(client, state) <= JUST_NOW]
    fallback = "see the logs of the programs on that host"
    return [
        describe_rejected(client, state, by_hand(client.known_fix() or fallback))
        for client in from_there[:SHOWN]
    ]


def _age(client: RejectedClient, state: ClusterState) -> float:
    return state.hosts[client.last.node].clock - client.last.at


def _login_for(cluster: ClusterSpec, target: SshTarget) -> NodeSpec:
    """Return the SSH login: a host's own if the inventory lists that host, or else the inventory's top-level `ssh`."""
    hosts = (*(host for client in cluster.clients for host in client.hosts), *cluster.nodes)
    matching = (
        host for host in hosts if target.host == host.name or (target.host == host.host and not target.port)
    )
    host = next(matching, NodeSpec(target.host, target.host, ssh=cluster.ssh))
    return replace(
        host, ssh=replace(host.ssh, user=target.user or host.ssh.user, port=target.port or host.ssh.port)
    )


def _patroni_warnings(
    cluster: ClusterSpec, members: Sequence[MemberDemands], host: Host, report: HostReport
) -> Iterator[Finding]:
    """Warn of a Patroni that is known to fail with this etcd's auth. Without --from, `check` warns of that elsewhere."""
    has_patroni = any(result.name == patroni.NAME and result.usable for result in report.applications)
    has_auth = any(member.needs_login for member in members)
    if has_patroni and has_auth and (version := patroni_versions.read_version(host)):
        for why in patroni_versions.failures(
            version, cluster.version, debians=cluster.release.from_distribution
        ):
            warning = Finding(
                "locks-out", f"Patroni {version} {why}", basis=Basis.INFERRED, layer=Layer.WARNING
            )
            yield warning.on(host.name)


def check_clients(session: Session) -> tuple[list[CheckResult], ClientNeeds | None]:
    """After the other checks: ask a running cluster what clients need, and test from the inventory's clients."""
    state = session.observer.last_seen
    if not any(host.unit.running and host.installed for host in state.hosts.values()):
        return [], None
    members = read_members(session, state)
    needs = client_needs(session, members)
    return [*gateway_warnings(members), *(_from_clients(session, members) if needs else ())], needs


def _from_clients(session: Session, members: Sequence[MemberDemands]) -> Iterator[CheckResult]:
    """Test from each client's host. Unreachable hosts are skipped, because an earlier check has reported them."""
    fleet, _ = session.client_hosts()
    reports, problems = fleet.ask_all(
        lambda host: check_host(session, members, host), "test from the clients' hosts"
    )
    for name, problem in problems.items():
        yield CheckResult(
            name, "application", Grade.WARN, f"not tried: {message_without_host(name, problem)}"
        )
    for name, report in reports.items():
        for finding in report.findings:
            yield CheckResult(name, "application", Grade.WARN, replace(finding, label="").sentence)
        if not report.findings:
            yield CheckResult(name, "application", Grade.PASS, f"it reaches {join_words(report.reached)}")
