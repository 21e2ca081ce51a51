"""Ask each member, on its own node, for a linearizable read and a test write. No key changes."""

import time
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ... import scripts
from ...desired.inventory.abilities import has_programs
from ...desired.inventory.model import NodeSpec
from ...engine.session.session import Session
from ...errors import Problem, Unreachable, error_text, message_without_host, none_reached
from ...etcd.api.gateway import ERRORS
from ...observed.health import EndpointHealth, HealthAnswer, HealthReport
from ...observed.member import answers, etcdctl
from ...observed.member.member_state import Endpoint
from ...remote.host import Command, Host
from ...values.codes import Coded
from ..backups.baselines import local_baselines, revision_fall_in
from ..backups.newer_records import read_records

if TYPE_CHECKING:
    from ...values.finding import Finding

TIMEOUT = 5
"""Seconds: etcdctl's own default for one command."""
_NOT_INSTALLED = 127  # the exit code if the host has no etcdctl
_STATUS = "\n@@status\n"  # separates the two answers of `status/scripts/health.sh`
_NO_COMMIT = ("no-writes", "serves-alone")  # with any other fault, the member has answered


def health(session: Session) -> HealthReport:
    """Check every member of the inventory; an unreachable node is unhealthy, never left out."""
    session.require_a_host()
    # Read these first: after a backup that ends meanwhile, the members' revisions would seem to have fallen.
    baselines = local_baselines(session.cluster)  # revisions that this computer saw earlier
    replies, failed_hosts = _ask_members(session)
    reads = {name: read for name, (read, _) in replies.items()}
    statuses = {name: status for name, (_, status) in replies.items() if status}
    writes_proven = has_programs(session.cluster) and all(_proves_writes(*pair) for pair in replies.values())
    split = _describe_clusters(statuses)
    has_one_leader = len({status.leader for status in statuses.values()}) < 2  # otherwise it may be split
    if writes_proven and has_one_leader and not _has_newer_record(session, statuses):
        faults = _differing_members(session, reads, statuses)
    else:
        from .health_faults import find_faults  # noqa: PLC0415 (needed only if the answers prove too little)

        observed = find_faults(session.without(failed_hosts))
        reads |= {name: replace(reads[name], endpoint=url) for name, url in observed.urls.items()}
        split = split or observed.split
        faults = observed.by_node
    unasked = {**session.unreachable, **failed_hosts}
    endpoints = []
    for node in session.cluster.nodes:
        if read := reads.get(node.name):
            conflict = split or _describe_twins(statuses, node.name)
            endpoints.append(read.with_status(statuses.get(node.name), conflict))
        else:
            endpoints.append(_not_asked(session, node, unasked.get(node.name)))
    serving = {
        endpoint.node: statuses[endpoint.node]
        for endpoint in endpoints
        if endpoint.healthy and endpoint.node in statuses
    }
    if fall := revision_fall_in(baselines, serving.values()):  # the revision is below a baseline
        from ...values.fix import NO_FIX, see  # noqa: PLC0415 (a healthy cluster needs no advice)
        from ..backups.fall_report import fall_finding, remember_fall  # noqa: PLC0415

        remember_fall(session.without(failed_hosts), "health", baselines, fall)
        has_newer_copy = any(fault.code == "newer-data" for fault in faults.values())
        finding = fall_finding(fall, session.cluster.name, see("status") if has_newer_copy else NO_FIX)
        faults |= dict.fromkeys(serving, finding)
    return HealthReport(session.cluster.name, tuple(_with_fault(endpoint, faults) for endpoint in endpoints))


def _ask_members(session: Session) -> tuple[dict[str, HealthAnswer], dict[str, Problem]]:
    ask = _ask if has_programs(session.cluster) else _ask_directly  # an attached cluster lacks our etcdctl
    replies, failed_hosts = session.fleet.ask_all(partial(ask, session), "health")
    if not replies:
        problem = none_reached({**session.unreachable, **failed_hosts})
        raise Unreachable("the health check could not run on any host", problem.hint, problem.hosts)
    return replies, failed_hosts


def _proves_writes(read: EndpointHealth, status: Endpoint | None) -> bool:
    """Whether `etcdctl endpoint health` also proves writes. From 3.5 on it lists the alarms, which goes through the log."""
    return read.healthy and not (status and status.version.startswith("3.4."))


def _differing_members(
    session: Session, reads: Mapping[str, EndpointHealth], statuses: Mapping[str, Endpoint]
) -> dict[str, Finding]:
    if len({status.revision for status in statuses.values()}) < 2:
        return {}
    from ..compare.revisions import find_gap  # noqa: PLC0415 (equal revisions need no second read)

    clients = {name: session.cluster.paths.argv(read.asked_at) for name, read in reads.items()}
    gap = find_gap(session.fleet, statuses, clients)
    return dict.fromkeys(gap.minority, gap.finding) if gap else {}


