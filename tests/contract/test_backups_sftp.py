"""Uploads to a real SFTP server are atomic, survive broken connections, and check host keys as for nodes.

`start(name, *lines)` starts an sshd on this machine with these lines in its configuration, and `ssh_config` is the path
of the SSH client's configuration. An upload is written to `.NAME.part`, and renamed when it is complete.
"""

import hashlib
import os
import signal
from datetime import timedelta
from pathlib import Path
from stat import S_IMODE

import pytest

from etcdctl_remote.desired.inventory.backup_locations import parse
from etcdctl_remote.errors import Failed, HostKeyRefused, Refused, Unreachable
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.sftp import SftpFolder
from etcdctl_remote.features.backups.stored.listing import read_listing
from tests.unit.features.backups.stored.manifests import NOW, manifest
from tests.unit.features.backups.stored.manifests import store as store_backup

from .connections import Start
from .jump_hosts import jump_address, share_keys
from .sshd import USER, Sshd

pytestmark = pytest.mark.slow

NAME = "demo-20261220T101500Z.db"
SIZE = 40_000_000
SUBSYSTEM = "Subsystem sftp internal-sftp"
NO_SHELL = "ForceCommand internal-sftp"


def ignore_progress(count: int) -> None:
    pass


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("source") / "source"
    path.write_bytes(os.urandom(SIZE))
    return path


def configure_ssh(config: Path, server: Sshd, extra_lines: str = "") -> None:
    """Write into OpenSSH's configuration how the server is reached."""
    config.write_text(
        f"Host 127.0.0.1 nas\n  IdentityFile {server.key}\n  UserKnownHostsFile {server.known_hosts}\n{extra_lines}"
    )


def folder_on(server: Sshd, where: str = "backups") -> SftpFolder:
    address = f"sftp://{USER}@127.0.0.1:{server.port}{server.folder}/{where}"
    return SftpFolder(address, parse(address), pauses=(0.1, 0.1))


def files_on(server: Sshd, where: str = "backups") -> list[str]:
    return sorted(path.name for path in (server.folder / where).iterdir())


@pytest.mark.parametrize("options", [(), (NO_SHELL,)], ids=["shell", "no shell"])
def test_file_round_trips_with_mode_600_and_full_progress(
    start: Start, ssh_config: Path, source: Path, tmp_path: Path, options: tuple[str, ...]
) -> None:
    server = start("nas", SUBSYSTEM, *options)
    configure_ssh(ssh_config, server)
    store = folder_on(server)
    sent = list[int]()
    assert store.sizes() == {}

    store.put(NAME, source, sent.append)
    assert sum(sent) == SIZE
    assert store.sizes() == {NAME: SIZE}
    assert (server.folder / "backups" / NAME).read_bytes() == source.read_bytes()
    assert S_IMODE((server.folder / "backups").stat().st_mode) == 0o700
    assert S_IMODE((server.folder / "backups" / NAME).stat().st_mode) == 0o600

    sent.clear()
    store.get(NAME, tmp_path / "back", sent.append)
    assert sum(sent) == SIZE
    assert (tmp_path / "back").read_bytes() == source.read_bytes()
    assert store.checksum(NAME) == hashlib.sha256(source.read_bytes()).hexdigest()

    store.remove(NAME)
    store.remove(NAME)  # removing it twice is no error
    assert files_on(server) == []


def test_upload_refuses_to_overwrite_a_different_file(start: Start, ssh_config: Path, tmp_path: Path) -> None:
    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    store = folder_on(server)
    first = tmp_path / "one"
    other = tmp_path / "other"
    first.write_bytes(b"one")
    other.write_bytes(b"")

    store.put(NAME, first, ignore_progress)
    store.put(NAME, first, ignore_progress)  # the same content again is no error
    with pytest.raises(Refused, match=f"a different file named {NAME} already exists"):
        store.put(NAME, other, ignore_progress)

    store.put("empty", other, ignore_progress)
    assert store.sizes() == {NAME: len(b"one"), "empty": 0}

    # A failed download leaves no file.
    with pytest.raises(Failed, match="none cannot be fetched: No such file"):
        store.get("none", tmp_path / "none", ignore_progress)
    assert sorted(path.name for path in tmp_path.glob("*none*")) == []


class SessionKiller:
    """A progress callback that kills the server's sessions each time the transfer reaches one of the given byte counts."""

    def __init__(self, server: Sshd, *kills_at: int) -> None:
        self.server = server
        self.pending_kills = list(kills_at)
        self.count = 0

    def __call__(self, count: int) -> None:
        self.count += count
        if self.pending_kills and self.count >= self.pending_kills[0]:
            self.pending_kills.pop(0)
            self.server.signal_sessions(signal.SIGKILL)


