"""What `upgrade` and `downgrade` share before any member stops: the refusals and the preparation."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from ...desired.etcd import settings
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...engine.releases.distribution import Source
from ...engine.rollout import apply
from ...engine.rollout.checks.quorum_refusals import auth_refusal
from ...engine.rollout.checks.release import version_of
from ...engine.rollout.checks.safety import refuse_unsafe
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.install import release_steps
from ...engine.rollout.membership import refuse_wrong_lists
from ...engine.rollout.switch_certificates import refuse_lost_revocations
from ...engine.rollout.trials.new_settings import trial_starts
from ...engine.session.session import Session
from ...errors import Failed, Refused
from ...observed import rows
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.quorum_gate import Risk
from ...plan.step import Plan, Stage, Step
from ..backups.first_backup import FirstBackup
from ..compare.refusals import refuse_different
from .steps.release import CheckV2Store

RERUN = "run the same command again: it continues where it stopped"


@dataclass(frozen=True)
class ReleaseChange:
    """One upgrade or downgrade of a cluster."""

    cluster: ClusterSpec
    generation: Generation  # the certificates in our store
    releases: tuple[Version, ...] = ()
    """The releases that all members run one after the other, the target last."""
    archives: Mapping[tuple[str, Version], Source] = field(default_factory=dict)
    """The archives that some host lacks, by architecture and release."""
    backup: FirstBackup = field(default_factory=FirstBackup)
    accepted_risks: tuple[Risk, ...] = ()
    """The risks that the operator saw in the plan and accepted."""
    pause: bool = False
    """Whether the run ends after one member's restart, as `--pause` asks."""
    edits_inventory: bool = True
    """Whether `version` in the inventory follows the members. `deploy` never edits that file."""
    temporary_settings: Mapping[str, str] = field(default_factory=dict)
    """Settings that take the place of the inventory's."""

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.cluster.nodes)

    def desired(self, version: Version) -> DesiredState:
        archives = {arch: archive for (arch, release), archive in self.archives.items() if release == version}
        cluster = settings.at_release(self.cluster, version)
        nodes = tuple(
            replace(node, settings={**node.settings, **self.temporary_settings}) for node in cluster.nodes
        )
        return DesiredState(replace(cluster, nodes=nodes), self.generation, archives)

    def spec(self, version: Version, state: ClusterState, node: str) -> HostSpec:
        """Return the files that the host of a member must have at a release."""
        desired = self.desired(version)
        return desired.spec(desired.cluster.node(node), state.hosts[node], formed=True)


def observe_and_refuse(session: Session, change: ReleaseChange, target: Version) -> ClusterState:
    """Observe the hosts, and refuse those that cannot safely go to `target`."""
    desired = change.desired(target)
    state = apply.observe(session, desired)
    refuse_unsafe_change(desired, state)
    refuse_lost_revocations(desired, state)
    return state


def require_current_certificates(session: Session) -> Generation:
    """Return the certificates in use; Refused if new ones have to be issued first.

    The advice is `rotate-certs`, because `deploy` refuses while the members' versions differ.
    """
    generation = session.certs.prepare()
    if generation.unsaved_changes or generation.pending_requests:
        raise Refused.unchanged(
            f"{session.cluster.name} needs new certificates first",
            "run `rotate-certs`, then run the task again",
            dict.fromkeys(generation.change_lines, "needs new certificates"),
        )
    return generation


def require_running_releases(cluster: ClusterSpec, state: ClusterState) -> dict[str, Version]:
    """Return each member's version; Refused if a member is unhealthy or its version is unknown."""
    reasons = {name: conditions.why_unhealthy(state, name) for name in sorted(state.hosts)}
    if unhealthy := {name: reason for name, reason in reasons.items() if reason}:
        if replaceable(cluster, state):
            fix = "run " + " and ".join(f"`replace-node --name {name}`" for name in unhealthy)
        else:
            fix = (
                "repeat the command that installed that version. This rolls the member back to the inventory's "
                "`version`, which must be the last version that all members ran"
            )
        raise Refused.unchanged(
            f"not every member of {cluster.name} is healthy",
            "check `health` and `logs`, and run `start` to start stopped members. If a member does not start with its "
            f"etcd version, {fix}. Then run the task again",
            unhealthy,
            rerun=True,
        )
    if learners := [name for name, host in state.hosts.items() if host.health.learning]:
        fixes = " and ".join(f"`add-node --name {name}`" for name in learners)
        raise Refused.unchanged(
            f"{', '.join(learners)} {'is still a learner' if len(learners) == 1 else 'are still learners'}",
            f"finish with {fixes}, or cancel with `remove-node --name NODE`; then run the task again",
        )
    versions = installed_versions(cluster, state)
    unknown = {name: "its etcd version cannot be determined" for name in state.hosts if name not in versions}
    if unknown:
        raise Refused.unchanged(
            f"the etcd version of some members of {cluster.name} is unknown", "see `status`", unknown
        )
    return versions


