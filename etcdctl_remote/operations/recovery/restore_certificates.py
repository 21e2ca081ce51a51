"""Take the cluster's certificates from beside a backup, on a laptop that has none.

The maker of that file has the keys of the CA that the cluster will trust. If nothing proves its origin, taking it needs
the cluster's name.
"""

from __future__ import annotations

from datetime import UTC, datetime

from ...desired.inventory.model import CaKeySpec, ClusterSpec
from ...errors import Refused
from ...pki.keyring import Keyring
from ...pki.store import Store
from ...plan.step import Plan
from ..backups.fetch import FetchedBackup
from ..certificates import backup as certs_backup
from ..consent import Consent


def restore_certificates(cluster: ClusterSpec, backup: FetchedBackup, consent: Consent) -> str:
    """Put them in place and say what was done. Refused if only another backup has them: a new CA locks out clients."""
    store = Store.beside(cluster)
    if store.load() is not None:
        return ""
    if backup.pki is None and backup.elsewhere:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer, nor beside {backup.name}; the newest are "
            f"{backup.elsewhere.name} in {backup.elsewhere.url}, and nothing proves who made those; nothing was changed",
            f"if only you and yours write there, {backup.elsewhere.way}, then run this again; or `certs.init` for a new CA: "
            "then every client has to get another certificate",
        )
    if backup.pki is None:
        return ""
    if consent.dry_run:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer: a restore takes those of {backup.pki.name} "
            "first, and a dry run writes nothing",
            "run it without --dry-run: it asks before any host is touched",
        )
    if backup.doubt:
        cost = (
            f"{backup.unproven}, and {store.root} comes from beside it: who made them has the keys of that CA"
        )
        consent.given_by_name(Plan(cost), consent.confirm, cluster.name, cost)
    keys = Keyring(CaKeySpec(identity=cluster.backup.identity))
    return certs_backup.restore(cluster, store, backup.pki, keys, datetime.now(UTC), moving=True)
