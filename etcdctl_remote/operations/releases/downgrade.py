"""Take a cluster back one line while it serves: 3.7 to 3.6, 3.6 to 3.5.

The older release is installed and tried, and a snapshot is saved. Then the cluster is told to go back, and the
members restart with the older release, the leader last.

Dangers, and what is done about them:

- An older release cannot read the newer format: no member restarts before each says that it has changed
  the format of its data. Features of the newer line are gone from then on.
- etcd goes back neither two lines at once nor from 3.5 to 3.4: refused.
- The older release does not start on a node: the member is put back on the newer one (`put_back`).
- The run is killed: the downgrade stays under way. The same command goes on; `upgrade` cancels it.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

from ...desired.etcd import advisories, upgrade_path
from ...desired.inventory.model import Version
from ...observed.state import ClusterState
from ...plan import gates, version_gates
from ...plan.permit import risks
from ...plan.step import Plan, Stage
from ...plan.steps.release import EnableDowngrade
from ..consent import Consent
from ..rollout import apply
from ..rollout.apply import all_archives
from ..rollout.canary import with_canary
from ..rollout.planner import rolling
from ..rollout.switch_certificates import refuse_lost_revocations
from ..session import Session, resolved
from .auth_check import refuse_status_denied
from .inventory_version import record_version, refuse_unfit_inventory
from .put_back import put_back_stranded, stranded
from .restarts import progress_reported, restart_members, verify
from .steps import (
    ReleaseChange,
    as_installed,
    certificates,
    newest_etcdctl,
    preparation,
    refuse_unready,
    refuse_unsafe_change,
    running_releases,
)


def downgrade(session: Session, consent: Consent, newest: Version) -> Plan:
    """Go back to the line of `newest`: to the release of it that members still run, or else to that one."""
    cluster = resolved(session.cluster)
    change = ReleaseChange(cluster, certificates(session))
    want = change.desired(newest)
    now = apply.observe(session, want)

    refuse_unsafe_change(want, now)
    refuse_lost_revocations(want, now)
    if fallback := stranded(session, change, now, newest):
        return put_back_stranded(session, consent, change, fallback)
    running = running_releases(cluster, now)
    target = upgrade_path.back_to(running, newest)
    if not upgrade_path.downward(running, newest):
        # A run may have been killed after the last restart, before it wrote the inventory.
        if cluster.version.line != target.line and not consent.dry_run:
            record_version(session, target)
        return Plan(f"downgrade {cluster.name}")
    refuse_unfit_inventory(cluster.source, (target,))
    refuse_status_denied(session, now, (target,))

    change = replace(
        change, releases=(target,), archives=all_archives(session, (target,), now, consent.dry_run)
    )
    first = _preparation(change, target, now)
    todo = plan(change, first, now)

    if todo and consent.given(todo):
        change = replace(change, agreed=risks(todo))
        with with_canary(session, todo, on=now.has_quorum), progress_reported(session, cluster, now):
            refuse_unready(session, change, now, todo)
            session.execute(first)
            restart_members(session, change, target)
            verify(session, change, target)
        record_version(session, target)
    return todo


def plan(change: ReleaseChange, first: Plan, now: ClusterState) -> Plan:
    """Plan all of it: what comes `first`, then the restarts."""
    (target,) = change.releases
    restarts = rolling(change.desired(target), as_installed(now, change.releases))
    highest = max(running_releases(change.cluster, now).values())
    way_back = (
        "until the last member runs the older release this can be taken back: "
        f"`upgrade --to {highest}`, which cancels the downgrade first"
    )
    return Plan(
        f"downgrade {change.cluster.name}: {highest} → {target}",
        (*first.stages, *restarts.stages),
        (way_back, *advisories.known(target), *first.notes),
    )


def _preparation(change: ReleaseChange, target: Version, now: ClusterState) -> Plan:
    """Plan what comes before the first restart, the announcement of the downgrade last.

    After half an upgrade the cluster still is of the older line and takes its binaries; etcd would refuse
    the announcement.
    """
    first = preparation(change, now, datetime.now(UTC))
    running = running_releases(change.cluster, now)
    if min(running.values()).line == target.line and version_gates.no_downgrade(now) is None:
        return first
    newer = [name for name, version in running.items() if version.line != target.line]
    node, etcdctl = newest_etcdctl(change.cluster, now)
    announce = Stage(
        f"Go back to the format of {target.line}",
        (EnableDowngrade(node, target.line, etcdctl),),
        until=gates.every(
            version_gates.agreed_on(target.line, change.nodes), version_gates.stored_as(target.line, newer)
        ),
        dials=change.nodes,
    )
    return replace(first, stages=(*first.stages, announce))
