"""A session observes all hosts, even if some of them fail.

A `CannedHost` answers each command, named by its description, with a fixed result or exception, and records the
commands in `asked`. The script that observes a host prints sections that begin with `@@NAME`.
"""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.cache import cache_dir
from etcdctl_remote.engine.session.session import require_addresses
from etcdctl_remote.errors import ConnectionLost, Failed, TimedOut, Unreachable
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session
from tests.unit.observed.failed_starts import entry

COMPLETE_ANSWER = command_result("@@data\nempty\n\n@@end\n")  # a partial one lacks @@end


def test_one_silent_host_does_not_spoil_the_observation() -> None:
    state = fake_session(
        CannedHost("n1", {"observe": COMPLETE_ANSWER}), CannedHost("n2", {"observe": TimedOut("n2: late")}),
        unreachable={"n3": Unreachable("n3: no route")},
    ).observe()  # fmt: skip
    assert set(state.hosts) == {"n1"}
    assert state.unreachable == {"n2": "late", "n3": "no route"}


@pytest.mark.parametrize(
    "answer",
    [ConnectionLost("gone"), command_result("@@data\nempty\n"), command_result(stderr="boom", exit=1)],
)
def test_failed_or_partial_observation_counts_as_unreachable(answer: object) -> None:
    state = fake_session(CannedHost("n1", {"observe": answer})).observe()  # type: ignore[dict-item]
    assert (dict(state.hosts), set(state.unreachable)) == ({}, {"n1"})


def test_each_host_is_asked_only_for_its_own_paths() -> None:
    first = CannedHost("n1", {"observe": COMPLETE_ANSWER})
    second = CannedHost("n2", {"observe": COMPLETE_ANSWER})
    fake_session(first, second).observe({"n1": ("/a", "/b")})
    assert first.asked[0].args[-2:] == ("/a", "/b")
    assert "/a" not in second.asked[0].args


def test_member_is_contacted_on_the_port_it_currently_listens_on() -> None:
    """The inventory may name another port already. That port is used only if the host reports none."""
    output = "@@installed\ndata=/var/lib/etcd\nendpoint=https://10.0.0.1:4001\n"
    session = fake_session(
        CannedHost("n1", {"observe": command_result(f"{output}\n@@end\n")}),
        CannedHost("n2", {"observe": COMPLETE_ANSWER}),
    )
    session.observe()
    assert [session.observer.running(name).ports.client for name in ("n1", "n2")] == [4001, 2379]


def test_a_bug_is_not_an_unreachable_host() -> None:
    with pytest.raises(Failed, match="n1: observe: KeyError: 'x'"):
        fake_session(CannedHost("n1", {"observe": KeyError("x")})).observe()


def test_cache_dir_follows_xdg_cache_home(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(os.environ, "XDG_CACHE_HOME", "/caches")
    assert cache_dir() == Path("/caches/etcdctl-remote/releases")
    monkeypatch.delenv("XDG_CACHE_HOME")
    assert cache_dir() == Path.home() / ".cache/etcdctl-remote/releases"


def test_resolved_fails_if_a_node_address_is_unknown() -> None:
    cluster = cluster_spec(size=2)
    assert require_addresses(cluster) is cluster
    nodes = (replace(cluster.nodes[0], address=None, interface="wg0"), cluster.nodes[1])
    with pytest.raises(Failed, match="the addresses of n1 are not known"):
        require_addresses(replace(cluster, nodes=nodes))


def test_why_a_start_failed_is_read_from_the_journal_only() -> None:
    """If etcd logs only to a file, that file is not read. The error advises the task `logs` instead."""
    host = CannedHost("n1", {"read the journal": command_result(entry("Starting etcd...", systemd=True))})
    (node,) = cluster_spec(size=1).nodes
    spec = replace(
        cluster_spec(size=1), nodes=(replace(node, settings={"log-outputs": "/var/log/etcd/etcd.log"}),)
    )
    failed = HostState(
        "n1",
        unit=UnitState("failed"),
        installed=UnitConfig(data="/d", wal="", config="/c", etcdctl="/etcdctl", endpoint=""),
    )

    problem = fake_session(host, spec=spec).observer.explain(ClusterState({"n1": failed}), "n1 is down")

    assert problem.hosts["n1"].startswith("etcd is failed")
    assert "`logs`" in problem.hint
    assert len(host.asked) == 1  # only the journal was read
