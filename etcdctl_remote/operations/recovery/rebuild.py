"""The stages that `restore`, `restore --undo` and `recover` share: a new cluster from one snapshot.

Every host restores the snapshot beside its data. Then all members stop, the directories change places by renames, and
all start together. The new cluster has a random token and so a new id: no member of the old one can join it.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from ...desired.host.identity import Marker, cluster_id, member_id
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Problem, Unreachable
from ...observed.data_loss import INSTEAD
from ...observed.state import ClusterState, Data, quorum
from ...plan import gates
from ...plan.permit import over
from ...plan.step import Gate, Plan, Stage, Step
from ...plan.steps.node import CreateUser, InstallRelease, InstallUnit, Remove
from ...plan.steps.restore import Places, PrepareData, SwapData
from ..deploy.start_stop import DEADLINE
from ..rollout import pending_change
from ..rollout.check_settings import trial_starts
from ..rollout.desired_state import DesiredState
from ..rollout.planner import installing
from ..rollout.restart_member import start_steps, stop_all_stages
from ..rollout.restore_state import RestoreNote, stamp_of
from ..session import Session


@dataclass(frozen=True)
class Rebuild:
    """A new cluster on the inventory's hosts."""

    task: str
    want: DesiredState
    now: ClusterState
    snapshot: Path
    command: tuple[str, ...]
    """etcd's tool and the flags that are the same on every host."""
    at: datetime
    earlier: RestoreNote | None = None
    """The run that this one continues: the old data stays under that run's stamp."""
    token: str = field(default_factory=lambda: secrets.token_hex(16))

    @property
    def cluster(self) -> ClusterSpec:
        """The inventory."""
        return self.want.cluster

    @property
    def cluster_id(self) -> int:
        """The id that etcd derives from the token and the peer URLs."""
        return cluster_id([self._member_id(node) for node in self.cluster.nodes])

    @property
    def note(self) -> RestoreNote:
        """What every host notes before its member stops."""
        stamp = self.earlier.stamp if self.earlier else stamp_of(self.at)
        return RestoreNote(stamp, tuple(node.name for node in self.cluster.nodes), done=False, task=self.task)

    def marker(self, node: NodeSpec) -> bytes:
        """Return the identity file of a node's new member."""
        ids = f"{self.cluster_id:x}", f"{self._member_id(node):x}"
        return Marker(self.cluster.name, *ids, node.name).encode()

    def _member_id(self, node: NodeSpec) -> int:
        return member_id([self.cluster.peer_url(node)], self.token)


def with_certificates(session: Session, job: Rebuild) -> Rebuild:
    """Sign and save the certificates. Call it after the confirmation, so that a declined plan leaves nothing."""
    return replace(job, want=replace(job.want, generation=session.issued(job.want.generation)))


def prepare(job: Rebuild) -> Stage:
    """Plan what takes time and disturbs no member: the release, the restored data, a trial of a new unit."""
    cluster = job.cluster
    steps: list[Step] = []
    for node in cluster.nodes:
        install = _install(job, node)
        command = (
            *job.command,
            f"--name={node.name}",
            f"--initial-cluster={cluster.initial_cluster}",
            f"--initial-cluster-token={job.token}",
            f"--initial-advertise-peer-urls={cluster.peer_url(node)}",
        )
        places = cluster.paths.data, cluster.paths.wal or ""
        steps += filter(_harmless, install)
        steps.append(PrepareData(node.name, job.snapshot, cluster.user, *places, command))
        if any(isinstance(step, InstallUnit) for step in install):
            # The old members are about to stop, so the trial does not dial them.
            steps += [replace(step, peers=()) for step in trial_starts(job.want, job.now, [node.name])]
    return Stage("Restore on all hosts, beside what is there", tuple(steps))


def stop(cluster: ClusterSpec, now: ClusterState) -> Iterator[Stage]:
    """Plan to stop every member that runs."""
    up = [name for name, host in now.hosts.items() if host.unit.active not in ("inactive", "failed")]
    return stop_all_stages(cluster, up, now, replaced=True)


