"""Asking a release site, here a server on loopback, for etcd versions that are newer than those this program knows.

A site has no index. So the search asks for the SHA256SUMS of each next patch, and ends after three missing ones in a row.
Of each minor version, it reports only the newest patch.
"""

import os
import socket
from collections.abc import Iterator
from dataclasses import replace

import pytest

from etcdctl_remote.desired.etcd import release, versions
from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.features.releases import newer_patches
from etcdctl_remote.features.releases.newer_patches import PublishedPatches
from tests.ports import free_port
from tests.unit.mirror import Mirror, serve
from tests.waiting import PATIENCE


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "no_proxy", "HTTP_PROXY", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> Iterator[Mirror]:
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)  # each request would parse all of the system's roots
    mirror = Mirror()
    server = serve(mirror)
    yield mirror
    server.shutdown()
    server.server_close()


def later_patch(minor: str, patches: int) -> Version:
    """Return the version that is this many patches after the newest known one of a minor version."""
    return replace(versions.newest(minor), patch=versions.newest(minor).patch + patches)


def publish(site: Mirror, *new: Version) -> None:
    for version in new:
        site.files[f"/v{version}/SHA256SUMS"] = (
            f"{'0' * 64}  {release.archive_name(version, 'arm64')}\n".encode()
        )


def ask(url: str, *in_use: Version) -> PublishedPatches:
    return newer_patches.ask(ReleaseSpec(url), in_use, PATIENCE)


def test_site_without_newer_releases_gets_few_requests(site: Mirror) -> None:
    publish(site, *map(versions.newest, versions.minor_versions()))
    assert ask(site.url) == PublishedPatches(site.url)
    assert site.asked == ["SHA256SUMS"] * 12  # 3 patches each, of 3 maintained minor versions and the next


def test_newer_patches_past_gaps_and_the_next_minor_version_are_found(site: Mirror) -> None:
    next_minor = Version(3, versions.newest().minor + 1, 0)
    publish(
        site,
        later_patch("3.6", 1),
        later_patch("3.6", 2),
        later_patch("3.6", 5),
        later_patch("3.7", 1),
        next_minor,
    )
    assert ask(site.url) == PublishedPatches(
        site.url, (later_patch("3.6", 5), later_patch("3.7", 1), next_minor)
    )


def test_the_search_starts_after_the_version_in_use(site: Mirror) -> None:
    """A mirror may hold only what its users run."""
    publish(site, later_patch("3.6", 20), later_patch("3.6", 21))
    assert ask(site.url, later_patch("3.6", 20), Version(4, 0, 0)).newer == (later_patch("3.6", 21),)


def test_the_login_is_sent_and_never_shown(site: Mirror) -> None:
    site.login = "ops:hunter2"
    publish(site, later_patch("3.6", 1))
    assert ask(site.url.replace("//", "//ops:hunter2@")) == PublishedPatches(
        site.url, (later_patch("3.6", 1),)
    )
    denied = ask(site.url.replace("//", "//ops:hunter3@"))
    assert "the server answered 401" in denied.error
    assert "hunter" not in str(denied)


@pytest.mark.parametrize("status", [403, 429, 503])
def test_an_error_does_not_mean_that_nothing_is_newer(site: Mirror, status: int) -> None:
    site.status = status
    assert f"the server answered {status}" in ask(site.url).error
    # One request for each of the three maintained minor versions, and one for the next.
    assert len(site.asked) == 4, "nothing is tried again"


def test_a_login_page_is_not_taken_for_a_release(site: Mirror) -> None:
    site.files[f"/v{later_patch('3.6', 1)}/SHA256SUMS"] = b"<html>Welcome to our wireless network</html>"
    published = ask(site.url)
    assert published.newer == ()
    assert "has no checksums of that version" in published.error


def test_a_refused_connection_is_named() -> None:
    assert "Connection refused" in ask(f"http://127.0.0.1:{free_port()}").error


def test_a_silent_site_is_given_up() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        published = newer_patches.ask(
            ReleaseSpec(f"http://127.0.0.1:{silent.getsockname()[1]}"), in_use=(), seconds=0.1
        )
    assert published.error.endswith(": no complete answer in 0.1 s")


def test_a_bad_proxy_address_does_not_show_its_password(
    site: Mirror, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", "http:/ops:hunter2@127.0.0.1:1")
    error = ask(site.url).error
    assert "is not valid" in error
    assert "hunter2" not in error


def test_with_local_archives_nothing_is_asked(site: Mirror) -> None:
    """A cluster with local archives does not use the site. Every lab has them, which keeps the tests off the network."""
    published = newer_patches.ask(ReleaseSpec(site.url, archive="etcd-{version}.tar.gz"), ())
    assert "`release.archive`" in published.error
    assert site.asked == []
