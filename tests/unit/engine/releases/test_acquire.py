"""An archive from a loopback mirror or from the cache is never used unverified.

The archive has the file name `NAME`, the bytes `CONTENT` (1.2 MiB) and the SHA-256 `SUM`. A sum is *pinned* if the
inventory has it; otherwise it comes from the mirror's SHA256SUMS. A mirror's `asked` lists the requested files.
"""

import hashlib
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import release as names
from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.errors import Failed, Problem, UsageError
from tests.unit.engine.releases.mirror_releases import AcquireArchive, check_availability, pinned_release
from tests.unit.mirror import Mirror
from tests.unit.release_archive import CONTENT, NAME, SUM, VERSION

pytestmark = pytest.mark.usefixtures("pauses")


def test_availability_check_downloads_only_the_checksums(
    https_mirror: Mirror, acquire_archive: AcquireArchive, tmp_path: Path
) -> None:
    release = ReleaseSpec(https_mirror.url)
    assert check_availability(release, tmp_path) == f"{https_mirror.url}/v3.6.14/{NAME} can be downloaded"
    assert https_mirror.asked == ["SHA256SUMS", NAME]
    assert list(tmp_path.rglob("*.gz*")) == []

    path = acquire_archive(release).path
    assert check_availability(release, tmp_path) == f"{path} exists and has the right checksum"

    # A damaged archive in the cache does not count.
    path.write_bytes(b"x" + CONTENT[1:])
    assert check_availability(release, tmp_path).endswith("can be downloaded")


def test_availability_check_fails_with_the_same_error_as_the_download(
    mirror: Mirror, https_mirror: Mirror, acquire_archive: AcquireArchive, tmp_path: Path
) -> None:
    for release in (
        ReleaseSpec(mirror.url),  # plain http without a pinned sum
        ReleaseSpec("https://127.0.0.1:9"),  # nothing listens there
        pinned_release(Mirror(url=mirror.url + "/x")),  # no such file
    ):
        with pytest.raises(Problem) as download_error:
            acquire_archive(release)
        with pytest.raises(type(download_error.value)) as check_error:
            check_availability(release, tmp_path)
        assert str(check_error.value) == str(download_error.value)


def test_availability_check_skips_checksums_when_the_sum_is_pinned(
    https_mirror: Mirror, tmp_path: Path
) -> None:
    assert check_availability(pinned_release(https_mirror), tmp_path).endswith("can be downloaded")
    assert https_mirror.asked == [NAME]


def test_urls_follow_the_official_release_layout() -> None:
    release = ReleaseSpec("https://mirror/etcd/")
    assert names.archive_url(release, VERSION, "arm64") == (
        "https://mirror/etcd/v3.6.14/etcd-v3.6.14-linux-arm64.tar.gz"
    )
    assert names.sums_url(release, VERSION) == "https://mirror/etcd/v3.6.14/SHA256SUMS"
    assert [names.arch_of(machine) for machine in ("x86_64", "aarch64", "riscv64")] == [
        "amd64",
        "arm64",
        None,
    ]


def test_checksum_file_is_parsed_in_every_usual_format() -> None:
    text = f"{'a' * 64}  one\n{'B' * 64} *dir/two\n# no sum\n{'c' * 63}  short\n\n"
    assert names.parse_sums(text) == {"one": "a" * 64, "two": "b" * 64}


def test_a_download_is_cached_and_verified_again(mirror: Mirror, acquire_archive: AcquireArchive) -> None:
    first = acquire_archive(pinned_release(mirror))
    assert (first.path.read_bytes(), first.sha256, first.size) == (CONTENT, SUM, len(CONTENT))
    assert list(first.path.parent.iterdir()) == [first.path]
    assert acquire_archive(pinned_release(mirror)) == first
    assert len(mirror.asked) == 1


