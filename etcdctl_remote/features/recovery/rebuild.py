"""The stages that `restore`, `restore --undo` and `recover` share: a new cluster from one snapshot.

Every host restores the snapshot beside its data. Then all members stop, the directories are swapped by renaming, and
all members start together. The new cluster has a random token and so a new id: no member of the old one can join it.
Each host keeps a *note* (`RestoreNote`) of the last run, from which an undo or a rerun finds the old data.
"""

import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path

from ...desired.host.identity import Identity, cluster_id, member_id
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...engine import tokens
from ...engine.installation.interface import Installation, MemberSettings
from ...engine.rollout import pending_change
from ...engine.rollout.checks.left_behind import v2_dangers
from ...engine.rollout.host_notes import stamp_of
from ...engine.rollout.restart_member import require_runner, start_steps, stop_all_stages
from ...engine.rollout.restore_state import RestoreNote
from ...engine.rollout.stability import observe_stable
from ...engine.session.session import ConfirmedSession
from ...errors import Problem
from ...observed.state import ClusterState, Data, quorum
from ...plan import conditions
from ...plan.permit import permit_for_steps
from ...plan.step import Gate, Note, Plan, Stage, Step
from ...plan.steps.data import ASIDE
from ...plan.steps.node import Remove
from ...plan.steps.restore import PREPARED, Places, PrepareData, SwapData
from ...values.secret import Login
from ..adoption.old_units import replace_old_unit, with_our_units
from ..backups.stored.manifest import Content
from ..backups.surviving_logs import Survivor, plan_snapshot, version_on
from ..deploy.start_stop import DEADLINE
from ..patroni.old_keys import OldKeys
from ..patroni.rebuild_pause import Pause
from ..patroni.steps import EditSnapshot
from . import other_members, revisions
from .release import version_notes
from .verify_members import verify_members


@dataclass(frozen=True)
class Rebuild:
    """A new cluster on the inventory's hosts."""

    task: str
    installation: Installation
    state: ClusterState
    snapshot: Path
    command: tuple[str, ...]
    """etcd's tool and the flags that are the same on every host."""
    at: datetime
    interrupted_run: RestoreNote | None = None
    """The interrupted run that this one continues. The old data stays in the directory that it was first moved to."""
    origin: str = ""
    """Where the snapshot comes from, as `RestoreNote.source` says it."""
    backup: str = ""
    """The name of the backup that is restored, or whose restore is undone."""
    pause: Pause | None = None
    """What is known of the snapshot's keys, and the edits that pause Patroni. None for `readdress`, which edits nothing."""
    token: str = field(default_factory=lambda: secrets.token_hex(16))

    @property
    def final_snapshot(self) -> Path:
        """The file that the members are built from: the snapshot, or its edited copy."""
        if self.pause and (self.pause.needed or self.login):
            return self.pause.edited_snapshot
        return self.snapshot

    @property
    def login(self) -> Login | None:
        """The login of our tasks, if it has to be written into the data."""
        return self.installation.login if self.pause and needs_login(self.cluster, self.pause.old) else None

    @property
    def cluster(self) -> ClusterSpec:
        return self.installation.cluster

    @cached_property
    def members(self) -> dict[str, MemberSettings]:
        """The new members, by node."""
        return {node.name: self.installation.member(self.state, node.name) for node in self.cluster.nodes}

    @property
    def cluster_id(self) -> int:
        """The id that etcd derives from the token and the peer URLs."""
        return cluster_id(map(self._member_id, self.members))

    @property
    def note(self) -> RestoreNote:
        """The note that every host records before its member stops."""
        return RestoreNote(
            self.interrupted_run.stamp if self.interrupted_run else stamp_of(self.at),
            tuple(self.members),
            done=False,
            task=self.task,
            source=self.origin,
            cluster_id=self.cluster_id,
            backup=self.backup,
        )

    def identity(self, node: str) -> bytes:
        """Return the identity file of a node's new member."""
        return Identity(
            self.cluster.name, f"{self.cluster_id:x}", f"{self._member_id(node):x}", node
        ).encode()

    def with_certificates(self) -> Rebuild:
        return replace(self, installation=self.installation.with_certificates())

    def _member_id(self, node: str) -> int:
        return member_id(self.members[node].peer_urls, self.token)


def needs_login(cluster: ClusterSpec, old: OldKeys) -> bool:
    """Whether our tasks need a password to log in to this data. The password that the data has may no longer be known."""
    return old.cluster.auth and not cluster.knows_certificates


# -- stages, in their order --------------------------------------------------------------------


def begin(job: Rebuild) -> Iterator[Stage]:
    """Plan to add to the previous run's note that a new run began. If that stops early, an undo spares the previous run."""
    if former := _former_run(job):
        yield job.installation.write_note(
            replace(former, next_run_began=True), "Record that this task has begun"
        )


