"""Observe members that we do not manage. The result is the same `ClusterState` as for our own."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from ssl import SSLContext

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import NotOurs, Problem, TimedOut, answered, bare, in_full
from ...etcd_api.gateway import ERRORS, MemberApi
from ...local.background import result_within, started
from ...observed import answers, quota
from ...observed.addresses import AddressFault
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.wire import LINK_SECONDS, active_peers
from ...observed.diagnosis.examine import LINES, failure_in
from ...observed.diagnosis.split import without_split
from ...observed.file_state import Marker
from ...observed.host_answer import parse
from ...observed.matching import case_matched
from ...observed.member_state import Served, Wire
from ...observed.runners import Unit
from ...observed.state import ClusterState, HostState, clock
from ...observed.unit_state import UnitConfig
from ...remote.host import Command, Host
from ..observer import Observer, Placement
from .certificates import read_certificates, read_other_clients
from .connections import AttachedConnections
from .first_identity import KeepsFirstIdentity
from .locate import Located
from .new_address import AddressCheck

Opened = tuple[HostState, MemberApi | None]
"""A host, with a connection to its member if that has answered."""


@dataclass(frozen=True)
class AttachedObserver(Observer):
    """It has no store and no etcdctl: hosts are read by `attach/host.sh`, and members asked through etcd's API."""

    connections: AttachedConnections

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Read the hosts and connect, and only then ask the members: a slow host makes no answer old."""
        with ExitStack() as stack:
            opened, failed = answered(
                self.fleet.spread(self.fleet.hosts, partial(self._open, stack)), "observe"
            )
            began = clock()
            hosts, _ = answered(self.fleet.spread(opened, partial(self._ask, dials)), "observe")
        self.contact.listening.update(hosts)
        silent = {**self.unreachable, **failed}
        lost = {name: bare(name, problem) for name, problem in silent.items()}
        hints = {name: _advise(problem, ClusterState(hosts)) for name, problem in silent.items()}
        theirs = frozenset(name for name, problem in silent.items() if isinstance(problem, NotOurs))
        now = case_matched(self.cluster, ClusterState(hosts, lost, began, hints, theirs))
        return self._links_tried(None, without_split(now))

    def refreshed(self, seen: ClusterState) -> ClusterState | None:
        """Our lock means nothing to the owner's tools, so the hosts are always read again."""
        return None

    def examined(self, now: ClusterState) -> ClusterState:
        def examine(seen: HostState) -> HostState:
            log = self.placement(seen.node).runner.log(self.fleet.hosts[seen.node], LINES)
            return replace(seen, failure=failure_in(seen, log))

        unhealthy = {name: host for name, host in now.hosts.items() if not host.health.ok}
        return replace(
            now, hosts={**now.hosts, **answered(self.fleet.spread(unhealthy, examine), "examine")[0]}
        )

    def explain(self, now: ClusterState, reason: str) -> Problem:
        return TimedOut(reason, "`status` says why, and what to do")

    def certificates_of(self, host: Host) -> NodeCertificates:
        etcd = self.connections.members[host.name].etcd
        own = read_certificates(host, etcd)
        return NodeCertificates(host.name, owners=own, other_clients=read_other_clients(host, etcd.user, own))

    def address_faults(
        self, state: ClusterState, certificates: Mapping[str, NodeCertificates]
    ) -> list[AddressFault]:
        hosts = {name: self.fleet.hosts[name] for name in state.hosts}
        check = AddressCheck(self.cluster, state, certificates, hosts, self.connections)
        found, _ = answered(self.fleet.spread(hosts, check.faults), "compare addresses")
        return [fault for faults in found.values() for fault in faults]

    def placement(self, node: str) -> Placement:
        member = self.connections.members[node]
        return Placement(member.etcd.runner, member.wal, str(member.etcd.pid))

    def running(self, node: str) -> ClusterSpec:
        address, port = self.connections.members[node].place
        nodes = tuple(
            replace(each, address=address) if each.name == node else each for each in self.cluster.nodes
        )
        return replace(self.cluster, nodes=nodes, ports=replace(self.cluster.ports, client=port))

    def tls_context(self, node: str, speaks: str) -> SSLContext | None:
        return self.connections.context(node, speaks)

    def _open(self, stack: ExitStack, host: Host) -> Opened:
        """The first questions need no quorum. They also log in, which is slow."""
        member = self.connections.members[host.name]
        wal = member.etcd.flags.get("wal-dir", "")
        config = UnitConfig(
            member.data,
            wal,
            "",
            "",
            member.endpoint.geturl(),
            runner=member.etcd.runner,
            connect=self.connections.open,
            quota_source=member.etcd.source_of(quota.FLAG),
        )
        seen = replace(read_host(self.cluster, member, host), installed=config)
        if not seen.unit.running or seen.unit.frozen:
            return seen, None
        try:
            etcd = stack.enter_context(closing(self.connections.open(host, answers.TIMEOUT)))
            found = answers.asked(etcd, quorum=False)
        except (ConnectionRefusedError, TimeoutError):
            return replace(seen, endpoint_error=f"etcd does not respond at {config.endpoint}"), None
        except ERRORS as error:
            return replace(seen, endpoint_error=in_full(host.name, error)), None
        _refuse_other_cluster(self.cluster, host, found.endpoint.cluster_id)
        if member.etcd.config_file:  # it may have been edited since etcd read it
            seen = quota.with_reported(seen, self.connections.metrics(host, *member.place) or "")
        return replace(seen, endpoint=found.endpoint, own_members=found.members or ()), etcd

    def _ask(self, dials: Collection[str], opened: Opened) -> HostState:
        seen, etcd = opened
        if not (etcd and seen.endpoint and seen.endpoint.leader):
            return seen
        asking = started(answers.asked, etcd)
        if seen.node in dials:
            place = self.fleet.hosts[seen.node], *self.connections.members[seen.node].place
            metrics = result_within(LINK_SECONDS, started(self.connections.metrics, *place))
            seen = replace(seen, wire=Wire(Served(), Served(), active_peers(metrics or "")))
        try:
            return asking.result().of(seen)
        except ERRORS as error:
            return replace(seen, members_error=in_full(seen.node, error))


