"""The canary, which writes test keys during a plan, against a real etcd: what it counts and finds, and its cleanup.

While a plan runs, the canary keeps writing keys, and at the end reads them back. A write is *lost* if etcd acknowledged it
but no longer has it, and a *gap* is a time without an acknowledged write. `RESTART_PLAN` only gives the canary a reason
to run: no test executes it. The fixture `long_timeouts` keeps a slow member from counting as hanging.
"""

import math
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, PortsSpec, Version
from etcdctl_remote.desired.layout import CANARY_KEYS
from etcdctl_remote.engine.rollout import canary as canary_module
from etcdctl_remote.engine.rollout.canary import Canary, with_canary
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.etcd.api.gateway import Gateway
from etcdctl_remote.plan.canary import CanaryReport
from etcdctl_remote.plan.events import Event, Watched
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.remote.fleet import Fleet
from tests.contract.tls_member import (
    NODES,
    LoopbackHost,
    TlsMember,
    running_member,
)
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.waiting import PATIENCE, until

pytestmark = [pytest.mark.contract, pytest.mark.slow]

RESTART_PLAN = Plan("restart", (Stage("Restart n1", (RestartEtcd("n1"),)),))


def await_writes(canary: Canary, count: int = 5) -> None:
    """Wait until this many more writes are acknowledged."""
    target = canary.acknowledged + count
    until(lambda: canary.acknowledged >= target)


@pytest.fixture(params=FOR_TESTS)
def etcd(request: pytest.FixtureRequest, programs: Release, tmp_path: Path) -> Iterator[TlsMember]:
    """Yield a new member for each test, because a canary that cannot reach it at the end leaves its keys there."""
    version = str(request.param)
    with running_member(programs(version), tmp_path, version) as member:
        yield member


def final_report(events: list[Event]) -> CanaryReport:
    """Return the canary's final report."""
    (event,) = events
    assert isinstance(event, Watched)
    return event.report


