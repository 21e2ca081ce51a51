"""The file that keeps the removed keys of the v2 API. It lies beside the backups, and is encrypted like them."""

import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Failed, Problem
from ...local.spool import write
from ...observed.data.v2_store import V2Key
from ...pki.keyring import encrypt
from ...values.secret import Secret
from ..backups.deployed_rules import recipients
from ..backups.locations.store import BackupStore
from ..backups.stored.manifest import name_of
from ..backups.stored.seal import SUFFIX as SEALED

SUFFIX = ".v2-keys.json"
"""What the file adds to the name of a backup. It is no backup and belongs to none, so pruning never deletes it."""


@dataclass(frozen=True)
class V2KeysFile:
    session: Session
    stores: Sequence[BackupStore]
    date: datetime

    @property
    def name(self) -> str:
        cluster = self.session.cluster
        return name_of(cluster.name, self.date) + SUFFIX + (SEALED if cluster.backup.encrypt else "")

    def list_earlier(self) -> list[str]:
        """Name the files of earlier runs."""
        pattern = re.compile(rf"{re.escape(self.session.cluster.name)}-\w+\.db{re.escape(SUFFIX)}(\.age)?")
        return sorted({name for store in self.stores for name in store.sizes() if pattern.fullmatch(name)})

    def save(self, keys: Iterable[V2Key]) -> None:
        """Store the keys in every location; Failed if none takes them."""
        content = json.dumps([asdict(key) for key in keys], indent=1).encode()
        if self.session.cluster.backup.encrypt:
            content = encrypt(Secret(content), recipients(self.session))
        failures = {}
        with work_folder() as folder:
            file = write(folder / self.name, content)
            for store in self.stores:
                try:
                    store.put(file.name, file, lambda count: None)
                except Problem as problem:
                    failures[store.url] = problem.what
        if len(failures) == len(self.stores):
            raise Failed(
                "no backup location took the keys of the v2 API; no key was removed",
                "make a location of `backup.to` work",
                failures,
            )
        for url, why in failures.items():
            self.session.ui.warn(f"{self.name} could not be stored in {url}: {why}")
