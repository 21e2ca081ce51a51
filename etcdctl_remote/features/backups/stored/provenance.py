"""What proves that a backup is ours: a signature by the key in `certs/<cluster>`, or a line in the laptop's journal.

Anyone who can write to a store can put a backup there that looks like ours, and can encrypt it for our recipients. So a
manifest counts as ours only with one of these proofs. Each covers the whole manifest, including its files' checksums.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace

from ....desired.inventory.model import ClusterSpec
from ....errors import UsageError
from ....pki import backup_key
from ....pki.backup_key import Signer
from ....pki.reading import root_of
from ....plan.journal_entries import journal_path, read_lines, recorded_backups
from .manifest import Manifest


@dataclass(frozen=True)
class Provenance:
    """The signing key and the journal entries by which this computer recognizes its own backups."""

    signer: Signer = field(default_factory=Signer)
    journal_checksums: frozenset[str] = frozenset()
    """The checksums of the manifests in the journal."""
    journal_order: tuple[str, ...] = ()
    """The names of the backups that were made here, in their order."""
    why_no_key: str = f"this computer has no {backup_key.FILE} to check the signature"
    """Why no signature can be checked, where there is no key."""

    @property
    def has_key(self) -> bool:
        return bool(self.signer.keys)

    def unproven(self, doubted: Iterable[str]) -> frozenset[str]:
        """Return the names in `doubted` that are to be distrusted: all if we have a key, none if we could not check them."""
        return frozenset(doubted if self.has_key else ())

    def doubt(self, manifest: Manifest) -> str:
        """Say why the origin of a backup is not proven; empty if it is."""
        if manifest.sum in self.journal_checksums:
            return ""
        if not manifest.signature:
            return "it is not signed"
        if self.signer.has_signed(manifest.text, manifest.signature):
            return ""
        return (
            "it is not signed with this cluster's key"
            if self.has_key
            else f"it is signed, but {self.why_no_key}"
        )


def read_provenance(cluster: ClusterSpec) -> Provenance:
    """Read the key and the journal. An unreadable file counts as absent, so that a restore is still possible."""
    from_journal = Provenance()
    with suppress(UsageError):
        backup_names, checksums = recorded_backups(read_lines(journal_path(cluster.source)))
        from_journal = Provenance(journal_checksums=checksums, journal_order=backup_names)
    try:
        return replace(from_journal, signer=backup_key.read(root_of(cluster)))
    except UsageError as problem:
        return replace(from_journal, why_no_key=problem.message)


def sign_manifest(manifest: Manifest, signer: Signer) -> Manifest:
    return replace(manifest, signature=signer.sign(manifest.text))
