"""What `replace-node` does on a host of an attached cluster. The *owner* is the tool that installed it.

etcd reads `initial-cluster` and `initial-cluster-state` only while it has no data. The owner's unit or manifest is
never edited. So a temporary etcd makes the learner's first start, beside the old data, and the owner's etcd then starts
with the result. That new member is the *successor*.

A reboot may start the owner's etcd at any time, and does no harm. Before the data is swapped, that etcd is either the
removed member, which the others reject, or the learner. If the learner loses its data, the next run replaces it.

A `wal-dir` cannot be swapped in one rename with the data. For such a member, the task makes its checks, and then prints
the commands for the owner.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Self
from urllib.parse import urlsplit

from ....desired.inventory.model import ClusterSpec, NodeSpec
from ....desired.inventory.value_checks import is_local
from ....desired.layout import Layout
from ....engine.confirmation import refuse_unfinishable
from ....engine.installation.discovery import config
from ....engine.rollout import membership
from ....engine.rollout.observe_members import observe_members
from ....engine.rollout.restart_member import require_runner
from ....engine.rollout.trials.peer_links import broken_connections
from ....engine.session.session import Session
from ....errors import Refused, gather, mark_unchanged
from ....observed.diagnosis.log_patterns import Topic
from ....observed.diagnosis.remedies import can_rejoin
from ....observed.diagnosis.split import lists_only_itself, serves_alone
from ....observed.host.owners_files import Reader, read_files
from ....observed.member.matching import member_of
from ....observed.member.member_state import Member
from ....observed.state import ClusterState, Data
from ....plan import conditions, permit
from ....plan.step import Plan, Stage
from ....plan.steps.data import ASIDE
from ....plan.steps.membership import AddLearner
from ....plan.steps.node import Remove, StartEtcd, StopEtcd
from ....plan.steps.restore import MARGIN, PREPARED, Places
from ....remote.runners import API_SERVER, Stoppable
from ....values.codes import Coded
from ....values.dangers import Circumstance, Danger
from ....values.quantities import size
from ...attach.installation import member_update, stop_checks
from ...attach.installation.installation import AttachedInstallation
from ...attach.installation.locate import Located
from ...attach.installation.rejoin_by_hand import RejoinByHand
from ...attach.steps.api_server import SECONDS, StartApiServer, StopApiServer
from ...attach.steps.first_start import ReceiveData, UseReceivedData
from ...recovery.newer_data_part import NewerDataPart
from .. import leave
from ..join import catch_up_stage, why_not_addable
from ..promote import promote_stages
from ..replaced_member import Replacement
from .interface import MemberHosts

_PEER_URLS = "initial-advertise-peer-urls"
_ALL_ADDRESSES = ("0.0.0.0", "::")  # noqa: S104
_FOR_PEERS = (
    "name", "advertise-client-urls", "listen-peer-urls", "peer-", "experimental-peer-", "cipher-suites", "tls-",
    "heartbeat-interval", "election-timeout",
)  # fmt: skip
"""The temporary etcd gets those of the owner's flags whose names start with one of these."""


def observe(installation: AttachedInstallation, old: str, new: str) -> tuple[AttachedHost, ClusterState]:
    """Observe the members and the host of `new`. Refused if the member cannot be replaced on that host."""
    session = installation.session
    if old != new:
        raise _not_managed_error("a member of an attached cluster is replaced only on its own host")
    if new in session.unreachable:
        raise mark_unchanged(gather({new: session.unreachable[new]}, "look for etcd"))
    member = installation.members[new]
    state = observe_members(session)
    if new not in state.hosts:
        raise Refused.unchanged(f"{new}: {state.why_unseen(new)}", "see `status`")
    if not can_rejoin(state.hosts[new]):
        raise _not_managed_error(
            f"{new}: etcd runs in {member.etcd.runner}, where this task cannot replace it"
        )
    surroundings = stop_checks.read_surroundings(session.fleet.hosts[new], member)
    cluster = replace(
        session.cluster, version=installation.observer.version(state) or session.cluster.version
    )
    installation = replace(installation, session=replace(session, cluster=cluster))
    return AttachedHost(installation, new, require_runner(state.hosts[new]), surroundings), state


