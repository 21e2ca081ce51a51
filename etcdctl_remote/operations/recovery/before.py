"""What there was before a restore: noted on every host, kept beside its data, and put back where that is wanted.

Where a restore was cut off, both another one and an undo go on from there.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from ...desired.inventory.model import ClusterSpec
from ...errors import Problem, Refused
from ...observed.state import ClusterState, Data, PathState, quorum
from ...plan import gates
from ...plan.step import Plan, Stage
from ...plan.steps.node import ASIDE, Remove
from ...plan.steps.restore import Places, PutBack
from ..ownership import kept_path
from ..rollout.desired_state import Wish
from ..rollout.restart_member import all_stopping
from ..rollout.restore_state import Kept, Observe, Past, forgetting, last, mixed, moved, noting, stamp_of
from ..rollout.stability import settled
from ..rollout.verify import paths
from ..session import Session
from .revisions import behind
from .surviving_logs import RESTORED, Survivor, survivors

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
    if past is None or past.done or at < past.began + SERVED or mixed(cluster, now):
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


def seen(session: Session, want: Wish) -> ClusterState:
    """Observe the hosts once they stand still."""
    return settled(lambda: session.observe(paths(want)), len(want.cluster.nodes))


def original(cluster: ClusterSpec, now: ClusterState, observe: Observe) -> ClusterState:
    """See members as a run that was cut off found them: their data where it moved that, and none that it had made."""
    past = last(cluster, now)
    return now if past is None or past.done else as_kept(now, past, moved(cluster, past, observe))


def as_kept(now: ClusterState, past: Past, found: Mapping[str, Kept]) -> ClusterState:
    """See members with the data that they keep from before, where they keep any."""
    hosts = dict(now.hosts)
    for name, kept in found.items():
        host = hosts[name]
        if kept.member and host.told:
            place = f"{ASIDE}.{past.stamp}"
            wal = host.told.wal and f"{host.told.wal}/{place}"
            told = replace(host.told, data=f"{host.told.data}/{place}", wal=wal)
            hosts[name] = replace(host, data=Data.MEMBER, told=told)
        else:
            hosts[name] = replace(host, data=Data.ABSENT)
    return replace(now, hosts=hosts)


@contextmanager
def clearing_up(session: Session, cluster: ClusterSpec) -> Iterator[None]:
    """Where one host could not be prepared, remove what the others have ready: they serve on, and need their room."""
    try:
        yield
    except Problem:
        paths_ = [place for place in (cluster.paths.data, cluster.paths.wal) if place]
        ready = tuple(f"{place}/restored" for place in paths_)
        steps = tuple(Remove(node.name, "remove what was prepared", ready) for node in cluster.nodes)
        with suppress(Problem):
            session.execute(Plan(f"restore {cluster.name}", (Stage("Leave all as it was", steps),)))
        raise


def plan_undo(cluster: ClusterSpec, now: ClusterState, observe: Observe, at: datetime) -> Plan:
    """Stop all, and change places again, where anything was moved; forget the restore once that serves."""
    past = last(cluster, now)
    if past is None:
        raise Refused(
            f"no host of {cluster.name} keeps anything from before a restore; nothing was changed",
            f"its note would be {kept_path(cluster)} there. What was undone just now serves again: `status`. Was that the "
            f"mistake? `restore --from FILE` takes a copy of `{cluster.paths.data}/{ASIDE}.*-undone/member/snap/db`",
        )
    past = replace(past, undone=0)  # one that was cut off is begun anew
    kept = moved(cluster, past, observe)
    _refuse_staying(cluster, now, past, kept)
    _refuse_worse(cluster, now, past, kept)
    stages = (
        *(_back(cluster, now, past, at) if kept else ()),
        forgetting(cluster, past, f"Forget {past} once all serve"),
    )
    notes = (
        f"all that was written to {cluster.name} since {past} is lost to it",
        f"all start with what they had; what the restore made is kept in {cluster.paths.data}/{ASIDE}.{_made(at)}",
        *behind(cluster),
    )
    return Plan(
        f"undo {past} in {cluster.name}",
        stages,
        notes if kept else ("it had changed nothing yet",),
        named=True,
    )


def _back(cluster: ClusterSpec, now: ClusterState, past: Past, at: datetime) -> Iterator[Stage]:
    places = Places(cluster.paths.data, cluster.paths.wal or "", cluster.paths.config, past.stamp, _made(at))
    up = [name for name, host in now.hosts.items() if host.unit.active not in ("inactive", "failed")]
    yield from all_stopping(cluster, up, now, replaced=True)
    if past.done:
        yield noting(cluster, replace(past, done=False), "Note that it is being undone")
    back = tuple(PutBack(name, places) for name in past.hosts)
    yield Stage("Put back what was there", back, gate=gates.nobody_runs(tuple(now.hosts)))


def _made(at: datetime) -> str:
    return f"{stamp_of(at)}-undone"


def _refuse_staying(cluster: ClusterSpec, now: ClusterState, past: Past, kept: Mapping[str, Kept]) -> None:
    """Refuse where hosts would stay in the cluster that was restored: they came since, or what they kept was removed."""
    marked = {name: host.marker.cluster_id for name, host in now.hosts.items() if host.marker}
    theirs = {0, *(one.cluster_id for one in kept.values())}
    strays = (
        now.hosts
        if past.done and not kept
        else {name for name, id in marked.items() if kept and id not in theirs}
    )
    names = [name for name in now.hosts if name in strays and name not in kept]
    who = ", ".join(names)
    way = f"take {who} out of the inventory, `restore --undo`, put it in again, and `replace-node` it"
    if names:
        raise Refused(
            f"nothing from before the last restore of {cluster.name} is left on {who}, which would stay in the cluster that "
            "was restored; nothing was changed",
            way if 2 * len(names) < len(now.hosts) else "`restore` a backup of that time: `backup.list`",
        )


def _refuse_worse(cluster: ClusterSpec, now: ClusterState, past: Past, kept: Mapping[str, Kept]) -> None:
    """Refuse to take away what serves where what was there before could not."""
    had = [
        name
        for name, host in now.hosts.items()
        if (kept[name].member if name in kept else host.data is Data.MEMBER)
    ]
    if len(had) >= quorum(len(now.hosts)) or not (now.has_quorum or (past.done and not had)):
        return
    raise Refused(
        f"before that restore {only(had)} data of {cluster.name}: an undo would only stop what serves; nothing was changed",
        "`restore` another backup (`backup.list`)"
        + (
            "; to have that data in place all the same, `stop` first, then `restore --undo`"
            if had
            else ", or `destroy`"
        ),
    )


def only(names: Sequence[str]) -> str:
    """Begin to say who had data."""
    return f"only {', '.join(names)} had" if names else "nobody had"
