"""What upgrade and downgrade share: the cluster at each release on the way, and what is asked before one stops."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path

from ...acquire import Archive
from ...desired.etcd import settings
from ...desired.host import hostspec
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, Version
from ...errors import Refused, unchanged
from ...observed import rows
from ...observed.state import ClusterState, HostState
from ...pki.generation import Generation
from ...plan import gates
from ...plan.may import Risk
from ...plan.permit import within
from ...plan.step import Plan, Stage, Step
from ...plan.steps.node import InstallRelease, RestartEtcd
from ...plan.steps.release import CheckV2Store, SaveSnapshot
from ..rollout.check_links import refuse_cutting_off
from ..rollout.check_settings import rehearsing
from ..rollout.data_checks import left_out, refuse_divided, refuse_parted
from ..rollout.desired_state import Wish
from ..rollout.planner import rolling
from ..rollout.quorum_refusals import denied
from ..rollout.release_checks import version_of
from ..rollout.safety_checks import refuse_unsafe
from ..session import Session

SNAPSHOTS = "snapshots"
"""Folder beside the inventory; one below it for each cluster."""
STAMP = "%Y%m%dT%H%M%SZ"
RECENT = timedelta(days=1)
"""How old the snapshot may be with which an upgrade goes on that was cut off or paused."""
GO_ON = "run the same command again: it goes on from here"
NO_QUORUM = "`version` in the inventory has to name the last release that all members ran"


@dataclass(frozen=True)
class Road:
    """A cluster, its certificates, and the archives of its releases."""

    cluster: ClusterSpec
    generation: Generation
    archives: Mapping[tuple[str, Version], Archive]
    """By architecture and release, where some host lacks it."""
    agreed: tuple[Risk, ...] = ()
    """The risks that the operator saw in the plan and accepted."""

    def wish(self, version: Version) -> Wish:
        """Say what is wanted at a release."""
        there = {arch: archive for (arch, release), archive in self.archives.items() if release == version}
        return Wish(settings.at_release(self.cluster, version), self.generation, there)

    def spec(self, version: Version, now: ClusterState, node: str) -> HostSpec:
        """Say what the host of a member holds at a release."""
        want = self.wish(version)
        return want.spec(want.cluster.node(node), now.hosts[node], formed=True)


def certificates(session: Session) -> Generation:
    """Return the certificates in use; Refused where some have to be issued first."""
    found = session.prepare()
    if found.issued or found.pending:
        raise Refused(
            f"certificates of {session.cluster.name} are to be issued first; nothing was changed",
            "`deploy` or `rotate-certs`, then run the task again",
            dict.fromkeys(found.news, "to be issued"),
        )
    return found


def releases(cluster: ClusterSpec, now: ClusterState) -> dict[str, Version]:
    """Name what each member runs; Refused where one does not serve, or does not tell."""
    if hosts := {name: why for name in sorted(now.hosts) if (why := gates.silence(now, name))}:
        ways = " and ".join(f"`replace-node --name {name}`" for name in hosts)
        raise unchanged(
            Refused(
                f"not every member of {cluster.name} serves",
                "`health` and `logs` say more; `start` starts who is down; "
                + (f"if it does not start with its release: {ways}" if replaceable(cluster) else NO_QUORUM)
                + ". Then run the task again",
                hosts,
            )
        )
    if learners := [name for name, host in now.hosts.items() if host.learns]:
        ways = ", ".join(f"`add-node --name {name}` goes on with it" for name in learners)
        raise unchanged(
            Refused(
                f"{', '.join(learners)} is a learner still",
                f"{ways}, `remove-node` gives it up; then run the task again",
            )
        )
    found = installed(cluster, now)
    if unknown := {name: "its release cannot be told" for name in now.hosts if name not in found}:
        raise unchanged(Refused(f"what {cluster.name} runs is not known", "`status`", unknown))
    return found


def replaceable(cluster: ClusterSpec) -> bool:
    """Whether the other members are a quorum, which `replace-node` needs."""
    return len(cluster.nodes) > 2


def installed(cluster: ClusterSpec, now: ClusterState) -> dict[str, Version]:
    """Name what each member runs, or would start with where it is down; not of those that do not tell."""
    found = {name: version_of(f"{cluster.paths.bin}/etcd", host) for name, host in now.hosts.items()}
    return {name: version for name, version in found.items() if version}


def refuse_unfit(want: Wish, now: ClusterState) -> None:
    """Refuse what makes any change unsafe, but for the release that is to be changed."""
    refuse_unsafe(want, now, any_release=True)
    if now.denied:
        raise denied(want, now)
    refuse_divided(want.cluster, now)


def bringing(road: Road, stops: Iterable[Version], now: ClusterState) -> Iterator[Step]:
    """Bring the releases of all stops to every host: nothing is fetched once somebody is stopped."""
    for version in stops:
        for name, host in now.hosts.items():
            if str(version) not in host.releases:
                archive = road.archives[host.arch, version]
                yield InstallRelease(name, str(version), archive.path, archive.sha256, archive.size)


def asking(road: Road, stops: Iterable[Version], now: ClusterState) -> Iterator[Step]:
    """Have each release of the way take its settings on each host."""
    for version in stops:
        want = road.wish(version)
        yield from rehearsing(want, now, [node.name for node in want.cluster.nodes])


def looking_for_v2(road: Road, stops: Iterable[Version], running: Mapping[str, Version]) -> Iterator[Step]:
    """Look for v2 data in members that come to 3.6 from below."""
    if not any(stop.line == "3.6" for stop in stops):
        return
    cluster = road.cluster
    tool = next((stop for stop in stops if stop.line == "3.5"), None)
    for name, version in running.items():
        if version.line in ("3.4", "3.5"):
            etcdutl = f"{hostspec.release_dir(tool or version)}/etcdutl"
            wal = f"{cluster.paths.wal}/wal" if cluster.paths.wal else ""
            yield CheckV2Store(name, cluster.user, etcdutl, cluster.paths.data, wal)


def saving(road: Road, now: ClusterState, running: Mapping[str, Version], clock: datetime) -> Iterator[Step]:
    """Save a snapshot before anybody goes: through the leader, or where none is seen who has kept up best.

    Left out only where this course has one already, which `saved` names and the plan tells. Refused where
    nobody can be asked for it.
    """
    if saved(road, running, clock):
        return
    able = {name: host for name, host in now.hosts.items() if host.told and host.endpoint and host.serving}
    if not able:
        raise Refused(
            f"no member of {road.cluster.name} can be asked for a snapshot; nothing was changed",
            "`health` and `status` say more; then run the task again",
        )
    node = min(able, key=lambda name: (name != now.leader, now.apart(name)))
    told = able[node].told
    if told:
        name = f"{clock:{STAMP}}-etcd-{running[node]}.db"
        yield SaveSnapshot(node, told.argv, _snapshots(road.cluster) / name, size=_size(able[node]))


def saved(road: Road, running: Mapping[str, Version], clock: datetime) -> Path | None:
    """Find the snapshot that a half-done change began with: the newest, if it is recent and of a running release."""
    releases = set(map(str, running.values()))
    newest = max(_snapshots(road.cluster).glob("[0-9]*Z-etcd-*.db"), default=None)
    if len(releases) == 1 or newest is None:
        return None
    stamp, _, release = newest.stem.partition("-etcd-")
    recent = f"{clock - RECENT:{STAMP}}" < stamp <= f"{clock:{STAMP}}"
    return newest if recent and release in releases else None


def said_of_data(
    road: Road, now: ClusterState, running: Mapping[str, Version], clock: datetime
) -> Iterator[str]:
    """Say in the plan why no snapshot is saved, or nothing compared, where it is so."""
    if found := saved(road, running, clock):
        yield f"members are on their way: the snapshot from before stays ({found}), no other is saved"
    elif why := left_out(now):
        yield why


def begin(session: Session, road: Road, now: ClusterState, first: Plan, todo: Plan) -> None:
    """Do what comes before anybody stops, `first` of all there is to do.

    Refused where members hold different data, unless they are on their way.
    """
    if first and len(set(releases(road.cluster, now).values())) == 1:
        refuse_parted(session, now)
    stopped = {step.host for stage in todo.stages for step in stage.steps if isinstance(step, RestartEtcd)}
    refuse_cutting_off(session, road.generation, now, stopped)
    session.execute(first)


def refuse_alarmed(now: ClusterState) -> None:
    """Refuse to begin while an alarm is raised: the cluster takes no writes, and another release mends none."""
    found = rows.raised(now)
    if found:
        names = {host.member_id: name for name, host in now.hosts.items()}
        kinds = sorted({kind for each in found.values() for kind in each})
        raise Refused(
            f"the alarm {' and '.join(kinds)} is raised; nothing was changed",
            "`status` says what to do about it; then run the task again",
            {
                names.get(id) or (f"{id:x}" if id else "nobody in particular"): ", ".join(each)
                for id, each in found.items()
            },
        )


def _snapshots(cluster: ClusterSpec) -> Path:
    return cluster.source.absolute().parent / SNAPSHOTS / cluster.name


def _size(host: HostState) -> int:
    return host.endpoint.db_size if host.endpoint else 0


def ready(road: Road, stops: tuple[Version, ...], now: ClusterState, clock: datetime) -> Plan:
    """Plan all that comes before anybody stops."""
    running = releases(road.cluster, now)
    if not saved(road, running, clock):
        refuse_alarmed(now)
    stages = (
        Stage("Bring the releases to all hosts", tuple(bringing(road, stops, now))),
        Stage(
            "Ask the new releases, while the old ones serve",
            (*asking(road, stops, now), *looking_for_v2(road, stops, running)),
        ),
        Stage("Save what there is", tuple(saving(road, now, running, clock))),
    )
    return Plan("make ready", tuple(stage for stage in stages if stage.steps))


def staged(now: ClusterState, stops: Iterable[Version]) -> ClusterState:
    """Imagine that every host has the releases."""
    there = frozenset(map(str, stops))
    return replace(
        now,
        hosts={name: replace(host, releases=host.releases | there) for name, host in now.hosts.items()},
    )


def next_turn(want: Wish, now: ClusterState, agreed: Collection[Risk]) -> Plan:
    """Plan what brings the next member to a release, to the end of its restart.

    No other risks are taken than those that the operator saw in the whole plan.
    """
    todo = rolling(want, now)
    kept: list[Stage] = []
    for stage in within(todo, agreed).stages:
        kept.append(stage)
        if any(isinstance(step, RestartEtcd) for step in stage.steps):
            break
    title = f"bring {want.cluster.name} to etcd {want.cluster.version}"
    return replace(todo, title=title, stages=tuple(kept))
