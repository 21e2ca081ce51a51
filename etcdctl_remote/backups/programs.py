"""etcd's binaries on this computer, if a release archive for its platform is available."""

from __future__ import annotations

import platform
import shutil
import sys
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path

from ..desired.host.build_host_spec import programs
from ..desired.inventory.model import ReleaseSpec, Version
from ..errors import Failed
from ..releases.acquire import acquire, cached

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""etcd's name for each architecture, by Linux's name."""


def unpack_local_programs(
    release: ReleaseSpec, version: Version, cache: Path, download: Callable[[str], None] | None = None
) -> Path | None:
    """Return the folder with the binaries of a version; None if they are not available for this platform.

    They are unpacked once, into a folder named after the archive's checksum. With `download`, which gets the
    progress, a missing archive is fetched.
    """
    arch = ARCHITECTURES.get(platform.machine())
    if sys.platform != "linux" or arch is None:
        return None
    archive = cached(release, version, arch, cache)
    if archive is None and download:
        archive = acquire(release, version, arch, cache, download)
    if archive is None:
        return None
    folder = cache / "programs" / archive.sha256[:16]
    try:
        if not folder.is_dir():
            _unpack(archive.path, programs(version), folder)
    except OSError as error:
        raise Failed(
            f"{cache}: etcd {version} cannot be unpacked: {error.strerror or error}",
            "free some space there, or set XDG_CACHE_HOME to another directory",
        ) from error
    return folder


def _unpack(archive: Path, names: tuple[str, ...], folder: Path) -> None:
    """Unpack under a temporary name, then rename, so that an existing folder is always complete."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    partial = Path(tempfile.mkdtemp(prefix="unpacking.", dir=folder.parent))
    try:
        with tarfile.open(archive) as tar:
            for member in tar:
                name = Path(member.name).name
                wanted = member.isfile() and member.name.count("/") == 1 and name in names
                # Only the content is taken. `extract` has no `filter` before Python 3.11.4, and Debian 12 has 3.11.2.
                if wanted and (content := tar.extractfile(member)):
                    with (partial / name).open("wb") as file:
                        shutil.copyfileobj(content, file)
                    (partial / name).chmod(0o755)
        if not folder.is_dir():
            partial.rename(folder)
    finally:
        shutil.rmtree(partial, ignore_errors=True)
