"""Get the etcd archive onto this computer, and verify its checksum every time.

The checksum comes from the inventory, or from the `SHA256SUMS` beside the archive (fetched over https, or
beside a local file). A failed download leaves nothing behind. A cached archive is hashed again before
each use, because it may be damaged.
"""

from __future__ import annotations

import hashlib
import http.client
import os
import tempfile
import time
import urllib.error
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from . import mirror
from .desired.etcd import release as names
from .desired.inventory.encoding import as_ascii
from .desired.inventory.model import ReleaseSpec, Version
from .errors import Failed, Problem, UsageError
from .quantities import size
from .secret import Login

CHUNK = 1 << 20
TIMEOUT = 30.0
"""Seconds without a single byte before a download is given up."""
NEWS = 2.0
"""Seconds between two progress lines of a download."""
QUICK = 5.0
"""Seconds to wait for the checksums of an archive that is already cached."""
BY_HAND = (
    "or download the archive and SHA256SUMS by hand into one folder, and add to the inventory "
    "`release: {archive: FOLDER/etcd-v{version}-linux-{arch}.tar.gz}`"
)
ABSENT = (404, 410)
"""HTTP codes for a release that is not published there. Trying again does not help."""
UNKNOWN = (401, 407)
"""HTTP codes of a server or proxy that needs a login, or rejects the one it got."""
WHO = (
    "put the login in `release.url` (https://user:password@host/…; write an @ as %40) or in ~/.netrc "
    f"(machine HOST login USER password PASSWORD), and a proxy's login in $https_proxy; {BY_HAND}"
)
PROXY = "use http://user:password@host:port; in the password, write @ as %40, / as %2F and # as %23"
WRONG_SUM = f"the mirror's file is damaged, or the checksum belongs to another file: check both, {BY_HAND}"

Say = Callable[[str], None]


@dataclass(frozen=True)
class Archive:
    """A verified archive on this computer."""

    path: Path
    sha256: str
    size: int


@dataclass(frozen=True)
class _Source:
    """One archive to download: its URL, its destination and its checksum."""

    url: str
    path: Path
    sha256: str
    login: Login | None = None


def acquire(release: ReleaseSpec, version: Version, arch: str, cache: Path, say: Say) -> Archive:
    """Return the verified archive of one release and architecture: local, cached or downloaded.

    `say` receives progress lines.
    """
    if release.archive:
        return _local(release, version, arch)
    url = names.archive_url(release, version, arch)
    path = _place(release, version, arch, cache)
    expected = names.pinned(release, version, arch) or _told_sum(release, version, path, say)
    if path.exists():
        found = _hashed(path)
        if found.sha256 == expected:
            return found
        say(f"{path} has the wrong checksum; downloading it again")
    return _download(_Source(url, path, expected, release.login), say)


def cached(release: ReleaseSpec, version: Version, arch: str, cache: Path) -> Archive | None:
    """Return the verified archive if it is on this computer already. Uses no network."""
    if release.archive:
        try:
            return _local(release, version, arch)
        except Problem:
            return None
    path = _place(release, version, arch, cache)
    expected = names.pinned(release, version, arch) or _cached_sum(path)
    found = _hashed(path) if expected and path.exists() else None
    return found if found and found.sha256 == expected else None


def look(release: ReleaseSpec, version: Version, arch: str, cache: Path, say: Say) -> str:
    """Say where `acquire` would get the archive, or raise the error it would raise.

    Only the checksums are downloaded; the request for the archive is closed at once.
    """
    if release.archive:
        return f"{_local(release, version, arch).path} exists and has the right checksum"
    path = _place(release, version, arch, cache)
    expected = names.pinned(release, version, arch) or _told_sum(release, version, path, say)
    if path.exists() and _hashed(path).sha256 == expected:
        return f"{path} exists and has the right checksum"
    url = names.archive_url(release, version, arch)
    try:
        _open(url, release.login).close()
    except (OSError, http.client.HTTPException) as error:
        raise _unreachable(url, error) from error
    return f"{url} can be downloaded"


def _place(release: ReleaseSpec, version: Version, arch: str, cache: Path) -> Path:
    """Return an archive's path in the cache, and create its folder. Each mirror has its own."""
    origin = hashlib.sha256(release.url.encode()).hexdigest()[:8]
    path = cache / origin / f"v{version}" / names.archive_name(version, arch)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Failed(
            f"{path.parent}: cannot create the folder for release archives: {error.strerror}",
            "make it writable for your user, or set XDG_CACHE_HOME to another folder",
        ) from error
    return path


def _local(release: ReleaseSpec, version: Version, arch: str) -> Archive:
    path = Path(names.local_archive(release.archive or "", version, arch))
    if not path.is_file():
        hint = "put the archive there, or fix `release.archive` ({version} and {arch} are filled in)"
        raise UsageError(f"{path}: there is no such archive (etcd {version}, {arch})", hint)
    expected, told = names.pinned(release, version, arch), "release.sha256"
    if expected is None:
        expected, told = _cached_sum(path), str(path.with_name(names.SUMS))
    if expected is None:
        hint = (
            f"put the release's {names.SUMS} beside the archive, or set `release.sha256: {{{path.name}: …}}`"
        )
        raise UsageError(f"{path}: no checksum to verify it with", hint)
    found = _hashed(path)
    if found.sha256 != expected:
        hint = "the file is damaged or incomplete, or the checksum belongs to another file: download it again"
        raise Failed(f"{path}: wrong checksum\n{_compare(expected, told, found)}", hint)
    return found