def swap(job: Rebuild, suffix: str = "unused") -> Stage:
    """Plan the renames. Where an earlier run kept the old data, the present data goes to `STAMP-suffix`."""
    paths = job.cluster.paths
    places = Places(paths.data, paths.wal or "", paths.config, job.note.stamp, f"{stamp_of(job.at)}-{suffix}")
    steps: list[Step] = []
    for node in job.cluster.nodes:
        steps.append(SwapData(node.name, places, job.marker(node).decode()))
        steps += [step for step in _install(job, node) if not _harmless(step)]
    # The new cluster has the inventory's members, with new ids: no change of the old list is left to finish.
    steps += [pending_change.deleting(change.host) for change in pending_change.read(job.now)]
    return Stage("Put it in place", tuple(steps), gate=gates.nobody_runs(job.note.hosts))


def start(job: Rebuild) -> Stage:
    """Plan to start all members, and to wait until each serves in the new cluster."""
    steps = start_steps(job.cluster, job.note.hosts, job.want.generation)
    return Stage("Start all members together", steps, over(steps), _all_serve(job), DEADLINE)


def undo_note(job: Rebuild) -> str:
    """Say what becomes of the present data, and how to get it back."""
    if job.earlier:
        return (
            f"{job.earlier} was cut off: `restore --undo` puts back what was there before that, not what was written "
            "since"
        )
    left = [name for name, host in job.now.hosts.items() if host.data is Data.MEMBER]
    aside = "what is there now is moved aside"
    if len(left) >= quorum(len(job.now.hosts)):
        return f"{aside}, and `restore --undo` puts it back"
    if left and job.task == "restore":
        return f"{aside}; `recover` instead keeps what {', '.join(left)} still holds"
    return aside


def _install(job: Rebuild, node: NodeSpec) -> list[Step]:
    """Plan what a host lacks to run its new member."""
    host = job.now.hosts[node.name]
    membership = replace(job.want.membership(node), identity=job.marker(node))
    return list(installing(job.want, job.want.spec_as(node, host, membership), host))


def _harmless(step: Step) -> bool:
    """Whether a step may run while the old member serves."""
    return isinstance(step, CreateUser | InstallRelease)


def _all_serve(job: Rebuild) -> Gate:
    """Hold once all members serve with the new id; a member that was left over answers with the old one."""
    serve, new = gates.all_serve(job.note.hosts), job.cluster_id

    def gate(now: ClusterState) -> str | None:
        old = {name: id for id, names in now.cluster_ids.items() if id != new for name in names}
        return (
            serve(now) or "; ".join(f"{name} answers as cluster {id:x}" for name, id in old.items()) or None
        )

    return gate


@contextmanager
def cleanup_on_failure(session: Session) -> Iterator[None]:
    """Remove the prepared data from all hosts if the block fails: members that still serve need the room."""
    cluster = session.cluster
    try:
        yield
    except Problem:
        prepared = tuple(f"{place}/restored" for place in (cluster.paths.data, cluster.paths.wal) if place)
        steps = tuple(Remove(node.name, "remove what was prepared", prepared) for node in cluster.nodes)
        with suppress(Problem):
            session.execute(Plan(f"restore {cluster.name}", (Stage("Leave all as it was", steps),)))
        raise


def undo_hint(cluster: ClusterSpec) -> str:
    """Name the way back. It holds once the note is written: before, an undo means an older restore."""
    return f"`restore --undo --confirm {cluster.name}` puts back what was there before"


@contextmanager
def hint_on_failure(*ways_back: str) -> Iterator[None]:
    """Add the way on, and the ways back, to any error in the block and to Ctrl-C."""
    again = "run the same again: it goes on from here"
    try:
        yield
    except Problem as problem:
        problem.hint, problem.rerun = "; or ".join((problem.with_rerun(again), *ways_back)), True
        raise
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt("; or ".join((again, *ways_back))) from pressed


@contextmanager
def hint_on_lost_host(task: str) -> Iterator[None]:
    """Add to an unreachable host's error what to do if it never comes back."""
    try:
        yield
    except Unreachable as problem:
        way = f"if a host is lost for good, {INSTEAD}, and `{task}` again"
        if task not in ("recover", "readdress"):
            way = f"{way}; `start` brings up what the others have in place"
        if problem.hint:
            way = f"{problem.hint}; {way}" if task == "readdress" else f"{way}; if not: {problem.hint}"
        problem.hint = way
        raise
