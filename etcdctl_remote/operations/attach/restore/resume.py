"""How a run continues an interrupted one.

Until the first host has swapped, it starts afresh. From then on it finishes with the data that is prepared, so no write to
the new cluster is lost.
"""

from __future__ import annotations

from dataclasses import replace

from ....observed.diagnosis.data_loss import with_data
from ....observed.state import Data
from ....plan.step import Plan
from ....plan.steps.restore import PREPARED
from ....values.codes import Coded
from ...backups.surviving_logs import read_logs, refuse_unread
from ...carry_out import carry_out
from ...consent import Consent
from ...recovery.rebuild import hint_on_failure
from ...session import Session
from . import stages
from .conclude import conclude
from .hosts import RestoreHosts
from .record import RestoreRun, Task, unfinished_refusal


def finish(hosts: RestoreHosts, consent: Consent, task: Task, source: str = "") -> Plan | None:
    """Finish the interrupted run, if it has begun to swap and this task asks for the same. None: start afresh."""
    run = hosts.restores.unfinished
    if run is None or set(run.nodes) != set(hosts.nodes) or not begun_on(hosts, run):
        return None
    unswapped = sorted(hosts.nodes.keys() - stages.holding(hosts.now, run.cluster_id))
    if not stages.holding(hosts.data_in(PREPARED), run.cluster_id).issuperset(unswapped):
        return None
    if task != run.task or source not in ("", run.source):
        # `latest` may be another backup by now. A second restore would take the place of this one for an undo.
        if unswapped or (task == "restore" and had_leader(hosts, run)):
            raise unfinished_refusal(hosts.cluster, run)
        return None
    switch = (*(stages.stop(hosts) if unswapped else ()), *stages.switch(hosts, run, unswapped))
    todo = Plan(f"finish {run}", (*switch, *stages.close_record(hosts, run)))
    if unswapped:
        lost = f"the old data on {', '.join(unswapped)} is moved aside, with any writes since that run"
        todo = todo.with_dangers([Coded("loses-writes", lost)])
    else:
        todo = todo.with_notes(
            ["all hosts have the data of that run already. It is kept, with any writes since"]
        )

    def execute(session: Session) -> None:
        nonlocal todo
        with hint_on_failure():
            session.execute(replace(todo, stages=switch))
        todo = conclude(replace(hosts, session=session), run, todo, None, ())

    carry_out(hosts.session, consent, todo, hosts.now, execute, canary=False)
    return todo


def begun_on(hosts: RestoreHosts, run: RestoreRun) -> list[str]:
    """Name the hosts on which this run has begun to swap."""
    kept = {name for name, host in hosts.data_in(run.aside).hosts.items() if host.data is not Data.ABSENT}
    return sorted(kept | stages.holding(hosts.now, run.cluster_id))


def had_leader(hosts: RestoreHosts, run: RestoreRun) -> bool:
    """Whether clients may have used what has taken the place of the old data."""
    names = stages.holding(hosts.now, run.cluster_id).union(with_data(hosts.data_in(run.aside)))
    swapped = replace(hosts.now, hosts={name: hosts.now.hosts[name] for name in names})
    logs = read_logs(hosts.session, swapped)
    refuse_unread(swapped, logs)
    return any(log.had_leader for log in logs.values())
