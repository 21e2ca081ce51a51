"""Whether an observation asks the member directly, or runs `etcdctl` on its host.

Asking *directly*, through etcd's API, is faster, so `etcdctl` is only the fallback. `observer.refresh` updates an
earlier observation by asking only the members. It returns None if the hosts must be read again. A host's *activity* is
a cheap summary, such as the unit's state and process ID, which shows whether anything happened there.
"""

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


class CannedConnections(MemberConnections):
    """Member connections that give fixed answers, or none."""

    def __init__(self, answers: Answers | None) -> None:
        super().__init__(lambda node: pytest.fail(f"{node} is dialled"))
        self.answers = answers
        self.metrics_page = ""

    def ask(self, host: Host, address: str, port: int) -> Answers | None:
        return self.answers

    def metrics(self, host, address, port):
        return self.metrics_page


class OneHost:
    """A session with one host, which records whether each observation used `etcdctl`.

    An observation through `etcdctl` finds `with_answers`. One without it finds `without_answers`, to which the session
    adds what `members` answers directly.
    """

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch, *, answers_directly: bool = True) -> None:
        desired = desired_cluster(folder)
        # `listed_by` has the cluster ID and the member ID from the answer to `member list`.
        self.with_answers = replace(deployed_world(desired).observe().hosts["n1"], listed_by=(1, 2))
        endpoint = url(desired.cluster.node("n1").bind_address, desired.cluster.ports.client)
        # Only the endpoint and the number of listed members matter.
        self.installed = UnitConfig(
            data="", wal="", config="", etcdctl="", endpoint=endpoint, initial_cluster=("n1=",) * 3
        )
        self.without_answers = replace(
            self.with_answers, installed=self.installed, endpoint=None, members=None, listed_by=None
        )
        assert self.with_answers.endpoint
        assert self.with_answers.members
        self.answers = Answers(self.with_answers.endpoint, self.with_answers.members, listed_by=(1, 2))
        self.members = CannedConnections(self.answers if answers_directly else None)
        host = type("Named", (), {"name": "n1"})()  # a host of which only the name is used
        self.session = Session(
            desired.cluster,
            Fleet({"n1": host}),
            journal=None,
            ui=UserInterface(),
            contact=Contact(self.members),
        )
        self.used_etcdctl: list[bool] = []
        patch.setattr(observer, "observe", self.observe)
        self.same_activity = True  # what the check of a host's activity reports
        patch.setattr(observer, "same_activity", lambda state, host: self.same_activity)

    def observe(self, cluster: ClusterSpec, question: Question, host: Host) -> HostState:
        self.used_etcdctl.append(question.etcdctl)
        return (
            replace(self.with_answers, installed=self.installed) if question.etcdctl else self.without_answers
        )

    def change_host(self, **fields) -> None:
        """Change what an observation without `etcdctl` finds."""
        self.without_answers = replace(self.without_answers, **fields)

    def host_state(self) -> HostState:
        return self.session.observe().hosts["n1"]


def test_member_that_answers_directly_needs_no_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one_host = OneHost(tmp_path, monkeypatch)
    assert one_host.host_state() == replace(one_host.with_answers, installed=one_host.installed)
    assert one_host.host_state().health.serves_reads
    assert one_host.used_etcdctl == [False, False]


def test_silent_member_is_asked_through_etcdctl_until_it_answers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one_host = OneHost(tmp_path, monkeypatch, answers_directly=False)
    assert one_host.host_state().health.serves_reads
    assert one_host.host_state().health.serves_reads
    assert one_host.used_etcdctl == [False, True, True]  # the first observation tries both ways
    one_host.members.answers = one_host.answers

    def observes_without_etcdctl() -> bool:
        one_host.host_state()
        return not one_host.used_etcdctl[-1]

    until(observes_without_etcdctl)


def test_member_listening_on_another_endpoint_is_asked_through_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one_host = OneHost(tmp_path, monkeypatch)
    one_host.change_host(installed=replace(one_host.installed, endpoint="https://10.9.9.9:2379"))
    one_host.host_state()
    assert one_host.used_etcdctl == [False, True]


def test_member_with_missing_keys_is_asked_through_etcdctl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one_host = OneHost(tmp_path, monkeypatch)
    one_host.change_host(missing_files=("/etc/etcd/pki/current/server.key",))
    one_host.host_state()
    assert one_host.used_etcdctl == [False, True]


