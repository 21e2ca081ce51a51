"""Keep a file that was damaged after its drill (test restore) from taking the place of a good backup.

The retention policy reads only manifests. So before anything is deleted, the files that it relies on are compared with their
checksums. A backup that differs stays, but no longer counts, and the policy decides again without it.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from ..locations.store import BackupStore
from .listing import Listing
from .manifest import Manifest
from .retention import ALWAYS, BEFORE_LOSS, Decision

RELIED_ON = ALWAYS | {BEFORE_LOSS}
"""Only backups kept for these reasons, such as being the newest, are checked. Reading all would take too long."""


def without_damaged(
    store: BackupStore, listing: Listing, decide: Callable[[Sequence[Manifest]], Sequence[Decision]]
) -> Listing:
    """Move damaged backups to `listing.unknown`, and let the policy `decide` again, until all it relies on are intact."""
    sizes = store.sizes()
    checked: set[Manifest] = set()
    while unchecked := [backup for backup in _relied_on(decide(listing.manifests)) if backup not in checked]:
        checked.update(unchecked)
        damage = {backup.name: why for backup in unchecked for why in _find_damage(store, sizes, backup)}
        listing = replace(
            listing,
            manifests=tuple(backup for backup in listing.manifests if backup.name not in damage),
            unknown={**listing.unknown, **damage},
        )
    return listing


def _relied_on(decisions: Sequence[Decision]) -> list[Manifest]:
    """List the kept backups that justify deleting others; none if nothing is deleted."""
    if all(decision.reasons for decision in decisions):  # a backup with `reasons` is kept
        return []
    relied_on = (decision.manifest for decision in decisions if RELIED_ON.intersection(decision.reasons))
    return [backup for backup in relied_on if not backup.failed]


def _find_damage(store: BackupStore, sizes: Mapping[str, int], backup: Manifest) -> Iterator[str]:
    """Say which files of a backup are not as they were stored. Unsigned manifests have no checksum of the certificates."""
    checksums = {backup.name: backup.stored_sha256}
    if backup.pki:  # the name of the file with the encrypted certificates
        checksums[backup.pki] = backup.pki_sha256
    for name, expected in checksums.items():
        file = "its file" if name == backup.name else f"its certificate file {name}"
        if name not in sizes:
            yield f"{file} is missing, so it does not count as a backup"
        elif expected and store.checksum(name) != expected:
            yield f"{file} has changed since it was stored, so it does not count as a backup"