def replaceable(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether `replace-node` can help a member that is down: the others are a quorum, and no downgrade is half done.

    During a downgrade etcd accepts no new member ("incompatible with current running cluster": seen with 3.6.14).
    3.5 members do not report a downgrade, so a minor version below the inventory's counts as one.
    """
    installed = installed_versions(cluster, state).values()
    below_inventory = any(version.minor < cluster.version.minor for version in installed)
    others_are_quorum = state.has_quorum and len(cluster.nodes) > 2
    return others_are_quorum and not (below_inventory or downgrade_target(state))


def installed_versions(cluster: ClusterSpec, state: ClusterState) -> dict[str, Version]:
    """Return the version that each member runs, or would start with if it is down. Unknown ones are left out."""
    versions = {name: version_of(cluster.paths.etcd, host) for name, host in state.hosts.items()}
    return {name: version for name, version in versions.items() if version}


def refuse_unsafe_change(desired: DesiredState, state: ClusterState) -> None:
    """Refuse whatever makes any change unsafe, except a version that differs from the inventory's."""
    refuse_unsafe(desired, state, any_release=True)
    if state.denied:
        raise auth_refusal(desired, state)
    refuse_wrong_lists(state)


def _refuse_alarmed(state: ClusterState) -> None:
    """Refuse to start while an alarm is active: the cluster accepts no writes, and another version fixes no alarm."""
    if alarms := rows.alarms_by_member(state):
        names = {host.member_id: name for name, host in state.hosts.items()}
        kinds = sorted({kind for member_alarms in alarms.values() for kind in member_alarms})
        raise Refused.unchanged(
            f"the alarm {' and '.join(kinds)} is active",
            "follow the advice of `status`, then run the task again",
            {
                names.get(id) or (f"{id:x}" if id else "no specific member"): ", ".join(member_alarms)
                for id, member_alarms in alarms.items()
            },
        )


def refuse_different_data(session: Session, state: ClusterState) -> None:
    """Refuse members that hold different data. The data is compared once, before the first member has another release."""
    if len(set(require_running_releases(session.cluster, state).values())) == 1:
        refuse_different(session, state)


def plan_preparation(change: ReleaseChange, state: ClusterState, *, has_v2: bool = False) -> Plan:
    """Plan all that comes before the first restart: the backup, and the installation and trial of the releases."""
    running = require_running_releases(change.cluster, state)
    checks = () if has_v2 else v2_checks(change, running)  # `leave_v2` checks after it has removed the keys
    if not change.backup.earlier:
        _refuse_alarmed(state)
    return plan_trial(change, state, checks).then(change.backup.forecast)


def plan_trial(change: ReleaseChange, state: ClusterState, checks: Iterable[Step] = ()) -> Plan:
    """Plan to install the releases, and to try each with its settings. No member is touched."""
    trials = [
        step
        for release in change.releases
        for step in trial_starts(change.desired(release), state, change.nodes)
    ]
    stages = [
        Stage("Install etcd on all hosts", tuple(_installs(change, state))),
        Stage("Test the new binaries while the old ones keep running", (*trials, *checks)),
    ]
    return Plan("prepare the version change", tuple(stage for stage in stages if stage.steps))


def _installs(change: ReleaseChange, state: ClusterState) -> Iterator[Step]:
    """Upload all versions to every host first, so that nothing is downloaded while a member is down."""
    for version in change.releases:
        for host in state.hosts.values():
            yield from release_steps(change.desired(version), host)


def v2_checks(change: ReleaseChange, running: Mapping[str, Version]) -> Iterator[Step]:
    """Look for v2 data in members that are upgraded to 3.6. 3.4 has no etcdutl, so use that of the 3.5 on the way."""
    if not any(release.minor_version == "3.6" for release in change.releases):
        return
    cluster = change.cluster
    release_3_5 = next((release for release in change.releases if release.minor_version == "3.5"), None)
    for name, version in running.items():
        if version.minor_version in ("3.4", "3.5"):
            etcdutl = f"{Layout.release(release_3_5 or version)}/etcdutl"
            wal = cluster.paths.wal_dir if cluster.paths.wal else ""
            yield CheckV2Store(name, cluster.user, etcdutl, cluster.paths.data, wal)


def as_installed(state: ClusterState, releases: Iterable[Version]) -> ClusterState:
    """Return the state as if every host had these versions installed."""
    added = frozenset(map(str, releases))
    return replace(
        state,
        hosts={name: replace(host, releases=host.releases | added) for name, host in state.hosts.items()},
    )


def require_newest_etcdctl(cluster: ClusterSpec, state: ClusterState) -> tuple[str, tuple[str, ...]]:
    """Return a node with the newest running version, preferably the leader, and that version's etcdctl.

    Only 3.6 and newer can start or cancel a downgrade.
    """
    running = require_running_releases(cluster, state)
    node = max(running, key=lambda name: (running[name], name == state.leader))
    config = state.hosts[node].installed
    if config is None:
        raise Failed(f"{node}: this cluster's etcd is not installed there")
    return node, config.paths.argv(config.endpoint, f"{Layout.release(running[node])}/etcdctl")
