"""What `upgrade` and `downgrade` share before any member stops: the refusals and the preparation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path

from ...acquire import Archive
from ...desired.etcd import settings
from ...desired.host.hostspec import release_dir
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, Version
from ...errors import Failed, Refused, unchanged
from ...observed import rows
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...plan import gates, version_gates
from ...plan.may import Risk
from ...plan.step import Plan, Stage, Step
from ...plan.steps.node import InstallRelease, RestartEtcd
from ...plan.steps.release import CheckV2Store, SaveSnapshot
from ..rollout.check_links import refuse_unreachable_peers
from ..rollout.check_settings import trial_starts
from ..rollout.data_checks import left_out, refuse_hash_mismatch, refuse_list_mismatch
from ..rollout.desired_state import DesiredState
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


@dataclass(frozen=True)
class ReleaseChange:
    """One upgrade or downgrade of a cluster."""

    cluster: ClusterSpec
    generation: Generation
    releases: tuple[Version, ...] = ()
    """The releases that all members run one after the other, the target last."""
    archives: Mapping[tuple[str, Version], Archive] = field(default_factory=dict)
    """By architecture and release, where some host lacks it."""
    agreed: tuple[Risk, ...] = ()
    """The risks that the operator saw in the plan and accepted."""
    pause: bool = False
    """Whether the run ends after one restart."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of all nodes."""
        return tuple(node.name for node in self.cluster.nodes)

    def desired(self, version: Version) -> DesiredState:
        """Return the desired state at a release."""
        there = {arch: archive for (arch, release), archive in self.archives.items() if release == version}
        return DesiredState(settings.at_release(self.cluster, version), self.generation, there)

    def spec(self, version: Version, now: ClusterState, node: str) -> HostSpec:
        """Say what the host of a member holds at a release."""
        want = self.desired(version)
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


