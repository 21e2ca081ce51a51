"""What is asked about data before an upgrade, against etcd itself: members of one, without certificates, on loopback."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.lab.releases import FOR_TESTS
from etcdctl_remote.observed import etcdctl
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.operations.rollout.data_checks import refuse_hash_mismatch
from etcdctl_remote.operations.session import Session
from etcdctl_remote.operations.user_interface import UserInterface
from etcdctl_remote.plan.steps.release import CheckV2Store
from etcdctl_remote.remote.fleet import Fleet
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.simulation.fake_hosts import LocalHost, cluster_spec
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


@dataclass(frozen=True)
class Asked:
    """What an observation tells of where to ask."""

    argv: tuple[str, ...]


def parted(members: Mapping[str, Alone]) -> tuple[dict[str, str], list[str]]:
    """What is refused, by host, and what is only told."""
    hosts: Any = {name: LocalHost(name) for name in members}
    spoken: list[str] = []
    session = Session(cluster_spec(len(members)), Fleet(hosts), None, UserInterface(tell=spoken.append))
    seen = {name: observed(name, member) for name, member in members.items()}
    try:
        refuse_hash_mismatch(session, ClusterState(seen))
    except Refused as problem:
        return problem.hosts, spoken
    return {}, spoken


def observed(name: str, member: Alone) -> HostState:
    """A host as far as it matters here."""
    config: Any = Asked((str(member.programs / "etcdctl"), f"--endpoints={member.url}"))
    found = etcdctl.endpoint(member.ask("endpoint", "status", "-w", "json"))
    return HostState(name, installed=config, endpoint=found, members=())


@pytest.mark.parametrize("version", FOR_TESTS)
def test_members_that_hold_different_data_are_found(begin: Callable[..., Alone], version: str) -> None:
    """At one revision, also where they have compacted all before it, and while one is a write behind."""
    members = {f"n{i}": begin(version, f"n{i}") for i in (1, 2, 3)}

    def write(value: str, *names: str) -> None:
        for name in names or members:
            members[name].ask("put", "greeting", value)

    write("hello")
    assert parted(members) == ({}, [])
    write("early", "n1")
    assert parted(members) == ({}, [])
    write("early", "n2", "n3")
    for member in members.values():
        member.ask("compact", "3")
    assert parted(members) == ({}, [])
    write("bye", "n3")
    write("good day", "n1", "n2")
    refused, spoken = parted(members)
    assert spoken == []
    assert refused["n1"] == refused["n2"] != refused["n3"]


def test_data_that_cannot_be_compared_gives_a_warning_not_a_refusal(begin: Callable[..., Alone]) -> None:
    """One has compacted further than the others are: nobody is kept from going on by that."""
    members = {f"n{i}": begin("3.6.18", f"n{i}") for i in (1, 2)}
    for value in "abc":
        members["n1"].ask("put", "greeting", value)
    members["n1"].ask("compact", "4")
    refused, (spoken,) = parted(members)
    assert refused == {}
    assert spoken.startswith("the members' data could not be compared: ")


def test_v2_data_is_found_by_etcds_own_tool(begin: Callable[..., Alone], programs: Release) -> None:
    """Of 3.4 with `enable-v2`: none, and then one key, in a snapshot or in the log alone."""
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
