"""The canary, which writes test keys during a plan, against fake members: which ones it uses, and what it reports.

Its keys belong to one lease, which it revokes at the end. Its `report` counts acknowledged writes that were `lost`, and
`stale` reads that missed one. `stops` has each member's longest downtime, and `why` the reason if the writes could not
be checked. The canary runs in threads, so the tests wait for its progress.
"""

import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.engine.rollout import canary as canary_module
from etcdctl_remote.engine.rollout.canary import EXPIRED, Canary, with_canary
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import ConnectionLost, Failed
from etcdctl_remote.etcd.api.gateway import STATUS, from_base64
from etcdctl_remote.plan.events import Event, Watched
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import LoadUnit, RestartEtcd
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.deployment import parse_inventory
from tests.simulation.execution import NamedHost
from tests.unit.engine.rollout.canary_members import Store
from tests.waiting import PATIENCE, until

RESTART_PLAN = Plan("restart", (Stage("Restart n1", (RestartEtcd("n1"),)),))
HARMLESS_PLAN = Plan("load", (Stage("Load", (LoadUnit("n1"),)),))


@pytest.fixture
def store(monkeypatch: pytest.MonkeyPatch) -> Store:
    """Members that answer at once."""
    store = Store()
    monkeypatch.setattr(canary_module, "connect", store.connect)
    monkeypatch.setattr(canary_module, "PAUSE", 0.001)
    monkeypatch.setattr(canary_module, "STATUS_PAUSE", 0.001)
    monkeypatch.setattr(canary_module, "FINISH_SECONDS", PATIENCE)
    return store


@pytest.fixture
def session(tmp_path: Path) -> Callable[..., Session]:
    """Return a function that makes a session with three hosts, whose events go to a list."""

    def make(events: list[Event], *, canary: bool = True, settings: str = "") -> Session:
        hosts: dict[str, Any] = {f"n{number}": NamedHost(f"n{number}") for number in (1, 2, 3)}
        ui = UserInterface(listen=events.append, canary=canary)
        return Session(parse_inventory(tmp_path, settings=settings), Fleet(hosts), journal=None, ui=ui)

    return make


@pytest.fixture
def no_wait_for_first_write(monkeypatch: pytest.MonkeyPatch) -> None:
    """Do not wait for the first write, in tests where none succeeds."""
    monkeypatch.setattr(canary_module, "START_SECONDS", 0.0)


def wait_for_writes(canary: Canary, count: int = 5) -> None:
    """Wait until `count` more writes are acknowledged."""
    target = canary.acknowledged + count
    until(lambda: canary.acknowledged >= target, "it does not write")


def wait_for_reconnection(canary: Canary, store: Store, name: str) -> None:
    """Wait until a member answers the canary's watcher again, and can take its writes."""
    before = len(store.asked)
    until(lambda: (name, STATUS) in store.asked[before:], f"it does not watch {name} again")
    member = next(member for member in canary._members if member.name == name)
    until(lambda: member.is_connected("write"), f"it does not reconnect to {name}")


def test_canary_writes_during_a_plan_and_cleans_up_afterwards(
    store: Store, session: Callable[..., Session]
) -> None:
    events: list[Event] = []
    with with_canary(session(events), RESTART_PLAN) as canary:
        wait_for_writes(canary)
    # `Watched` is the event that shows the report.
    assert events == [Watched(canary.report)]  # type: ignore[arg-type]
    assert canary.report
    assert (canary.report.lost, canary.report.why) == (0, "")
    assert not store.keys
    assert not store.leases
    # All writes went to one member.
    assert len({name for name, path in store.asked if path == "/v3/kv/put"}) == 1


@pytest.mark.parametrize(
    "open_canary",
    [
        partial(with_canary, plan=HARMLESS_PLAN),
        partial(with_canary, plan=Plan("nothing")),
        partial(with_canary, plan=RESTART_PLAN, on=False),  # as tasks call it without a quorum
    ],
)
def test_no_canary_without_disruptive_steps_or_without_a_quorum(
    store: Store, session: Callable[..., Session], open_canary: Callable[..., Any]
) -> None:
    events: list[Event] = []
    with open_canary(session(events)) as canary:
        pass
    assert canary.report is None
    assert events == []
    assert store.dialled == []


def test_no_canary_option_disables_the_canary(store: Store, session: Callable[..., Session]) -> None:
    events: list[Event] = []
    with with_canary(session(events, canary=False), RESTART_PLAN) as canary:
        pass
    assert canary.report is None
    assert events == []
    assert store.dialled == []


