"""Downgrade a running cluster by one minor version: 3.7 to 3.6, or 3.6 to 3.5.

A backup is taken, and the older version is installed and tested. Then the downgrade is enabled in etcd, and the
members restart with the older version, the leader last.

Dangers, and what is done about them:

- An older version cannot read the newer format: no member restarts until all report that they have converted
  their data. From then on, the newer version's features are gone.
- etcd cannot downgrade two minor versions at once, or from 3.5 to 3.4: refused.
- The older version does not start on a node: the member is rolled back to the newer one (`put_back`).
- The run is killed: the downgrade stays in progress. The same command continues it; `upgrade` cancels it.
"""

from dataclasses import replace
from functools import partial

from ...desired.etcd import advisories
from ...desired.inventory.model import Version
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.apply import acquire_all_archives
from ...engine.rollout.checks.release import is_installed
from ...engine.rollout.rolling import plan_rolling
from ...engine.rollout.traces import linked_releases
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan.permit import risks
from ...plan.step import Note, Plan, Stage
from ..backups.first_backup import prepare_backup
from ..clients import endpoint_change
from . import release_change, upgrade_path, version_conditions
from .auth_check import refuse_status_denied
from .inventory_version import record_version, refuse_unfit_settings, refuse_unwritable_version
from .put_back import find_stranded, put_back_stranded
from .release_change import ReleaseChange
from .restarts import add_versions_to_errors, restart_members, verify
from .steps.release import EnableDowngrade
from .upgrade import UpgradeRequest, upgrade


def downgrade(session: Session, consent: Consent, newest: Version, *, exact: bool = False) -> Plan:
    """Downgrade to `newest`. Unless `exact`, prefer the patch of that minor version which the members ran before."""
    cluster = require_addresses(session.cluster)
    change = ReleaseChange(cluster, release_change.require_current_certificates(session))
    state = release_change.observe_and_refuse(session, change, newest)
    if fallback := find_stranded(session, change, state, newest):  # a killed run left a member down
        resume = partial(downgrade, session, consent, newest, exact=exact)
        return put_back_stranded(session, consent, change, fallback, resume)
    running = release_change.require_running_releases(cluster, state)
    if exact and max(running.values()).minor_version == newest.minor_version:  # only the patch changes
        return upgrade(session, consent, UpgradeRequest(newest, older_patch=True))
    ran_before = {"inventory": cluster.version} if is_installed(cluster.version, state) else {}
    target = newest if exact else upgrade_path.downgrade_patch(ran_before | running, newest)
    if not upgrade_path.check_downgrade(running, newest):  # no member is left to downgrade
        if linked_releases(cluster, state) - set(map(str, running.values())):  # left by a killed upgrade
            return upgrade(session, consent, UpgradeRequest(target, older_patch=True))
        # A run may have been killed after the last restart, before it wrote the inventory.
        if cluster.version.minor_version != target.minor_version and not consent.dry_run:
            record_version(session, change, target)
        return Plan(f"downgrade {cluster.name}")
    refuse_unfit_settings(cluster.source, (target,))
    refuse_unwritable_version(cluster.source, (target,))
    refuse_status_denied(session, state, (target,))
    endpoint_change.refuse_pending(session)

    archives = acquire_all_archives(session, (target,), state, consent.dry_run)
    backup = prepare_backup(session, running.values())
    change = replace(change, releases=(target,), archives=archives, backup=backup)
    return _plan_and_downgrade(session, consent, change, state)


def _plan_and_downgrade(
    session: Session, consent: Consent, change: ReleaseChange, state: ClusterState
) -> Plan:
    (target,) = change.releases
    preparation = _preparation(change, target, state)
    whole_plan = plan(change, preparation, state)
    change = replace(change, accepted_risks=risks(whole_plan))

    def downgrade_members(session: ConfirmedSession) -> None:
        with add_versions_to_errors(session, change.cluster, state):
            release_change.refuse_different_data(session, state)
            change.backup.take(session, consent)
            session.execute(preparation)
            restart_members(session, change, target)
            verify(session, change, target)

    if whole_plan and confirm_and_execute(session, consent, whole_plan, state, downgrade_members):
        record_version(session, change, target)
    return whole_plan


def plan(change: ReleaseChange, preparation: Plan, state: ClusterState) -> Plan:
    """Plan the whole downgrade: the `preparation` stages, then the restarts."""
    (target,) = change.releases
    restarts = plan_rolling(change.desired(target), release_change.as_installed(state, change.releases))
    highest = max(release_change.require_running_releases(change.cluster, state).values())
    undo_note = (
        "until the last member runs the older version, you can undo this with "
        f"`upgrade --to {highest}`, which cancels the downgrade first"
    )
    return Plan(
        f"downgrade {change.cluster.name}: {highest} → {target}",
        (*preparation.stages, *restarts.stages),
        (
            undo_note,
            Note.loss(
                f"etcd {target.minor_version} cannot restore backups of {highest.minor_version}: run `backup` afterwards"
            ),
            *advisories.known_issues(target),
            *preparation.notes,
        ),
        dangers=preparation.dangers,
    )


def _preparation(change: ReleaseChange, target: Version, state: ClusterState) -> Plan:
    """Plan the stages before the first restart. The last one enables the downgrade in etcd.

    After a half-done upgrade that stage is left out. The cluster version is still the older one, so the older
    binaries work, and etcd would refuse to enable a downgrade.
    """
    preparation = release_change.plan_preparation(change, state)
    running = release_change.require_running_releases(change.cluster, state)
    if min(running.values()).minor_version == target.minor_version and not downgrade_target(state):
        return preparation
    newer_nodes = [name for name, version in running.items() if version.minor_version != target.minor_version]
    node, etcdctl = release_change.require_newest_etcdctl(change.cluster, state)
    convert = Stage(
        f"Convert the data to the format of {target.minor_version}",
        (EnableDowngrade(node, target.minor_version, etcdctl),),
        until=conditions.all_gates(
            version_conditions.agreed_on(target.minor_version, change.nodes),
            version_conditions.stored_as(target.minor_version, newer_nodes),
        ),
        probed_nodes=change.nodes,
    )
    return replace(preparation, stages=(*preparation.stages, convert))
