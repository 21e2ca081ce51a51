"""A download from a loopback mirror is resumed or retried, or fails with its reason.

The archive has the file name `NAME`, the bytes `CONTENT` (1.2 MiB) and the SHA-256 `SUM`. A sum is *pinned* if the
inventory has it; otherwise it comes from the mirror's SHA256SUMS. A mirror's `asked` lists the requested files.
"""

import threading
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.releases import download
from etcdctl_remote.engine.releases.acquire import Archive, acquire
from etcdctl_remote.errors import Failed, Problem
from tests import exit_codes
from tests.unit.engine.releases.mirror_releases import AcquireArchive, check_availability, pinned_release
from tests.unit.mirror import Mirror
from tests.unit.release_archive import CONTENT, NAME, SUM, VERSION
from tests.waiting import PATIENCE

pytestmark = pytest.mark.usefixtures("pauses")


@pytest.mark.parametrize(("honours_range", "start_offsets"), [(True, [0, 200, 500]), (False, [0, 0, 0])])
def test_a_cut_transfer_is_resumed(
    mirror: Mirror, https_mirror: Mirror, acquire_archive: AcquireArchive, honours_range, start_offsets
) -> None:
    """Also behind a redirect, as on GitHub. A server without ranges sends everything again."""
    mirror.redirect = {f"/v3.6.14/{NAME}": f"{https_mirror.url}/v3.6.14/{NAME}"}
    https_mirror.cut_at = [200, 300]  # the next two answers end after this many bytes
    https_mirror.honours_range = honours_range
    assert acquire_archive(pinned_release(mirror)).path.read_bytes() == CONTENT
    assert https_mirror.start_offsets == start_offsets


def test_download_keeps_retrying_while_it_makes_progress(
    mirror: Mirror, acquire_archive: AcquireArchive, pauses
) -> None:
    mirror.cut_at = [1000] * 8  # eight answers end after 1000 bytes each
    assert acquire_archive(pinned_release(mirror)).sha256 == SUM
    assert pauses == [1] * 8  # progress resets the pause to 1 s


def test_a_busy_server_is_asked_again(https_mirror: Mirror, tmp_path: Path, pauses) -> None:
    https_mirror.next_statuses = [429, 503, 0, 502]  # 0 closes the connection
    lines: list[str] = []
    assert acquire(ReleaseSpec(https_mirror.url), VERSION, "amd64", tmp_path, lines.append).sha256 == SUM
    assert pauses == [1, 2, 4, 8]
    assert lines[0].endswith("SHA256SUMS: the server answered 429 Too Many Requests; trying again in 1 s")


def test_retry_after_is_honoured_unless_it_is_too_long(
    mirror: Mirror, acquire_archive: AcquireArchive, tmp_path: Path, pauses
) -> None:
    mirror.next_statuses = [429]
    mirror.retry_after = "30"
    assert check_availability(pinned_release(mirror), tmp_path).endswith("can be downloaded")
    mirror.next_statuses = [429]
    mirror.retry_after = "3600"
    with pytest.raises(Failed, match="asks to wait 3600 s"):
        acquire_archive(pinned_release(mirror))
    assert pauses == [30]


def test_cut_checksums_are_fetched_again(
    https_mirror: Mirror, acquire_archive: AcquireArchive, pauses
) -> None:
    for _ in range(2):
        https_mirror.cut_at = [70]  # the next answer ends in the file name after the sum
        assert acquire_archive(ReleaseSpec(https_mirror.url)).sha256 == SUM
    assert pauses == [1]  # the second run does not retry, because the archive is cached


@pytest.mark.parametrize(
    ("text", "sends_length"),
    [("", True), (f"{SUM}  etcd-v3.6", True), (f"{SUM}  other\n", False), ("<html>Log in</html>\n", True)],
)
def test_truncated_checksums_are_not_reported_as_an_unknown_version(
    https_mirror: Mirror, acquire_archive: AcquireArchive, text, sends_length
) -> None:
    """The file is truncated on the mirror or in transit, or is a proxy's page. That exits 1, not 2."""
    https_mirror.files["/v3.6.14/SHA256SUMS"] = text.encode()
    https_mirror.sends_length = sends_length
    with pytest.raises(Failed, match="cut off") as caught:
        acquire_archive(ReleaseSpec(https_mirror.url))
    assert "version exists" not in caught.value.hint


