"""Search the backup locations for a copy of the certificate store."""

from collections.abc import Iterable
from contextlib import suppress

from ....errors import Problem
from ....pki.copies import Certificates, newest_copy
from ..locations.store import BackupStore


def find_certificates(stores: Iterable[BackupStore], cluster: str) -> Certificates | None:
    """Find the newest copy in any backup location. A location that does not respond is skipped."""
    files = {}
    for store in stores:
        with suppress(Problem):
            files[store.url] = store.sizes()
    return newest_copy(files, cluster)
