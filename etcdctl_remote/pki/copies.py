"""Find the encrypted copy of the certificate store that `backup --with-pki` leaves beside a backup. Pure."""

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from ..desired.inventory.backup_locations import PKI, copy_command, is_address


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


def newest_copy(files_by_location: Mapping[str, Iterable[str]], cluster: str) -> Certificates | None:
    """Choose a cluster's newest copy; a name includes its time."""
    pattern = re.compile(rf"{re.escape(cluster)}-[0-9]{{8}}T[0-9]{{6}}Z\.db{re.escape(PKI)}")
    copies = (
        Certificates(url, name)
        for url, names in files_by_location.items()
        for name in filter(pattern.fullmatch, names)
    )
    # Among equal names prefer a local folder: its file need not be copied first.
    return max(copies, key=lambda copy: (copy.name, not is_address(copy.url)), default=None)
