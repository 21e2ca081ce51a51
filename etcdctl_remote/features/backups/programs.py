"""etcd's binaries on this computer, if a release archive for its platform is available."""

import platform
import shutil
import tarfile
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import IO

from ...desired.host.build_host_spec import programs
from ...desired.inventory.model import ReleaseSpec, Version
from ...engine.releases.acquire import Archive, acquire, find_cached
from ...errors import Failed, UsageError
from ...local import presence

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64"}
"""etcd's name for each architecture, by its name on Linux or macOS."""
SYSTEMS = {"Linux": "linux", "Darwin": "darwin"}


def unpack_local_programs(
    release: ReleaseSpec, version: Version, cache: Path, download: Callable[[str], None] | None = None
) -> Path | None:
    """Return the folder with the binaries of a version; None if they are not available for this platform.

    They are unpacked once, into a folder named after the archive's checksum. A missing archive is fetched only if
    `download` is given: a function that is called with each line of progress.
    """
    arch = ARCHITECTURES.get(platform.machine())
    system = SYSTEMS.get(platform.system())
    if system is None or arch is None:
        return None
    release = replace(release, system=system)
    archive = find_cached(release, version, arch, cache)
    if archive is None and download:
        archive = _fetch(release, version, arch, cache, download)
    if archive is None:
        return None
    folder = cache / "programs" / archive.sha256[:16]
    try:
        if not presence.is_dir(folder):
            _unpack(archive.path, programs(version), folder)
    except OSError as error:
        raise Failed(
            f"{cache}: etcd {version} cannot be unpacked: {error.strerror or error}",
            "free some space there, or set XDG_CACHE_HOME to another directory",
        ) from error
    return folder


def _fetch(
    release: ReleaseSpec, version: Version, arch: str, cache: Path, tell: Callable[[str], None]
) -> Archive | None:
    """Download the archive. On macOS, return None if there is none: older releases and some mirrors lack that build."""
    try:
        return acquire(release, version, arch, cache, tell)
    except UsageError as problem:
        if release.system == "linux":
            raise
        tell(f"note: etcd {version} for this computer is not available: {problem.what}")
        return None


def _unpack(archive: Path, names: tuple[str, ...], folder: Path) -> None:
    """Unpack under a temporary name, then rename, so that an existing folder is always complete."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    partial = Path(tempfile.mkdtemp(prefix="unpacking.", dir=folder.parent))
    try:
        for path, content in _files_in(archive):
            name = path.partition("/")[2]  # the archive has one folder at its top
            if name in names:
                with (partial / name).open("wb") as file:
                    shutil.copyfileobj(content, file)
                (partial / name).chmod(0o755)
        if not presence.is_dir(folder):
            partial.rename(folder)
    finally:
        shutil.rmtree(partial, ignore_errors=True)


def _files_in(archive: Path) -> Iterator[tuple[str, IO[bytes]]]:
    """Yield each file's path and content. No path of the archive is used to write."""
    if archive.suffix == ".zip":
        with zipfile.ZipFile(archive) as zipped:
            for path in zipped.namelist():
                with zipped.open(path) as content:
                    yield path, content
        return
    with tarfile.open(archive) as tar:
        for member in tar:
            if member.isfile() and (file := tar.extractfile(member)):
                yield member.name, file
