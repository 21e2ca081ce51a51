"""Get the etcd archive onto this computer, and verify its checksum every time.

The checksum comes from the inventory, or from the `SHA256SUMS` beside the archive (fetched over https, or
beside a local file). A failed download leaves nothing behind. A cached archive is hashed again before
each use, because it may be damaged.
"""

import functools
import hashlib
import io
import threading
from concurrent.futures import Future
from dataclasses import dataclass, replace
from pathlib import Path

from ...desired.etcd import release as names
from ...desired.inventory.encoding import as_ascii
from ...desired.inventory.model import ReleaseSpec, Version
from ...errors import Failed, Problem, UsageError
from ...local import disk, durable, presence
from ...local.background import start_in_background
from ...plan.steps.install import Origin
from .download import BY_HAND, CHUNK, Download, Say, host_of

QUICK = 5.0
"""Seconds to wait for the checksums of an archive that is already cached."""
NO_ROOM = "free some space there, or set XDG_CACHE_HOME to another folder"
WRONG_SUM = f"the mirror's file is damaged, or the checksum belongs to another file: check both, {BY_HAND}"


@dataclass(frozen=True)
class Archive:
    """An archive with a trusted checksum. With an `origin` the hosts download it, and the file at `path` may not exist."""

    path: Path
    sha256: str
    size: int | None
    """None while the archive is not here."""
    origin: Origin | None = None


def acquire(release: ReleaseSpec, version: Version, arch: str, cache: Path, say: Say) -> Archive:
    """Return the verified archive of one release and architecture: local, cached or downloaded.

    `say` receives progress lines.
    """
    if release.archive:
        return _verify_local(release, version, arch)
    url = names.archive_url(release, version, arch)
    path = _prepare_cache_path(release, version, arch, cache)
    expected = _get_expected_sum(release, version, arch, path, say)
    if presence.exists(path):
        archive = _hash_archive(path)
        if archive.sha256 == expected:
            return archive
        say(f"{path} has the wrong checksum; downloading it again")
    return _download(Download(url, release.login, say), path, expected)


def acquire_for_hosts(release: ReleaseSpec, version: Version, arch: str, cache: Path, say: Say) -> Archive:
    """Like `acquire`, but if the hosts download the archive, get only its checksum, and a fallback for those that fail."""
    if not release.fetched_by_hosts:
        return acquire(release, version, arch, cache, say)
    if release.archive:
        archive = _verify_local(release, version, arch)
        path = archive.path
        expected = archive.sha256
    else:
        path = _prepare_cache_path(release, version, arch, cache)
        expected = _get_expected_sum(release, version, arch, path, say)
    pinned = replace(release, sha256={path.name: expected})  # so the fallback uses this very checksum
    lock = threading.Lock()  # `functools.cache` alone would let two threads each start a download

    @functools.cache
    def start_download() -> Future[Archive]:
        return start_in_background(lambda: acquire(pinned, version, arch, cache, say))

    def fallback() -> Archive:
        """Get the archive onto this computer. All hosts share this one download, and its failure."""
        with lock:
            download = start_download()
        try:
            return download.result()
        except UsageError as error:  # a UsageError would say that nothing was changed, but the plan has begun
            raise Failed(error.what, error.hint) from error

    origin = Origin(names.archive_url(release, version, arch), release.login, fallback)
    return Archive(path, expected, size=None, origin=origin)


def placeholder_archive(release: ReleaseSpec, version: Version, arch: str) -> Archive:
    """Return a stand-in for a dry run."""
    origin = Origin(names.archive_url(release, version, arch), login=None, acquire=lambda: None)
    path = Path(names.archive_name(version, arch))
    return Archive(path, sha256="", size=None, origin=origin if release.fetched_by_hosts else None)


def find_cached(release: ReleaseSpec, version: Version, arch: str, cache: Path) -> Archive | None:
    """Return the verified archive if it is on this computer already. Uses no network."""
    if release.archive:
        try:
            return _verify_local(release, version, arch)
        except Problem:
            return None
    path = _prepare_cache_path(release, version, arch, cache)
    expected = names.pinned_checksum(release, version, arch) or _read_sum_beside(path)
    if not expected or not presence.exists(path):
        return None
    archive = _hash_archive(path)
    return archive if archive.sha256 == expected else None


def check_availability(release: ReleaseSpec, version: Version, arch: str, cache: Path, say: Say) -> str:
    """Say where `acquire` would get the archive, or raise the error it would raise.

    Only the checksums are downloaded; the request for the archive is closed at once.
    """
    if release.archive:
        return f"{_verify_local(release, version, arch).path} exists and has the right checksum"
    path = _prepare_cache_path(release, version, arch, cache)
    expected = _get_expected_sum(release, version, arch, path, say)
    if presence.exists(path) and _hash_archive(path).sha256 == expected:
        return f"{path} exists and has the right checksum"
    url = names.archive_url(release, version, arch)
    if release.fetched_by_hosts:  # this computer may not reach their mirror
        return f"the checksum is known, and hosts download {url} if they can; that was not tried"
    Download(url, release.login, say).probe()
    return f"{url} can be downloaded"