def _compare(expected: str, told: str, found: Archive) -> str:
    return f"  expected {expected} ({told})\n  seen     {found.sha256} ({found.size} bytes)"


def _cached_sum(path: Path) -> str | None:
    """Look the archive up in the SHA256SUMS beside it."""
    try:
        text = as_ascii(path.with_name(names.SUMS).read_bytes()).decode("utf-8-sig", "replace")
    except FileNotFoundError:
        return None
    return names.parse_sums(text).get(path.name)


def _told_sum(release: ReleaseSpec, version: Version, path: Path, say: Say) -> str:
    """Get the checksum from the mirror each time: an attacker who changes a cached archive can change its sums too.

    Without a network, use the cached checksum and say so.
    """
    kept = _cached_sum(path) if path.exists() else None
    try:
        return _fetched_sum(release, version, path, QUICK if kept else TIMEOUT)
    except Problem as problem:
        if kept is None or not isinstance(problem.__cause__, OSError):
            raise
        say(f"{problem.message}; using the checksums from the last download")
        return kept


def _fetched_sum(release: ReleaseSpec, version: Version, path: Path, timeout: float) -> str:
    """Fetch SHA256SUMS over https and keep it beside the archive."""
    url = names.sums_url(release, version)
    if not url.startswith("https://"):
        hint = f"use https, or set the checksum in the inventory: `release.sha256: {{{path.name}: …}}`"
        raise UsageError(f"{url}: a checksum over plain http can be forged", hint)
    try:
        with _open(url, release.login, timeout) as answer:
            text, last = answer.read(CHUNK).decode("utf-8", "replace"), answer.geturl()
    except (OSError, http.client.HTTPException) as error:
        raise _unreachable(url, error) from error
    if not last.startswith("https://"):
        raise Failed(
            f"{url}: redirects to {last}, where the checksum can be forged",
            "use a mirror that stays on https",
        )
    found = names.parse_sums(text).get(path.name)
    if found is None:
        raise UsageError(
            f"{url}: has no checksum for {path.name}; nothing was changed",
            f"check that this version exists for that architecture, {BY_HAND}",
        )
    _replace(path.with_name(names.SUMS), text.encode())
    return found


def _download(source: _Source, say: Say) -> Archive:
    """Download to a temporary file and rename it once the checksum is right, so parallel runs do not collide."""
    say(f"downloading {source.url}")
    with tempfile.TemporaryDirectory(prefix=".fetching-", dir=source.path.parent) as folder:
        part = Path(folder) / source.path.name
        try:
            with part.open("wb") as file:
                _copy(source, file, say)
        except (OSError, http.client.HTTPException) as error:
            raise _unreachable(source.url, error) from error
        found = _hashed(part)
        if found.sha256 != source.sha256:
            told = "from the inventory or SHA256SUMS"
            raise Failed(f"{source.url}: wrong checksum\n{_compare(source.sha256, told, found)}", WRONG_SUM)
        part.replace(source.path)
    return Archive(source.path, found.sha256, found.size)


def _copy(source: _Source, file: IO[bytes], say: Say) -> None:
    """Write the download to a file, and report progress every few seconds."""
    with _open(source.url, source.login) as answer:
        length, told = answer.length, time.monotonic()
        while piece := answer.read1(CHUNK):
            file.write(piece)
            if time.monotonic() - told > NEWS:
                told = time.monotonic()
                say(f"{source.path.name}: {size(file.tell())}{f' of {size(length)}' if length else ''}")
        if length is not None and file.tell() < length:
            raise http.client.IncompleteRead(b"", length - file.tell())


def _open(url: str, login: Login | None, timeout: float = TIMEOUT) -> http.client.HTTPResponse:
    """Ask for a file; only http and https ever get here."""
    try:
        return mirror.ask(url, login, timeout)
    except ValueError:  # a bad proxy address; the error's text contains the password
        raise http.client.InvalidURL("the proxy's address") from None


def _unreachable(url: str, error: Exception) -> Problem:
    """Describe a failed download. A missing file or login is a usage error; anything else may be temporary."""
    if isinstance(error, urllib.error.HTTPError):
        seen = f"{url}: the server answered {error.code} {error.reason}"
        hint = f"check that this version is published there (see `version` and `release.url`), {BY_HAND}"
        if error.code in ABSENT:
            return UsageError(f"{seen}; nothing was changed", hint)
        if error.code in UNKNOWN:
            return UsageError(f"{seen}; nothing was changed", WHO)
        return Failed(seen, f"run the task again; if it still fails, {hint}")
    if isinstance(error, http.client.IncompleteRead):
        seen = f"the archive ended {error.expected} bytes early"
    else:
        cause = getattr(error, "reason", None) or error
        seen = str(cause) or type(error).__name__
        odd = isinstance(error, http.client.InvalidURL) or "unknown url type" in seen
        if odd:  # `url` was checked, so the proxy is at fault; the error's text would quote its address
            return UsageError(f"{url}: the address in $https_proxy or $http_proxy is not valid", PROXY)
        if "failed: 407" in seen:
            return UsageError(f"{url}: {seen}; nothing was changed", WHO)
    return Failed(f"{url}{mirror.proxy_note(url)}: {seen}", f"run the task again, {BY_HAND}")


def _hashed(path: Path) -> Archive:
    with path.open("rb") as file:
        found = hashlib.file_digest(file, "sha256").hexdigest()
        return Archive(path, found, file.tell())


def _replace(path: Path, content: bytes) -> None:
    temporary = path.with_name(f"{path.name}.{os.getpid()}.tmp")
    temporary.write_bytes(content)
    temporary.replace(path)
