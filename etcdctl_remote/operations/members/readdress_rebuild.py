"""Rebuild a cluster whose members all have new addresses, and cannot find each other there.

It is a recovery, with the stages and dangers of `recovery/recover.py`. But a majority of the logs is there, so no
acknowledged write is lost and revisions stay as they are. With less than a majority it is refused.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.state import ClusterState, Data, quorum
from ...plan.step import Plan
from ...values.codes import Coded
from ..backups.surviving_logs import Survivor, choose, furthest, read_logs, without_odd
from ..carry_out import carry_out
from ..consent import Consent
from ..recovery import other_members, resume, revisions
from ..recovery.rebuild import Rebuild
from ..recovery.recover import SNAPSHOT, execute_and_verify, hint_next_best, plan, refuse_quorum
from ..rollout import apply
from ..rollout.checks.quota import refuse_beyond_quota
from ..rollout.checks.safety import refuse_unrestorable
from ..rollout.desired_state import DesiredState
from ..rollout.restore_state import unfinished
from ..session import Session, resolved

MOVE = "readdress"
"""The task in the note on the hosts."""
NOTHING_LOST = (
    "a majority of the members still have their data, so no acknowledged write is lost and revisions continue; the members "
    "get new ids"
)


def readdress_rebuild(session: Session, consent: Consent, folder: Path) -> Plan:
    """Rebuild the cluster at the inventory's addresses."""
    cluster = resolved(session.cluster)
    want = DesiredState(cluster, session.certs.prepare())
    in_place = apply.observe(session, want)
    if in_place.has_quorum and unfinished(cluster, in_place):
        return resume.finish(session, consent)
    earlier, now = resume.data_to_recover(session, in_place)

    refuse_quorum(cluster, now)
    refuse_unrestorable(want, in_place)
    other_members.refuse_running(session, cluster, now)
    logs = read_logs(session, now)
    _refuse_minority(cluster, now, choose(cluster, now, logs, ""))
    best = furthest(without_odd(session, now, logs))
    refuse_beyond_quota(cluster, best.node, best.size)

    want = apply.with_archives(session, want, now, dry_run=consent.dry_run)
    command = revisions.restore_command(cluster.version)
    job = Rebuild(MOVE, want, now, folder / SNAPSHOT, command, datetime.now(UTC), earlier)
    todo = plan(job, logs, best, NOTHING_LOST)
    todo = replace(todo, dangers=(Coded("rebuilds", "the members are recreated at their new addresses"),))

    def run(session: Session) -> None:
        with hint_next_best(cluster, logs, best):
            execute_and_verify(session, todo, job, best)

    carry_out(session, consent, todo, now, run, canary=False)
    return todo


def _refuse_minority(cluster: ClusterSpec, now: ClusterState, best: Survivor) -> None:
    """Refuse a move with less than a majority of the data: writes may be lost, which `recover` asks about.

    The unit of a host that was unreachable while members joined lists too few, so the longest list counts.
    """
    having = [host for host in now.hosts.values() if host.data is Data.MEMBER]
    size = max((len(host.installed.listed) for host in having if host.installed), default=0) or len(
        cluster.nodes
    )
    if len(having) < quorum(size):
        raise Refused(
            f"only {len(having)} of {size} members of {cluster.name} have their data; nothing was changed",
            f"run `recover --node {best.node} --confirm {cluster.name}`: {best.node} has the newest data that is left, "
            "and later writes may be lost",
        )
