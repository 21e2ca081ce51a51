"""What is asked about data before an upgrade, against etcd itself: members of one, without certificates, on loopback."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.plan.steps.release import CheckV2Store
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.simulation.fake_hosts import LocalHost
from tests.waiting import PATIENCE, until

pytestmark = pytest.mark.contract


@dataclass(frozen=True)
class Alone:
    """A cluster of one."""

    programs: Path
    data: Path
    url: str

    def ask(self, *words: str) -> str:
        """Run its etcdctl."""
        environment = {"PATH": os.environ["PATH"], "ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": self.url}
        return subprocess.check_output([str(self.programs / "etcdctl"), *words], env=environment, text=True)


@contextmanager
def running(programs: Path, place: Path, *flags: str) -> Iterator[Alone]:
    """Start one, and wait until it takes a write."""
    client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    place.mkdir()
    member = Alone(programs, place / "data", client)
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
        said = (place / "log").read_text
        until(lambda: "ready to serve client requests" in said() or process.poll() is not None, said)
        assert process.poll() is None, said()
        yield member
    finally:
        process.terminate()
        process.wait(PATIENCE)


@pytest.fixture
def begin(programs: Release, tmp_path: Path) -> Iterator[Callable[..., Alone]]:
    """Start members of one, by release and name."""
    with ExitStack() as stack:
        yield lambda version, name, *flags: stack.enter_context(
            running(programs(version), tmp_path / name, *flags)
        )


def no_progress(done: int, total: int) -> None:
    """Nobody watches."""


@pytest.mark.long
def test_v2_data_is_found_by_etcds_own_tool(begin: Callable[..., Alone], programs: Release) -> None:
    member = begin("3.4.23", "n1", "--enable-v2=true", "--snapshot-count=5")
    etcdutl = str(programs("3.5.37") / "etcdutl")
    local: Any = LocalHost("n1")
    step = CheckV2Store("n1", "root", etcdutl, str(member.data))
    for number in range(20):
        member.ask("put", "a", str(number))
    step.run(local, no_progress)
    written = [str(member.programs / "etcdctl"), f"--endpoints={member.url}", "set", "old", "1"]
    subprocess.run(written, env={"ETCDCTL_API": "2"}, check=True)
    for number in range(20):
        member.ask("put", "a", str(number))
    with pytest.raises(
        Refused,
        match=r"etcd 3\.6 would not start with the data in .*custom content in v2store.*; nothing was stopped",
    ):
        step.run(local, no_progress)
