"""Recover in place from one member's data. `recovery/recover.py` lists the dangers, and there are two more:

- A member may have started again empty, and serve alone. Then the operator must choose with `--node`.
- The members may still take writes then. So all stop first, and their logs are read again.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from ....backups.spool import refuse_full
from ....errors import Refused, unchanged
from ....observed.diagnosis.data_loss import with_data
from ....observed.diagnosis.split import describe_split
from ....observed.state import ClusterState, quorum
from ....plan.step import Plan, Step
from ....values.codes import Coded
from ...backups.surviving_logs import Survivor, read_logs, snapshot_step
from ...clients import old_keys
from ...clients.pause_patroni import Pause
from ...consent import Consent
from ...recovery.other_sides import find_sides, save_sides
from ...recovery.recover import SNAPSHOT, best_log, hint_next_best, log_notes, loss_note
from ...rollout.checks.quota import refuse_beyond_quota
from ...session import Session
from .hosts import look
from .rebuild import NewData, rebuild
from .record import unfinished_refusal
from .resume import finish


def recover(session: Session, consent: Consent, folder: Path, node: str = "") -> Plan:
    """Rebuild the cluster from the data of `node`, or of the member with the newest log."""
    hosts = look(session)
    if finished := finish(hosts, consent, "recover", node):
        return finished
    cluster, now = hosts.cluster, hosts.now
    if reason := _no_quorum(now):
        raise unchanged(Refused(reason, "see `status`; to go back to a backup, use `restore --from latest`"))
    logs = read_logs(session, now)
    if not node:
        if (run := hosts.restores.unfinished) and run.task != "recover":
            raise unfinished_refusal(cluster, run)
        _refuse_to_choose(now, logs)
    best = best_log(session, now, logs, node)
    refuse_beyond_quota(cluster, best.node, best.size)
    refuse_full(folder, best.size)

    pause = Pause(old_keys.on_host(session, best.node, now.installed[best.node].data), {}, folder)
    copy = snapshot_step(cluster, now, best, folder / SNAPSHOT)

    sides = find_sides(session, now, logs, best.node)

    def copy_again() -> Step:
        save_sides(hosts.session, now, sides)
        return snapshot_step(cluster, now, best_log(session, now, read_logs(session, now), node), copy.into)

    data = NewData(
        "recover", best.node, copy.into, pause, copy=copy, gate=_no_quorum, copy_once_stopped=copy_again
    )
    keys = f"the database file of {best.node} has {pause.old.count} keys; all current data is moved aside"
    heading = Plan(f"recover {cluster.name} from {best.node}", notes=(*log_notes(now, logs, best.node), keys))
    heading = heading.with_notes(side.describe(cluster, best.node) for side in sides)
    with hint_next_best(cluster, logs, best):
        return rebuild(
            hosts,
            consent,
            data,
            heading.with_dangers([Coded("rebuilds", loss_note(cluster, now, logs, best, sides))]),
        )


def _no_quorum(now: ClusterState) -> str | None:
    return "the cluster has a quorum, so there is nothing to recover" if now.has_quorum else None


def _refuse_to_choose(now: ClusterState, logs: Mapping[str, Survivor]) -> None:
    having, size = with_data(now), now.size(len(now.hosts))
    if describe_split(now):
        why = "the cluster is split, and only you know whose data is right"
    elif uncertain := [name for name in now.uncertain if name in having]:
        why = f"etcd runs on {', '.join(uncertain)}, but does not report whether it has a quorum"
    elif len(having) >= quorum(size):
        why = f"{len(having)} of {size} members still have data, which is enough for a quorum"
    else:
        return
    hint = "see `status`. `recover --node NODE` rebuilds the cluster from the data of that node"
    raise unchanged(Refused(why, hint, {name: str(log) for name, log in logs.items()}))
