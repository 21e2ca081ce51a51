"""Another tool's installation. A task leaves its units and manifests as they were, and installs nothing permanently."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Self, cast

from ....engine.installation.interface import Installation, MemberSettings
from ....engine.releases.acquire import Archive
from ....engine.rollout import apply
from ....engine.rollout.checks.safety import refuse_unreachable
from ....engine.rollout.restart_member import require_runner
from ....engine.rollout.restore_state import SALVAGED, MovedAside, RestoreNote
from ....engine.rollout.stability import look_again, observe_stable
from ....errors import Refused
from ....observed.state import AllLinks, ClusterState, Data, HostState
from ....plan.step import Plan, Stage, Step
from ....plan.steps.install import InstallRelease
from ....plan.steps.node import Remove, RestartByRunner
from ....plan.steps.restore import PREPARED
from ....plan.steps.start_copy import copy_for
from ....remote.runners import API_SERVER, StaticPod, Unit
from ....values import untrusted
from ..steps.api_server import StartApiServer, StopApiServer
from . import member_update, next_start, record, stop_checks
from .locate import Located
from .observer import AttachedObserver
from .owners_only import refuse_owners_restart, refuse_owners_restore
from .record import RestoreRun, Restores

KUBELET_BACK_OFF = 45.0
"""Seconds to wait for a pod that an interrupted restart has ended. Before a new start, kubelet pauses 10, 20, then 40 s."""
Check = Callable[[Located, HostState, Mapping[str, str]], Iterator[str]]  # a check of `stop_checks`


@dataclass(frozen=True)
class AttachedInstallation(Installation):
    """The installation of a cluster that another tool runs.

    `Installation` documents the methods. A rebuild (restore or recovery) gives all members new data, and uploads the
    official release for that: a host may have no etcdutl, and root must not run a container's programs.
    """

    archives: Mapping[str, Archive] = field(default_factory=dict)
    """The archives of the official etcd release, by architecture."""
    peer_urls: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Each node's peer URLs, as the member list had them before the first run of this rebuild."""

    @property
    def observer(self) -> AttachedObserver:
        return cast("AttachedObserver", self.session.observer)

    @property
    def members(self) -> Mapping[str, Located]:
        return self.observer.connections.members

    def for_rebuild(self, *, moving: bool = False) -> tuple[Self, ClusterState]:
        for name, member in self.members.items():
            refuse_owners_restore(name, member)
        stop_checks.refuse_left_out(self.session.unreachable)
        state = self.observer.examine(observe_stable(self.session))
        # The owner may have upgraded the members since the inventory was written.
        cluster = replace(self.cluster, version=self.observer.version(state) or self.cluster.version)
        interrupted = self._restores.unfinished
        peer_urls = {**_listed_peer_urls(state), **(interrupted.peer_urls if interrupted else {})}
        return replace(self, session=replace(self.session, cluster=cluster), peer_urls=peer_urls), state

    def member(self, state: ClusterState, node: str) -> MemberSettings:
        """Return the settings of a node's member.

        Its peer URLs come from the member list if possible, because a member change does not update etcd's flags.
        """
        located = self.members[node]
        flags = located.etcd.flags
        advertised = flags.get("initial-advertise-peer-urls", "http://localhost:2380").split(",")
        listed = {**_listed_peer_urls(state), **self.peer_urls}
        return MemberSettings(
            name=flags["name"],
            peer_urls=listed.get(node) or tuple(map(untrusted.url, advertised)),
            user=located.etcd.container_user or located.etcd.user,
            data=located.data,
            initial_cluster=() if state.last_members else tuple(flags.get("initial-cluster", "").split(",")),
        )

    def with_release(self, state: ClusterState, *, dry_run: bool) -> Self:
        official = replace(self.cluster, release=replace(self.cluster.release, from_distribution=False))
        archives = apply.acquire_archives(
            replace(self.session, cluster=official), official.version, state, dry_run
        )
        return replace(self, archives=cast("Mapping[str, Archive]", archives))

    def tool_steps(self, state: ClusterState, node: str) -> Iterator[Step]:
        archive = self.archives[state.hosts[node].arch]
        version = str(self.cluster.version)
        yield InstallRelease(
            node, version, archive.path, archive.sha256, archive.origin, releases=self.cluster.releases_dir
        )

    def etcdctl_command(self, node: str, *words: str) -> str:
        return member_update.etcdctl_command(self.session.fleet.hosts[node], self.observer.connections, words)

    @property
    def temporary_tools(self) -> tuple[str, ...]:
        return (self.cluster.releases_dir,)

    def before_outage(self) -> Iterator[Stage]:
        if self._api_servers:
            yield Stage("Stop the API servers", tuple(map(StopApiServer, self._api_servers)))

    def start_stages(self, start: Stage, *, after_outage: bool) -> Iterator[Stage]:
        """Start Kubernetes' API servers once the members have a quorum, so that one failed member cannot block them."""
        servers_to_start = [
            name
            for name, manifest in self._api_servers.items()
            if after_outage or manifest == API_SERVER.stopped_manifest  # or an earlier run has stopped it
        ]
        if servers_to_start:
            yield replace(start, until=_has_quorum)
            steps = tuple(map(StartApiServer, servers_to_start))
            yield Stage("Start the API servers", steps, until=start.until)
        elif start.steps:
            yield start

    def for_restart(self) -> tuple[Self, ClusterState]:
        for name, member in self.members.items():
            refuse_owners_restart(name, member)
        links = AllLinks(self.session.fleet.hosts)
        state = look_again(
            lambda: observe_stable(self.session, dials=links),
            _describe_awaited_pods,
            self.session.ui.tell,
            within=KUBELET_BACK_OFF,
        )
        return self, self.observer.examine(state)

    def refuse_unrestartable(self, state: ClusterState, nodes: Collection[str]) -> None:
        self._refuse("not every member can be restarted", stop_checks.obstacles_to_restart, state, nodes)

    def restart_step(self, state: ClusterState, node: str) -> RestartByRunner:
        host = state.hosts[node]
        return RestartByRunner(node, runner=require_runner(host), pid=host.unit.pid, copy=copy_for(host))

    def trial_stages(self, nodes: Collection[str]) -> Iterator[Stage]:
        """Plan trials only for plain units. kubelet applies a new manifest at once, and a container keeps its settings."""
        hosts = self.session.fleet.hosts
        under_units = [name for name in nodes if isinstance(self.members[name].etcd.runner, Unit)]
        if steps := tuple(next_start.plan_trial(hosts[name], self.members[name]) for name in under_units):
            yield Stage("Try the next start", steps)

    def refuse_unrestorable(self, state: ClusterState) -> None:
        refuse_unreachable(state)
        stop_checks.refuse_bad_certificates(self.observer)
        self._refuse(
            "the data cannot be replaced in place", stop_checks.obstacles_to_new_data, state, self.members
        )
        stop_checks.refuse_ambiguous([self.member(state, name) for name in self.members])

    def rebuild_warnings(self, state: ClusterState, *, auth: bool | None) -> Plan:
        return Plan("").with_notes(self._rebuild_notes(auth=auth))

    def _rebuild_notes(self, *, auth: bool | None) -> Iterator[str]:
        if auth:
            yield "this data has etcd's auth on, with the passwords of its time: tasks then need that root password"
        has_static_pod = any(isinstance(member.etcd.runner, StaticPod) for member in self.members.values())
        if self._api_servers or has_static_pod:
            yield "first stop API servers on other hosts, and pause whatever replaces failed machines, such as Cluster API"
        yield from self.restart_notes()

    def restart_notes(self) -> Iterator[str]:
        for name, facts in self._surroundings.items():
            yield from stop_checks.bound_units(name, facts)
            etcd = self.members[name].etcd
            if etcd.runs_compose_project:
                yield f"{name}: {etcd.runner.service} runs a Compose project, whose other services stop and start with etcd"

    def read_note(self, state: ClusterState) -> RestoreNote | None:
        return self._restores.note(state.hosts)

    def read_restore_note_at_login(self) -> RestoreNote | None:
        return record.read_restores(self.session).note(self.session.fleet.hosts)

    def write_note(self, note: RestoreNote, title: str) -> Stage:
        # Once the members serve, they can be asked for their URLs again, and a repair may change them.
        peer_urls = self.peer_urls if note.switching else {}
        run = replace(self._restores.followed_by(self.cluster, note), peer_urls=peer_urls)
        if note.done:
            return Stage(title, tuple(self._closing_steps(note.hosts, run)))
        steps = (record.write_step(name, self._record_path(name, "unfinished"), run) for name in note.hosts)
        return Stage(title, tuple(steps))

    def end_note(self, note: RestoreNote, title: str) -> Stage:
        """Close an unfinished run. If it changed no data, keep the previous restore's record, so that this can be undone."""
        last = self._restores.last
        run = replace(self._restores.followed_by(self.cluster, note), undoes=note.stamp)
        if last and last.stamp != note.stamp and not note.undo_cluster_id:
            run = replace(last, ids=run.ids, next_run_began=False)
        return Stage(title, tuple(self._closing_steps(note.hosts, run)))

    def steps_for_returned_hosts(self) -> Iterator[Step]:
        if self.session.found_unfinished and (last := self._restores.last):
            yield from self._closing_steps(self._restores.returned_hosts, last)

    def moved_aside(self, note: RestoreNote, state: ClusterState) -> dict[str, MovedAside]:
        prepared = self.observer.data_in(PREPARED)
        restored_ids = self._restores.ids[1:]  # all but the cluster's original ID
        moved = {}
        for name, old in self.observer.data_in(note.aside).items():
            if old.data is not Data.ABSENT and name in state.hosts:
                marker = state.hosts[name].marker
                # The old data is moved aside, and the new data is not in its place yet.
                between_renames = old.data is Data.MEMBER and prepared[name].data is Data.MEMBER
                has_unknown_id = marker is not None and marker.cluster_id not in restored_ids
                started_empty = between_renames and has_unknown_id  # a boot then started etcd without data
                had_data = old.data is Data.MEMBER or (old.data is Data.NO_LOG and note.source == SALVAGED)
                old_cluster_id = old.marker.cluster_id if old.marker else 0
                moved[name] = MovedAside(had_data, old_cluster_id, started_empty)
        return moved

    def _refuse(self, message: str, check: Check, state: ClusterState, nodes: Collection[str]) -> None:
        reasons = {
            name: reason
            for name in nodes
            if (reason := "; ".join(check(self.members[name], state.hosts[name], self._surroundings[name])))
        }
        if reasons:
            raise Refused.unchanged(message, "follow the advice for each host above", reasons)

    def _record_path(self, node: str, kind: record.Kind) -> str:
        # Containers on one host may all use the same client port, so their records are also named after their data.
        owns_client_port = isinstance(self.members[node].etcd.runner, Unit | StaticPod)
        volume = "" if owns_client_port else record.remembered_data(self.cluster, node)
        return record.path_of(self.cluster, kind, volume)

    def _closing_steps(self, hosts: Collection[str], last: RestoreRun) -> Iterator[Step]:
        for name in hosts:
            yield record.write_step(name, self._record_path(name, "last"), last)
            unfinished = self._record_path(name, "unfinished")
            paths = (*self.temporary_tools, f"{self.members[name].data}/{PREPARED}", unfinished)
            yield Remove(name, "remove this task's working files", paths)

    @cached_property
    def _restores(self) -> Restores:
        return record.read_restores(self.session, strict=True)

    @cached_property
    def _surroundings(self) -> dict[str, dict[str, str]]:
        return self.session.fleet.each(
            lambda host: stop_checks.read_surroundings(host, self.members[host.name]), doing="observe"
        )

    @property
    def _api_servers(self) -> dict[str, str]:
        """The path of the API server's manifest, for each host whose API server uses the member there."""
        return {
            name: facts["api_server"] for name, facts in self._surroundings.items() if facts.get("api_server")
        }


def _describe_awaited_pods(state: ClusterState) -> str:
    runners = {name: require_runner(host) for name, host in state.hosts.items() if not host.unit.running}
    names = [name for name, runner in runners.items() if isinstance(runner, StaticPod) and not runner.stopped]
    return f"kubelet has not started etcd on {', '.join(names)} yet" if names else ""


def _listed_peer_urls(state: ClusterState) -> dict[str, tuple[str, ...]]:
    return {
        name: member.peer_urls
        for name, host in state.hosts.items()
        for member in state.members
        if member.id == host.data_member_id
    }


def _has_quorum(state: ClusterState) -> str | None:
    """Say what to wait for; None with a quorum. A denied login ends the wait too: restored data may have other passwords."""
    return None if state.may_have_quorum else "the members have no quorum"
