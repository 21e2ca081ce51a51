"""An application's files in a folder that the operator names: its certificate, its key, and the CAs it trusts.

All checks come before the first write, and each file is put in place by one rename.
"""

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from cryptography import x509

from ...errors import Refused, UsageError
from ...local import gitignore, presence, shared_files
from ...local.disk import explain_write_errors
from ...local.shared_files import ExistingFile
from ...pki import chain
from ...pki.clients.applications import Application, stem
from ...pki.clients.issued import Issued, issued_under, read_register

CA = "ca.crt"


@dataclass(frozen=True)
class Bundle:
    """An application's files in one folder, and what may be overwritten there."""

    folder: Path
    earlier_contents: Mapping[str, frozenset[bytes]] = field(repr=False)
    """By file name: every content ever issued to the application. Empty for `ca.crt`, which `authorities` judges."""
    authorities: frozenset[x509.Certificate]
    """All CAs that this cluster ever had."""

    @property
    def paths(self) -> tuple[Path, ...]:
        return tuple(self.folder / name for name in self.earlier_contents)

    def refuse_others(self) -> None:
        """Refuse to overwrite anything but earlier versions of these files, or to change a file's owner."""
        places = (self.folder, *self.folder.parents)
        nearest = next(place for place in places if presence.surely(presence.exists, place))
        if not presence.is_dir(nearest) or not os.access(nearest, os.W_OK | os.X_OK):
            problem = "is not writable" if presence.is_dir(nearest) else "is not a folder"
            raise UsageError(
                f"--out {self.folder}: {nearest} {problem}", "choose a folder that you can write to"
            )
        with suppress(FileNotFoundError), self._open_folder() as folder_fd:
            self._require_replaceable(folder_fd)

    def write(self, files: Mapping[str, bytes]) -> Mapping[str, ExistingFile]:
        """Write the files. Each keeps the owner and mode of the file that it replaces. Return the replaced files."""
        hint = "the certificate is in the certificate store; fix the disk problem, then write the files with `certs.export`"
        with explain_write_errors("the files", self.folder, hint), self._open_folder(make=True) as folder_fd:
            replaced = self._require_replaceable(folder_fd)
            if any(name.endswith(".key") for name in files):
                gitignore.ignore(self.folder, ("*.key",))
            shared_files.put(folder_fd, files, replaced)
        return replaced

    @contextmanager
    def _open_folder(self, *, make: bool = False) -> Iterator[int]:
        try:
            with shared_files.open_folder(self.folder, make=make) as folder_fd:
                yield folder_fd
        except NotADirectoryError as error:
            raise UsageError(
                f"--out {self.folder}: {error.filename} is {error.strerror}", "give the real path of a folder"
            ) from error

    def _require_replaceable(self, folder_fd: int) -> Mapping[str, ExistingFile]:
        """Read the files that will be replaced; Refused if one is unrelated, or its owner cannot be kept."""
        unrelated = []
        of_other_users = []
        files = {}
        for name in self.earlier_contents:
            try:
                file = shared_files.read_existing(folder_fd, name)
            except PermissionError:
                of_other_users.append(name)
                continue
            except OSError:  # not a readable file
                unrelated.append(name)
                continue
            if file is None:
                continue
            files[name] = file
            if not self._is_earlier_version(name, file.content):
                unrelated.append(name)
            elif not file.can_be_kept:  # we may not create a file with its owner and group
                of_other_users.append(name)
        if unrelated:
            raise Refused.unchanged(
                f"{self._paths(unrelated)}: already exists and was not issued here for this application",
                "move it aside, or choose another folder with --out",
            )
        if of_other_users:
            raise Refused.unchanged(
                f"{self._paths(of_other_users)}: belongs to another user, "
                "and that user could not read the new files",
                f"use --out with a folder of your own, then copy the files to {self.folder} with `sudo cp`, "
                "which keeps the owner and mode of existing files",
            )
        return files

    def _paths(self, names: Iterable[str]) -> str:
        return ", ".join(str(self.folder / name) for name in names)

    def _is_earlier_version(self, name: str, content: bytes) -> bool:
        """Whether a file was issued here under this name; for the CA file, whether it holds only this cluster's CAs."""
        if name != CA:
            return content in self.earlier_contents[name]
        try:
            return set(chain.load(content)) <= self.authorities
        except ValueError:
            return False


def prepare_bundle(folder: str, root: Path, application: Application | Issued, *, with_key: bool) -> Bundle:
    """Describe an application's files in a folder; Refused if unrelated files are there. `root` is the store."""
    name = stem(application.name, application.kind)
    entries = issued_under(read_register(root), application.name)
    earlier: dict[str, frozenset[bytes]] = {}
    if with_key:
        earlier[f"{name}.key"] = frozenset(entry.key_pem.reveal for entry in entries if entry.key_pem)
    earlier[f"{name}.crt"] = frozenset(entry.certificate_pem for entry in entries)
    earlier[CA] = frozenset()
    ca_files = (*root.glob(f"ca/[0-9]*/{CA}"), *root.glob(f"current/{CA}"))
    authorities = frozenset(ca for path in ca_files for ca in chain.load(path.read_bytes()))
    destination = Bundle(Path(folder).expanduser().absolute(), earlier, authorities)
    if any(
        destination.folder.resolve().is_relative_to(root.resolve() / own) for own in ("ca", "generations")
    ):
        raise UsageError(f"--out {folder} is a part of the certificate store", "choose another folder")
    destination.refuse_others()
    return destination
