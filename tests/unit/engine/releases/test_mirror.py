"""A mirror's login goes only to that mirror: to no other host, no screen and no file."""

import hashlib
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.engine.releases.acquire import acquire, check_availability
from etcdctl_remote.errors import Problem, UsageError
from tests import exit_codes
from tests.debug_log import ends, watch_debug_log
from tests.unit.mirror import Mirror, serve

VERSION = Version(3, 6, 14)
NAME = "etcd-v3.6.14-linux-amd64.tar.gz"
CONTENT = b"an archive"
PINNED = {NAME: hashlib.sha256(CONTENT).hexdigest()}
PASSWORD = "pä:ss@w/rd"
URL_LOGIN = "me:p%C3%A4:ss%40w%2Frd@"  # PASSWORD, percent-encoded

MakeMirror = Callable[[], Mirror]


@pytest.fixture
def make_mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[MakeMirror]:
    """Make mirrors of one archive; the home has no `.netrc` yet, and no proxy is set."""
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    servers = []

    def make() -> Mirror:
        mirror = Mirror({f"/v3.6.14/{NAME}": CONTENT})
        servers.append(serve(mirror))
        return mirror

    yield make
    for server in servers:
        server.shutdown()
        server.server_close()


def download_archive(url: str, folder: Path) -> bytes:
    """Download the archive, and return its content."""
    return acquire(
        ReleaseSpec(url, sha256=PINNED), VERSION, "amd64", folder / "cache", print
    ).path.read_bytes()


def with_login(mirror: Mirror, login: str = URL_LOGIN) -> str:
    return mirror.url.replace("://", f"://{login}")


def write_netrc(folder: Path, text: str) -> None:
    (folder / ".netrc").write_text(text, "utf-8")
    (folder / ".netrc").chmod(0o600)


def test_login_in_the_url_is_used_and_never_printed(
    make_mirror: MakeMirror, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    mirror = make_mirror()
    mirror.login = f"me:{PASSWORD}"
    assert download_archive(with_login(mirror), tmp_path) == CONTENT
    output = capsys.readouterr().out
    assert f"downloading {mirror.url}/" in output
    release = ReleaseSpec(with_login(mirror), sha256=PINNED)
    assert release.url == mirror.url
    assert PASSWORD not in repr(release)


@pytest.mark.parametrize("denial", [401, 403, 404])
def test_netrc_login_is_sent_only_to_its_host_and_on_demand(
    denial: int, make_mirror: MakeMirror, tmp_path: Path
) -> None:
    public = make_mirror()
    protected = make_mirror()
    protected.login = "me:secret"
    protected.denial_status = denial  # its answer to a request without the login
    write_netrc(tmp_path, "machine 127.0.0.1 login me password secret")

    assert download_archive(protected.url, tmp_path) == CONTENT
    assert download_archive(public.url, tmp_path) == CONTENT
    assert public.logins == [None]  # one request, without a login

    # Neither the login of another machine nor the default one is sent.
    write_netrc(tmp_path, "machine elsewhere login me password secret\ndefault login me password secret")
    with pytest.raises(Problem, match=str(denial)):
        download_archive(protected.url + "/", tmp_path / "anew")


def test_login_is_not_forwarded_on_a_redirect_to_another_host(
    make_mirror: MakeMirror, tmp_path: Path
) -> None:
    mirror = make_mirror()
    other_host = make_mirror()
    mirror.login = "me:secret"
    path = f"/v3.6.14/{NAME}"

    # A redirect within the mirror keeps the login.
    mirror.files["/moved"] = CONTENT
    mirror.redirect = {path: "/moved"}
    assert download_archive(with_login(mirror, "me:secret@"), tmp_path / "one") == CONTENT

    mirror.redirect = {path: f"{other_host.url}{path}"}
    assert download_archive(with_login(mirror, "me:secret@"), tmp_path / "two") == CONTENT
    assert other_host.logins == [None]


@pytest.mark.parametrize("login_is_right", [True, False])
def test_proxy_login_is_used_and_never_printed(
    login_is_right: bool, make_mirror: MakeMirror, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy = make_mirror()
    proxy.proxy = True
    proxy.login = "me:secret" if login_is_right else "me:another"
    proxy.files = {f"http://mirror.test/v3.6.14/{NAME}": CONTENT}
    monkeypatch.setenv("http_proxy", with_login(proxy, "me:secret@"))
    if login_is_right:
        assert download_archive("http://mirror.test", tmp_path) == CONTENT
        return
    with pytest.raises(UsageError, match="407") as caught:
        download_archive("http://mirror.test", tmp_path)
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    ("proxy", "expected"),
    [
        ("http://me:secret@127.0.0.1:1/", "(through the proxy 127.0.0.1:1 from $http_proxy): "),
        ("socks5://me:secret@127.0.0.1:1", "the address in $https_proxy or $http_proxy is not valid"),
        ("'http://me:secret@127.0.0.1:1'", "the address in $https_proxy or $http_proxy is not valid"),
    ],
)
def test_unusable_proxy_is_named_without_its_password(
    proxy: str, expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", proxy)
    with pytest.raises(Problem) as caught:
        check_availability(
            ReleaseSpec("http://mirror.test", sha256=PINNED), VERSION, "amd64", tmp_path / "cache", print
        )
    assert expected in str(caught.value)
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("machine 127.0.0.1 login me password wrong", "the server answered 401"),
        ("machine 127.0.0.1 login me pasword wrong", "~/.netrc, line 1 cannot be read"),
    ],
)
def test_bad_mirror_login_is_a_usage_error_without_the_password(
    text: str, expected: str, make_mirror: MakeMirror, tmp_path: Path
) -> None:
    mirror = make_mirror()
    mirror.login = "me:secret"
    write_netrc(tmp_path, text)
    with pytest.raises(Problem) as caught:
        check_availability(
            ReleaseSpec(mirror.url, sha256=PINNED), VERSION, "amd64", tmp_path / "cache", print
        )
    assert expected in str(caught.value)
    assert "wrong" not in str(caught.value)
    assert caught.value.exit_code == exit_codes.USAGE


def test_the_debug_log_names_only_the_mirror(
    make_mirror: MakeMirror, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    mirror = make_mirror()
    mirror.login = f"me:{PASSWORD}"
    mirror.next_statuses = [503]
    mirror.retry_after = "0"
    watch_debug_log(caplog)
    assert download_archive(with_login(mirror), tmp_path) == CONTENT
    request = "127.0.0.1 | GET a file of a release"
    # `ends` lists the log's lines about finished requests.
    assert ends(caplog) == [f"{request}: HTTP 503, HTTPError", f"{request}: ok"]