def test_corrupted_cached_archive_is_downloaded_again(
    mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    path = acquire_archive(pinned_release(mirror)).path
    path.write_bytes(b"x" + CONTENT[1:])
    assert acquire_archive(pinned_release(mirror)).path.read_bytes() == CONTENT
    assert len(mirror.asked) == 2


def test_checksum_mismatch_reports_both_sums_and_the_size(
    mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    with pytest.raises(Failed) as caught:
        acquire_archive(pinned_release(mirror, "0" * 64))
    assert f"expected {'0' * 64}" in caught.value.message
    assert f"seen     {SUM} ({len(CONTENT)} bytes)" in caught.value.message
    assert acquire_archive(pinned_release(mirror)).sha256 == SUM


def test_release_missing_from_the_mirror_is_a_usage_error_unless_cached(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    release = ReleaseSpec(https_mirror.url)
    path = acquire_archive(release).path
    del https_mirror.files["/v3.6.14/SHA256SUMS"]
    assert acquire_archive(release).sha256 == SUM
    path.unlink()
    with pytest.raises(UsageError, match=r"SHA256SUMS: the server answered 404 .*; nothing was changed"):
        acquire_archive(release)


def test_plain_http_needs_the_pinned_sum(mirror: Mirror, acquire_archive: AcquireArchive) -> None:
    """A checksum from the same insecure connection proves nothing, so nothing is downloaded."""
    with pytest.raises(UsageError, match="plain http can be forged"):
        acquire_archive(ReleaseSpec(mirror.url))
    assert mirror.asked == []


def test_checksums_are_fetched_over_https_on_every_run(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    release = ReleaseSpec(https_mirror.url)
    assert acquire_archive(release).sha256 == SUM
    assert https_mirror.asked == ["SHA256SUMS", NAME]
    assert acquire_archive(release).sha256 == SUM
    assert https_mirror.asked == ["SHA256SUMS", NAME, "SHA256SUMS"]


def test_forged_cache_with_matching_local_checksums_is_replaced(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    release = ReleaseSpec(https_mirror.url)
    path = acquire_archive(release).path
    path.write_bytes(b"forged")
    forged = hashlib.sha256(b"forged").hexdigest()
    path.with_name("SHA256SUMS").write_text(f"{forged}  {NAME}\n")
    assert acquire_archive(release).sha256 == SUM


def test_cached_archive_is_used_when_the_mirror_is_down(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    release = ReleaseSpec(https_mirror.url)
    path = acquire_archive(release).path
    https_mirror.status = 503
    assert acquire_archive(release).sha256 == SUM
    path.unlink()
    with pytest.raises(Failed, match="503"):
        acquire_archive(release)


def test_damaged_cache_is_verified_against_fresh_checksums(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    release = ReleaseSpec(https_mirror.url)
    acquire_archive(release).path.write_bytes(b"rot")
    fresh = b"another build"
    digest = hashlib.sha256(fresh).hexdigest()
    https_mirror.files = {f"/v3.6.14/{NAME}": fresh, "/v3.6.14/SHA256SUMS": f"{digest}  {NAME}\n".encode()}
    assert acquire_archive(release).sha256 == digest


def test_checksums_redirected_to_plain_http_are_refused(
    https_mirror: Mirror, mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    mirror.files["/v3.6.14/SHA256SUMS"] = https_mirror.files["/v3.6.14/SHA256SUMS"]
    https_mirror.redirect["/v3.6.14/SHA256SUMS"] = f"{mirror.url}/v3.6.14/SHA256SUMS"
    with pytest.raises(Failed, match="where the checksum can be forged"):
        acquire_archive(ReleaseSpec(https_mirror.url))


def test_checksum_file_without_the_archive_is_a_usage_error(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    https_mirror.files["/v3.6.14/SHA256SUMS"] = f"{SUM}  other.tar.gz\n".encode()
    with pytest.raises(UsageError, match=f"has no checksum for {NAME}; nothing was changed"):
        acquire_archive(ReleaseSpec(https_mirror.url))
