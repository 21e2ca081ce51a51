"""Whether an observation asks the member directly, or runs `etcdctl` on its host."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, url
from etcdctl_remote.engine.session import observer
from etcdctl_remote.engine.session.contact import Contact
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.member.answers import Answers, MemberConnections
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.observe import Question
from etcdctl_remote.observed.state import HostState, clock
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Host
from tests.simulation.builders import deployed_world, desired_cluster
from tests.waiting import until


class Said(MemberConnections):
    """Member connections that give fixed answers, or none."""

    def __init__(self, answers: Answers | None) -> None:
        super().__init__(lambda node: pytest.fail(f"{node} is dialled"))
        self.answers = answers
        self.page = ""

    def ask(self, host: Host, address: str, port: int) -> Answers | None:
        return self.answers

    def metrics(self, host, address, port):
        return self.page


class Looked:
    """A session with one host, which records whether each observation used `etcdctl`."""

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch, *, says: bool = True) -> None:
        want = desired_cluster(folder)
        self.whole = replace(deployed_world(want).observe().hosts["n1"], listed_by=(1, 2))
        endpoint = url(want.cluster.node("n1").bind, want.cluster.ports.client)
        self.installed = UnitConfig("", "", "", "", endpoint, "", ("n1=",) * 3)
        self.seen = replace(self.whole, installed=self.installed, endpoint=None, members=None, listed_by=None)
        assert self.whole.endpoint
        assert self.whole.members
        self.answers = Answers(self.whole.endpoint, self.whole.members, (1, 2))
        self.members = Said(self.answers if says else None)
        host = type("Named", (), {"name": "n1"})()
        self.session = Session(
            want.cluster,
            Fleet({"n1": host}),
            None,
            UserInterface(),
            contact=Contact(self.members),
        )
        self.ui: list[bool] = []
        patch.setattr(observer, "observe", self.observe)
        self.unchanged = True
        patch.setattr(observer, "same_activity", lambda seen, host: self.unchanged)

    def observe(self, cluster: ClusterSpec, question: Question, host: Host) -> HostState:
        self.ui.append(question.etcdctl)
        return replace(self.whole, installed=self.installed) if question.etcdctl else self.seen

    def look(self) -> HostState:
        return self.session.observe().hosts["n1"]


def test_member_that_answers_directly_needs_no_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked = Looked(tmp_path, monkeypatch)
    assert looked.look() == replace(looked.whole, installed=looked.installed)
    assert looked.look().health.serves_reads
    assert looked.ui == [False, False]


def test_silent_member_is_asked_through_etcdctl_until_it_answers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked = Looked(tmp_path, monkeypatch, says=False)
    assert looked.look().health.serves_reads
    assert looked.look().health.serves_reads
    assert looked.ui == [False, True, True]
    looked.members.answers = looked.answers
    until(lambda: looked.look() and not looked.ui[-1])


def test_member_listening_on_another_endpoint_is_asked_through_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked = Looked(tmp_path, monkeypatch)
    looked.seen = replace(looked.seen, installed=replace(looked.installed, endpoint="https://10.9.9.9:2379"))
    looked.look()
    assert looked.ui == [False, True]


def test_member_with_missing_keys_is_asked_through_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked = Looked(tmp_path, monkeypatch)
    looked.seen = replace(looked.seen, missing=("/etc/etcd/pki/current/server.key",))
    looked.look()
    assert looked.ui == [False, True]


def test_a_member_without_binaries_is_still_asked(tmp_path, monkeypatch):
    looked = Looked(tmp_path, monkeypatch)
    looked.seen = replace(looked.seen, missing=("/usr/local/bin/etcd", "/usr/local/bin/etcdctl"))
    assert looked.look().health.serves_reads
    assert looked.ui == [False]


def test_member_is_asked_only_once_its_unit_is_active(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked = Looked(tmp_path, monkeypatch)
    running = looked.seen
    looked.seen = replace(looked.seen, unit=replace(looked.seen.unit, active="activating"))
    assert looked.look().endpoint is None
    looked.seen = running
    assert looked.look().health.serves_reads
    assert looked.ui == [False, False]


def test_members_are_asked_again_without_reading_their_hosts(tmp_path, monkeypatch):
    looked = Looked(tmp_path, monkeypatch)
    seen = looked.session.observe()
    later = replace(looked.answers.endpoint, raft_index=777)
    looked.members.answers = replace(looked.answers, endpoint=later)
    now = looked.session.observer.refresh(seen)
    assert now.hosts["n1"] == replace(seen.hosts["n1"], endpoint=later)
    assert now.taken_at > seen.taken_at
    assert looked.ui == [False]


def test_hosts_must_be_read_again_if_a_member_falls_silent_or_is_another(tmp_path, monkeypatch):
    looked = Looked(tmp_path, monkeypatch)
    seen = looked.session.observe()
    for answers in (None, replace(looked.answers, endpoint=replace(looked.answers.endpoint, member_id=99))):
        looked.members.answers = answers
        assert looked.session.observer.refresh(seen) is None


def test_hosts_must_be_read_again_once_a_stopped_member_answers(tmp_path, monkeypatch):
    looked = Looked(tmp_path, monkeypatch, says=False)
    looked.seen = replace(looked.seen, unit=replace(looked.seen.unit, active="inactive", pid=0))
    seen = looked.session.observe()
    assert looked.session.observer.refresh(seen).hosts == seen.hosts
    looked.members.answers = looked.answers
    assert looked.session.observer.refresh(seen) is None


@pytest.mark.parametrize(("page", "links"), [("etcd_server_id 1", set()), ("", {2})])
def test_links_are_asked_again_and_kept_without_metrics(tmp_path, monkeypatch, page, links):
    looked = Looked(tmp_path, monkeypatch)
    looked.seen = replace(looked.seen, wire=Wire(Served(), Served(), frozenset({2})))
    looked.members.page = page
    assert looked.session.observer.refresh(looked.session.observe()).hosts["n1"].wire.links == links


@pytest.mark.parametrize(
    ("age", "active", "checked"), [(0, "active", False), (3, "active", True), (0, "inactive", True)]
)
def test_activity_is_checked_on_a_host_that_was_read_earlier_or_has_no_healthy_member(
    tmp_path, monkeypatch, age, active, checked
):
    looked = Looked(tmp_path, monkeypatch, says=active == "active")
    now = clock()
    monkeypatch.setattr(observer, "clock", lambda: now)
    looked.seen = replace(looked.seen, read_at=now - age, unit=replace(looked.seen.unit, active=active))
    looked.unchanged = False
    assert (looked.session.observer.refresh(looked.session.observe()) is None) == checked


def test_activity_is_checked_on_a_host_whose_reading_was_slow_and_has_just_ended(tmp_path, monkeypatch):
    looked = Looked(tmp_path, monkeypatch, says=True)
    now = clock()
    monkeypatch.setattr(observer, "clock", lambda: now)
    looked.seen = replace(looked.seen, read_at=now)
    looked.unchanged = False
    seen = replace(looked.session.observe(), taken_at=now - 3)
    assert looked.session.observer.refresh(seen) is None