def _former_run(job: Rebuild) -> RestoreNote | None:
    """Return the note that this run replaces, if an undo can still reach its old data."""
    former = None if job.interrupted_run else job.installation.read_note(job.state)
    is_undone = former and former.is_undo and former.serving
    return None if is_undone else former


def trials(installation: Installation, state: ClusterState) -> Iterable[Stage]:
    """Plan a trial start of every member. A cluster that is surely down gets none, so that its repair is not held up."""
    return installation.trial_stages(state.hosts) if state.has_quorum or state.uncertain else ()


def tools(job: Rebuild) -> Iterator[Stage]:
    if steps := tuple(step for node in job.members for step in job.installation.tool_steps(job.state, node)):
        yield Stage("Prepare the hosts", steps)


def copy_data_step(job: Rebuild, state: ClusterState, log: Survivor) -> Step:
    """Plan to make the snapshot from a member's data.

    A temporary etcd runs on a copy of the data. It is never newer than the inventory's version, because it would then
    convert the copy to a newer format.
    """
    version = min(version_on(job.cluster, state.hosts[log.node]), job.cluster.version)
    if job.pause and job.pause.old.cluster.minor > version.minor:  # the host was downgraded since
        version = job.cluster.version
    programs = Layout.release(version, job.cluster.releases_dir)
    return replace(plan_snapshot(job.cluster, state, log, job.snapshot), programs=programs)


def prepare(job: Rebuild) -> Iterator[Stage]:
    """Plan to restore the snapshot beside the data. That is slow, but disturbs no member."""
    yield from _snapshot_edit_stages(job)
    initial_cluster = ",".join(
        f"{member.name}={url}" for member in job.members.values() for url in member.peer_urls
    )
    steps = []
    for node, member in job.members.items():
        flags = revisions.member_flags(member.name, ",".join(member.peer_urls), initial_cluster, job.token)
        command = (*job.command, *flags)
        steps.append(
            PrepareData(
                node, job.final_snapshot, user=member.user, data=member.data, wal=member.wal, words=command
            )
        )
    yield Stage("Prepare the new data on all hosts, next to the current data", tuple(steps))


def _snapshot_edit_stages(job: Rebuild) -> Iterator[Stage]:
    if not job.pause or job.final_snapshot == job.snapshot:
        return
    changes_by_purpose = {}
    if job.pause.needed:
        changes_by_purpose["PostgreSQL's primary"] = "pause Patroni and delete its leader key"
    if job.login:
        changes_by_purpose["the login of these tasks"] = (
            f"give the user {job.login.user} its present password"
        )
    node, member = next(iter(job.members.items()))  # any host can make the edit
    title = f"in a copy of the snapshot, {', and '.join(changes_by_purpose.values())}"
    edit = EditSnapshot(
        node,
        title,
        snapshot=job.snapshot,
        into=job.final_snapshot,
        requests=job.pause.requests,
        data=member.data,
        user=member.user,
        tool=job.command[0],
        login=job.login,
    )
    yield Stage(f"Keep {' and '.join(changes_by_purpose)}", (edit,))


def write_note_stage(job: Rebuild) -> Stage:
    """Plan to write the note from which an undo, or a later run, finds the old data."""
    return job.installation.write_note(job.note, "Record where the current data will be kept")


def stop(installation: Installation, state: ClusterState, *, at_once: bool = True) -> Iterator[Stage]:
    """Plan to stop every member that runs, or that its runner (such as systemd or kubelet) may start again."""
    to_stop = [
        name
        for name, host in state.hosts.items()
        if not (host.unit.idle and require_runner(host).acts_at_once)
    ]
    yield from installation.before_outage()
    yield from stop_all_stages(installation.cluster, to_stop, state, replaced=True, at_once=at_once)


def swap(job: Rebuild, suffix: str = "unused") -> Stage:
    """Plan to move the present data aside, and to rename the prepared data into its place.

    If an earlier run has already moved the old data aside, that stays, and the present data goes to `TIME-suffix`.
    """
    steps: list[Step] = []
    for node, member in job.members.items():
        places = Places(
            member.data, member.wal, member.config, job.note.stamp, f"{stamp_of(job.at)}-{suffix}"
        )
        steps += replace_old_unit(job.state.hosts[node])
        steps.append(SwapData(node, places, job.identity(node).decode()))
        steps += job.installation.setup_steps(job.state, node, job.identity(node))
    # The new cluster has the inventory's members, with new ids, so a pending member change no longer applies.
    steps += [pending_change.delete_step(change.host) for change in pending_change.read(job.state)]
    return Stage("Switch to the new data", tuple(steps), gate=conditions.none_runs(job.members))


def start(job: Rebuild) -> Iterable[Stage]:
    """Plan to start all members, and to wait until each serves in the new cluster."""
    generation = job.installation.session.certs.readable()
    steps = start_steps(job.cluster, with_our_units(job.state), job.members, generation)
    gate = permit_for_steps(steps)
    stage = Stage("Start all members together", steps, gate, until=_all_serve(job), deadline=DEADLINE)
    return job.installation.start_stages(stage, after_outage=True)


