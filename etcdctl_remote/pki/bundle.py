"""What an application gets: its certificate, its key, and the CAs it trusts, in a folder of the operator's.

Everything is looked at before anything is written; every file comes in one rename.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from os.path import exists  # Path raises where it may not look
from pathlib import Path

from cryptography import x509

from ..errors import Refused, UsageError
from . import chain, safe_write
from .applications import Application, stem
from .disk import writing
from .issued import Issued, issued
from .safe_write import ExistingFile

CA = "ca.crt"


@dataclass(frozen=True)
class Bundle:
    """An application's files in one folder, and what may be overwritten there."""

    folder: Path
    former: Mapping[str, frozenset[bytes]] = field(repr=False)
    """For each of its files, by name, all that was issued under the application's name."""
    authorities: frozenset[x509.Certificate]
    """All CAs that this cluster ever had."""

    @property
    def paths(self) -> tuple[Path, ...]:
        """Where the files are."""
        return tuple(self.folder / name for name in self.former)

    def refuse_others(self) -> None:
        """Refuse to write over anything that is not the predecessor of these files, or where its owner would change."""
        nearest = next(place for place in (self.folder, *self.folder.parents) if exists(place))  # noqa: PTH110
        if not nearest.is_dir() or not os.access(nearest, os.W_OK | os.X_OK):
            what = "cannot be written to" if nearest.is_dir() else "is no folder"
            raise UsageError(f"--out {self.folder}: {nearest} {what}", "name a folder of yours")
        with suppress(FileNotFoundError), self._opened() as folder:
            self._present(folder)

    def write(self, files: Mapping[str, bytes]) -> Mapping[str, ExistingFile]:
        """Put all files in their places, with the readers of those that were there; return these."""
        hint = "the certificate is in the store; `certs.export` writes it again once there is room"
        with writing("the files", self.folder, hint), self._opened(make=True) as folder:
            before = self._present(folder)
            safe_write.put(folder, files, before)
        return before

    @contextmanager
    def _opened(self, *, make: bool = False) -> Iterator[int]:
        try:
            with safe_write.opened(self.folder, make=make) as folder:
                yield folder
        except NotADirectoryError as error:
            raise UsageError(
                f"--out {self.folder}: {error.filename} is {error.strerror}", "name the folder itself"
            ) from error

    def _present(self, folder: int) -> Mapping[str, ExistingFile]:
        """Read what these files take the places of; Refused if it is something else, or would not be whose it is."""
        strange, others, found = [], [], {}
        for name in self.former:
            try:
                was = safe_write.existing(folder, name)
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

    def _predecessor(self, name: str, content: bytes) -> bool:
        """Whether a file was issued here under this name; for the CA file, whether it holds only our CAs."""
        try:
            return (
                set(chain.load(content)) <= self.authorities if name == CA else content in self.former[name]
            )
        except ValueError:
            return False


def bundle(folder: str, root: Path, application: Application | Issued, *, with_key: bool) -> Bundle:
    """Name an application's files in a folder; Refused if others are in their places. `root` is the store's."""
    name = stem(application.name, application.kind)
    before = [one for one in issued(root) if one.name == application.name]
    former = (
        {f"{name}.key": frozenset(one.key_pem.reveal for one in before if one.key_pem)} if with_key else {}
    )
    former |= {f"{name}.crt": frozenset(one.certificate_pem for one in before), CA: frozenset()}
    places = (*root.glob(f"ca/[0-9]*/{CA}"), *root.glob(f"current/{CA}"))
    authorities = frozenset(ca for place in places for ca in chain.load(place.read_bytes()))
    found = Bundle(Path(folder).expanduser().absolute(), former, authorities)
    found.refuse_others()
    return found