def _not_managed_error(why: str) -> Refused:
    return Refused.unchanged(Coded("not-managed", why), "use the tool that installed the cluster")


def _client_url(state: ClusterState, node: str) -> str:
    """Choose a URL at which other hosts reach a member. If it advertises none, try the address that its peers use."""
    member = next(member for member in state.members if member.id == state.hosts[node].member_id)
    for url in member.client_urls:
        host = urlsplit(url).hostname or ""
        if not is_local(host) and host not in _ALL_ADDRESSES:
            return url
    advertised = urlsplit(next(iter(member.client_urls), "http://localhost:2379"))
    address, _, _ = urlsplit(member.peer_urls[0]).netloc.rpartition(":")
    return f"{advertised.scheme}://{address}:{advertised.port}"


@dataclass(frozen=True)
class AttachedHost(MemberHosts):
    """The host of an attached cluster on which both the old and the new member run."""

    installation: AttachedInstallation
    node: str
    runner: Stoppable
    surroundings: Mapping[str, str]  # the facts of `attach/scripts/before_restore.sh`, by name

    @property
    def cluster(self) -> ClusterSpec:
        return self.installation.cluster

    @property
    def located(self) -> Located:
        return self.installation.members[self.node]

    def is_joining(self, state: ClusterState, node: NodeSpec, member: Member) -> bool:
        """Whether the member is a learner with intact data. Any other member may have lost acknowledged entries."""
        host = state.hosts[node.name]
        damaged = host.failure is not None and host.failure.kind is Topic.DATA
        return member.learner and host.data_member_id == member.id and not damaged

    def refuse_unfit(self, state: ClusterState, change: Replacement) -> None:
        stop_checks.refuse_bad_certificates(self.installation.observer)
        self._refuse_rejected(state)
        data_obstacles = stop_checks.obstacles_to_rejoin(
            self.located, state.hosts[self.node], self.surroundings
        )
        join_obstacles = () if self._successor(state, change) else self._obstacles_to_join(state, change)
        if reasons := "; ".join((*data_obstacles, *join_obstacles)):
            raise Refused.unchanged(
                f"{self.node} cannot join again", "mend that, then run the task again", {self.node: reasons}
            )

    def with_release(self, session: Session, state: ClusterState, *, dry_run: bool) -> Self:
        uploads_nothing = dry_run or self._has_wal_dir
        return replace(self, installation=self.installation.with_release(state, dry_run=uploads_nothing))

    def trial_stages(self, state: ClusterState, change: Replacement) -> Iterable[Stage]:
        """Plan a trial start of a member that has data: if only a setting is wrong, a new member would fail too."""
        has_data = self.node in state.serving or state.hosts[self.node].data is Data.MEMBER
        return self.installation.trial_stages([self.node]) if change.member_to_remove and has_data else ()

    def clearing_stages(self, state: ClusterState, change: Replacement) -> Iterator[Stage]:
        """Plan to stop the old member, even if it has no process: systemd or kubelet may be about to restart it."""
        if self._successor(state, change):
            return
        if self._stops_api_server(state, change):
            yield Stage(f"Stop the API server on {self.node}", (StopApiServer(self.node),))
        stop = leave.stop_stage(change.old, StopEtcd(self.node, replaced=True, runner=self.runner))
        yield replace(stop, until=conditions.none_runs([self.node]), deadline=SECONDS)

    def join_stages(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...]
    ) -> Iterator[Stage]:
        """Plan the join. The promotion comes last, because `status` reports the run as unfinished only until then."""
        node = self.node
        successor = self._successor(state, change)
        if successor and not successor.learner:
            return
        urls = self._peer_urls(state, change)
        if successor is None:
            yield from self._first_start(state, change, members, urls)
        yield catch_up_stage(StartEtcd(node, runner=self.runner), membership.listed_at(urls[0], node, state))
        working_files = (*self.installation.temporary_tools, f"{self.located.data}/{PREPARED}")
        yield Stage(f"Clean up on {node}", (Remove(node, "remove this task's working files", working_files),))
        api_server_is_stopped = self.surroundings.get("api_server") == API_SERVER.stopped_manifest
        if self._stops_api_server(state, change) or api_server_is_stopped:
            yield Stage(f"Start the API server on {node}", (StartApiServer(node),))
        yield from promote_stages(state, node, urls[0])

    def dangers(self, state: ClusterState, change: Replacement) -> Iterator[Danger]:
        host = state.hosts[self.node]
        if host.data is not Data.MEMBER or host.health.ok or self._successor(state, change):
            return
        if lists_only_itself(host):
            served = "serves" if serves_alone(host) else "lists only itself, so it may have served"
            aside = f"{self.located.data}/{ASIDE}.{change.old.stamp}"
            yield Danger(
                Circumstance.SERVES_ALONE,
                f"{self.node} {served} as a cluster of its own. What clients wrote to that one does not join the "
                f"cluster: it stays in {aside} on {self.node}. Afterwards, restart the clients that have used it",
            )

    def complete_plan(self, session: Session, state: ClusterState, change: Replacement, plan: Plan) -> Plan:
        if self._has_wal_dir and not self._successor(state, change):
            refuse_unfinishable(session, plan, state)
            plan = plan.then(NewerDataPart(session).forecast(plan))  # its dangers belong in the refusal
            raise self._refusal_with_commands(state, change, permit.dangers(plan))
        return plan.with_notes(stop_checks.bound_units(self.node, self.surroundings))

    @property
    def _has_wal_dir(self) -> bool:
        return "wal-dir" in self.located.etcd.flags

    def _refusal_with_commands(
        self, state: ClusterState, change: Replacement, dangers: Iterable[str]
    ) -> Refused:
        node = self.node
        by_hand = self._by_hand(state, change)
        lines = [
            "run these commands in this order. If one fails, fix the cause, and run the task again for new commands. "
            f"The old data is kept in {by_hand.aside}"
        ]
        if missing := [name for name in (by_hand.etcd[0], by_hand.etcdctl[0]) if "/" not in name]:
            lines.append(f"first install {' and '.join(missing)} {self.cluster.version} on {node}")
        if (source := self._source(state)) != state.leader:
            lines.append(f"on this computer: `move-leader --to {source}`")
        lines += [f"on {node}: `{command}`" for command in by_hand.commands()]
        lines.append(f"on this computer: `replace-node --name {node}`")
        lines.append("on this computer: `compare`")
        message = f"{node} has a wal-dir, so its data must be replaced by hand"
        warnings = "; ".join((*dangers, *stop_checks.bound_units(node, self.surroundings)))
        return Refused.unchanged(message, "\n".join(lines), {node: warnings} if warnings else {}, rerun=True)

    def _by_hand(self, state: ClusterState, change: Replacement) -> RejoinByHand:
        connections = self.installation.observer.connections
        member = connections.members[self.node]
        etcdctl = member_update.find_etcdctl(self.installation.session.fleet.hosts[self.node], member)
        options = member_update.etcdctl_options(
            connections, self.node, _client_url(state, self._source(state))
        )
        etcd = member.etcd.program if member.etcd.program.startswith("/") else "etcd"  # a pod has an image
        urls = self._peer_urls(state, change)
        _program, *flags = self._command(change.old.remaining_members(state.members), urls)
        return RejoinByHand(
            member,
            old=change.member_to_remove,
            peer_urls=urls,
            etcdctl=(etcdctl or "etcdctl", *options),
            etcd=(etcd, *flags),
            stamp=change.old.stamp,
        )

    def _source(self, state: ClusterState) -> str:
        """Choose the node whose database is copied: the leader, or else any other. `refuse_different` has checked them.

        That node must lead during the join: on 3.4, a follower's database may look older than the leader's snapshot.
        """
        others = [name for name in state.serving if name != self.node]
        return min(others, key=lambda name: name != state.leader)

    def _peer_urls(self, state: ClusterState, change: Replacement) -> tuple[str, ...]:
        return (change.member_to_remove or self.installation.member(state, self.node)).peer_urls

    def _refuse_rejected(self, state: ClusterState) -> None:
        """Refuse if the new member and its peers could not connect. It would stay in the member list as a dead learner."""
        if reasons := broken_connections(self.installation.session, state, [self.node], tls=True):
            message = f"{self.node} and the other members could not connect to each other"
            raise Refused.unchanged(
                message, "fix the problem shown for each host, then run the task again", reasons
            )

    def _obstacles_to_join(self, state: ClusterState, change: Replacement) -> Iterator[str]:
        """Say what would keep the new member from joining, once the old one is removed."""
        etcd = self.located.etcd
        # If the run is killed after the removal, the next run can only take the peer URLs from the settings.
        advertised = etcd.flags.get(_PEER_URLS, "").lower().split(",")
        old = change.member_to_remove
        if old and {url.lower() for url in old.peer_urls} != set(advertised):
            listed = ",".join(old.peer_urls)
            yield f"the member list has it at {listed}: set {_PEER_URLS} to that in {etcd.source_of(_PEER_URLS)}"
        disk = state.hosts[self.node].disk
        needed = state.largest_database + MARGIN
        if disk and disk.free < needed:
            lack = f"{disk.mount} has {size(disk.free)} free, but the new data needs {size(needed)} beside the old"
            yield f"{lack}: free up {size(needed - disk.free)} there, or enlarge the disk"
        # Root does no file work in another user's directory, so the temporary etcd runs as that user.
        owner = self.surroundings.get("owner")  # of the data directory
        if owner and owner != self.surroundings.get("user") and (key := etcd.flags.get("peer-key-file")):
            host = self.installation.session.fleet.hosts[self.node]
            if not read_files(host, Reader(owner), "whole", [key], secret=True):
                data = shlex.quote(self.located.data)
                yield f"the owner of {data} cannot read {key}: run `sudo chown root {data}`, and change it back afterwards"

    def _successor(self, state: ClusterState, change: Replacement) -> Member | None:
        """The new member, if an earlier run has put its data in place."""
        return None if change.member_to_remove else member_of(self.cluster, state, change.new)

    def _stops_api_server(self, state: ClusterState, change: Replacement) -> bool:
        """Whether the host's API server may have cached an empty cluster, which this etcd forms when it lacks its data."""
        if self._successor(state, change) or not self.surroundings.get("api_server"):
            return False
        return lists_only_itself(state.hosts[self.node])

    def _first_start(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...], urls: tuple[str, ...]
    ) -> Iterator[Stage]:
        """Plan to add the learner, let a temporary etcd receive the cluster's data, and put that data in place."""
        node = self.node
        data = self.located.data
        stopped = conditions.none_runs([node])
        voter, _ = membership.choose_voter(state, but=[node])
        yield Stage(f"Install on {node}", tuple(self.installation.tool_steps(state, node)))
        yield Stage(
            f"Add {node} as a learner",
            (AddLearner(voter, node, urls, state.installed[voter].client),),
            gate=conditions.all_gates(
                stopped, lambda later: why_not_addable(self.cluster, change.new, later)
            ),
            until=membership.listed_at(urls[0], node, state),
            deadline=membership.CONFIRM_SECONDS,
        )
        receive = ReceiveData(node, self.located.etcd.reader.account, data, self._command(members, urls))
        yield Stage(f"Copy the cluster's data to {node}", (receive,), gate=stopped)
        places = Places(
            data, wal="", config="", old_data_stamp=change.old.stamp, superseded_stamp=change.old.stamp
        )
        yield Stage(f"Switch {node} to the new data", (UseReceivedData(node, places),), gate=stopped)

    def _command(self, members: tuple[Member, ...], urls: tuple[str, ...]) -> tuple[str, ...]:
        """Return the temporary etcd's command. etcd matches the other members by URL, so IDs can serve as names."""
        etcd = self.located.etcd
        version = self.cluster.version
        owners_flags = {name: value for name, value in etcd.flags.items() if name.startswith(_FOR_PEERS)}
        ignored = set(config.ignored_settings(owners_flags, version, in_file=bool(etcd.config_file)))
        other_entries = [f"{member.id:x}={url}" for member in members for url in member.peer_urls]
        own_entries = [f"{owners_flags['name']}={url}" for url in urls]
        flags = {
            "advertise-client-urls": "http://localhost:2379",
            **{name: value for name, value in owners_flags.items() if name not in ignored},
            _PEER_URLS: ",".join(urls),
            "initial-cluster": ",".join(other_entries + own_entries),
        }
        return (
            f"{Layout.release(version, self.cluster.releases_dir)}/etcd",
            *(f"--{name}={value}" for name, value in flags.items()),
        )