def switch(job: Rebuild) -> tuple[Stage, ...]:
    """Plan the outage in which prepared data replaces the present data."""
    return *stop(job.installation, job.state), swap(job), *start(job), job.installation.mark_serving(job.note)


def _all_serve(job: Rebuild) -> Gate:
    """Wait until all members are healthy with the new id. A leftover old member would report the old id.

    A member that denies us access counts as healthy: it only answers once it has a quorum. The restored data may lack
    the etcd user of its node, which is created afterwards.
    """
    new_id = job.cluster_id

    def gate(state: ClusterState) -> str | None:
        old_ids = {name: id for id, names in state.cluster_ids.items() if id != new_id for name in names}
        must_serve = [name for name in job.note.hosts if name not in state.denied]
        if why_down := conditions.all_serve(must_serve)(state):
            return str(why_down)
        return "; ".join(f"{name} reports cluster id {id:x}" for name, id in old_ids.items()) or None

    return gate


# -- what the plan says ------------------------------------------------------------------------


def with_warnings(job: Rebuild, plan: Plan) -> Plan:
    """Add the notes and dangers that all rebuilds share. The plan then shows only the titles of its stages."""
    plan = plan.with_notes(other_members.notes(job.installation, job.state))
    plan = plan.with_notes(revisions.implausible_notes(job.state, job.at))
    plan = plan.with_notes(version_notes(job.cluster, job.state))
    auth = None
    if job.pause:
        plan = plan.with_notes(job.pause.notes())
        auth = None if job.pause.old.revision is None else job.pause.old.cluster.auth  # None: unreadable data
    plan = plan.then(job.installation.rebuild_warnings(job.state, auth=auth))
    # The data that `recover` takes is the cluster's last state, so it tells itself whether auth was on.
    is_blind = job.task == "restore" and not any(host.endpoint for host in job.state.hosts.values())
    plan = plan.with_dangers(tokens.auth_ends(job.installation.session, in_backup=auth, is_blind=is_blind))
    return plan.as_outline().with_dangers(v2_dangers(job.cluster, job.state.hosts.values(), plan))


def undo_note(job: Rebuild) -> str:
    """Say what becomes of the present data, and how to get it back."""
    if job.interrupted_run:
        return (
            f"{job.interrupted_run} was interrupted: `restore --undo` brings back the data from before that run. "
            f"Any writes to the data that it put in place are only kept in {ASIDE}.{stamp_of(job.at)}-unused, in the "
            "data directory"
        )
    with_data = [name for name, host in job.state.hosts.items() if host.data is Data.MEMBER]
    note = "the current data is moved aside"
    if len(with_data) >= quorum(len(job.state.hosts)):
        note += ", and `restore --undo` brings it back"
    elif with_data and job.task == "restore":
        note += f"; to keep using the data that is still on {', '.join(with_data)}, run `recover` instead"
    return note


def lost_undo_notes(job: Rebuild) -> Iterator[Note]:
    """Warn that the last finished restore or recovery can no longer be undone after this one."""
    if former := _former_run(job):
        yield Note.loss(
            f"the data from before {former} stays in {former.aside}, but no undo reaches it any more: "
            f"`restore --from NODE:{former.aside}` does"
        )


# -- running the plan --------------------------------------------------------------------------


@contextmanager
def cleanup_on_failure(session: ConfirmedSession, job: Rebuild) -> Iterator[None]:
    """Remove the prepared data from all hosts if the block fails: running members need the disk space."""
    try:
        yield
    except Problem:
        with suppress(Problem):
            session.take_back(Plan(f"restore {job.cluster.name}", (clean_up(job.installation, job.state),)))
        raise


def clean_up(installation: Installation, state: ClusterState) -> Stage:
    """Plan to remove the prepared data, and the tools that were brought for it."""
    steps = []
    for node in installation.cluster.nodes:
        member = installation.member(state, node.name)
        prepared = (f"{place}/{PREPARED}" for place in (member.data, member.wal) if place)
        steps.append(
            Remove(node.name, "remove the prepared data", (*prepared, *installation.temporary_tools))
        )
    return Stage("Clean up", tuple(steps))


def switch_and_verify(
    session: ConfirmedSession, job: Rebuild, plan: Plan, expected: Content | None = None
) -> None:
    """Run the stages that end with the new cluster serving, and check that every member has the `expected` data."""
    known_ids = session.cluster.restored_ids | {job.cluster_id}  # the session must accept the new id
    session = replace(session, cluster=replace(job.cluster, restored_ids=known_ids))
    state = session.execute(plan)
    verify_members(session, state or observe_stable(session), expected, job.command if expected else ())
    revisions.tell_restarts(session)
