"""Tell a script's second try from a new restore.

A restore can fail after it has replaced the data, as for a client's dead host. A script then runs it again, perhaps from a
fresh checkout, and would lose all that clients wrote meanwhile. So the hosts record that work is left. The run is not kept
unfinished instead, because a dead host would then block every later restore of that backup.
"""

from __future__ import annotations

from ...engine.rollout.restore_state import RestoreNote, describe_run, finishing_task
from ...errors import Refused, mark_unchanged
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ..backups.fetch import FetchedBackup
from . import resume, revisions
from .rebuild import Rebuild


def repetition(job: Rebuild, backup: FetchedBackup, revision: int | None) -> Plan:
    """Return the danger of this restore if it tries the last one again; else nothing. `revision` is the backup's."""
    last = job.installation.read_note(job.state)
    if last is None or job.interrupted_run or not _is_second_try(last, backup):
        return Plan("")
    if _has_no_newer_writes(job.state, last, revision):
        return Plan("")
    if not resume.is_in_place(job.installation.session, last, job.state):
        return Plan("")
    danger = Danger(
        Circumstance.REPEATS_RESTORE,
        f"{describe_run(last, job.at)}, has replaced the data already: a second restore would lose the writes since",
    )
    hint = f"run `{finishing_task(job.cluster, last)}`, which does the work that it has left, and keeps all writes"
    objection = mark_unchanged(Refused(Coded(danger.code, danger), hint))
    return Plan("").with_dangers([danger]).with_objection(objection)


def _is_second_try(last: RestoreNote, backup: FetchedBackup) -> bool:
    """Whether the `last` run has left work, and its command could choose this backup: `latest` may be newer by now."""
    if last.task != "restore" or last.is_undo or (last.done and not last.work_left):
        return False
    is_of_restored_data = backup.manifest is not None and backup.manifest.cluster_id == last.cluster_id
    return backup.checksum == last.source or is_of_restored_data


def _has_no_newer_writes(state: ClusterState, last: RestoreNote, backup_revision: int | None) -> bool:
    """Whether the cluster is seen at the backup's revision, or at the one to which the `last` run has raised it."""
    newest = max((endpoint.revision for endpoint in state.endpoints.values()), default=0)
    raised = revisions.lowest_first_revision(last.began)
    if backup_revision == 1:  # a snapshot without writes is raised from 0
        raised -= 1
    return state.has_quorum and newest in (backup_revision, raised)
