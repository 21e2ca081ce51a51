"""Give all members the data of one snapshot: prepare beside the data, stop all, swap, start, verify.

The steps are those of `recovery/rebuild.py`, but nothing is installed for good, and no setting changes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ....backups.manifest import Content
from ....errors import Problem
from ....observed.runners import StaticPod
from ....plan.step import Gate, Plan, Stage, Step
from ....plan.steps.edit_snapshot import EditSnapshot
from ....plan.steps.install import InstallRelease
from ....plan.steps.restore import PrepareData
from ....releases.acquire import for_hosts, planned
from ...cache import cache_dir
from ...carry_out import carry_out
from ...clients.pause_patroni import Pause
from ...consent import Consent
from ...recovery import revisions
from ...recovery.rebuild import hint_on_failure, undo_hint
from ...recovery.verify_members import edited_content
from ...rollout.checks.replaced_data import v2_dangers
from ...rollout.restore_state import stamp_of
from ...session import Session
from . import stages
from .conclude import conclude
from .hosts import RestoreHosts
from .new_members import NewMembers, member_notes, new_members
from .record import RestoreRun, Task
from .resume import had_leader


@dataclass(frozen=True)
class NewData:
    """What a task gives the members."""

    task: Task
    source: str
    snapshot: Path
    pause: Pause
    content: Content | None = None
    undoes: str | None = None
    copy: Step | None = None
    """Makes the snapshot from a member's data."""
    gate: Gate | None = None
    """Must hold before anything stops."""
    copy_once_stopped: Callable[[], Step] | None = None
    """If that data may still change: plans `copy` again. The members then stop before anything is prepared."""

    @property
    def edited(self) -> Path:
        return self.pause.into if self.pause.needed else self.snapshot


def rebuild(hosts: RestoreHosts, consent: Consent, data: NewData, heading: Plan) -> Plan:
    """`heading` has the task's title, notes and dangers."""
    at, members = datetime.now(UTC), new_members(hosts)
    run = _new_run(hosts, data, members, at)
    hosts = replace(
        hosts, session=replace(hosts.session, cluster=replace(hosts.cluster, restored_ids=frozenset(run.ids)))
    )
    revision = data.content.revision if data.content else None
    command = revisions.restore_command_with_bump(hosts.cluster, hosts.now, revision, at)

    begin = (stages.open_record(hosts, run), _install(hosts, dry_run=consent.dry_run))
    prepare, stop = tuple(_prepare(hosts, data, members, command)), tuple(stages.stop(hosts, data.gate))
    early, late = ((), prepare) if data.copy_once_stopped else (prepare, ())
    switch = tuple(stages.switch(hosts, run, hosts.nodes))
    todo = replace(heading, stages=(*begin, *early, *stop, *late, *switch, *stages.close_record(hosts, run)))
    todo = todo.with_notes((*member_notes(hosts, members), *_notes(hosts, data, at)))
    todo = todo.with_dangers(v2_dangers(hosts.cluster, hosts.now.hosts.values(), todo))

    def execute(session: Session) -> None:
        nonlocal todo, late
        with _cleanup_on_failure(session, hosts):
            session.execute(replace(todo, stages=(*begin, *early)))
        with hint_on_failure(*(() if run.undoes else (undo_hint(hosts.cluster),))):
            session.execute(replace(todo, stages=stop))
            if data.copy_once_stopped:
                late = tuple(_prepare(hosts, replace(data, copy=data.copy_once_stopped()), members, command))
            session.execute(replace(todo, stages=(*late, *switch)))
        content = edited_content(data.content, data.snapshot, data.edited)
        todo = conclude(replace(hosts, session=session), run, todo, content, command)

    carry_out(hosts.session, consent, todo, hosts.now, execute, canary=False)
    return todo


def _new_run(hosts: RestoreHosts, data: NewData, members: NewMembers, at: datetime) -> RestoreRun:
    """The data of an interrupted run that was never in use is not what an undo should bring back."""
    earlier = hosts.restores.unfinished
    stamp = earlier.stamp if earlier and not had_leader(hosts, earlier) else stamp_of(at)
    ids = (*(hosts.restores.ids or [hosts.cluster.cluster_id or 0]), members.cluster_id)
    return RestoreRun(data.task, data.source, stamp, tuple(hosts.nodes), ids, data.undoes)


@contextmanager
def _cleanup_on_failure(session: Session, hosts: RestoreHosts) -> Iterator[None]:
    """Running members need the disk space. The record stays if an earlier run may have stopped them."""
    try:
        yield
    except Problem:
        with suppress(Problem):
            clean_up = stages.clean_up(hosts, with_record=not hosts.restores.unfinished)
            session.execute(Plan(f"restore {hosts.cluster.name}", (clean_up,)))
        raise


def _install(hosts: RestoreHosts, *, dry_run: bool) -> Stage:
    """The host may have no etcdutl, and root runs no file out of a container."""
    cluster, version, tell = hosts.cluster, hosts.cluster.version, hosts.session.ui.tell
    archives = {
        arch: planned(cluster.release, version, arch)
        if dry_run
        else for_hosts(cluster.release, version, arch, cache_dir(), tell)
        for arch in {host.arch for host in hosts.now.hosts.values()}
    }
    by_node = {name: archives[host.arch] for name, host in hosts.now.hosts.items()}
    steps = (
        InstallRelease(
            name, str(version), archive.path, archive.sha256, archive.origin, releases=cluster.releases
        )
        for name, archive in by_node.items()
    )
    return Stage("Bring etcd's tools, for this run only", tuple(steps))


def _prepare(
    hosts: RestoreHosts, data: NewData, members: NewMembers, command: tuple[str, ...]
) -> Iterator[Stage]:
    if data.copy:
        yield Stage(f"Copy the data of {data.copy.host}", (data.copy,))
    if data.pause.needed:
        node = min(hosts.nodes)
        member, title = (
            hosts.nodes[node].member,
            "in a copy of the snapshot, pause Patroni and delete its leader key",
        )
        where = member.data, member.etcd.user, command[0]
        edit = EditSnapshot(node, title, data.snapshot, data.edited, data.pause.requests, *where)
        yield Stage("Keep PostgreSQL's primary", (edit,))
    steps = (
        PrepareData(
            name, data.edited, host.member.etcd.user, host.member.data, "", (*command, *members.flags(name))
        )
        for name, host in hosts.nodes.items()
    )
    yield Stage("Prepare the new data on all hosts, next to the current data", tuple(steps))


def _notes(hosts: RestoreHosts, data: NewData, at: datetime) -> Iterator[str]:
    yield from revisions.implausible_notes(hosts.now, at)
    yield from revisions.restart_notes(hosts.cluster)
    yield from data.pause.notes()
    if data.pause.old.cluster.auth:
        yield "this data has etcd's auth on, with the users and passwords of its time: tasks then need that root password"
    if any(host.api_server or isinstance(host.runner, StaticPod) for host in hosts.nodes.values()):
        yield "first stop any API server on another host, and pause whatever replaces failed machines, such as Cluster API"
    for name, host in hosts.nodes.items():
        if host.bound:
            yield f"{name}: systemd stops {host.bound} with etcd, because of `BindsTo=`. Start that again afterwards"
