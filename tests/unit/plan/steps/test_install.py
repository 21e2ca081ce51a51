"""Hosts download a release themselves, with real curl and wget, or get it from this computer.

The mirror is a local HTTP server, and may demand the login of the user "ops". A step's *remarks* are the lines that it
shows to the operator; a download without trouble has none.
"""

import hashlib
import io
import shutil
import tarfile
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from urllib.parse import quote

import pytest

from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.engine.releases.acquire import acquire_for_hosts, check_availability
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.plan.steps import install
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.remote import files
from etcdctl_remote.values.secret import Login, Secret
from tests import exit_codes
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost
from tests.unit.mirror import Mirror, serve

NAME = "etcd-v3.6.14-linux-amd64.tar.gz"
PATH = f"/v3.6.14/{NAME}"
PASSWORD = 'se"cr\\et @:/%41 $x'  # has characters that are special in URLs, shells and configuration files
with_curl_and_wget = pytest.mark.parametrize("program", ["curl", "wget"])


def build_archive() -> bytes:
    """Return a release archive whose etcd and etcdctl are empty scripts."""
    buffer = io.BytesIO()
    script = b"#!/bin/sh\n"
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for name in ("etcd", "etcdctl"):
            member = tarfile.TarInfo(f"etcd-v3.6.14-linux-amd64/{name}")
            member.size = len(script)
            member.mode = 0o755
            tar.addfile(member, io.BytesIO(script))
    return buffer.getvalue()


ARCHIVE = build_archive()


def serving_mirror() -> Iterator[Mirror]:
    mirror = Mirror({PATH: ARCHIVE})
    with serve(mirror) as server:
        yield mirror
        server.shutdown()


@pytest.fixture
def mirror() -> Iterator[Mirror]:
    yield from serving_mirror()


@pytest.fixture
def other_mirror() -> Iterator[Mirror]:
    yield from serving_mirror()


def host_with(folder: Path, *programs: str) -> LocalHost:
    """Return this machine with only the given download programs. A fake `setpriv` logs each command line that it runs."""
    tools = folder / "bin"
    tools.mkdir()
    needed = "cat chmod date df find gzip head mkdir mv rm sha256sum stat sync tar timeout wc flock"
    for name in (*needed.split(), *programs):
        (tools / name).symlink_to(shutil.which(name))
    # The script runs a download as nobody, through `setpriv` with four options. The fake drops those.
    (tools / "setpriv").write_text(f'#!/bin/sh\necho "$*" >>{folder}/lines\nshift 4; exec "$@"\n')
    (tools / "setpriv").chmod(0o755)
    (folder / "lines").touch()

    def below_folder(argument: str) -> str:
        return f"{folder}{argument}" if argument.startswith("/opt") else argument

    return LocalHost("n1", path=str(tools), rename=below_folder)


def install_release(folder: Path, host: LocalHost, url: str) -> list[str]:
    """Install, and return the remarks."""
    release = ReleaseSpec(url, sha256={NAME: hashlib.sha256(ARCHIVE).hexdigest()}, fetched_by_hosts=True)
    archive = acquire_for_hosts(release, Version(3, 6, 14), "amd64", folder / "cache", lambda line: None)
    remarks: list[str] = []
    step = InstallRelease("n1", "3.6.14", archive.path, archive.sha256, archive.origin)
    assert str(step).endswith(f"downloaded by the host from {release.url}{PATH} if it can")
    step.run(host, lambda done, total, remark="": remarks.append(remark))
    assert [path.name for path in (folder / "opt/etcd").iterdir()] == ["v3.6.14"]
    assert (folder / "opt/etcd/v3.6.14/.complete").exists()
    return list(filter(None, remarks))


def with_login(mirror: Mirror) -> str:
    """Make the mirror demand a login, and return its URL with that login."""
    mirror.login = f"ops:{PASSWORD}"
    return mirror.url.replace("://", f"://ops:{quote(PASSWORD, safe='')}@")


@runs("files/download")
@with_curl_and_wget
def test_a_host_downloads_with_a_login_that_is_in_no_command_line(tmp_path, mirror, program) -> None:
    host = host_with(tmp_path, program)
    assert install_release(tmp_path, host, with_login(mirror)) == []
    assert mirror.asked == [NAME]
    assert not list((tmp_path / "cache").rglob("*.gz"))  # this computer has downloaded nothing
    assert host.asked[0].secret  # so it would be refused where sudo records its input
    command_lines = (tmp_path / "lines").read_text()
    # The first argument is only the path to download to.
    script_arguments = repr(host.asked[0].args[1:]).replace(str(tmp_path), "")
    assert "ops" not in command_lines + script_arguments