def _has_newer_record(session: Session, statuses: Mapping[str, Endpoint]) -> bool:
    """Whether a member that answers was once seen with newer data than the others.

    Equal revisions then prove nothing: the others may have reached the same number since, with different writes.
    """
    recorded = {record.member_id for record in read_records(session.cluster).values()}
    return any(status.member_id in recorded for status in statuses.values())


def _with_fault(endpoint: EndpointHealth, faults: Mapping[str, Finding]) -> EndpointHealth:
    if fault := faults.get(endpoint.node):
        return replace(
            endpoint, healthy=False, error=fault.sentence, despite_answer=fault.code not in _NO_COMMIT
        )
    return endpoint


def _describe_clusters(statuses: Mapping[str, Endpoint]) -> str:
    """Say which member is in which cluster; "" if all are in the same one."""
    members: dict[int, list[str]] = {}
    for name, status in statuses.items():
        members.setdefault(status.cluster_id, []).append(name)
    listing = "; ".join(f"{id:x}: {', '.join(sorted(names))}" for id, names in sorted(members.items()))
    return f"the members are in different clusters ({listing})" if len(members) > 1 else ""


def _describe_twins(statuses: Mapping[str, Endpoint], node: str) -> str:
    """Say which nodes answer as the same member as this one; "" if no other does."""
    twins = [
        name
        for name in sorted(statuses)
        if node in statuses and statuses[name].member_id == statuses[node].member_id
    ]
    return f"{' and '.join(twins)} answer as the same member; see `status`" if len(twins) > 1 else ""


def _ask(session: Session, host: Host) -> HealthAnswer:
    """Run a read and, if it succeeds, get the member's status, in one round trip."""
    node = session.cluster.node(host.name)
    args = (*etcdctl.argv(session.cluster, node), f"--command-timeout={TIMEOUT}s", "-w", "json", "endpoint")
    read = Command(scripts.load("status/health"), args, about="health", writes=False, timeout=TIMEOUT + 10)
    try:
        result = host.run(read, check=False)
    except Unreachable:
        raise
    except Problem as problem:
        endpoint = session.cluster.client_url(node)
        why = message_without_host(node.name, problem)
        return EndpointHealth(node.name, endpoint, healthy=False, error=why), None
    answer, _, status = result.text.partition(_STATUS)
    parsed = _parse_health(session, node, answer, result.stderr.decode("utf-8", "replace"))
    return replace(parsed, asked=result.exit != _NOT_INSTALLED), _parse_status(status)


def _ask_directly(session: Session, host: Host) -> HealthAnswer:
    """Run a read and get the member's status through etcd's API, on a host without our etcdctl."""
    address, port = session.observer.client_listener(host.name)
    connections = session.contact.connections or answers.MemberConnections(session.observer.tls_context)
    endpoint = session.cluster.client_url(session.cluster.node(host.name))
    read = EndpointHealth(host.name, endpoint, healthy=False, asked_at=session.observer.asked_url(host.name))
    began = time.monotonic()
    try:
        with closing(connections.connect(host, address, port, TIMEOUT)) as etcd:
            reply = answers.ask_status_and_members(etcd)
    except Unreachable:
        raise
    except ERRORS as error:
        return replace(read, error=Coded("unhealthy", error_text(host.name, error))), None
    took = round(1000 * (time.monotonic() - began), 3)
    why = Coded("unhealthy", "a learner serves no reads") if reply.endpoint.learner else ""
    return replace(read, healthy=not why, took_ms=took, error=why), reply.endpoint


def _parse_status(answer: str) -> Endpoint | None:
    """Parse the status; None if there is none (etcd's auth may deny it)."""
    try:
        return etcdctl.endpoint(answer)
    except ValueError:
        return None


def _parse_health(session: Session, node: NodeSpec, answer: str, stderr: str) -> EndpointHealth:
    endpoint = session.cluster.client_url(node)
    try:
        healthy, took, error = etcdctl.health(answer)
        asked_url = etcdctl.asked_endpoint(answer)
    except ValueError:
        why = Coded("unhealthy", etcdctl.error_line(stderr) or "no answer")
        return EndpointHealth(node.name, endpoint, healthy=False, error=why)
    if not healthy and error in etcdctl.VAGUE:  # stderr may say more
        error = etcdctl.error_line(f"{stderr}\n{error}")
    if asked_url not in ("", session.cluster.endpoint(node.bind_address)):
        endpoint = asked_url
    return EndpointHealth(
        node.name, endpoint, healthy, took, error and Coded("unhealthy", error), asked_at=asked_url
    )


def _not_asked(session: Session, node: NodeSpec, problem: Problem | None) -> EndpointHealth:
    endpoint = session.cluster.client_url(node) if node.address else session.cluster.endpoint(node.host)
    why = message_without_host(node.name, problem) if problem else Coded("unreachable", "unreachable")
    return EndpointHealth(node.name, endpoint, healthy=False, error=why, asked=False)
