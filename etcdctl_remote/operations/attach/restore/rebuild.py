"""Give all members the data of one snapshot: prepare beside the data, stop all, swap, start, verify.

The steps are those of `recovery/rebuild.py`, but nothing is installed for good, and no setting changes.

A run may be killed anywhere. Until the first host swaps, the next run starts afresh. From then on it finishes with the data
that is prepared, so no write to the new cluster is lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ....backups.manifest import Content
from ....desired.inventory import editing
from ....errors import Failed, Problem
from ....observed.runners import StaticPod
from ....observed.state import Data
from ....plan.step import Gate, Plan, Stage, Step
from ....plan.steps.edit_snapshot import EditSnapshot
from ....plan.steps.install import InstallRelease
from ....plan.steps.restore import PrepareData
from ....releases.acquire import for_hosts, planned
from ....values.codes import Coded
from ...cache import cache_dir
from ...carry_out import carry_out
from ...clients.pause_patroni import Pause
from ...clients.resume_patroni import resume
from ...consent import Consent
from ...recovery import revisions
from ...recovery.rebuild import hint_on_failure, undo_hint
from ...recovery.verify_members import edited_content, verify_members
from ...rollout.restore_state import stamp_of
from ...rollout.stability import look_again
from ...session import Session
from . import stages
from .hosts import RestoreHosts
from .new_members import NewMembers, member_notes, new_members
from .record import RestoreRun, Task, unfinished_refusal

LAST_MEMBER = 90.0
"""Seconds that the other members get once a quorum serves."""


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
    once_stopped: Callable[[], None] = lambda: None
    """Raises if the snapshot has become outdated."""

    @property
    def edited(self) -> Path:
        return self.pause.into if self.pause.needed else self.snapshot


def rebuild(hosts: RestoreHosts, consent: Consent, data: NewData, heading: Plan) -> Plan:
    """`heading` has the task's title, notes and dangers."""
    cluster, at, members = hosts.cluster, datetime.now(UTC), new_members(hosts)
    ids = (*(hosts.restores.ids or [cluster.cluster_id or 0]), members.cluster_id)
    run = RestoreRun(data.task, data.source, stamp_of(at), tuple(hosts.nodes), ids, data.undoes)
    command = revisions.restore_command_with_bump(
        cluster, hosts.now, data.content.revision if data.content else None, at
    )
    prepare = (_install(hosts, dry_run=consent.dry_run), *_prepare(hosts, data, members, command))
    begin = replace(
        stages.write_record(hosts, run, "unfinished", "Record where the current data will be kept"),
        gate=data.gate,
    )
    stop, switch = tuple(stages.stop(hosts)), tuple(stages.switch(hosts, run, hosts.nodes))
    notes = (*member_notes(hosts, members), *_notes(hosts, data), *revisions.implausible_notes(hosts.now, at))
    todo = replace(heading, stages=(*prepare, begin, *stop, *switch)).with_notes(notes)

    def execute(session: Session) -> None:
        try:
            session.execute(replace(todo, stages=(*prepare, begin)))
        except Problem:
            with suppress(Problem):  # running members need the disk space
                session.execute(replace(todo, stages=(stages.clean_up(hosts),)))
            raise
        with hint_on_failure(*(() if run.undoes else (undo_hint(cluster),))):
            session.execute(replace(todo, stages=stop))
            data.once_stopped()
            session.execute(replace(todo, stages=switch))
        _verify(session, run, edited_content(data.content, data.snapshot, data.edited), command)

    session = replace(hosts.session, cluster=replace(cluster, restored_ids=frozenset(ids)))
    return _carry_out(replace(hosts, session=session), consent, todo, execute)


def finish(hosts: RestoreHosts, consent: Consent, task: Task, source: str = "") -> Plan | None:
    """Finish the interrupted run, if it has begun to swap and this task asks for the same. None: start afresh."""
    run = hosts.restores.unfinished
    if run is None or set(run.nodes) != set(hosts.nodes) or not begun_on(hosts, run):
        return None
    unswapped = sorted(hosts.nodes.keys() - stages.holding(hosts.now, run.cluster_id))
    if not stages.holding(hosts.data_in("restored"), run.cluster_id).issuperset(unswapped):
        return None
    if task != run.task or source not in ("", run.source):
        if unswapped:
            raise unfinished_refusal(hosts.cluster, run)
        return None
    todo = Plan(
        f"finish {run}", (*(stages.stop(hosts) if unswapped else ()), *stages.switch(hosts, run, unswapped))
    )
    if unswapped:
        lost = f"the old data on {', '.join(unswapped)} is moved aside, with any writes since that run"
        todo = todo.with_dangers([Coded("loses-writes", lost)])
    else:
        todo = todo.with_notes(
            ["all hosts have the data of that run already. It is kept, with any writes since"]
        )

    def execute(session: Session) -> None:
        with hint_on_failure():
            session.execute(todo)
        _verify(session, run, None, ())

    return _carry_out(hosts, consent, todo, execute)


def begun_on(hosts: RestoreHosts, run: RestoreRun) -> list[str]:
    """Name the hosts on which this run has begun to swap."""
    kept = {name for name, host in hosts.data_in(run.aside).hosts.items() if host.data is not Data.ABSENT}
    return sorted(kept | stages.holding(hosts.now, run.cluster_id))


def _carry_out(hosts: RestoreHosts, consent: Consent, todo: Plan, execute: Callable[[Session], None]) -> Plan:
    if carry_out(hosts.session, consent, todo, hosts.now, execute, canary=False):
        return todo.then(resume(hosts.session, todo))
    return todo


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


def _notes(hosts: RestoreHosts, data: NewData) -> Iterator[str]:
    yield from revisions.restart_notes(hosts.cluster)
    yield from data.pause.notes()
    if data.pause.old.cluster.auth:
        yield "this data has etcd's auth on, with the users and passwords of its time: tasks then need that root password"
    if any(host.api_server or isinstance(host.runner, StaticPod) for host in hosts.nodes.values()):
        yield "first stop any API server on another host, and pause whatever replaces failed machines, such as Cluster API"
    for name, host in hosts.nodes.items():
        if host.bound:
            yield f"{name}: systemd stops {host.bound} with etcd, because of `BindsTo=`. Start that again afterwards"


def _verify(session: Session, run: RestoreRun, content: Content | None, command: tuple[str, ...]) -> None:
    try:
        editing.set_cluster_id(session.cluster.source, run.cluster_id)
    except Problem as problem:  # the hosts' record leads from the old id to the new one
        session.ui.warn(str(problem))
    revisions.tell_restarts(session)
    all_serve = stages.serving(run.cluster_id, len(run.nodes))
    now = look_again(session.observe, all_serve, LAST_MEMBER)
    if reason := all_serve(now):
        raise Failed(
            f"the new data is in use, but not every member is healthy: {reason}", "`status` says what to do"
        )
    verify_members(session, now, content, command)
