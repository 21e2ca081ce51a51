"""A link that a member reports does not count if the peer's port is closed by now.

A *link* is the connection between two members. n1 to n3 have the member IDs 1 to 3, and `N2` and `N3` are addresses.
`state_with_links({})` has three members that report all their links; an entry such as `"n1": frozenset((2,))` replaces
one node's report. `Voter`s, if given, are the members.
"""

from dataclasses import dataclass, field, replace

import pytest

from etcdctl_remote.errors import TimedOut
from etcdctl_remote.observed.connectivity import attempt
from etcdctl_remote.observed.member import links
from etcdctl_remote.observed.member.links import (
    MAX_MEMBERS_FOR_ALL_LINKS,
    RETRY_SECONDS,
    LinkProbe,
    links_to_try,
)
from etcdctl_remote.plan.quorum_gate import Act, Intent, may
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Result
from tests.unit.plan.clusters import Voter

from .peer_links import ALL, N2, N3, OUR_CONTEXTS, state_with_links


class Tunnel:
    def close(self):
        pass


@dataclass
class DiallingHost:
    """A host on which a connection raises the error that `answers` has for its address, and otherwise succeeds.

    The addresses in `open_for_etcd` always accept a connection of etcd's user.
    """

    name: str
    answers: dict = field(default_factory=dict)
    dialled: list = field(default_factory=list)
    open_for_etcd: tuple = ()

    def dial(self, address, port, timeout):
        self.dialled.append(address)
        answer = self.answers.get(address)
        if answer:
            raise answer
        return Tunnel()

    def run(self, command, check):
        """Stand in for the script that tries the connection again as etcd's user."""
        _, _, address, port, seconds = command.args
        try:
            if address not in self.open_for_etcd:
                self.dial(address, port, float(seconds))
        except OSError:
            return Result(exit=1, stdout=b"", stderr=b"")
        return Result(exit=0, stdout=b"", stderr=b"")


def reported_links(state):
    return [link for link in links_to_try(state) if link.reported]


def links_of(state, name):
    return state.hosts[name].wire.links


@pytest.mark.parametrize(
    ("answer", "stands"),
    [
        pytest.param(None, True, id="connects"),
        pytest.param(ConnectionRefusedError(), False, id="refused"),
        pytest.param(OSError("no route to host"), False, id="no route"),
        pytest.param(TimeoutError(), True, id="timeout before the time is used up"),
        pytest.param(PermissionError("sshd forbids it"), True, id="forwarding forbidden"),
        pytest.param(TimedOut("n1: late"), True, id="SSH timed out"),
    ],
)
def test_link_is_dropped_only_if_a_new_connection_clearly_fails(answer, stands):
    host = DiallingHost("n1", {N2: answer})
    state = LinkProbe(Fleet({"n1": host})).correct_links(OUR_CONTEXTS, state_with_links({}))
    assert links_of(state, "n1") == ({2, 3} if stands else {3})
    assert sorted(host.dialled) == ([N2, N3] if stands else [N2, N2, N3])  # a failure is tried again as etcd


def test_link_stands_if_only_etcd_may_connect():
    host = DiallingHost(
        "n1", {N2: ConnectionRefusedError(), N3: ConnectionRefusedError()}, open_for_etcd=(N2,)
    )
    assert links_of(
        LinkProbe(Fleet({"n1": host})).correct_links(OUR_CONTEXTS, state_with_links({})), "n1"
    ) == {2}


@dataclass
class HostWithClock(DiallingHost):
    """A host on which each failed connection advances a fake clock by its whole timeout."""

    now: float = 0.0

    def dial(self, address, port, timeout):
        self.now += timeout if self.answers.get(address) else 0.0
        return super().dial(address, port, timeout)


def test_link_is_dropped_after_two_timeouts_and_probed_again_later(monkeypatch):
    host = HostWithClock("n1", {N2: TimeoutError()})
    monkeypatch.setattr(links, "clock", lambda: host.now)
    monkeypatch.setattr(attempt, "monotonic", lambda: host.now)
    probe = LinkProbe(Fleet({"n1": host}))
    state = state_with_links({"n1": frozenset((2,))}, Voter(), Voter())
    for _ in range(2):
        assert links_of(probe.correct_links(OUR_CONTEXTS, state), "n1") == set()
        assert host.dialled == [N2, N2]  # the second round does not dial again

    host.now += RETRY_SECONDS
    host.answers.clear()
    assert links_of(probe.correct_links(OUR_CONTEXTS, state), "n1") == {2}


def test_single_timeout_does_not_drop_a_link(monkeypatch):
    host = HostWithClock("n1", {N2: TimeoutError()})
    monkeypatch.setattr(links, "clock", lambda: host.now)
    monkeypatch.setattr(attempt, "monotonic", lambda: host.now)
    dial = host.dial

    def fail_only_once(*words):
        try:
            return dial(*words)
        finally:
            host.answers.clear()

    host.dial = fail_only_once
    state = state_with_links({"n1": frozenset((2,))}, Voter(), Voter())
    assert links_of(LinkProbe(Fleet({"n1": host})).correct_links(OUR_CONTEXTS, state), "n1") == {2}


def test_gate_refuses_a_restart_because_of_a_closed_link():
    hosts = {"n2": DiallingHost("n2", {N3: ConnectionRefusedError()}), "n3": DiallingHost("n3")}
    state = state_with_links({})
    assert not may([Intent(Act.RESTART, "n1")], state).refusals
    state = LinkProbe(Fleet(hosts)).correct_links(OUR_CONTEXTS, state)
    assert "n2 has no link to n3" in may([Intent(Act.RESTART, "n1")], state).refusals[0]


def test_only_links_of_serving_members_in_small_clusters_are_probed():
    assert len(reported_links(state_with_links({}))) == 6  # three members with two peers each
    assert len(list(reported_links(state_with_links({"n1": None})))) == 4  # n1's links are unknown
    # n2 is down, which leaves the links between n1 and n3.
    assert len(list(reported_links(state_with_links({}, Voter(), Voter(alive=False), Voter())))) == 2

    many = state_with_links({}, *([Voter()] * (MAX_MEMBERS_FOR_ALL_LINKS + 1)))
    reporting = {name: replace(host, wire=replace(host.wire, links=ALL)) for name, host in many.hosts.items()}
    assert list(reported_links(replace(many, hosts=reporting))) == []