@pytest.fixture(autouse=True)
def long_read_back(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the canary enough time to read its writes back, also on a slow machine."""
    monkeypatch.setattr(canary_module, "FINISH_SECONDS", PATIENCE)


def current_report(canary: Canary) -> CanaryReport:
    """Return the report that the canary would give now."""
    return canary._tally.report(lost=None, election_timeout=1.0, why="")


@pytest.mark.usefixtures("long_timeouts")
def test_healthy_member_loses_no_writes_and_canary_keys_are_removed(etcd: TlsMember) -> None:
    etcd.etcdctl("put", "mine", "stays")
    events: list[Event] = []
    with with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary, count=20)

    report = final_report(events)
    assert report == canary.report
    assert report.acknowledged >= 20
    assert (report.lost, report.stale, report.leader_changes, report.why) == (0, 0, 0, "")
    assert report.stops == {"n1": 0.0}  # seconds of downtime
    assert report.longest_gap > 0
    assert report.election_timeout == 0.5  # as in `NODES`
    assert etcd.keys_and_leases() == ["mine"]


def test_writes_are_read_back_across_pages(etcd: TlsMember, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(canary_module, "PAGE", 3)
    events: list[Event] = []
    with with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary, count=10)
    assert final_report(events).lost == 0


def test_deleted_and_changed_keys_count_as_lost_writes(etcd: TlsMember) -> None:
    events: list[Event] = []
    with with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary)
        keys = etcd.etcdctl("get", CANARY_KEYS, "--prefix", "--keys-only").split()
        etcd.etcdctl("del", keys[0])
        etcd.etcdctl("put", keys[1], "something else")
        await_writes(canary)
    assert final_report(events).lost == 2


def test_paused_member_is_measured_as_a_gap_without_lost_writes(etcd: TlsMember) -> None:
    events: list[Event] = []
    began = time.monotonic()
    with with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary)
        etcd.process.send_signal(signal.SIGSTOP)
        # Wait until both the gap and n1's downtime exceed 1.2 s.
        until(lambda: min(current_report(canary).longest_gap, current_report(canary).stops["n1"] or 0) > 1.2)
        etcd.process.send_signal(signal.SIGCONT)
        await_writes(canary)
        # Wait until the canary has seen n1 answer again, which ends n1's downtime.
        until(lambda: not canary._tally._nodes["n1"].missed)
        took = time.monotonic() - began

    report = final_report(events)
    assert report.lost == 0
    assert 1.2 <= report.longest_gap < took
    assert report.timeouts == math.ceil(report.longest_gap / 0.5)  # the election timeout is 0.5 s
    assert 1.2 <= (report.stops["n1"] or 0) < took


def test_member_paused_until_the_end_leaves_lost_writes_unknown(
    etcd: TlsMember, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(canary_module, "FINISH_SECONDS", 0.5)
    events: list[Event] = []
    with with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary)
        etcd.process.send_signal(signal.SIGSTOP)
        until(lambda: current_report(canary).longest_gap > 0.6)
        # Record how long the canary waits for its writer at the end.
        waited = []
        join = canary._writer.join

        def record_and_join(seconds: float) -> None:
            waited.append(seconds)
            join(seconds)

        monkeypatch.setattr(canary._writer, "join", record_and_join)
    etcd.process.send_signal(signal.SIGCONT)

    report = final_report(events)
    assert waited == [canary_module.FINISH_SECONDS + 1]
    assert report.lost is None
    assert "n1: " in report.why
    assert report.longest_gap >= 0.6
    until(lambda: etcd.etcdctl("endpoint", "status"))


@contextmanager
def auth_on(etcd: TlsMember, *users: str) -> Iterator[None]:
    """Enable auth during the block, with these users in the role root."""
    for user in ("root", *users):
        assert etcd.etcdctl("user", "add", f"{user}:x")
        assert etcd.etcdctl("user", "grant-role", user, "root")
    assert etcd.etcdctl("auth", "enable")
    try:
        yield
    finally:
        assert etcd.etcdctl("auth", "disable", "--user=root:x")
        for user in ("root", *users):
            assert etcd.etcdctl("user", "delete", user)


def test_canary_reports_that_auth_denies_it_and_writes_nothing(etcd: TlsMember) -> None:
    events: list[Event] = []
    # etcd has no user for the canary's certificate, whose name is etcdctl-n1.
    with auth_on(etcd), with_canary(etcd.session(events), RESTART_PLAN) as canary:
        until(lambda: "auth" in canary.trouble)
    assert final_report(events).acknowledged == 0


@pytest.mark.usefixtures("long_timeouts")
def test_canary_works_with_auth_on(etcd: TlsMember) -> None:
    events: list[Event] = []
    before = etcd.keys_and_leases()
    with auth_on(etcd, "etcdctl-n1"), with_canary(etcd.session(events), RESTART_PLAN) as canary:
        await_writes(canary, count=20)

    report = final_report(events)
    assert (report.lost, report.stale, report.why) == (0, 0, "")
    assert [key for key in etcd.keys_and_leases() if key not in before] == []


@pytest.mark.usefixtures("long_timeouts")
def test_canary_does_not_delay_the_shutdown_of_a_member(etcd, monkeypatch):
    """At a shutdown, etcd waits five seconds for connections that have sent no request, so the canary must keep none.

    So each open connection must have sent a request. The risk here is the connection for reads, which the long `READ_PAUSE`
    leaves idle. In a cluster it is the connection to each member that the canary is not writing to.
    """
    used = set()
    ask = Gateway.ask

    def record_use(connection, path, body):
        used.add(connection)
        return ask(connection, path, body)

    monkeypatch.setattr(Gateway, "ask", record_use)
    monkeypatch.setattr(canary_module, "READ_PAUSE", 600.0)
    monkeypatch.setattr(canary_module, "FINISH_SECONDS", 0.5)  # no member is left to read from
    with with_canary(etcd.session([]), RESTART_PLAN) as canary:
        (member,) = canary._members
        until(lambda: member.is_connected("read"))
        assert set(member._open.values()) <= used
        etcd.process.terminate()
        etcd.process.wait(PATIENCE)


@pytest.mark.usefixtures("long_timeouts")
def test_canary_works_without_the_gateway(programs: Release, tmp_path: Path) -> None:
    version = FOR_TESTS[0]
    with running_member(programs(version), tmp_path, version, "--enable-grpc-gateway=false") as member:
        events: list[Event] = []
        with with_canary(member.session(events), RESTART_PLAN) as canary:
            await_writes(canary)
        assert (final_report(events).lost, final_report(events).why, member.keys_and_leases()) == (0, "", [])


def test_canary_reports_a_refused_connection_without_waiting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = ClusterSpec("demo", Version(3, 6, 14), NODES, tmp_path / "inventory.yaml")
    events: list[Event] = []
    session = Session(
        replace(cluster, ports=PortsSpec(client=free_port(), peer=2)),
        Fleet({"n1": LoopbackHost()}),  # type: ignore[dict-item]
        None,
        UserInterface(listen=events.append, canary=True),
    )
    monkeypatch.setattr(canary_module, "START_SECONDS", 0.1)
    began = time.monotonic()
    with with_canary(session, RESTART_PLAN) as canary:
        until(lambda: canary.trouble)
    assert time.monotonic() - began < canary_module.FINISH_SECONDS / 2
    assert "refused" in final_report(events).why
