"""Undo a restore in place, or one that was interrupted.

Once the new cluster has had a leader, clients may have seen its revisions. Then the old data is restored above them, as in
`recovery/undo.py`. Before that it is only renamed back, which also helps if restored data does not start.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from ....backups.spool import refuse_full
from ....errors import Failed, Refused, unchanged
from ....observed.runners import StaticPod
from ....observed.state import Data, quorum
from ....plan import conditions
from ....plan.step import Plan
from ....plan.steps.data import ASIDE
from ....plan.steps.recover import Unreadable
from ....values.codes import Coded
from ...backups.surviving_logs import (
    Survivor,
    furthest,
    read_logs,
    same_cluster,
    snapshot_step,
    without_odd,
)
from ...carry_out import carry_out
from ...clients import old_keys
from ...clients.pause_patroni import Pause
from ...consent import Consent
from ...recovery.rebuild import hint_on_failure
from ...session import Session
from . import stages
from .conclude import await_all
from .hosts import RestoreHosts, look
from .rebuild import NewData, rebuild
from .record import RestoreRun
from .resume import begun_on, finish, had_leader


def undo(session: Session, consent: Consent, folder: Path) -> Plan:
    """Bring back the data that the last run moved aside."""
    hosts = look(session)
    unfinished, last = hosts.restores.unfinished, hosts.restores.last
    if unfinished and not unfinished.undoes and not had_leader(hosts, unfinished):
        return _rename_back(hosts, consent, unfinished)
    if finished := finish(hosts, consent, "restore --undo"):
        return finished
    run = unfinished or last
    if run is None:
        raise unchanged(Refused("no host has a record of a restore to undo", "see `backup.list`"))
    if run.undoes and not unfinished:
        raise unchanged(
            Refused("the last restore is undone already", f"for other data, {_from_file(f'{ASIDE}.*')}")
        )
    return _restore_old_data(hosts, consent, run.undoes or run.stamp, folder)


def _restore_old_data(hosts: RestoreHosts, consent: Consent, stamp: str, folder: Path) -> Plan:
    session, cluster, aside = hosts.session, hosts.cluster, f"{ASIDE}.{stamp}"
    before = hosts.data_in(aside)
    logs = _largest_cluster(read_logs(session, before))
    old = old_keys.newest(session, {name: (before.installed[name].data,) for name in logs})
    if len(logs) < quorum(len(hosts.nodes)):
        said = f"the previous data is only on {len(logs)} of {len(hosts.nodes)} hosts, so it may lack writes"
        raise unchanged(Refused(said, _from_file(aside), {name: str(log) for name, log in logs.items()}))
    try:
        best = furthest(without_odd(session, before, logs))
    except Refused as disputed:
        disputed.hint = _from_file(aside)
        raise
    refuse_full(folder, best.size)

    copy = snapshot_step(cluster, before, best, folder / "undone.db")
    data = NewData(
        "restore --undo", aside, copy.into, Pause.of(session, old, folder), undoes=stamp, copy=copy
    )
    lost = f"all data written to {cluster.name} after {best.written:%Y-%m-%d %H:%M} UTC will be lost; it is moved aside"
    heading = Plan(f"undo the last restore of {cluster.name}").with_dangers([Coded("loses-writes", lost)])
    try:
        return rebuild(hosts, consent, data, heading)
    except Unreadable as damaged:
        damaged.hint = _from_file(aside)
        raise


def _largest_cluster(logs: Mapping[str, Survivor]) -> dict[str, Survivor]:
    return max((same_cluster(logs, log) for log in logs.values()), key=len, default={})


def _from_file(aside: str) -> str:
    return f"run `restore --from FILE` with a backup, or with a copy of {aside}/member/snap/db from a host's data directory"


def _rename_back(hosts: RestoreHosts, consent: Consent, run: RestoreRun) -> Plan:
    """Nothing waits for a quorum until all is as before: the old cluster may have had none."""
    begun, kept = begun_on(hosts, run), hosts.data_in(run.aside).hosts
    swapped = stages.holding(hosts.now, run.cluster_id)
    had_data = {name for name, host in hosts.now.hosts.items() if host.data is Data.MEMBER} - swapped
    had_data |= {name for name, host in kept.items() if host.data is Data.MEMBER}
    # An empty member could form a cluster of its own. Only kubelet was already trying that.
    starting = [
        name for name, host in hosts.nodes.items() if name in had_data or isinstance(host.runner, StaticPod)
    ]
    stop = tuple(stages.stop(hosts)) if begun else ()
    back = (
        *([stages.put_back(hosts, run, begun)] if begun else ()),
        stages.start(hosts, starting),
        *stages.start_api_servers(hosts),
        *stages.close_record(hosts, replace(run, undoes=run.stamp)),
    )
    todo = Plan(f"undo {run}", (*stop, *back), ("its data was never in use, so no write is lost",))

    def execute(session: Session) -> None:
        with hint_on_failure():
            session.execute(replace(todo, stages=stop))
            if had_leader(hosts, run):
                raise Failed(
                    "the new cluster has come into use meanwhile. All members are stopped, with their data"
                )
            session.execute(replace(todo, stages=back))
        await_all(hosts, conditions.all_serve(hosts.nodes), "the previous data is back")

    carry_out(hosts.session, consent, todo, hosts.now, execute, canary=False)
    return todo
