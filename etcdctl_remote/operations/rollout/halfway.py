"""A restore or a recovery that was cut off: what is in place where, and the ways on and back."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, Unreachable
from ...observed.data_loss import INSTEAD
from ...observed.state import ClusterState, PathState
from ...plan.step import Plan
from ..ownership import kept_path
from ..recovery.surviving_logs import RESTORED, Survivor, survivors
from ..session import Session
from .restore_state import TASKS, Past, ending, forgetting, last, marked_back, moved

SERVED = timedelta(hours=1)
"""After which a cluster that came up although its restore was cut off is in use: what it holds is what one goes back to."""


def outlived(session: Session, now: ClusterState) -> ClusterState:
    """See it as done where the cluster was in use for long since, though nobody noted that. Needs `kept_path` observed."""
    return used_since(session.cluster, now, datetime.now(UTC), lambda: survivors(session, now))


def used_since(
    cluster: ClusterSpec, now: ClusterState, at: datetime, logs: Callable[[], Mapping[str, Survivor]]
) -> ClusterState:
    """Tell it by who serves at this time; where nobody does, by what the logs say."""
    past = last(cluster, now)
    if past is None or past.done or at < past.began + SERVED or apart(cluster, now):
        return now
    if now.has_quorum:
        used = len(now.cluster_ids) == 1
    else:
        used = any(one.tail.term > RESTORED and one.written > past.began + SERVED for one in logs().values())
    return _done(cluster, now, past) if used else now


def _done(cluster: ClusterSpec, now: ClusterState, past: Past) -> ClusterState:
    said = PathState("file", text=f"{past.stamp} {past.task} done")
    noted = {name: {**now.hosts[name].paths, kept_path(cluster): said} for name in past.hosts}
    hosts = {name: replace(now.hosts[name], paths=paths) for name, paths in noted.items()}
    return replace(now, hosts={**now.hosts, **hosts})


def cut_off(cluster: ClusterSpec, now: ClusterState) -> Past | None:
    """Return the last one if it has not reached every host, or was cut off and nobody serves since."""
    past = last(cluster, now)
    if past is None or (past.done and not now.has_quorum):
        return None
    return past if apart(cluster, now) or not (past.done or now.has_quorum) else None


def apart(cluster: ClusterSpec, now: ClusterState) -> dict[str, int]:
    """Say which id its cluster has on each host where there are several of this name; nothing where there is one."""
    marks = {name: host.marker for name, host in now.hosts.items() if host.marker}
    marked = {name: mark.cluster_id for name, mark in marks.items() if mark.cluster == cluster.name}
    return marked if len(set(marked.values())) > 1 else {}


def refuse_apart(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse where some hosts have what was restored in place, and others what was there before: the more would go on."""
    past, marked = cut_off(cluster, now), apart(cluster, now)
    if past is None or not marked:
        return
    found = {name: f"has a member of cluster {id:x}" for name, id in marked.items()}
    raise Refused(f"{past} has not reached every host; nothing was changed", ways(cluster, past, now), found)


def ways(cluster: ClusterSpec, past: Past, now: ClusterState) -> str:
    """Say how one goes on with it, and how one goes back."""
    found, marked = [], apart(cluster, now)
    serving = {host.cluster_id for host in now.hosts.values() if host.serving}
    if serving and (left := [name for name, id in marked.items() if id not in serving]):
        tasks = " and ".join(f"`replace-node --name {name}`" for name in left)
        found.append(f"{tasks} joins those that serve")
    if past.undone:
        found.append(f"`restore --undo --confirm {cluster.name}` again, and it goes on")
    elif not past.done and not (past.task != "restore" and now.has_quorum):
        found.append(f"`{past.task}` again, and it goes on")
    if not (past.done or past.undone) and past.task == "restore":
        found.append(f"`restore --undo --confirm {cluster.name}` puts back what was there before")
    if marked and not now.has_quorum:
        found.append(
            "was it in use since? To keep what most of them hold, `sudo systemctl start etcd` on those, then "
            "`replace-node` the others"
        )
    return "; ".join(found)


def told(session: Session, now: ClusterState, past: Past) -> str:
    """Say what is in place where one was cut off, and what to do."""
    further = ways(session.cluster, past, now)
    if apart(session.cluster, now):
        return f"{past} has not reached every host: {further}"
    there = moved(session.cluster, past, session.observe)
    if there or past.task == "restore":
        by = "it has" if _brought_by(past, now) == past else f"that {TASKS[past.task]} had"
        further = (
            f"`start` brings up what {f'{by} put in place' if there else 'was there before it'}; {further}"
        )
    return f"{past} was cut off: {further}"


def _brought_by(past: Past, now: ClusterState) -> Past:
    """Say what has brought the data that is in place on all hosts: an undo that was cut off early has brought none."""
    return past if marked_back(past, now) else replace(past, undone=0)


@contextmanager
def for_good(task: str) -> Iterator[None]:
    """Have a host that cannot be reached say what to do where it never comes back."""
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


def ended_by(session: Session, now: ClusterState, start: Plan) -> Plan:
    """Have a start end what was cut off, and say what it brings up."""
    cluster, past = session.cluster, last(session.cluster, now)
    if past is None or past.done:
        return start
    by = _brought_by(past, now)
    if not (there := moved(cluster, past, session.observe)):
        note = f"{by} had changed nothing: what was there before it is brought up"
        return replace(
            start,
            stages=(*start.stages, forgetting(cluster, past, f"Forget {past}")),
            notes=(*start.notes, note),
        )
    brought = f"on {', '.join(there)} lies what {by} has brought, not what was there before"
    note = f"{brought}: {ways(cluster, past, now)}"
    return replace(start, stages=(*start.stages, ending(cluster, by)), notes=(*start.notes, note))
