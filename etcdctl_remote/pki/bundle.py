"""What an application gets: its certificate, its key, and the CAs it trusts, in a folder of the operator's.

Everything is looked at before anything is written; every file comes in one rename.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from os.path import exists  # Path raises where it may not look
from pathlib import Path

from cryptography import x509

from ..errors import Refused, UsageError
from . import placing
from .applications import stem
from .disk import writing
from .generation import Generation
from .issued import Issued
from .placing import Present

CA = "ca.crt"


@dataclass(frozen=True)
class Bundle:
    """Files by name, and what may lie in their places already: what we issued before under the same name."""

    folder: Path
    files: Mapping[str, bytes]
    former: Mapping[str, frozenset[bytes]]
    authorities: frozenset[x509.Certificate]
    """All CAs that this cluster ever had."""

    @property
    def paths(self) -> tuple[Path, ...]:
        """Where the files are."""
        return tuple(self.folder / name for name in self.files)

    def refuse_others(self) -> None:
        """Refuse to write over anything that is not the predecessor of these files, or where its owner would change."""
        nearest = next(place for place in (self.folder, *self.folder.parents) if exists(place))  # noqa: PTH110
        if not nearest.is_dir() or not os.access(nearest, os.W_OK | os.X_OK):
            what = "cannot be written to" if nearest.is_dir() else "is no folder"
            raise UsageError(f"--out {self.folder}: {nearest} {what}", "name a folder of yours")
        with suppress(FileNotFoundError), self._opened() as folder:
            self._present(folder)

    def write(self) -> Mapping[str, Present]:
        """Put all files in their places, with the readers of those that were there; return these."""
        hint = "the certificate is in the store; `certs.export` writes it again once there is room"
        with writing("the files", self.folder, hint), self._opened(make=True) as folder:
            before = self._present(folder)
            placing.put(folder, self.files, before)
        return before

    @contextmanager
    def _opened(self, *, make: bool = False) -> Iterator[int]:
        try:
            with placing.opened(self.folder, make=make) as folder:
                yield folder
        except NotADirectoryError as error:
            raise UsageError(
                f"--out {self.folder}: {error.filename} is {error.strerror}", "name the folder itself"
            ) from error

    def _present(self, folder: int) -> Mapping[str, Present]:
        """Read what these files take the places of; Refused if it is something else, or would not be whose it is."""
        strange, others, found = [], [], {}
        for name in self.files:
            try:
                was = placing.present(folder, name)
            except PermissionError:
                others.append(name)
                continue
            except OSError:
                strange.append(name)
                continue
            if was is None:
                continue
            found[name] = was
            if not self._predecessor(name, was.content):
                strange.append(name)
            elif not was.can_be_kept:
                others.append(name)
        if strange:
            raise Refused(
                f"{self._paths(strange)}: another file is there, and it is not one that was issued here under this "
                "name; nothing was changed",
                "move it away, or name another folder by --out",
            )
        if others:
            raise Refused(
                f"{self._paths(others)}: another user's, who could not read what you put there; nothing was changed",
                f"name a folder of yours by --out, then `sudo cp` the files from there to {self.folder}: cp keeps owner "
                "and mode of what is there",
            )
        return found

    def _paths(self, names: Iterable[str]) -> str:
        return ", ".join(str(self.folder / name) for name in names)

    def _predecessor(self, name: str, has: bytes) -> bool:
        known = {self.files[name]} | self.former.get(name, frozenset())
        return has in known or (name == CA and self._ours(has))

    def _ours(self, bundle: bytes) -> bool:
        """Whether a file holds CAs of this cluster, and nothing else."""
        try:
            found = x509.load_pem_x509_certificates(bundle)
        except ValueError:
            return False
        return set(found) <= self.authorities


def bundle(
    folder: str, one: Issued, register: Iterable[Issued], held: Generation, authorities: Iterable[bytes]
) -> Bundle:
    """All that the holder of a certificate needs; whose key is his own gets the rest."""
    name = stem(one.name, one.kind)
    files = {f"{name}.crt": one.certificate_pem, CA: held.ca_bundle}
    if one.key_pem:
        files = {f"{name}.key": one.key_pem.reveal, **files}
    before = [other for other in register if other.name == one.name]
    return Bundle(
        Path(folder).expanduser().absolute(),
        files,
        {
            f"{name}.crt": frozenset(other.certificate_pem for other in before),
            f"{name}.key": frozenset(other.key_pem.reveal for other in before if other.key_pem),
        },
        frozenset(
            ca for pem in (held.ca_bundle, *authorities) for ca in x509.load_pem_x509_certificates(pem)
        ),
    )
