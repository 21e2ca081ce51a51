"""The checkout of a CI job, which is thrown away after the run with all that tasks have written into it."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

from ...desired.inventory.backup_locations import folder_path, is_address
from ...desired.inventory.model import ClusterSpec
from ...local import presence
from ...local.ci import is_ci
from ...plan.journal_entries import entries_of
from ...values.dangers import Circumstance, Danger

LONGEST_JOB = timedelta(hours=6)
"""A folder that CI has used for longer is a workspace which its runner keeps."""
LOSES_STORE = Danger(
    Circumstance.LOSES_STORE,
    "this folder is the new checkout of a CI job, and nobody keeps the keys and certificates that are made here. "
    "Set `pki.shared`, or run this task in a folder that is kept",
)


def is_thrown_away(cluster: ClusterSpec) -> bool:
    """Whether this is a CI job in a new folder. The job's own earlier tasks, such as `check`, leave the folder new."""
    if not is_ci():
        return False
    job_start = datetime.now(UTC) - LONGEST_JOB
    runs = entries_of(cluster.source, "start")
    return all(run.get("ci") and datetime.fromisoformat(run["at"]) > job_start for run in runs)


def new_key_dangers(cluster: ClusterSpec) -> list[Danger]:
    """Name the danger of a plan that makes CAs, if nobody would keep their keys."""
    return [LOSES_STORE] if not cluster.pki.shared and is_thrown_away(cluster) else []


def unkept_locations(cluster: ClusterSpec) -> list[str]:
    """Pick the locations of `backup.to` that are thrown away after this run."""
    if not is_thrown_away(cluster):
        return []
    checkout = _checkout_of(cluster.source)
    folders = (place for place in cluster.backup.to if not is_address(place))
    return [
        place for place in folders if folder_path(place, cluster.source).resolve().is_relative_to(checkout)
    ]


def _checkout_of(inventory: Path) -> Path:
    """Return the git repository that has the inventory, or else the inventory's folder."""
    folder = inventory.parent.resolve()
    return next((above for above in (folder, *folder.parents) if presence.exists(above / ".git")), folder)
