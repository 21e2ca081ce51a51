"""The checks of the data before an upgrade, against real etcd: clusters of one on loopback, without TLS.

etcd 3.6 does not start on data with keys of the old v2 API, so `upgrade` finds them and can remove them. The files show
the v2 store as of etcd's last raft snapshot, so each test writes more entries than `--snapshot-count` before it looks.
"""

import os
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd.api.gateway import Gateway
from etcdctl_remote.features.releases.steps.release import AddEntries, CheckV2Store
from etcdctl_remote.features.releases.steps.v2_keys import RemoveV2Keys
from etcdctl_remote.observed.data.v2_store import V2Api, read_files
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.waiting import PATIENCE, until

pytestmark = [pytest.mark.contract, pytest.mark.slow]


@dataclass(frozen=True)
class SingleMember:
    """A cluster of one."""

    programs: Path
    data: Path
    url: str

    def ask(self, *words: str) -> str:
        environment = {"PATH": os.environ["PATH"], "ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": self.url}
        return subprocess.check_output([str(self.programs / "etcdctl"), *words], env=environment, text=True)


@contextmanager
def running(programs: Path, place: Path, *flags: str) -> Iterator[SingleMember]:
    """Start a cluster of one, and wait until it accepts a write."""
    client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    place.mkdir()
    member = SingleMember(programs, place / "data", client)
    words = [
        f"--data-dir={member.data}",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=default={peer}",
        *flags,
    ]
    with (place / "log").open("wb") as log:
        process = subprocess.Popen([str(programs / "etcd"), *words], stdout=log, stderr=log)
    try:
        read_log = (place / "log").read_text
        until(lambda: "ready to serve client requests" in read_log() or process.poll() is not None, read_log)
        assert process.poll() is None, read_log()
        yield member
    finally:
        process.terminate()
        process.wait(PATIENCE)


@pytest.fixture
def start_member(programs: Release, tmp_path: Path) -> Iterator[Callable[..., SingleMember]]:
    """Yield a function that starts a cluster of one, by version and name."""
    with ExitStack() as stack:
        yield lambda version, name, *flags: stack.enter_context(
            running(programs(version), tmp_path / name, *flags)
        )


def no_progress(done: int, total: int) -> None:
    """Ignore the progress."""


@pytest.mark.long
def test_v2_data_is_found_by_etcds_own_tool(
    start_member: Callable[..., SingleMember], programs: Release
) -> None:
    member = start_member("3.4.23", "n1", "--enable-v2=true", "--snapshot-count=5")
    etcdutl = str(programs("3.5.37") / "etcdutl")
    local: Any = LocalHost("n1")
    step = CheckV2Store("n1", user="root", etcdutl=etcdutl, data=str(member.data))

    # With v3 writes only, the check passes. Twenty are enough for etcd to take a snapshot.
    for number in range(20):
        member.ask("put", "a", str(number))
    step.run(local, no_progress)

    v2_write = [str(member.programs / "etcdctl"), f"--endpoints={member.url}", "set", "old", "1"]
    subprocess.run(v2_write, env={"ETCDCTL_API": "2"}, check=True)
    for number in range(20):
        member.ask("put", "a", str(number))
    with pytest.raises(
        Refused,
        match=r"etcd 3\.6 would not start with the data in .*custom content in v2store",
    ):
        step.run(local, no_progress)


@runs("releases/read_v2", "releases/add_entries")
def test_v2_keys_are_removed_only_once_all_are_saved(start_member, tmp_path):
    member = start_member("3.5.37", "n1", "--enable-v2=true", "--snapshot-count=2")
    local = LocalHost("n1")
    address = ("127.0.0.1", int(member.url.rpartition(":")[2]))
    api = V2Api("n1", lambda: Gateway(socket.create_connection(address), None, address[0], PATIENCE))

    def v2_in_files():
        """Write enough entries for etcd to take a snapshot, and return what its files show of the v2 store."""
        etcdctl = (str(member.programs / "etcdctl"), f"--endpoints={member.url}")
        AddEntries("n1", count=3, etcdctl=etcdctl).run(local, no_progress)
        paths = Layout(data=str(member.data))
        return read_files(local, paths.data, paths.wal_dir)

    saves = []

    def remove(keys):
        RemoveV2Keys("n1", "keys.json", saves.append, api, keys).run(local, no_progress)

    assert not v2_in_files().has_logged_requests

    # A removal is refused if a key was written after the keys were read.
    writes_before = api.writes()
    # The v2 API does not list a key that begins with `_`. Only the files show it.
    api.ask("PUT", "/v2/keys/a%20b/_hidden?value=1", dict)
    until(lambda: v2_in_files().keys, "a snapshot")
    keys_before_late = v2_in_files().keys
    api.ask("PUT", "/v2/keys/late?value=2", dict)
    with pytest.raises(Refused, match="has just written /late"):
        remove(keys_before_late)
    # Only our two writes: the refused removal has deleted nothing. The API lists "/a b" and "/late".
    assert (api.writes() - writes_before, len(api.listed())) == (2, 2)

    # With all keys known, they are saved and removed.
    until(lambda: len(v2_in_files().keys) == 3, "a snapshot")  # two keys and the directory "/a b"
    remove(v2_in_files().keys)
    assert {entry.key: entry.value for entry in saves[-1]} == {
        "/a b": None,
        "/a b/_hidden": "1",
        "/late": "2",
    }
    assert (api.listed(), v2_in_files().has_logged_requests) == ((), True)

    # The files also show a role of the v2 API.
    assert not v2_in_files().accounts
    role = [member.programs / "etcdctl", f"--endpoints={member.url}", "role", "add", "app"]
    subprocess.run(role, env={"ETCDCTL_API": "2"}, check=True)
    until(lambda: v2_in_files().accounts, "a snapshot with the role")
