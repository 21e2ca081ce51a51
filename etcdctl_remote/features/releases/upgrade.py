"""Upgrade a running cluster to a newer version, through all intermediate versions.

No member stops before every host has every version, each version has accepted its settings on each host,
and a backup is stored. Then the members restart, version by version, the leader last.

Dangers, and what is done about them:

- A version does not start on a node: the member is rolled back to the old one (`put_back`). That is possible
  until all members run the new minor version.
- Older patches stored the member list incompletely where 3.6 reads it: all members run 3.5.32 or newer first,
  and then write the list again (`RewriteMembers`).
- 3.6 does not start on data of the v2 API: its keys are saved and removed first (`leave_v2`).
- 3.7.0 to 3.7.3 cannot read what 3.5 wrote into the log: the members write a snapshot first (`checkpoint`).
- With etcd's auth on, some versions deny us the status of their members: refused (`auth_check`).
- The run is killed: the next one sees what each member runs, and continues if all are healthy.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...desired.etcd import advisories, versions
from ...desired.inventory.model import Version
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.apply import acquire_all_archives
from ...engine.rollout.desired_state import as_deployed, runs_outdated
from ...engine.rollout.rolling import plan_rolling
from ...engine.rollout.traces import linked_releases
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Refused
from ...observed.data.v2_store import leaving_v2
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.state import ClusterState
from ...plan.permit import risks
from ...plan.step import Plan, Stage
from ...values.dangers import Circumstance, Danger
from ..backups.first_backup import prepare_backup
from ..patroni import patroni
from ..patroni.record import paused_by_us
from . import checkpoint, leave_v2, put_back, release_change, upgrade_path, v2_usage, version_conditions
from .auth_check import check_clients, refuse_status_denied
from .inventory_version import record_version, refuse_unfit_settings, refuse_unwritable_version
from .put_back import find_stranded, put_back_stranded
from .release_change import ReleaseChange
from .restarts import add_versions_to_errors, await_cluster_version, observe_serving, restart_members, verify
from .steps.release import CancelDowngrade, RewriteMembers
from .v2_keys_file import V2KeysFile
from .v2_usage import V2Usage


@dataclass(frozen=True)
class UpgradeRequest:
    target: Version
    pause: bool = False
    """Whether to stop after each member."""
    older_patch: bool = False
    """Whether the target is an older patch of the same minor version, which etcd treats like an upgrade."""
    edits_inventory: bool = True
    """False if the inventory has the target already. The session's cluster must then be at the oldest version in use."""


def upgrade(session: Session, consent: Consent, request: UpgradeRequest) -> Plan:
    """Upgrade, or continue where an earlier run stopped; return the whole plan.

    The plan that is shown is a forecast. Each restart is planned again, within the risks that were agreed to.
    """
    cluster = require_addresses(session.cluster)
    target = request.target
    generation = release_change.require_current_certificates(session)
    change = ReleaseChange(cluster, generation, pause=request.pause, edits_inventory=request.edits_inventory)
    state = release_change.observe_and_refuse(session, change, target)
    if fallback := find_stranded(session, change, state, target):  # a killed run left a member down
        return put_back_stranded(
            session, consent, change, fallback, lambda: upgrade(session, consent, request)
        )
    releases = _find_releases(change, state, request)
    refuse_status_denied(session, state, releases)
    change = _with_releases(session, consent, change, state, releases)
    return _plan_and_upgrade(session, consent, change, state, target)


def forecast(
    session: Session,
    consent: Consent,
    change: ReleaseChange,
    request: UpgradeRequest,
    expected: ClusterState,
    today: ClusterState,
) -> Plan:
    """Plan the upgrade of the cluster as other changes will leave it. Only to show it. The members of `today` are asked."""
    if fallback := find_stranded(session, change, expected, request.target):
        return put_back.plan(change, fallback, expected)
    releases = _find_releases(change, expected, request)
    refuse_status_denied(session, today, releases)
    change = replace(_with_releases(session, consent, change, expected, releases), edits_inventory=False)
    usage = _find_v2_usage(session, change, today)
    whole_plan = plan(change, _preparation(change, expected, usage), expected, usage)
    return whole_plan.then(check_clients(session, request.target))


def with_archives(
    session: Session, consent: Consent, change: ReleaseChange, request: UpgradeRequest, state: ClusterState
) -> ReleaseChange:
    """Return the change with the versions on the way, ready to be installed and tried."""
    return _with_releases(session, consent, change, state, _find_releases(change, state, request))


