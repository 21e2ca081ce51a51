"""Save the whole certificate store as one encrypted file. Contacts no host."""

import os
from collections.abc import Sequence
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...local import disk, presence
from ...pki.archive import StoreArchive, pack, tree
from ...pki.keyring import Passphrase, encrypt
from ...pki.store import Store

DISK_HINT = "existing files were not changed; fix the disk problem, then run the task again"


def backup(
    cluster: ClusterSpec, store: Store, out: Path, recipients: Sequence[str], passphrase: Passphrase
) -> StoreArchive:
    """Write the backup to `out`, encrypted for the `recipients` (public keys), or without any with the passphrase."""
    if store.load() is None:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer: nothing to back up",
            f"they are expected in {store.root}",
        )
    if presence.exists(out) or presence.is_symlink(out):
        raise UsageError(f"{out} already exists; nothing was written", "choose another --out")
    if not presence.is_dir(out.parent) or not os.access(out.parent, os.W_OK | os.X_OK):
        why = "is not writable" if presence.is_dir(out.parent) else "is not a folder"
        raise UsageError(
            f"--out {out}: {out.parent} {why}; nothing was written",
            "choose a file in a folder that you can write to",
        )
    with disk.hold_lock(store.root / ".lock"):
        archive = StoreArchive(cluster.name, tree(store.root))
    encrypt_for = recipients or passphrase.get(f"for {out.name}", new=True)
    content = encrypt(pack(archive), encrypt_for)
    with disk.explain_write_errors("the backup", out, DISK_HINT):
        disk.put(out, content)
    return archive
