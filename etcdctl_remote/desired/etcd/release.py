"""How a release is named: archives, addresses and checksums in the official layout.

`v3.6.14/etcd-v3.6.14-linux-amd64.tar.gz` beside `v3.6.14/SHA256SUMS`, which covers every
archive of that release (scripts/release.sh; since 3.4). etcd signs its git tags, but no
archive: only the checksum can be verified.
"""

import re
from pathlib import Path

from ..inventory.model import ReleaseSpec, Version

SUMS = "SHA256SUMS"
ARCHES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64le", "s390x": "s390x"}
"""The output of `uname -m` → the architecture in the names of etcd's archives."""
LINE = re.compile(r"([0-9a-fA-F]{64})[ \t]+\*?(\S.*)")  # a line of SHA256SUMS: `CHECKSUM  [*]PATH`


def arch_of(machine: str) -> str | None:
    return ARCHES.get(machine)


def archive_name(version: Version, arch: str, system: str = "linux") -> str:
    return f"etcd-v{version}-{system}-{arch}.{'tar.gz' if system == 'linux' else 'zip'}"


def archive_url(release: ReleaseSpec, version: Version, arch: str) -> str:
    return f"{release.url.rstrip('/')}/v{version}/{archive_name(version, arch, release.system)}"


def sums_url(release: ReleaseSpec, version: Version) -> str:
    return f"{release.url.rstrip('/')}/v{version}/{SUMS}"


def local_archive(release: ReleaseSpec, version: Version, arch: str) -> Path:
    """Fill in the path `release.archive`, which names the Linux archive. One for macOS is looked for in the same folder."""
    path = Path((release.archive or "").replace("{version}", str(version)).replace("{arch}", arch))
    return path if release.system == "linux" else path.with_name(archive_name(version, arch, release.system))


def parse_sums(text: str) -> dict[str, str]:
    """Read a SHA256SUMS file: archive file name → checksum. Other lines are skipped."""
    sums = {}
    for line in text.splitlines():
        if match := LINE.fullmatch(line.strip()):
            checksum, path = match.groups()
            _, _, name = path.rpartition("/")
            sums[name] = checksum.lower()
    return sums


def pinned_checksum(release: ReleaseSpec, version: Version, arch: str) -> str | None:
    """Return the checksum that the inventory pins for this archive, if any."""
    names = [archive_name(version, arch, release.system)]
    if release.archive:
        names.insert(0, local_archive(release, version, arch).name)
    return next((release.sha256[name] for name in names if name in release.sha256), None)