@pytest.mark.parametrize("trouble", [TimeoutError("no answer"), EOFError(), ValueError("no JSON")])
def test_canary_fails_over_to_the_next_member(
    store: Store, session: Callable[..., Session], trouble: Exception
) -> None:
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        for name in ("n1", "n2", "n3"):
            wait_for_writes(canary)
            store.unavailable[name] = trouble
            wait_for_writes(canary)
            # Wait until the canary's watcher has noticed the outage too.
            until(lambda: name in store.missed)  # noqa: B023 (called within this iteration)

            del store.unavailable[name]
            wait_for_reconnection(canary, store, name)
    assert canary.report
    assert canary.report.lost == 0
    assert any(canary.report.stops.values())  # some member was measured as down


def test_an_absent_member_is_used_only_once_it_has_the_first_write(
    store: Store, session: Callable[..., Session]
) -> None:
    """An emptied member may run as a cluster of its own until the plan replaces it, even with its old IDs."""
    store.alone.add("n1")
    with with_canary(session(events=[]), RESTART_PLAN, absent={"n1"}) as canary:
        wait_for_writes(canary)
        until(lambda: store.asked.count(("n1", "/v3/kv/range")) > 1)
        until(lambda: canary._tally.knows("n2") and canary._tally.knows("n3"))
        # Every request goes round all members, so n1 has its turn.
        store.unavailable = dict.fromkeys(("n2", "n3"), TimeoutError("no answer"))
        until(lambda: store.missed == {"n2", "n3"})
        assert {path for name, path in store.asked if name == "n1"} == {"/v3/kv/range"}

        store.alone.clear()
        wait_for_writes(canary)
    assert ("n1", "/v3/kv/put") in store.asked
    assert canary.report
    assert (canary.report.lost, canary.report.stale, canary.report.leader_changes) == (0, 0, 0)


@pytest.mark.usefixtures("no_wait_for_first_write")
def test_an_absent_member_is_not_blamed_for_failed_writes(
    store: Store, session: Callable[..., Session]
) -> None:
    store.unavailable = dict.fromkeys(("n2", "n3"), ConnectionRefusedError("refused"))
    with with_canary(session(events=[]), RESTART_PLAN, absent={"n1"}) as canary:
        until(lambda: store.asked.count(("n1", "/v3/kv/range")) > 1 and store.dialled.count("n2") > 1)
    assert canary.report
    assert canary.report.why == "n2: refused"


def test_lost_ssh_connection_is_not_reopened(store: Store, session: Callable[..., Session]) -> None:
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        store.unavailable["n1"] = ConnectionLost("n1: lost the SSH connection")
        wait_for_writes(canary)
        tries = store.dialled.count("n1")
        # Wait until the canary has given up measuring n1.
        until(lambda: not canary._tally.knows("n1"))
        wait_for_writes(canary, count=20)
        assert store.dialled.count("n1") - tries <= 1
    assert canary.report
    assert canary.report.stops["n1"] is None  # n1's downtime is unknown
    assert canary.report.lost == 0


def test_request_applied_late_by_a_stalled_member_loses_no_write(
    store: Store, session: Callable[..., Session]
) -> None:
    """A member with a stalled disk applies a request after the others have answered. That must lose no write."""
    store.stalled.add("n1")
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        while not store.pending:
            wait_for_writes(canary, count=1)
        store.resume_stalled()
        wait_for_writes(canary)
        assert len(store.keys) >= 10  # two waits for five writes each
    assert canary.report
    assert (canary.report.lost, canary.report.stale) == (0, 0)
    assert not store.leases


def test_expired_lease_is_not_counted_as_lost_writes(store: Store, session: Callable[..., Session]) -> None:
    """A suspended laptop does not renew its lease. The keys then expire, which is no loss."""
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        with store.lock:
            store.leases.clear()
            store.keys.clear()
        canary._writer.join(PATIENCE)
        assert not canary._writer.is_alive()
    assert canary.report
    assert canary.report.lost is None
    assert canary.report.stale == 0
    assert canary.report.why == EXPIRED


def test_missing_key_is_counted_as_a_lost_write(store: Store, session: Callable[..., Session]) -> None:
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        with store.lock:
            del store.keys[min(store.keys, key=from_base64)]
        wait_for_writes(canary)
    assert canary.report
    assert canary.report.lost == 1


