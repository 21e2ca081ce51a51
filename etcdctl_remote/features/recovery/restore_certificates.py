"""Import the certificates that are stored next to a backup, on a computer that has none.

Whoever created the backup has the keys of the CA that the cluster will trust. So if the backup's origin is not proven,
the operator must confirm with the cluster's name.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import CaKeySpec, ClusterSpec
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...pki.copies import Certificates
from ...pki.keyring import Keyring
from ...pki.store import Store
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from ..backups.fetch import FetchedBackup, usable_stores
from ..backups.fetch_from_host import HostCopy
from ..backups.stored.certificates import find_certificates
from ..certificates import restore as certs_restore


def restore_certificates(cluster: ClusterSpec, backup: FetchedBackup, consent: Consent) -> str:
    """Import the backup's certificates, and say what was done.

    Do nothing if this computer has some. If only another backup has some, refuse: a new CA would lock out clients.
    """
    store = Store.beside(cluster)
    if store.load() is not None:
        return ""
    if backup.pki is None:  # no certificates are stored next to it
        _refuse_new_ca(cluster, backup.name, backup.other_certificates)
        return ""
    if consent.dry_run:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer: the restore must first import them from "
            f"{backup.pki.name}, and a dry run writes nothing",
            "run the task without --dry-run: it asks before it changes any host",
        )
    if backup.doubt:  # its origin is not proven
        danger = (
            f"{backup.unproven}, and its certificates will be imported into {store.root}: the creator of this backup has "
            "the keys of the CA that the cluster will trust"
        )
        consent.obtain(Plan(danger, dangers=(Danger(Circumstance.UNVERIFIED_BACKUP, danger),)))
    keys = Keyring(CaKeySpec(identity=cluster.backup.identity))
    return certs_restore.restore(cluster, store, backup.pki, keys, datetime.now(UTC), moving=True)


def new_ca_dangers(session: Session, backup: FetchedBackup) -> Iterator[Danger]:
    """Warn if this cluster's own backup comes back under a new CA. Foreign data has no clients here yet."""
    cluster = session.cluster
    is_own = backup.manifest is not None and backup.manifest.cluster == cluster.name
    if is_own and has_store(cluster) and session.certs.load() is None:
        yield Danger(
            Circumstance.LOCKS_OUT,
            "every application is locked out until it has a certificate from the new CA. If you have a copy of the "
            "certificate store, run `certs.restore --from FILE` first",
        )


def refuse_new_ca_for(cluster: ClusterSpec, copy: HostCopy) -> None:
    """Refuse to restore a data directory from a host (it has no certificates) if only some backup has the certificates."""
    if Store.beside(cluster).load() is None:
        _refuse_new_ca(cluster, copy.name, find_certificates(usable_stores(cluster), cluster.name))


def _refuse_new_ca(cluster: ClusterSpec, backup: str, elsewhere: Certificates | None) -> None:
    """Refuse to restore a backup without certificates on a computer that has none, if another backup has them."""
    if elsewhere:
        raise Refused.unchanged(
            f"there are no certificates of {cluster.name} on this computer or next to {backup}. The newest ones are "
            f"{elsewhere.name} in {elsewhere.url}, but their origin is not verified",
            f"if only people you trust can write to that location, run {elsewhere.command}, then run the task again. "
            "Or create a new CA with `certs.init`: every client will then need a new certificate",
        )
