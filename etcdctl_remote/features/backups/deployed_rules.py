"""Compare the inventory's `backup.keep` and `backup.encrypt` with those that `deploy` has recorded on the hosts.

An edit of these keys needs no `deploy`. So a difference counts only if this folder has never had the recorded value: its
journal lacks the run that set it.
"""

from collections.abc import Mapping, Sequence

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import ENCRYPT, KEEP, encrypt_key, summary
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.host import change_record
from ...observed.host.change_record import InventoryEntry, Record
from ...plan.journal_entries import known_runs
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from .list import Listings
from .publish import recipients

CATCH_UP = f"{FETCH}. If this inventory is the right one, run `deploy`"


def refuse_outdated_keep(cluster: ClusterSpec, record: Record | None) -> None:
    """Refuse to prune by another rule than the deployed one, be it older or newer: a deletion cannot be undone."""
    ours = summary(cluster)[KEEP]
    deployed = _unseen_entries(cluster, record, KEEP).get(KEEP)
    if deployed and deployed.value != ours:
        text = f"`{KEEP}` was set to {deployed.value} by {deployed.by}, but this inventory has {ours}"
        raise Refused.unchanged(Coded("inventory-outdated", text), CATCH_UP)


def record_in_backups(listings: Listings) -> Record | None:
    """Return the hosts' record as the newest backup has it, for a computer that reaches no host."""
    backups = (place.newest for place in listings.places if place.newest)
    newest = max(backups, key=lambda backup: backup.taken_at, default=None)
    return change_record.decode(newest.last_change, listings.cluster) if newest else None


def exposures(session: Session) -> list[Danger]:
    """Name the dangers of a backup from a folder that has missed a change of its readers."""
    deployed = _unseen_entries(session.cluster, session.records.last, ENCRYPT)
    reasons = _why_exposed(recipients(session), deployed)
    return [Danger(Circumstance.EXPOSES_BACKUP, reason) for reason in reasons]


def _why_exposed(readers: Sequence[str], deployed: Mapping[str, InventoryEntry]) -> list[str]:
    if not readers:
        added = (entry for entry in deployed.values() if entry.value and entry.may_have_had(""))
        return [
            f"a backup from this folder is NOT ENCRYPTED, although `backup.encrypt` was set by {entry.by}"
            for entry in added
        ][:1]
    return [
        f"a backup from this folder CAN BE READ by {reader}, which was taken out of `backup.encrypt` by {entry.by}"
        for reader in readers
        if (entry := deployed.get(encrypt_key(reader))) and not entry.value
    ]


def _unseen_entries(cluster: ClusterSpec, record: Record | None, prefix: str) -> dict[str, InventoryEntry]:
    recorded = record.inventory.items() if record else ()
    entries = {key: entry for key, entry in recorded if key.startswith(prefix)}
    known = known_runs(cluster.source) if entries else set()
    return {key: entry for key, entry in entries.items() if entry.by and entry.by.run not in known}