@runs()
@with_curl_and_wget
def test_the_login_does_not_follow_a_redirect_to_another_host(
    tmp_path, mirror, other_mirror, program
) -> None:
    # `localhost` is the same machine, but another host name.
    mirror.redirect[PATH] = other_mirror.url.replace("127.0.0.1", "localhost") + PATH
    assert install_release(tmp_path, host_with(tmp_path, program), with_login(mirror)) == []
    assert other_mirror.logins == [None]


@runs()
@pytest.mark.parametrize(
    # The download programs of the host, the fields of `Mirror` that make it fail once, and a part of the remark.
    ("programs", "fault", "why"),
    [
        ((), {}, "it has neither curl nor wget"),
        (("curl",), {"next_statuses": [403]}, "403"),
        (("wget",), {"next_statuses": [403]}, "403"),
        (("curl",), {"cut_at": [20], "sends_length": False}, "wrong checksum"),
        (("wget",), {"cut_at": [20], "sends_length": False}, "wrong checksum"),
    ],
)
def test_a_host_that_cannot_download_gets_an_upload(tmp_path, mirror, programs, fault, why) -> None:
    # Set the mirror's fields. The lists are copied, because the mirror uses them up.
    vars(mirror).update({key: value[:] if isinstance(value, list) else value for key, value in fault.items()})
    (remark,) = install_release(tmp_path, host_with(tmp_path, *programs), with_login(mirror))
    assert remark.startswith(f"cannot download {mirror.url}{PATH}: ")
    assert why in remark.partition(NAME)[2]  # the part after the URL
    assert "ops" not in remark


@runs()
def test_a_forged_archive_is_unpacked_nowhere(tmp_path, mirror) -> None:
    mirror.files[PATH] = ARCHIVE + b"\0"
    with pytest.raises(Failed, match="wrong checksum"):
        install_release(tmp_path, host_with(tmp_path, "curl"), mirror.url)
    assert list((tmp_path / "opt/etcd").iterdir()) == []


@runs()
def test_a_release_that_nobody_can_download_fails_without_claiming_that_nothing_changed(
    tmp_path, mirror
) -> None:
    mirror.files.clear()
    with pytest.raises(Failed, match=r"the server answered 404 Not Found\n") as caught:
        install_release(tmp_path, host_with(tmp_path, "curl"), mirror.url)
    assert caught.value.exit_code == exit_codes.FAILED


def test_a_login_is_not_sent_through_a_sudo_that_records_it() -> None:
    host = CannedHost("n1", {"download": Refused("n1: sudo records its input", "")})
    why = files.download(host, "https://mirror.example/a", Login("ops", Secret(b"x")), "/opt/a", "0" * 64)
    assert why == "sudo records its input"


def test_a_dry_run_does_not_ask_a_mirror_that_only_hosts_may_reach(tmp_path, mirror) -> None:
    release = ReleaseSpec(mirror.url, sha256={NAME: "0" * 64}, fetched_by_hosts=True)
    assert "was not tried" in check_availability(release, Version(3, 6, 14), "amd64", tmp_path, print)
    assert mirror.asked == []


# `speed` is in bytes a second. `advised_at` lists the seconds at which the inventory key `release.fetch` is advised.
@pytest.mark.parametrize(("speed", "advised_at"), [(0.8e6, [3]), (0.05e6, [3]), (1.3e6, []), (50e6, [])])
def test_an_upload_of_more_than_20_seconds_names_the_key_once(monkeypatch, speed, advised_at) -> None:
    """The archive has 23 MB, so below about 1 MB/s it takes over 20 s. SSH accepts its first 2 MiB (`WINDOW`) at once."""
    now = 0
    remarks = []
    archive_size = 23_000_000

    def record_remark(done, total, remark=""):
        if remark:
            remarks.append((now, remark))

    monkeypatch.setattr(install.time, "monotonic", lambda: now)
    report = install._with_slow_upload_advice(record_remark)

    for now in count():  # each round advances the clock by a second
        sent = min(archive_size, int(install.WINDOW + now * speed))
        report(sent, archive_size)
        if sent == archive_size:
            break

    assert [at for at, remark in remarks if "`release: {fetch: hosts}`" in remark] == advised_at