def _prepare_cache_path(release: ReleaseSpec, version: Version, arch: str, cache: Path) -> Path:
    """Create an archive's folder in the cache, and return the archive's path. Each mirror has a folder of its own."""
    mirror_hash = hashlib.sha256(release.url.encode()).hexdigest()[:8]
    path = cache / mirror_hash / f"v{version}" / names.archive_name(version, arch, release.system)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Failed(
            f"{path.parent}: cannot create the folder for release archives: {error.strerror}",
            "make it writable for your user, or set XDG_CACHE_HOME to another folder",
        ) from error
    return path


def _verify_local(release: ReleaseSpec, version: Version, arch: str) -> Archive:
    path = names.local_archive(release, version, arch)
    if not presence.is_file(path):
        hint = "put the archive there, or fix `release.archive` ({version} and {arch} are filled in)"
        raise UsageError(f"{path}: there is no such archive (etcd {version}, {arch})", hint)
    expected = names.pinned_checksum(release, version, arch)
    sum_source = "release.sha256"
    if expected is None:
        expected = _read_sum_beside(path)
        sum_source = str(path.with_name(names.SUMS))
    if expected is None:
        hint = (
            f"put the release's {names.SUMS} beside the archive, or set `release.sha256: {{{path.name}: …}}`"
        )
        raise UsageError(f"{path}: no checksum to verify it with", hint)
    archive = _hash_archive(path)
    if archive.sha256 != expected:
        hint = "the file is damaged or incomplete, or the checksum belongs to another file: download it again"
        raise Failed(f"{path}: wrong checksum\n{_describe_mismatch(expected, sum_source, archive)}", hint)
    return archive


def _describe_mismatch(expected: str, sum_source: str, archive: Archive) -> str:
    return f"  expected {expected} ({sum_source})\n  seen     {archive.sha256} ({archive.size} bytes)"


def _read_sum_beside(path: Path) -> str | None:
    try:
        text = as_ascii(path.with_name(names.SUMS).read_bytes()).decode("utf-8-sig", "replace")
    except FileNotFoundError:
        return None
    return names.parse_sums(text).get(path.name)


def _get_expected_sum(release: ReleaseSpec, version: Version, arch: str, path: Path, say: Say) -> str:
    """Get the inventory's checksum, or else the mirror's.

    The mirror is asked each time: an attacker who changes a cached archive can change its sums too.
    Without a network, use the cached checksum and say so.
    """
    if pinned := names.pinned_checksum(release, version, arch):
        return pinned
    cached_sum = _read_sum_beside(path) if presence.exists(path) else None
    url = names.sums_url(release, version)
    if not url.startswith("https://"):
        hint = f"use https, or set the checksum in the inventory: `release.sha256: {{{path.name}: …}}`"
        raise UsageError(f"{url}: a checksum over plain http can be forged", hint)
    if cached_sum is None:
        return _fetch_sum(Download(url, release.login, say), path)
    try:
        return _fetch_sum(Download(url, release.login, say, timeout=QUICK, retry=False), path)
    except Problem as problem:
        if problem.__cause__ is None:  # no request failed: the answer itself is wrong
            raise
        say(f"{problem.message}; using the checksums from the last download")
        return cached_sum


def _fetch_sum(sums: Download, path: Path) -> str:
    """Fetch SHA256SUMS over https and keep it beside the archive."""
    content = io.BytesIO()
    sums.into(content, most=CHUNK)
    if insecure := [url for url in sums.visited if not url.startswith("https://")]:
        raise Failed(
            f"{sums.url}: redirects to {host_of(insecure[0])} without https, where the checksum can be forged",
            "use a mirror that stays on https",
        )
    text = content.getvalue().decode("utf-8", "replace")
    sums_by_file = names.parse_sums(text)
    if path.name in sums_by_file:
        with durable.atomic(path.with_name(names.SUMS)) as file:
            file.write(text.encode())
        return sums_by_file[path.name]
    if sums_by_file and text.endswith("\n") and sums.end_is_marked:  # the list is certainly complete
        raise UsageError.unchanged(
            f"{sums.url}: has no checksum for {path.name}",
            f"check that this version exists for that architecture, {BY_HAND}",
        )
    defect = "may be cut off" if sums_by_file else "is cut off, or is not a list of checksums"
    raise Failed(
        f"{sums.url}: the answer ({content.tell()} bytes) {defect}: {path.name} is not in it",
        f"run the task again; if it still fails, open that URL to see what the mirror or a proxy sends, {BY_HAND}",
    )


def _download(download: Download, path: Path, sha256: str) -> Archive:
    """Download to a temporary file and rename it once the checksum is right, so parallel runs do not collide."""
    download.say(f"downloading {download.url}")
    with disk.explain_write_errors("the archive", path.parent, NO_ROOM), durable.atomic(path) as file:
        download.into(file)
        file.seek(0)
        archive = Archive(path, hashlib.file_digest(file, "sha256").hexdigest(), file.tell())
        if archive.sha256 != sha256:
            sum_source = "from the inventory or SHA256SUMS"
            hint = WRONG_SUM
            if not download.end_is_marked:
                hint = f"the transfer may have been cut, so run the task again; otherwise {WRONG_SUM}"
            raise Failed(
                f"{download.url}: wrong checksum\n{_describe_mismatch(sha256, sum_source, archive)}", hint
            )
    return archive


def _hash_archive(path: Path) -> Archive:
    with path.open("rb") as file:
        checksum = hashlib.file_digest(file, "sha256").hexdigest()
        return Archive(path, checksum, file.tell())
