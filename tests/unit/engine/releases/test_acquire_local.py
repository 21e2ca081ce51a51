"""An archive that is on this computer already is used in place, and never unverified."""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.releases.acquire import Archive, acquire
from etcdctl_remote.errors import Failed, Problem, UsageError
from tests.unit.release_archive import CONTENT, NAME, SUM, VERSION


def acquire_archive(release: ReleaseSpec, folder: Path) -> Archive:
    """Acquire into an empty cache."""
    return acquire(release, VERSION, "amd64", folder / "cache", lambda line: None)


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    """A local archive."""
    path = tmp_path / NAME
    path.write_bytes(CONTENT)
    return path


def local_release(path: Path, **sums: str) -> ReleaseSpec:
    """Return a release in the folder of `path`. `sums` are the checksums that the inventory pins, by file name."""
    return ReleaseSpec(archive=f"{path.parent}/etcd-v{{version}}-linux-{{arch}}.tar.gz", sha256=sums)


def test_local_archive_is_verified_by_the_checksum_file_beside_it(archive: Path) -> None:
    archive.with_name("SHA256SUMS").write_text(f"{SUM}  {NAME}\n", "utf-8")
    assert acquire_archive(local_release(archive), archive.parent) == Archive(archive, SUM, len(CONTENT))


def test_pinned_sum_overrides_the_local_checksum_file(archive: Path) -> None:
    archive.with_name("SHA256SUMS").write_text(f"{'0' * 64}  {NAME}\n", "utf-8")
    assert acquire_archive(local_release(archive, **{NAME: SUM}), archive.parent).sha256 == SUM


@pytest.mark.parametrize(
    ("damage", "kind", "expected"),
    [
        (lambda path: path.unlink(), UsageError, "there is no such archive (etcd 3.6.14, amd64)"),
        (lambda path: path.with_name("SHA256SUMS").unlink(), UsageError, "no checksum to verify it with"),
        (lambda path: path.write_bytes(CONTENT[:9999]), Failed, "(9999 bytes)"),
    ],
)
def test_missing_or_damaged_local_archive_is_refused_with_a_hint(
    archive: Path, damage: Callable[[Path], None], kind: type[Problem], expected: str
) -> None:
    archive.with_name("SHA256SUMS").write_text(f"{SUM}  {NAME}\n", "utf-8")
    damage(archive)
    with pytest.raises(kind) as caught:
        acquire_archive(local_release(archive), archive.parent)
    assert expected in caught.value.message
    assert caught.value.hint
