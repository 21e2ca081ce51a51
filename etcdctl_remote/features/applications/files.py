"""Look at files as an application does: with its user, and through its mounts. No private key leaves the host."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from ... import scripts
from ...observed.certificates.pem_files import CertificateFile, read_certificate_file
from ...observed.host.answer import read_encoded_values
from ...observed.host.owners_files import read_files
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.basis import Basis
from ...values.finding import Finding
from .programs import FoundProgram
from .settings import Setting, client_fault


class PathKind(StrEnum):
    """What a path is for an application. The script prints these words."""

    FILE = "file"
    DIRECTORY = "directory"
    DENIED = "denied"
    HIDDEN = "hidden"
    """It exists behind a directory that the application may not enter."""
    MISSING = "missing"
    UNMOUNTED = "unmounted"  # in no volume of the application's pod


@dataclass(frozen=True)
class ApplicationFile:
    """What an application finds at a path."""

    state: PathKind = PathKind.MISSING
    obstacle: str = ""
    """The owner and mode of a denied file, or the closed directory of a hidden one."""
    entries: tuple[str, ...] = ()
    """The names in a directory."""
    has_key: bool = False
    is_encrypted: bool = False
    public_key: PublicKeyTypes | None = None
    """The public half of the private key in the file; None if there is no key, or the host has no openssl."""


@dataclass(frozen=True)
class ApplicationFiles:
    """The files of one program, by the paths that the program uses."""

    host: Host
    program: FoundProgram

    def look(self, *paths: str) -> dict[str, ApplicationFile]:
        """Say what the program finds at each path. The script answers in sections named 0, 1, … by the path's position."""
        on_host = self._on_host(paths)
        values = (*self.program.reader.arguments, *on_host.values())
        command = Command(
            scripts.load("applications/files"), values, "look at an application's files", writes=False
        )
        sections = scripts.sections(self.host.run(command).text) if on_host else {}
        files = {
            path: _file(read_encoded_values(sections.get(str(at), ()))) for at, path in enumerate(on_host)
        }
        sees_only_mounts = self.program.view.root is None
        absent = ApplicationFile(PathKind.UNMOUNTED if sees_only_mounts else PathKind.MISSING)
        return {path: files.get(path, absent) for path in paths}

    def certificates(self, *paths: str) -> dict[str, CertificateFile]:
        on_host = self._on_host(paths)
        contents = read_files(self.host, self.program.reader, "certificates", list(on_host.values()))
        return {path: read_certificate_file(contents.get(on_host.get(path, ""))) for path in paths}

    def settings_texts(self, paths: Sequence[str]) -> dict[str, bytes]:
        """Read files that may hold passwords. Those that are empty or closed to the program are left out."""
        on_host = self._on_host(paths)
        contents = read_files(self.host, self.program.reader, "whole", list(on_host.values()), secret=True)
        return {path: contents[host_path] for path, host_path in on_host.items() if host_path in contents}

    def access_fault(self, name: str, setting: Setting, file: ApplicationFile) -> Finding | None:
        """Say why the application called `name` cannot read a file."""
        path = printable_path(setting.value)
        reasons = {
            PathKind.MISSING: ("it does not exist", "correct that path, or put the file there"),
            PathKind.DIRECTORY: ("it is a directory", "name a file there"),
            PathKind.UNMOUNTED: (
                "it is in no volume of its pod",
                "mount its directory in the pod, or correct that path",
            ),
            PathKind.DENIED: (f"its user may not read it ({file.obstacle})", "let that user read the file"),
            PathKind.HIDDEN: (
                f"its user may not enter {file.obstacle or 'a directory above it'}",
                "let that user enter that directory",
            ),
        }
        if file.state not in reasons:
            return None
        reason, fix = reasons[file.state]
        problem = f"{name} cannot read {path}: {reason}"
        if self.program.view.is_exact or file.state is PathKind.UNMOUNTED:
            return client_fault("client-file", problem, fix, setting)
        doubt = f"{name} may see other files, or have other rights. Only if its log agrees, {fix}"
        return client_fault("client-file", problem, doubt, setting, Basis.INFERRED)

    def _on_host(self, paths: Sequence[str]) -> dict[str, str]:
        translated = {path: self.program.view.on_host(path) for path in paths if _is_path(path)}
        return {path: on_host for path, on_host in translated.items() if on_host and on_host.isprintable()}


def printable_path(path: str) -> str:
    """Make a path from an application's settings safe to show."""
    return untrusted.quotable(path) if _is_path(path) or not path else "a text that is no path"


def _is_path(value: str) -> bool:
    """Whether a setting holds a path. Somebody may have pasted the key itself."""
    return bool(value) and value.isprintable() and "-----BEGIN" not in value


def _file(facts: Mapping[str, str]) -> ApplicationFile:
    labels = facts.get("key_labels", "")  # PEM lines that mark a private key, or its encryption
    return ApplicationFile(
        state=next((kind for kind in PathKind if kind == facts.get("state", "").strip()), PathKind.MISSING),
        obstacle=untrusted.quotable(facts.get("obstacle", "")),
        entries=tuple(facts.get("entries", "").splitlines()),
        has_key=bool(labels),
        is_encrypted="ENCRYPTED" in labels,
        public_key=_public_key(facts.get("public_key", "")),
    )


def _public_key(pem: str) -> PublicKeyTypes | None:
    with suppress(ValueError, UnsupportedAlgorithm):
        return load_pem_public_key(pem.encode())
    return None