def test_a_read_that_misses_a_write_is_stale(
    store: Store, session: Callable[..., Session], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(canary_module, "READ_PAUSE", 0.001)
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        store.next_read_is_empty = True
        while store.next_read_is_empty:
            wait_for_writes(canary, count=1)
    assert canary.report
    assert (canary.report.stale, canary.report.lost) == (1, 0)


@pytest.mark.usefixtures("no_wait_for_first_write")
def test_sshd_that_forbids_forwarding_is_tried_once_and_reported(
    store: Store, session: Callable[..., Session]
) -> None:
    message = "to 10.0.0.1 port 2379: sshd forbids forwarding"
    store.unavailable = dict.fromkeys(("n1", "n2", "n3"), PermissionError(1, message))
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        until(lambda: len(store.dialled) == 3 and canary.trouble)  # `trouble` is why it cannot write
    assert canary.report
    assert canary.report.why == "n1: to 10.0.0.1 port 2379: sshd forbids forwarding"
    assert sorted(store.dialled) == ["n1", "n2", "n3"]


def test_canary_reports_and_cleans_up_when_the_plan_fails(
    store: Store, session: Callable[..., Session]
) -> None:
    events: list[Event] = []

    def fail() -> None:
        with with_canary(session(events), RESTART_PLAN) as canary:
            wait_for_writes(canary)
            raise Failed("the step")

    with pytest.raises(Failed, match="the step"):
        fail()
    assert len(events) == 1
    assert not store.keys


def test_an_interrupted_run_waits_for_nothing(store: Store, session: Callable[..., Session]) -> None:
    """The run's connections are closed by then. The canary's keys expire with their lease."""
    events: list[Event] = []
    interrupted = session(events)
    waited = list[float]()

    def press_ctrl_c() -> None:
        with with_canary(interrupted, RESTART_PLAN) as canary:
            wait_for_writes(canary)
            store.unavailable = dict.fromkeys(("n1", "n2", "n3"), OSError("Socket is closed"))
            interrupted.fleet.stopping.set()
            # Record any wait for the writer's thread, instead of waiting.
            canary._writer.join = waited.append  # type: ignore[assignment]
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        press_ctrl_c()
    assert waited == []
    (event,) = events
    assert isinstance(event, Watched)
    assert event.report.lost is None
    assert event.report.why


def test_no_canary_thread_outlives_the_run(store: Store, session: Callable[..., Session]) -> None:
    others = threading.enumerate()  # threads of an earlier interrupted run may still exist
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        wait_for_writes(canary)
        canary_threads = [
            each for each in threading.enumerate() if each.name.startswith("canary-") and each not in others
        ]
        assert len(canary_threads) == 5  # a writer, a reader, and a watcher for each of three members
        assert all(thread.daemon for thread in canary_threads)
    for thread in canary_threads:
        thread.join(PATIENCE)
        assert not thread.is_alive()


@pytest.mark.usefixtures("no_wait_for_first_write")
def test_report_gives_the_reason_when_no_member_answers(
    store: Store, session: Callable[..., Session]
) -> None:
    store.unavailable = dict.fromkeys(("n1", "n2", "n3"), ConnectionRefusedError("refused"))
    events: list[Event] = []
    with with_canary(session(events), RESTART_PLAN) as canary:
        until(lambda: canary.trouble.startswith("n1"))  # the members fail in any order
    assert canary.report
    assert (canary.report.acknowledged, canary.report.why) == (0, "n1: refused")


@pytest.mark.usefixtures("no_wait_for_first_write")
def test_report_says_when_auth_denies_the_canary(store: Store, session: Callable[..., Session]) -> None:
    store.unavailable = dict.fromkeys(("n1", "n2", "n3"), PermissionError("etcd's auth denies it"))
    with with_canary(session(events=[]), RESTART_PLAN) as canary:
        until(lambda: canary.trouble)
    assert canary.report
    assert "auth denies" in canary.report.why


def test_election_timeout_comes_from_the_inventory_or_the_default(session: Callable[..., Session]) -> None:
    assert session(events=[]).cluster.election_timeout == 1.0
    assert session(events=[], settings="election-timeout: 2500").cluster.election_timeout == 2.5


def test_canary_connects_through_the_hosts_loopback_address_and_never_by_a_relay(tmp_path: Path) -> None:
    """A plan may change the member's address, and the inventory gets the new one last."""
    dialled: list[tuple[str, int]] = []

    # A host whose sshd forbids forwarding. The error must reach the caller, without an attempt by another route.
    class Unforwarding(NamedHost):
        def dial(self, address: str, port: int, timeout: float) -> None:
            dialled.append((address, port))
            raise PermissionError

    cluster = parse_inventory(tmp_path)
    fleet = Fleet({"n1": Unforwarding("n1")})  # type: ignore[dict-item]
    with pytest.raises(PermissionError):
        canary_module.connect(Session(cluster, fleet, journal=None, ui=UserInterface()), "n1")
    assert dialled == [("127.0.0.1", 2379)]
