"""Find the encrypted copy of the certificate store that `backup --with-pki` leaves beside a backup."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from ..desired.inventory.backup_locations import copy_command, is_address
from ..errors import Problem
from .listing import newest_pki
from .store import BackupStore


@dataclass(frozen=True)
class Certificates:
    """The file with the encrypted certificates: `name` in the backup location `url`, a remote address or a local folder."""

    url: str
    name: str

    @property
    def command(self) -> str:
        """The commands that import the certificates."""
        if is_address(self.url):
            return f"`{copy_command(self.url, self.name)}`, then `certs.restore --from {self.name}`"
        return f"`certs.restore --from {shlex.quote(f'{self.url}/{self.name}')}`"


def find_certificates(stores: Iterable[BackupStore], cluster: str) -> Certificates | None:
    """Find the newest copy in any backup location; a name includes its time. A location that does not respond is skipped."""
    copies: list[Certificates] = []
    for store in stores:
        with suppress(Problem):
            if name := newest_pki(store.sizes(), cluster):
                copies.append(Certificates(store.url, name))
    # Among equal names prefer a local folder: its file need not be copied first.
    return max(copies, key=lambda copy: (copy.name, not is_address(copy.url)), default=None)
