"""Ask `release.url` for etcd versions that are newer than those that this program knows (its *table*).

A release site has no index that all mirrors share, so after 3.6.4 we ask for the checksums of 3.6.5, 3.6.6 and so on.
"""

import io
import time
from collections.abc import Collection
from dataclasses import dataclass, replace
from urllib.error import HTTPError

from ...desired.etcd import release as names
from ...desired.etcd import versions
from ...desired.inventory.model import ReleaseSpec, Version
from ...engine.releases.download import ABSENT, CHUNK, Download
from ...errors import Failed, Problem
from ...local.background import start_thread

SECONDS = 3.0
"""The time limit for all requests together."""
AHEAD = 3
"""Missing patches in a row that end the search: etcd may withdraw one, and a mirror may skip some."""


@dataclass(frozen=True)
class PublishedPatches:
    url: str
    newer: tuple[Version, ...] = ()
    """Of each minor version, the newest patch that was found and that the table lacks."""
    error: str = ""
    """Why the site was not asked, or its answer is incomplete."""


def ask(release: ReleaseSpec, in_use: Collection[Version], seconds: float = SECONDS) -> PublishedPatches:
    """Search all maintained minor versions and the next one side by side. Never raises, and ends in time."""
    if release.archive:
        return PublishedPatches(
            release.url, error=f"{release.url} is not asked, because the inventory has `release.archive`"
        )
    maintained_minors = list(versions.FIRST_SAFE_PATCH)  # such as "3.6", oldest first
    newest_known = [_newest_known(minor, in_use) for minor in maintained_minors]
    first_candidates = [replace(newest, patch=newest.patch + 1) for newest in newest_known]
    first_candidates.append(replace(newest_known[-1], minor=newest_known[-1].minor + 1, patch=0))
    deadline = time.monotonic() + seconds
    newest_by_minor: dict[str, Version] = {}
    # Each search counts as timed out until it records its own outcome.
    errors = dict.fromkeys(first_candidates, f"{release.url}: no complete answer in {seconds:g} s")

    def search(first: Version) -> None:
        version = first
        misses = 0
        try:
            while misses < AHEAD:
                if (seconds_left := deadline - time.monotonic()) <= 0:
                    return
                if _exists(release, version, seconds_left + 1):  # + 1: our deadline comes first
                    newest_by_minor[version.minor_version] = version
                    misses = 0
                else:
                    misses += 1
                version = replace(version, patch=version.patch + 1)
            errors[first] = ""
        except Problem as problem:
            errors[first] = problem.message

    # No timeout covers a name lookup or a trickling answer, so the threads may be left behind.
    threads = [start_thread("releases", search, first) for first in first_candidates]
    for thread in threads:
        thread.join(deadline - time.monotonic())
    newer = tuple(sorted(newest_by_minor.values()))
    first_error = next(filter(None, errors.values()), "")
    return PublishedPatches(release.url, newer, first_error)


def _newest_known(minor: str, in_use: Collection[Version]) -> Version:
    """Return the newest patch of a minor version that is in the table or in use."""
    return max(version for version in (versions.newest(minor), *in_use) if version.minor_version == minor)


def _exists(release: ReleaseSpec, version: Version, timeout: float) -> bool:
    """Whether the site has the checksums of a version; a Problem if its answer does not tell."""
    url = names.sums_url(release, version)
    text = io.BytesIO()
    try:
        Download(url, release.login, lambda line: None, timeout, retry=False).into(text, CHUNK)
    except Problem as problem:
        if isinstance(problem.__cause__, HTTPError) and problem.__cause__.code in ABSENT:
            return False
        raise
    sums = names.parse_sums(text.getvalue().decode("utf-8", "replace"))
    if not any(name.startswith(f"etcd-v{version}-") for name in sums):
        raise Failed(f"{url}: the answer has no checksums of that version")
    return True