def _find_releases(
    change: ReleaseChange, state: ClusterState, request: UpgradeRequest
) -> tuple[Version, ...]:
    """List the versions that all members must run in turn, and refuse an inventory that does not fit one of them."""
    cluster = change.cluster
    target = request.target
    running = release_change.require_running_releases(cluster, state)
    releases = upgrade_path.find_upgrade_path(running, target, back=request.older_patch)
    other_links = linked_releases(cluster, state) - {str(target)}  # a killed run has left them
    if not releases and (other_links or _has_former_unit(change, state, target)):
        releases = (target,)  # once more, to give those hosts the right files
    refuse_unfit_settings(cluster.source, releases)
    if request.edits_inventory:
        refuse_unwritable_version(cluster.source, releases)
    return releases


def _with_releases(
    session: Session,
    consent: Consent,
    change: ReleaseChange,
    state: ClusterState,
    releases: tuple[Version, ...],
) -> ReleaseChange:
    """Get the archives of these versions, and find the locations for the backup."""
    if not releases:
        return change
    running = release_change.require_running_releases(change.cluster, state)
    intermediates = upgrade_path.intermediates(running, releases)
    archives = acquire_all_archives(session, releases, state, consent.dry_run, intermediates)
    return replace(
        change, releases=releases, archives=archives, backup=prepare_backup(session, running.values())
    )


def _plan_and_upgrade(
    session: Session, consent: Consent, change: ReleaseChange, state: ClusterState, target: Version
) -> Plan:
    usage = _find_v2_usage(session, change, state)
    preparation = _preparation(change, state, usage)
    whole_plan = plan(change, preparation, state, usage)
    if whole_plan:
        whole_plan = whole_plan.then(check_clients(session, target))
    change = replace(change, accepted_risks=risks(whole_plan))

    def upgrade_members(session: ConfirmedSession) -> bool:
        with add_versions_to_errors(session, change.cluster, state):
            release_change.refuse_different_data(session, state)  # as late as possible: it compares live data
            change.backup.take(session, consent)
            session.execute(preparation)
            return _run_releases(session, change, usage)

    if whole_plan:
        executed = confirm_and_execute(session, consent, whole_plan, state, upgrade_members)
        if executed and not executed.result:  # `--pause` has ended the run early
            return replace(whole_plan, title=f"{whole_plan.title} (paused: run the same command to continue)")
    if not consent.dry_run:
        record_version(session, change, target)
        if usage:
            _tell_paused_patroni(session)
    return whole_plan


def _has_former_unit(change: ReleaseChange, state: ClusterState, target: Version) -> bool:
    """Whether a host has booted into the new version before it got that version's unit."""
    former = change.cluster.version
    return former != target and any(
        host.unit.digest == change.spec(former, state, name).digest for name, host in state.hosts.items()
    )


def _find_v2_usage(session: Session, change: ReleaseChange, state: ClusterState) -> V2Usage | None:
    """Look for the v2 API, if this upgrade starts the first member with 3.6."""
    running = set(release_change.require_running_releases(change.cluster, state).values())
    if max(running).minor >= 6 or not any(release.minor_version == "3.6" for release in change.releases):
        return None
    keys_file = V2KeysFile(session, change.backup.stores, datetime.now(UTC))
    usage = v2_usage.find_usage(session, state, keys_file)
    if usage and not change.backup.stores:
        raise Refused.unchanged(
            f"no backup location can take the keys of the v2 API: {'; '.join(change.backup.failures)}",
            "make a location of `backup.to` work, then run the task again",
        )
    if usage and len(running) > 1 and change.releases[0].minor_version == "3.6":
        raise Refused.unchanged(
            "to leave the v2 API, all members must run the same version",
            f"run `upgrade --to {max(running)}` first",
        )
    return usage


def _tell_paused_patroni(session: Session) -> None:
    """Remind the operator of a paused Patroni: our advice for the move to the v3 API begins with a pause."""
    for scope in patroni.read_scopes(session).values():
        if scope.paused and not paused_by_us(scope):
            session.ui.tell(f"→ {scope} is paused, so it does not fail over: run `patronictl resume`")


def _run_releases(session: ConfirmedSession, change: ReleaseChange, usage: V2Usage | None) -> bool:
    """Bring all members to each release in turn; False if the run paused."""
    for release in change.releases:
        _prepare_minor_version(session, change, release, usage)
        if not restart_members(session, change, release):
            return False
        verify(session, change, release)
        if release != change.releases[-1] and not _pass_intermediate(session, change, release):
            return False
    return True


