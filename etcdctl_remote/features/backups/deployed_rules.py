"""Compare the inventory's `backup.keep` and `backup.encrypt` with those that `deploy` has recorded on the hosts.

In the folder that has deployed them, an edit of these keys needs no `deploy`. Another folder never prunes by its own rule,
and its cron stores nothing for other readers. A person who takes a backup there is asked only about an old inventory.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import ENCRYPT, KEEP, encrypt_key, recipient_key, summary
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.host import change_record
from ...observed.host.change_record import InventoryEntry, Record
from ...plan.journal_entries import known_runs, own_runs
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger

if TYPE_CHECKING:  # every change loads this module
    from .list import Listings

CATCH_UP = f"{FETCH}. If this inventory is the right one, run `deploy`"


def refuse_outdated_keep(cluster: ClusterSpec, record: Record | None) -> None:
    """Refuse to prune by another rule than the deployed one, be it older or newer: a deletion cannot be undone."""
    ours = summary(cluster)[KEEP]
    deployed = _set_by_others(record, KEEP, own_runs(cluster.source)).get(KEEP)
    if deployed and deployed.value != ours:
        text = f"`{KEEP}` was set to {deployed.value} by {deployed.by}, but this inventory has {ours}"
        raise Refused.unchanged(Coded("inventory-outdated", text), CATCH_UP)


def record_in_backups(listings: Listings) -> Record | None:
    """Return the hosts' record as the newest backup has it, for a computer that reaches no host."""
    backups = (place.newest for place in listings.places if place.newest)
    newest = max(backups, key=lambda backup: backup.taken_at, default=None)
    return change_record.decode(newest.last_change, listings.cluster) if newest else None


def recipients(session: Session) -> Sequence[str]:
    """List the keys for which a backup is encrypted."""
    return remaining_recipients(session) or session.cluster.backup.encrypt


def removed_recipients(session: Session) -> list[str]:
    """List the keys in `backup.encrypt` that were removed from `pki.shared`, by the hosts' record of the last change."""
    last = session.records.last
    if last is None or not (last.recipients or session.cluster.pki.shared):
        return []
    removed = last.inventory.keys() - last.recipients  # a removed key stays there, without a value
    return [recipient for recipient in session.cluster.backup.encrypt if recipient_key(recipient) in removed]


def remaining_recipients(session: Session) -> list[str]:
    removed = removed_recipients(session)
    return [recipient for recipient in session.cluster.backup.encrypt if recipient not in removed]


def exposures(session: Session) -> list[Danger]:
    """Name the dangers of a backup from a folder that has missed a change of its readers."""
    deployed = _set_by_others(session.records.last, ENCRYPT, known_runs(session.cluster.source))
    missed = {key: entry for key, entry in deployed.items() if not entry.value or entry.may_have_had("")}
    return _exposures(recipients(session), missed)


def unattended_exposures(session: Session) -> list[Danger]:
    """The same, also for an edit that is newer than what another folder has deployed."""
    return _exposures(
        recipients(session), _set_by_others(session.records.last, ENCRYPT, own_runs(session.cluster.source))
    )


def _exposures(readers: Sequence[str], deployed: Mapping[str, InventoryEntry]) -> list[Danger]:
    reasons = [
        f"CAN BE READ by {reader}, which was taken out of `backup.encrypt` by {entry.by}"
        for reader in readers
        if (entry := deployed.get(encrypt_key(reader))) and not entry.value
    ]
    if not readers and (author := next((entry.by for entry in deployed.values() if entry.value), None)):
        reasons = [f"is NOT ENCRYPTED, although `backup.encrypt` was set by {author}"]
    return [Danger(Circumstance.EXPOSES_BACKUP, f"a backup from this folder {reason}") for reason in reasons]


def _set_by_others(
    record: Record | None, prefix: str, our_runs: Collection[str]
) -> dict[str, InventoryEntry]:
    """A record without `backup.keep` says nothing of backups: a release before 0.9.0 has written it."""
    entries = record.inventory if record else {}
    if not (KEEP in entries and entries[KEEP].value):
        return {}
    with_prefix = {key: entry for key, entry in entries.items() if key.startswith(prefix)}
    return {key: entry for key, entry in with_prefix.items() if entry.by and entry.by.run not in our_runs}
