"""Describe the release that a loopback mirror serves."""

from collections.abc import Callable
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.releases import acquire as acquire_module
from etcdctl_remote.engine.releases.acquire import Archive
from tests.unit.mirror import Mirror
from tests.unit.release_archive import NAME, SUM, VERSION

AcquireArchive = Callable[[ReleaseSpec], Archive]


def pinned_release(mirror: Mirror, sum: str = SUM) -> ReleaseSpec:
    """Return a release whose checksum is in the inventory."""
    return ReleaseSpec(mirror.url, sha256={NAME: sum})


def check_availability(release: ReleaseSpec, tmp_path: Path) -> str:
    return acquire_module.check_availability(release, VERSION, "amd64", tmp_path / "cache", lambda line: None)
