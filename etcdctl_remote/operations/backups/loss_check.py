"""Compare a new backup with the earlier ones, so that a cluster that has lost its data pushes out no good backup."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ...backups.losses import describe_fewer_keys
from ...backups.manifest import KeyCount, Manifest
from ...desired.host.schedule import LOSS_DAYS
from ...errors import Problem
from ...observed.state import ClusterState
from ...plan.requests.choice import member_on
from ...values.codes import Coded
from ..session import Session
from .baselines import Fall, observed_fall, read_baselines

COUNT_SECONDS = 60


def count_keys(session: Session, state: ClusterState, backup: Manifest) -> Manifest:
    """Ask the member what a backup holds, unless a drill has shown that."""
    if backup.content or backup.node not in state.serving:
        return backup
    member = member_on(
        session.fleet.hosts[backup.node], state.installed[backup.node].client, "count the keys"
    )
    try:
        keys = member.count("", prefix=True, wait=COUNT_SECONDS)
    except Problem as problem:
        session.ui.warn(f"{backup.name} cannot be compared with other backups: {problem.message}")
        return backup
    return replace(backup, counted=KeyCount(state.endpoints[backup.node].revision, keys))


def check_revision(session: Session, state: ClusterState, earlier: Sequence[Manifest]) -> Fall | None:
    """Say whether the revision has fallen. Look again before saying so: another run may have saved a newer one meanwhile."""
    baselines = read_baselines(session.cluster, earlier)
    fall = observed_fall(baselines, state)
    if fall is None:
        return None
    again = session.observe()
    return observed_fall(baselines, again) if again.has_quorum else fall


def check_keys(backup: Manifest, earlier: Sequence[Manifest]) -> tuple[Coded, ...]:
    """Warn if most keys have gone since the backup before."""
    fewer = describe_fewer_keys(earlier[-1], backup) if earlier else ""
    if not fewer:
        return ()
    return (Coded("fewer-keys", f"{fewer}. `backup.prune` keeps that one for {LOSS_DAYS} days"),)