def test_transfers_resume_after_dropped_connections(
    start: Start, ssh_config: Path, source: Path, tmp_path: Path
) -> None:
    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    store = folder_on(server)
    for transfer, path in ((store.put, source), (store.get, tmp_path / "back")):
        killer = SessionKiller(server, 5_000_000, 20_000_000, 35_000_000)
        transfer(NAME, path, killer)
        assert (killer.pending_kills, killer.count) == ([], SIZE)  # each byte was counted once
    assert files_on(server) == [NAME]
    assert (server.folder / "backups" / NAME).read_bytes() == source.read_bytes()
    assert (tmp_path / "back").read_bytes() == source.read_bytes()


def test_server_outage_leaves_no_final_file_and_a_retry_succeeds(
    start: Start, ssh_config: Path, source: Path, tmp_path: Path
) -> None:
    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    store = folder_on(server)

    def stop_server(count: int) -> None:
        if server.process and server.process.poll() is None:
            server.stop()

    with pytest.raises(Unreachable, match=r"127\.0\.0\.1"):
        store.put(NAME, source, stop_server)
    assert files_on(server) == [f".{NAME}.part"]

    server.start()
    store.put(NAME, source, ignore_progress)
    assert files_on(server) == [NAME]

    with pytest.raises(Unreachable):
        store.get(NAME, tmp_path / "back", stop_server)
    assert not (tmp_path / "back").exists()
    server.start()  # for the fixture to stop


def test_upload_removes_only_stale_partial_backups(start: Start, ssh_config: Path, tmp_path: Path) -> None:
    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    place = server.folder / "backups"
    place.mkdir()
    stale = ".demo-20261218T101500Z.db.part"
    recent = ".demo-20261219T101500Z.db.part"
    not_ours = "film.part"
    for name in (stale, recent, not_ours):
        (place / name).write_bytes(b"half")
    for name in (stale, not_ours):
        os.utime(place / name, (0, 0))  # make it old
    (tmp_path / "one").write_bytes(b"one")
    folder_on(server).put(NAME, tmp_path / "one", ignore_progress)
    assert files_on(server) == sorted([recent, not_ours, NAME])


def test_an_unknown_host_key_is_refused(start: Start, ssh_config: Path, tmp_path: Path) -> None:
    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    server.known_hosts.write_text("")
    with pytest.raises(HostKeyRefused, match="is unknown"):
        folder_on(server).sizes()


def test_store_is_reached_through_proxy_jump(start: Start, ssh_config: Path, tmp_path: Path) -> None:
    server = start("nas", SUBSYSTEM)
    bastion = start("bastion")
    share_keys(server, bastion)
    configure_ssh(
        ssh_config,
        server,
        f"Host nas\n  HostName 127.0.0.1\n  Port {server.port}\n  ProxyJump {jump_address(bastion)}\n",
    )
    address = f"sftp://nas{server.folder}/backups"
    assert SftpFolder(address, parse(address)).sizes() == {}
    assert len(bastion.sessions()) == 1


def test_missing_sftp_subsystem_or_parent_folder_is_reported(
    start: Start, ssh_config: Path, tmp_path: Path
) -> None:
    (tmp_path / "one").write_bytes(b"one")
    server = start("plain")
    configure_ssh(ssh_config, server)
    with pytest.raises(Failed, match="does not support SFTP") as caught:
        folder_on(server).sizes()
    assert "Subsystem sftp" in caught.value.hint

    server = start("nas", SUBSYSTEM)
    configure_ssh(ssh_config, server)
    with pytest.raises(Failed, match="cannot be stored: No such file"):
        folder_on(server, "disk/backups").put(NAME, tmp_path / "one", ignore_progress)


def test_all_manifests_are_read_despite_a_low_max_sessions(start: Start, ssh_config: Path) -> None:
    """More manifests are read at once than the server allows sessions. None may be reported as damaged."""
    server = start("nas", SUBSYSTEM, "MaxSessions 3")
    configure_ssh(ssh_config, server)
    folder = Folder(server.folder / "backups")
    for hours in range(40):
        store_backup(folder, manifest(NOW - timedelta(hours=hours)))
    listing = read_listing(folder_on(server), "demo")
    assert (len(listing.manifests), listing.unknown) == (40, {})
