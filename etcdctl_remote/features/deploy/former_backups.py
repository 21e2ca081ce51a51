"""Backups of a cluster whose hosts are blank: `deploy` and `status` mention them before a new cluster is created."""

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem
from ...values.finding import Finding
from ...values.fix import run
from ..backups.locations.open import open_backup_store
from ..backups.stored.listing import read_listing as list_backups

NOT_DEPLOY = "(`deploy` would create an empty cluster)"


def backups_note(cluster: ClusterSpec) -> Finding | None:
    """Mention backups on this computer of a cluster that no host has; None if there are none."""
    for place in cluster.backup.to:
        if is_address(place):  # a URL, not a folder on this computer
            continue
        try:
            manifests = list_backups(open_backup_store(place, cluster.source), cluster.name).manifests
        except Problem:
            continue
        if manifests:  # the newest first; `latest` chooses only among tested backups, which count
            name = "latest" if any(manifest.counts for manifest in manifests) else manifests[0].name
            problem = f"{place} has backups of {cluster.name}, the newest from {manifests[0].taken_at:%Y-%m-%d %H:%M} UTC"
            restore = run("restore", from_=name).remark("to restore one of those that `backup.list` shows")
            return Finding("backups-exist", problem, restore.remark(NOT_DEPLOY))
    return None