def running_releases(cluster: ClusterSpec, now: ClusterState) -> dict[str, Version]:
    """Name what each member runs; Refused where one does not serve, or does not tell."""
    if hosts := {name: why for name in sorted(now.hosts) if (why := gates.silence(now, name))}:
        way = (
            " and ".join(f"`replace-node --name {name}`" for name in hosts)
            if replaceable(cluster, now)
            else "the command that gave it that release puts it back on the inventory's `version`, which has to "
            "name the last release that all members ran"
        )
        raise unchanged(
            Refused(
                f"not every member of {cluster.name} serves",
                f"`health` and `logs` say more; `start` starts who is down; if it does not start with its release: {way}. "
                "Then run the task again",
                hosts,
                rerun=True,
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


def replaceable(cluster: ClusterSpec, now: ClusterState) -> bool:
    """Whether `replace-node` can help a member that is down: the others are a quorum, and no downgrade is half done.

    During a downgrade etcd takes no new member ("incompatible with current running cluster": seen with 3.6.14).
    Members of 3.5 do not tell of a downgrade: there a line below the inventory's shows it.
    """
    below = any(has.minor < cluster.version.minor for has in installed(cluster, now).values())
    return now.has_quorum and len(cluster.nodes) > 2 and not (below or version_gates.going_back(now))


def installed(cluster: ClusterSpec, now: ClusterState) -> dict[str, Version]:
    """Name what each member runs, or would start with where it is down; not of those that do not tell."""
    found = {name: version_of(f"{cluster.paths.bin}/etcd", host) for name, host in now.hosts.items()}
    return {name: version for name, version in found.items() if version}


def refuse_unsafe_change(want: DesiredState, now: ClusterState) -> None:
    """Refuse what makes any change unsafe, but for the release that is to be changed."""
    refuse_unsafe(want, now, any_release=True)
    if now.denied:
        raise denied(want, now)
    refuse_list_mismatch(want.cluster, now)


def _refuse_alarmed(now: ClusterState) -> None:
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


def refuse_unready(session: Session, change: ReleaseChange, now: ClusterState, todo: Plan) -> None:
    """Refuse members that hold different data, and restarts that would cut a member off from its peers.

    The data is compared once, before the first member has another release.
    """
    if len(set(running_releases(change.cluster, now).values())) == 1:
        refuse_hash_mismatch(session, now)
    restarts = {step.host for stage in todo.stages for step in stage.steps if isinstance(step, RestartEtcd)}
    refuse_unreachable_peers(session, change.generation, now, restarts)


def preparation(change: ReleaseChange, now: ClusterState, clock: datetime) -> Plan:
    """Plan all that comes before the first restart: install and try the releases, save a snapshot."""
    running = running_releases(change.cluster, now)
    trials = [
        step
        for release in change.releases
        for step in trial_starts(change.desired(release), now, change.nodes)
    ]
    stages = [
        Stage("Bring the releases to all hosts", tuple(_installs(change, now))),
        Stage("Ask the new releases, while the old ones serve", (*trials, *_v2_checks(change, running))),
    ]
    if earlier := _earlier_snapshot(change.cluster, running, clock):
        note = f"members are on their way: the snapshot from before stays ({earlier}), no other is saved"
    else:
        _refuse_alarmed(now)
        stages.append(Stage("Save what there is", (snapshot(change.cluster, now, clock),)))
        note = left_out(now)
    return Plan("make ready", tuple(stage for stage in stages if stage.steps), (note,) if note else ())


def _installs(change: ReleaseChange, now: ClusterState) -> Iterator[Step]:
    """Bring all releases to every host first: nothing is fetched while a member is down."""
    for version in change.releases:
        for name, host in now.hosts.items():
            if str(version) not in host.releases:
                archive = change.archives[host.arch, version]
                yield InstallRelease(name, str(version), archive.path, archive.sha256, archive.size)


def _v2_checks(change: ReleaseChange, running: Mapping[str, Version]) -> Iterator[Step]:
    """Look for v2 data in members that come to 3.6 from below."""
    if not any(release.line == "3.6" for release in change.releases):
        return
    cluster = change.cluster
    tool = next((release for release in change.releases if release.line == "3.5"), None)
    for name, version in running.items():
        if version.line in ("3.4", "3.5"):
            etcdutl = f"{release_dir(tool or version)}/etcdutl"
            wal = f"{cluster.paths.wal}/wal" if cluster.paths.wal else ""
            yield CheckV2Store(name, cluster.user, etcdutl, cluster.paths.data, wal)


def snapshot(cluster: ClusterSpec, now: ClusterState, clock: datetime) -> SaveSnapshot:
    """Save a snapshot through the leader, or else the member that has applied most; Refused if none can."""
    for node in sorted(now.hosts, key=lambda name: (name != now.leader, now.apart(name))):
        host = now.hosts[node]
        if host.told and host.endpoint and host.serving:
            path = _snapshots(cluster) / f"{clock:{STAMP}}-etcd-{installed(cluster, now)[node]}.db"
            return SaveSnapshot(node, host.told.argv, path, size=host.endpoint.db_size)
    raise Refused(
        f"no member of {cluster.name} can be asked for a snapshot; nothing was changed",
        "`health` and `status` say more; then run the task again",
    )


def _earlier_snapshot(cluster: ClusterSpec, running: Mapping[str, Version], clock: datetime) -> Path | None:
    """Find the snapshot that a half-done change began with: the newest, if it is recent and of a running release."""
    releases = set(map(str, running.values()))
    newest = max(_snapshots(cluster).glob("[0-9]*Z-etcd-*.db"), default=None)
    if len(releases) == 1 or newest is None:
        return None
    stamp, _, release = newest.stem.partition("-etcd-")
    recent = f"{clock - RECENT:{STAMP}}" < stamp <= f"{clock:{STAMP}}"
    return newest if recent and release in releases else None


def _snapshots(cluster: ClusterSpec) -> Path:
    return cluster.source.absolute().parent / SNAPSHOTS / cluster.name


def as_installed(now: ClusterState, releases: Iterable[Version]) -> ClusterState:
    """Imagine that every host has the releases."""
    there = frozenset(map(str, releases))
    return replace(
        now,
        hosts={name: replace(host, releases=host.releases | there) for name, host in now.hosts.items()},
    )


def newest_etcdctl(cluster: ClusterSpec, now: ClusterState) -> tuple[str, tuple[str, ...]]:
    """Return a node with the newest running release, the leader if it has, and the etcdctl of that release.

    Only 3.6 and newer can begin or cancel a downgrade.
    """
    running = running_releases(cluster, now)
    node = max(running, key=lambda name: (running[name], name == now.leader))
    told = now.hosts[node].told
    if told is None:
        raise Failed(f"{node}: no etcd of ours is installed there")
    return node, (f"{release_dir(running[node])}/etcdctl", *told.argv[1:])