def test_a_member_without_binaries_is_still_asked(tmp_path, monkeypatch):
    one_host = OneHost(tmp_path, monkeypatch)
    one_host.change_host(missing_files=("/usr/local/bin/etcd", "/usr/local/bin/etcdctl"))
    assert one_host.host_state().health.serves_reads
    assert one_host.used_etcdctl == [False]


def test_member_is_asked_only_once_its_unit_is_active(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one_host = OneHost(tmp_path, monkeypatch)
    running = one_host.without_answers
    one_host.change_host(unit=replace(one_host.without_answers.unit, active="activating"))
    assert one_host.host_state().endpoint is None
    one_host.without_answers = running
    assert one_host.host_state().health.serves_reads
    assert one_host.used_etcdctl == [False, False]


def test_members_are_asked_again_without_reading_their_hosts(tmp_path, monkeypatch):
    one_host = OneHost(tmp_path, monkeypatch)
    state = one_host.session.observe()
    later = replace(one_host.answers.endpoint, raft_index=777)
    one_host.members.answers = replace(one_host.answers, endpoint=later)
    refreshed = one_host.session.observer.refresh(state)
    assert refreshed.hosts["n1"] == replace(state.hosts["n1"], endpoint=later)
    assert refreshed.taken_at > state.taken_at
    assert one_host.used_etcdctl == [False]


def test_hosts_must_be_read_again_if_a_member_falls_silent_or_changes_its_id(tmp_path, monkeypatch):
    one_host = OneHost(tmp_path, monkeypatch)
    state = one_host.session.observe()
    for answers in (
        None,
        replace(one_host.answers, endpoint=replace(one_host.answers.endpoint, member_id=99)),
    ):
        one_host.members.answers = answers
        assert one_host.session.observer.refresh(state) is None  # None: the hosts must be read again


def test_hosts_must_be_read_again_once_a_stopped_member_answers(tmp_path, monkeypatch):
    one_host = OneHost(tmp_path, monkeypatch, answers_directly=False)
    one_host.change_host(unit=replace(one_host.without_answers.unit, active="inactive", pid=0))
    state = one_host.session.observe()
    assert one_host.session.observer.refresh(state).hosts == state.hosts
    one_host.members.answers = one_host.answers
    assert one_host.session.observer.refresh(state) is None


# A member's metrics show its links to peers; this page shows none. Without a page, the earlier link to member 2 stays.
@pytest.mark.parametrize(("page", "links"), [("etcd_server_id 1", set()), ("", {2})])
def test_links_are_asked_again_and_kept_without_metrics(tmp_path, monkeypatch, page, links):
    one_host = OneHost(tmp_path, monkeypatch)
    one_host.change_host(wire=Wire(Served(), Served(), links=frozenset({2})))
    one_host.members.metrics_page = page
    assert one_host.session.observer.refresh(one_host.session.observe()).hosts["n1"].wire.links == links


# `age` is the seconds since the host was read; an observation is fresh for 2 s. The host would report a change of its
# activity, so `refresh` returns None exactly if it has checked that.
@pytest.mark.parametrize(
    ("age", "active", "checked"), [(0, "active", False), (3, "active", True), (0, "inactive", True)]
)
def test_activity_is_checked_on_a_host_that_was_read_earlier_or_has_no_healthy_member(
    tmp_path, monkeypatch, age, active, checked
):
    one_host = OneHost(tmp_path, monkeypatch, answers_directly=active == "active")
    now = clock()
    monkeypatch.setattr(observer, "clock", lambda: now)
    one_host.change_host(
        read_at=now - age,
        unit=replace(one_host.without_answers.unit, active=active),
    )
    one_host.same_activity = False
    assert (one_host.session.observer.refresh(one_host.session.observe()) is None) == checked


def test_activity_is_checked_on_a_host_whose_reading_was_slow_and_has_just_ended(tmp_path, monkeypatch):
    """The observation began 3 s ago, and the reading of the host ended just now. The earlier time counts."""
    one_host = OneHost(tmp_path, monkeypatch, answers_directly=True)
    now = clock()
    monkeypatch.setattr(observer, "clock", lambda: now)
    one_host.change_host(read_at=now)
    one_host.same_activity = False
    state = replace(one_host.session.observe(), taken_at=now - 3)  # an observation is fresh for 2 s
    assert one_host.session.observer.refresh(state) is None