# The redirect's target refuses the connection, answers 403, has an untrusted certificate, or lies behind a proxy.
@pytest.mark.parametrize("fault", ["refuses", "forbids", "untrusted", "proxy"])
def test_a_failure_after_a_redirect_names_that_host(
    mirror: Mirror, https_mirror: Mirror, acquire_archive: AcquireArchive, fault, monkeypatch
):
    other = "https://127.0.0.1:9" if fault == "refuses" else https_mirror.url
    mirror.redirect = {f"/v3.6.14/{NAME}": f"{other}/asset?token=secret"}
    # `mirror` still redirects. It answers 403 only in its second role, as the proxy.
    https_mirror.status = mirror.status = 403
    if fault == "untrusted":
        monkeypatch.setenv("SSL_CERT_FILE", "/nonexistent")
    if fault == "proxy":
        monkeypatch.setenv("https_proxy", mirror.url)
        monkeypatch.setenv("no_proxy", "")

    with pytest.raises(Failed) as caught:
        acquire_archive(pinned_release(mirror))

    host = other.removeprefix("https://")
    assert f"redirects to {host}" in caught.value.message
    assert ("through the proxy" in caught.value.message) == (fault == "proxy")
    assert ("SSL_CERT_FILE" if fault == "untrusted" else f"allow {host}") in caught.value.hint
    assert "secret" not in str(caught.value)


def test_download_that_always_ends_early_fails_and_caches_nothing(
    mirror: Mirror, acquire_archive: AcquireArchive, tmp_path: Path
) -> None:
    mirror.cut_at = [200] * 5  # the first try and all four retries
    mirror.honours_range = False
    with pytest.raises(Failed, match=f"ended {len(CONTENT) - 200} bytes early") as caught:
        acquire_archive(pinned_release(mirror))
    assert caught.value.hint.startswith("run the task again")
    assert list(tmp_path.glob("cache/*/*/*")) == []
    assert acquire_archive(pinned_release(mirror)).path.read_bytes() == CONTENT


@pytest.mark.parametrize(
    ("status", "code"),
    [
        (404, exit_codes.USAGE),
        (410, exit_codes.USAGE),
        (403, exit_codes.FAILED),
        (500, exit_codes.FAILED),
        (503, exit_codes.FAILED),
    ],
)
def test_http_error_is_reported_and_only_server_errors_are_retried(
    mirror: Mirror, acquire_archive: AcquireArchive, status: int, code: int
) -> None:
    """A missing release is bad input, and exits 2. Any other error may be temporary, and exits 1."""
    mirror.status = status
    with pytest.raises(Problem, match=f"the server answered {status}") as caught:
        acquire_archive(pinned_release(mirror))
    assert caught.value.exit_code == code
    assert ("nothing was changed" in caught.value.message) == (code == exit_codes.USAGE)
    assert len(mirror.asked) == (5 if status >= 500 else 1)  # four retries
    assert download.BY_HAND in caught.value.hint


def test_inventory_line_in_the_hint_loads_as_printed(tmp_path: Path) -> None:
    # The hint quotes a line for the inventory in backticks.
    line = download.BY_HAND.split("`")[1].replace("FOLDER", str(tmp_path))
    cluster = reader.parse(
        f"cluster: demo\nversion: {VERSION}\nnodes: {{n1: 10.0.0.1}}\n{line}\n", tmp_path / "i.yaml"
    )
    assert str(cluster.release.archive) == f"{tmp_path}/etcd-v{{version}}-linux-{{arch}}.tar.gz"


def test_refused_connection_names_the_url_and_gives_a_hint(acquire_archive: AcquireArchive) -> None:
    with pytest.raises(Failed, match=r"http://127\.0\.0\.1:9/.*[Rr]efused") as caught:
        acquire_archive(ReleaseSpec("http://127.0.0.1:9", sha256={NAME: SUM}))
    assert "SHA256SUMS by hand" in caught.value.hint


def test_untrusted_mirror_certificate_fails_with_a_hint(
    https_mirror: Mirror, acquire_archive: AcquireArchive, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", "/nonexistent")
    with pytest.raises(Failed, match="certificate verify failed") as caught:
        acquire_archive(ReleaseSpec(https_mirror.url))
    assert "export SSL_CERT_FILE=" in caught.value.hint


def test_concurrent_downloads_all_get_the_whole_archive(mirror: Mirror, tmp_path: Path) -> None:
    archives: list[Archive] = []

    def run() -> None:
        archives.append(
            acquire(pinned_release(mirror), VERSION, "amd64", tmp_path / "cache", lambda line: None)
        )

    threads = [threading.Thread(target=run) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(PATIENCE)
    assert len(archives) == 4
    assert all(archive == archives[0] for archive in archives)
    assert archives[0].path.read_bytes() == CONTENT


def test_only_a_long_download_prints_progress(
    mirror: Mirror, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # `gap` is the number of seconds between two lines of progress.
    for gap, expected in ((3600.0, False), (0.0, True)):
        monkeypatch.setattr(download, "PROGRESS_GAP", gap)
        lines: list[str] = []
        acquire(pinned_release(mirror), VERSION, "amd64", tmp_path / str(gap), lines.append)
        assert lines[0] == f"downloading {mirror.url}/v3.6.14/{NAME}"
        assert (lines[-1] == f"{NAME}: 1.2 MiB of 1.2 MiB") == expected