def plan(change: ReleaseChange, preparation: Plan, state: ClusterState, usage: V2Usage | None = None) -> Plan:
    """Plan the whole upgrade: the `preparation` stages, then each version as if the earlier ones were reached."""
    name = change.cluster.name
    releases = change.releases
    if not releases:
        return replace(preparation, title=f"upgrade {name}")
    running = sorted(set(release_change.require_running_releases(change.cluster, state).values()))
    stages = [*preparation.stages]
    expected = release_change.as_installed(state, releases)  # the forecast before each release
    running_before = running
    v2_plan = Plan("no v2 API")  # empty, unless the v2 API is left
    for release in releases:
        desired = change.desired(release)
        if _enters_3_6(release, running_before):
            if usage:
                v2_plan = leave_v2.plan(change, usage, expected, max(running_before))
            stages += (*v2_plan.stages, *_rewrite_members(expected).stages)
        if checkpoint.check_if_needed(release, running_before):
            stages += checkpoint.plan(change, expected, max(running_before)).stages
        restarts = plan_rolling(desired, expected).stages
        stages += [replace(stage, title=f"etcd {release}: {stage.title}") for stage in restarts]
        expected = as_deployed(desired, expected)
        running_before = [release]
    verb = "downgrade" if releases[-1] < running[-1] else "upgrade"
    via = " → ".join(dict.fromkeys(map(str, (*running, *releases))))
    bugs = advisories.why_avoid(releases[-1])
    known_bugs = (Danger(Circumstance.KNOWN_BUGS, bugs),) if bugs else ()
    dangers = (*known_bugs, *preparation.dangers, *v2_plan.dangers)
    notes = (*_notes(change, state), *preparation.notes, *v2_plan.notes)
    return Plan(f"{verb} {name}: {via}", tuple(stages), notes, dangers=dangers)


def _preparation(change: ReleaseChange, state: ClusterState, usage: V2Usage | None) -> Plan:
    """Plan the stages before the first restart. A downgrade in progress is cancelled, even if no restart follows."""
    if change.releases:
        preparation = release_change.plan_preparation(change, state, has_v2=bool(usage))
    else:
        preparation = Plan("no member restarts")
    if not downgrade_target(state):
        return preparation
    lowest = min(release_change.require_running_releases(change.cluster, state).values())
    cancel = Stage(
        "Cancel the downgrade in progress",
        (CancelDowngrade(*release_change.require_newest_etcdctl(change.cluster, state)),),
        until=version_conditions.agreed_on(lowest.minor_version, change.nodes),
        probed_nodes=change.nodes,
    )
    return replace(preparation, stages=(*preparation.stages, cancel))


def _notes(change: ReleaseChange, state: ClusterState) -> Iterator[str]:
    """Explain each intermediate version, the target's known issues, and other changes that the restarts apply."""
    running = release_change.require_running_releases(change.cluster, state)
    target = change.releases[-1]
    for release, why in upgrade_path.intermediates(running, change.releases).items():
        yield f"intermediate version {release}, because {why}"
    if not versions.is_listed(target):
        newest_known = versions.newest(target.minor_version)
        yield f"etcd {target} is newer than etcdctl-remote knows ({newest_known}), so its known issues cannot be listed"
    yield from filter(None, (advisories.why_avoid(target), *advisories.known_issues(target)))
    yield "the leader restarts last; the order changes if another member becomes the leader"
    outdated_nodes = [
        name
        for name, version in running.items()
        if runs_outdated(change.spec(version, state, name), state.hosts[name].unit)
    ]
    if outdated_nodes and not leaving_v2(change.cluster, state):
        yield f"these restarts also apply the inventory changes made since the last `deploy` ({', '.join(outdated_nodes)})"


def _prepare_minor_version(
    session: ConfirmedSession, change: ReleaseChange, release: Version, usage: V2Usage | None
) -> None:
    """Do what the minor version of `release` needs before a member starts with it."""
    state = observe_serving(session, change, release)
    running = release_change.require_running_releases(change.cluster, state).values()
    if len({version.minor_version for version in running}) == 1:
        # A killed run may not have waited for the cluster version to rise. Until it has risen, etcd refuses the next minor
        # version and any downgrade.
        await_cluster_version(session, change, max(running))
    if _enters_3_6(release, running):
        if usage:
            leave_v2.remove_v2(session, change, usage, max(running))
        session.execute(_rewrite_members(state))
    if checkpoint.check_if_needed(release, running):
        state = observe_serving(session, change, release)
        checkpoint.write_snapshots(session, checkpoint.plan(change, state, max(running)))


def _enters_3_6(release: Version, running: Collection[Version]) -> bool:
    return release.minor_version == "3.6" and any(version.minor_version == "3.5" for version in running)


def _rewrite_members(state: ClusterState) -> Plan:
    step = RewriteMembers(*membership.choose_voter(state))
    return Plan("rewrite the member list", (Stage("Rewrite the member list for etcd 3.6", (step,)),))


def _pass_intermediate(session: Session, change: ReleaseChange, release: Version) -> bool:
    """Write an intermediate version into the inventory; return whether to continue. A failed write is retried at the end."""
    try:
        record_version(session, change, release)
    except Failed as problem:
        session.ui.tell(str(problem))
    if change.pause:
        session.ui.tell(f"paused: all members run {release}")
    return not change.pause
