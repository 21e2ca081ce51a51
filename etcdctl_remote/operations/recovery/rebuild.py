"""The stages that `restore`, `restore --undo` and `recover` share: a new cluster from one snapshot.

Every host restores the snapshot beside its data. Then all members stop, the directories are swapped by renaming, and
all members start together. The new cluster has a random token and so a new id: no member of the old one can join it.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from ...desired.host.identity import Identity, cluster_id, member_id
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Problem, Unreachable
from ...observed.diagnosis.data_loss import INSTEAD
from ...observed.state import ClusterState, Data, quorum
from ...plan import conditions
from ...plan.permit import over
from ...plan.step import Gate, Plan, Stage, Step
from ...plan.steps.edit_snapshot import EditSnapshot
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...plan.steps.node import CreateUser, InstallUnit, Remove
from ...plan.steps.restore import PREPARED, Places, PrepareData, SwapData
from ...values.secret import Login
from ..carry_out import take_back
from ..clients.old_keys import OldKeys
from ..clients.pause_patroni import Pause
from ..deploy.start_stop import DEADLINE
from ..rollout import pending_change
from ..rollout.desired_state import DesiredState
from ..rollout.install import installing
from ..rollout.restart_member import start_steps, stop_all_stages
from ..rollout.restore_state import RestoreNote, stamp_of
from ..rollout.trials.new_settings import trial_starts
from ..session import Session
from .revisions import member_flags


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
    pause: Pause | None = None
    """None if the snapshot has no old keys."""

    @property
    def source(self) -> Path:
        """The snapshot that the members are built from."""
        return self.pause.into if self.pause and (self.pause.needed or self.login) else self.snapshot

    @property
    def login(self) -> Login | None:
        """The login of our tasks, if it has to be written into the data."""
        return (
            self.want.generation.login if self.pause and needs_login(self.cluster, self.pause.old) else None
        )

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
        """The note that every host records before its member stops."""
        stamp = self.earlier.stamp if self.earlier else stamp_of(self.at)
        return RestoreNote(stamp, tuple(node.name for node in self.cluster.nodes), done=False, task=self.task)

    def marker(self, node: NodeSpec) -> bytes:
        """Return the identity file of a node's new member."""
        ids = f"{self.cluster_id:x}", f"{self._member_id(node):x}"
        return Identity(self.cluster.name, *ids, node.name).encode()

    def _member_id(self, node: NodeSpec) -> int:
        return member_id([self.cluster.peer_url(node)], self.token)


def needs_login(cluster: ClusterSpec, old: OldKeys) -> bool:
    """Whether only a password gives the role root in this data. The password of that time may be lost."""
    return old.cluster.auth and not cluster.knows_certificates


def with_certificates(session: Session, job: Rebuild) -> Rebuild:
    """Sign and save the certificates. Call it after the confirmation, so that a declined plan leaves nothing."""
    return replace(job, want=replace(job.want, generation=session.certs.issued(job.want.generation)))


def prepare(job: Rebuild) -> tuple[Stage, ...]:
    """Plan the slow steps that disturb no member: install etcd, restore the data, try a new unit."""
    cluster, first = job.cluster, tuple(_edit(job))
    steps: list[Step] = []
    for node in cluster.nodes:
        install = [step for step in _install(job, node) if not any(step in stage.steps for stage in first)]
        flags = member_flags(node.name, cluster.peer_url(node), cluster.initial_cluster, job.token)
        places = cluster.paths.data, cluster.paths.wal or ""
        steps += filter(_harmless, install)
        steps.append(PrepareData(node.name, job.source, cluster.user, *places, (*job.command, *flags)))
        if any(isinstance(step, InstallUnit) for step in install):
            # The old members are about to stop, so the trial does not connect to them.
            steps += [replace(step, peers=()) for step in trial_starts(job.want, job.now, [node.name])]
    return *first, Stage("Prepare the new data on all hosts, next to the current data", tuple(steps))


def _edit(job: Rebuild) -> Iterator[Stage]:
    if not job.pause or job.source == job.snapshot:
        return
    changes = {}
    if job.pause.needed:
        changes["PostgreSQL's primary"] = "pause Patroni and delete its leader key"
    if job.login:
        changes["the login of these tasks"] = f"give the user {job.login.user} its present password"
    cluster, node = job.cluster, job.cluster.nodes[0]
    title = f"in a copy of the snapshot, {', and '.join(changes.values())}"
    where = cluster.paths.data, cluster.user, job.command[0]
    edit = EditSnapshot(node.name, title, job.snapshot, job.source, job.pause.requests, *where, job.login)
    yield Stage(f"Keep {' and '.join(changes)}", (*filter(_harmless, _install(job, node)), edit))


