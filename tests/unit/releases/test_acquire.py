"""Download archives from a loopback server: truncated, damaged, cached, and never unverified.

The archive has the file name `NAME`, the bytes `CONTENT` (1.2 MiB) and the SHA-256 `SUM`. A sum is *pinned* if the
inventory has it; otherwise it comes from the mirror's SHA256SUMS. A mirror's `asked` lists the requested files.
"""

from __future__ import annotations

import datetime
import hashlib
import ipaddress
import ssl
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.desired.etcd import release as names
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.errors import Failed, Problem, UsageError
from etcdctl_remote.releases import acquire as acquire_module
from etcdctl_remote.releases import download
from etcdctl_remote.releases.acquire import Archive, acquire
from tests import exit_codes
from tests.unit.mirror import Mirror, serve
from tests.unit.release_archive import CONTENT, NAME, SUM, VERSION
from tests.waiting import PATIENCE


@pytest.fixture(autouse=True)
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The pauses before retries, which are recorded instead of slept."""
    seconds: list[float] = []
    monkeypatch.setattr(download, "sleep", seconds.append)
    return seconds


@pytest.fixture
def tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ssl.SSLContext:
    """A server certificate for the loopback that this process trusts."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "mirror")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(minutes=5))
        .not_valid_after(now + datetime.timedelta(hours=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), critical=False
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .sign(key, hashes.SHA256())
    )
    pem = tmp_path / "mirror.pem"
    none = serialization.NoEncryption()
    pem.write_bytes(
        certificate.public_bytes(serialization.Encoding.PEM)
        + key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, none)
    )
    monkeypatch.setenv("SSL_CERT_FILE", str(pem))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    return context


@pytest.fixture
def mirror(monkeypatch: pytest.MonkeyPatch) -> Iterator[Mirror]:
    """A plain http mirror of one release."""
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
    site = Mirror({f"/v3.6.14/{NAME}": CONTENT})
    server = serve(site)
    yield site
    server.shutdown()
    server.server_close()


@pytest.fixture
def https_mirror(tls: ssl.SSLContext) -> Iterator[Mirror]:
    """An https mirror of one release, with its SHA256SUMS."""
    sums = f"{SUM}  {NAME}\n".encode()
    site = Mirror({f"/v3.6.14/{NAME}": CONTENT, "/v3.6.14/SHA256SUMS": sums})
    server = serve(site, tls)
    yield site
    server.shutdown()
    server.server_close()


@pytest.fixture
def acquire_archive(tmp_path: Path) -> Callable[[ReleaseSpec], Archive]:
    """Acquire into an empty cache."""
    return lambda release: acquire(release, VERSION, "amd64", tmp_path / "cache", lambda line: None)


AcquireArchive = Callable[[ReleaseSpec], Archive]


def pinned_release(mirror: Mirror, sum: str = SUM) -> ReleaseSpec:
    """Return a release whose checksum is in the inventory."""
    return ReleaseSpec(mirror.url, sha256={NAME: sum})


def check_availability(release: ReleaseSpec, tmp_path: Path) -> str:
    return acquire_module.check_availability(release, VERSION, "amd64", tmp_path / "cache", lambda line: None)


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


def test_refused_connection_names_the_url_and_gives_a_hint(acquire_archive: AcquireArchive) -> None:
    with pytest.raises(Failed, match=r"http://127\.0\.0\.1:9/.*[Rr]efused") as caught:
        acquire_archive(ReleaseSpec("http://127.0.0.1:9", sha256={NAME: SUM}))
    assert "SHA256SUMS by hand" in caught.value.hint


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


def test_untrusted_mirror_certificate_fails_with_a_hint(
    https_mirror: Mirror, acquire_archive: AcquireArchive, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", "/nonexistent")
    with pytest.raises(Failed, match="certificate verify failed") as caught:
        acquire_archive(ReleaseSpec(https_mirror.url))
    assert "export SSL_CERT_FILE=" in caught.value.hint


def test_checksum_file_without_the_archive_is_a_usage_error(
    https_mirror: Mirror, acquire_archive: AcquireArchive
) -> None:
    https_mirror.files["/v3.6.14/SHA256SUMS"] = f"{SUM}  other.tar.gz\n".encode()
    with pytest.raises(UsageError, match=f"has no checksum for {NAME}; nothing was changed"):
        acquire_archive(ReleaseSpec(https_mirror.url))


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