def _advise(problem: Problem, state: ClusterState) -> str:
    return problem.found.advice(state) if isinstance(problem, KeepsFirstIdentity) else problem.hint


def read_host(cluster: ClusterSpec, member: Located, host: Host) -> HostState:
    """Read a host; NotOurs if its data is another cluster's. The ids in the member's log stand in for our marker."""
    etcd = member.etcd
    unit = etcd.runner.name if isinstance(etcd.runner, Unit) else ""
    values = (unit, member.data, member.wal, str(etcd.pid))
    read = Command(scripts.load("attach/host"), values, "observe", writes=False, timeout=30)
    before = time.time()
    seen = parse(host.name, host.run(read).text)
    flags = tuple(f"--{name}={value}" for name, value in etcd.flags.items())
    seen = replace(
        seen, unit=replace(seen.unit, flags=flags), asked_at=(before + time.time()) / 2, read_at=clock()
    )
    if seen.written_by is None:
        return seen
    _refuse_other_cluster(cluster, host, seen.written_by[0])
    return replace(seen, marker=Marker(cluster.name, *seen.written_by, host.name))


def _refuse_other_cluster(cluster: ClusterSpec, host: Host, found: int) -> None:
    if cluster.cluster_id is not None and found not in {cluster.cluster_id, *cluster.restored_ids}:
        raise NotOurs(
            f"{host.name}: its etcd belongs to the cluster {found:x}, but {cluster.name} is {cluster.cluster_id:x}",
            f'if all of {cluster.name} was restored, set `cluster_id: "{found:x}"` in the inventory',
        )