def stop(cluster: ClusterSpec, now: ClusterState) -> Iterator[Stage]:
    """Plan to stop every member that runs."""
    up = [name for name, host in now.hosts.items() if not host.unit.idle]
    return stop_all_stages(cluster, up, now, replaced=True)


def swap(job: Rebuild, suffix: str = "unused") -> Stage:
    """Plan the renames. Where an earlier run kept the old data, the present data goes to `STAMP-suffix`."""
    paths = job.cluster.paths
    places = Places(paths.data, paths.wal or "", paths.config, job.note.stamp, f"{stamp_of(job.at)}-{suffix}")
    steps: list[Step] = []
    for node in job.cluster.nodes:
        steps.append(SwapData(node.name, places, job.marker(node).decode()))
        steps += [step for step in _install(job, node) if not _harmless(step)]
    # The new cluster has the inventory's members, with new ids, so a pending member change no longer applies.
    steps += [pending_change.deleting(change.host) for change in pending_change.read(job.now)]
    return Stage("Switch to the new data", tuple(steps), gate=conditions.none_runs(job.note.hosts))


def start(job: Rebuild) -> Stage:
    """Plan to start all members, and to wait until each serves in the new cluster."""
    steps = start_steps(job.cluster, job.note.hosts, job.want.generation)
    return Stage("Start all members together", steps, over(steps), _all_serve(job), DEADLINE)


def undo_note(job: Rebuild) -> str:
    """Say what becomes of the present data, and how to get it back."""
    if job.earlier:
        return (
            f"{job.earlier} was interrupted: `restore --undo` brings back the data from before that run, without any "
            "later writes"
        )
    left = [name for name, host in job.now.hosts.items() if host.data is Data.MEMBER]
    aside = "the current data is moved aside"
    if len(left) >= quorum(len(job.now.hosts)):
        return f"{aside}, and `restore --undo` brings it back"
    if left and job.task == "restore":
        return f"{aside}; to keep using the data that is still on {', '.join(left)}, run `recover` instead"
    return aside


def _install(job: Rebuild, node: NodeSpec) -> list[Step]:
    """Plan what a host lacks to run its new member."""
    host = job.now.hosts[node.name]
    membership = replace(job.want.membership(node), identity=job.marker(node))
    return list(installing(job.want, job.want.spec_as(node, host, membership), host))


def _harmless(step: Step) -> bool:
    """Whether a step may run while the old member serves."""
    return isinstance(step, CreateUser | InstallRelease | UnpackPackage)


def _all_serve(job: Rebuild) -> Gate:
    """Wait until all members are healthy with the new id. A leftover old member would report the old id.

    A member that denies us is ready, so it has a quorum. The data may lack its node's user, which is created next.
    """
    new = job.cluster_id

    def gate(now: ClusterState) -> str | None:
        old = {name: id for id, names in now.cluster_ids.items() if id != new for name in names}
        down = conditions.all_serve([name for name in job.note.hosts if name not in now.denied])(now)
        return down or "; ".join(f"{name} reports cluster id {id:x}" for name, id in old.items()) or None

    return gate


@contextmanager
def cleanup_on_failure(session: Session) -> Iterator[None]:
    """Remove the prepared data from all hosts if the block fails: running members need the disk space."""
    cluster = session.cluster
    try:
        yield
    except Problem:
        prepared = tuple(f"{place}/{PREPARED}" for place in cluster.paths.directories)
        steps = tuple(Remove(node.name, "remove the prepared data", prepared) for node in cluster.nodes)
        with suppress(Problem):
            take_back(session, Plan(f"restore {cluster.name}", (Stage("Clean up", steps),)))
        raise


def undo_hint(cluster: ClusterSpec) -> str:
    """Name the undo command. Use it only once the note is written: before that, it would undo an older restore."""
    return f"run `restore --undo --confirm {cluster.name}` to get the previous data back"


@contextmanager
def hint_on_failure(*undos: str) -> Iterator[None]:
    """Tell the operator how to continue or undo, on any error in the block and on Ctrl-C."""
    again = "run the task again: it continues from here"
    try:
        yield
    except Problem as problem:
        problem.hint, problem.rerun = "; or ".join((problem.with_rerun(again), *undos)), True
        raise
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt("; or ".join((again, *undos))) from pressed


@contextmanager
def hint_on_lost_host(task: str, *, managed: bool = True) -> Iterator[None]:
    """Add to an unreachable host's error what to do if it never comes back. An attached cluster has its own advice."""
    try:
        yield
    except Unreachable as problem:
        if not managed:
            raise
        fix = f"if a host is lost for good, {INSTEAD}, then run `{task}` again"
        if task not in ("recover", "readdress"):
            fix = f"{fix}; `start` starts the other members with the data they have now"
        if problem.hint:
            fix = (
                f"{problem.hint}; {fix}"
                if task == "readdress"
                else f"{fix}; if the host is not lost: {problem.hint}"
            )
        problem.hint = fix
        raise
