"""A lock on a majority of hosts: which hosts are left out, and that at most one of two runs proceeds.

`hold_most` is a context manager. Tests that expect it to fail call only its `__enter__()`.
"""

import json
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, combinations, product

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.errors import (
    CommandFailed,
    Failed,
    HostKeyRefused,
    Locked,
    LoginFailed,
    Refused,
    TimedOut,
    Unreachable,
    UsageError,
)
from etcdctl_remote.remote import lock as locks
from etcdctl_remote.remote.fence import EXIT_BUSY, EXIT_LOCK_TAKEN
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.lock import hold_most
from tests import host_scripts
from tests.waiting import PATIENCE, until


@dataclass
class Node:
    """A node's lock as its kernel sees it."""

    name: str
    owner: str = ""  # JSON that describes the run that holds the lock; empty if it is free
    beats: int = 0  # the heartbeats that it got
    mutex: threading.Lock = field(default_factory=threading.Lock)
    asked: list[str] = field(default_factory=list)  # who has asked for the lock


@dataclass
class NodeConnection:
    """One run's connection to a node. If `error` is set, every request fails with it."""

    node: Node
    error: Exception | None = None

    @property
    def name(self) -> str:
        return self.node.name

    def hold(self, command: Command, stdin: bytes = b"") -> HeldLock:
        holder = command.args[2]
        self.node.asked.append(json.loads(holder)["who"])
        if self.error:
            raise self.error
        with self.node.mutex:
            if self.node.owner:
                # The script prints the holder and its process ID.
                raise CommandFailed(self.name, command.about, EXIT_LOCK_TAKEN, f"{self.node.owner}\n7\n")
            self.node.owner = holder
        return HeldLock(self.node, "held")


@dataclass
class HeldLock:
    """A node's lock while a run holds it."""

    node: Node
    first_line: str

    def why_ended(self) -> str:
        return "" if self.node.owner else "it was killed"

    def beat(self) -> None:
        self.node.beats += 1

    def close(self, patience: float = 2.0) -> None:
        self.node.owner = ""


def nodes(size: int) -> list[Node]:
    return [Node(f"n{number}") for number in range(1, size + 1)]


def fleet_of(cluster: list[Node], **unhealthy: Exception) -> Fleet:
    """Return one run's fleet, in which the `unhealthy` nodes fail with the given errors."""
    return Fleet({node.name: NodeConnection(node, unhealthy.get(node.name)) for node in cluster})  # type: ignore[misc]


HUNG = TimedOut("n1: take the lock: timed out after 20 s")
LOCK_ERRORS = (
    (HUNG, "timed out after 20 s"),
    (LoginFailed("n1: sudo does not let ops run commands as root"), "sudo does not let ops"),
    (CommandFailed("n1", "take the lock", 1, "Read-only file system"), "Read-only file system"),
    (
        CommandFailed("n1", "take the lock", EXIT_BUSY, "unpack etcd (process 7)"),
        "still running: unpack etcd",
    ),
)


@pytest.mark.parametrize(("error", "expected"), LOCK_ERRORS)
@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_host_that_cannot_be_locked_is_left_out(
    monkeypatch: pytest.MonkeyPatch, error: Exception, expected: str, name: str
) -> None:
    monkeypatch.setattr(locks, "PATIENCE", 0.0)  # do not wait for a busy host
    cluster = nodes(3)
    fleet = fleet_of(cluster, **{name: error})
    with hold_most(fleet, unreachable={}, who="ann", task="start") as lock:
        rest = [node.name for node in cluster if node.name != name]
        assert sorted(lock.held) == sorted(lock.guard_fleet(fleet).hosts) == rest
        assert list(lock.left_out) == [name]
        assert expected in lock.left_out[name].message
        lock.require()  # raises if the lock was lost
    assert [node.owner for node in cluster] == [""] * 3


def test_every_locked_host_gets_heartbeats(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise their locks would expire."""
    monkeypatch.setattr(locks, "BEAT", 0.001)
    cluster = nodes(3)
    with hold_most(fleet_of(cluster, n2=HUNG), unreachable={}, who="ann", task="start"):
        until(lambda: all(node.beats for node in (cluster[0], cluster[2])))
    assert cluster[1].beats == 0


def test_an_unreachable_host_is_left_out() -> None:
    gone = Unreachable("n3: no route to host")
    with hold_most(fleet_of(nodes(3)[:2]), unreachable={"n3": gone}, who="ann", task="start") as lock:
        assert (sorted(lock.held), lock.left_out) == (["n1", "n2"], {"n3": gone})


def test_two_nodes_on_one_host_are_a_mistake() -> None:
    """Neither may be left out as unhealthy, because the advice would then be to replace a healthy member."""
    first, second = nodes(2)
    fleet = Fleet({"n1": NodeConnection(first), "n2": NodeConnection(second), "n3": NodeConnection(second)})  # type: ignore[dict-item]
    with pytest.raises(UsageError, match="two nodes in the inventory are one host"):
        hold_most(fleet, unreachable={}, who="ann", task="replace-node").__enter__()
    assert [node.owner for node in (first, second)] == ["", ""]


# The last node is unreachable as well, which leaves half of the nodes or fewer.
@pytest.mark.parametrize(("size", "unhealthy"), [(2, ()), (3, ("n1",)), (4, ("n2",)), (5, ("n1", "n4"))])
def test_less_than_a_majority_is_not_enough(size: int, unhealthy: tuple[str, ...]) -> None:
    *cluster, last = nodes(size)
    gone = {last.name: Unreachable(f"{last.name}: no route to host", "mend the route")}
    fleet = fleet_of(cluster, **{name: Failed(f"{name}: it is sick", "heal it") for name in unhealthy})
    with pytest.raises(Unreachable) as caught:
        hold_most(fleet, unreachable=gone, who="ann", task="start").__enter__()
    problem = caught.value
    if unhealthy:
        assert problem.message.startswith(f"{len(unhealthy) + 1} of {size} hosts cannot be locked")
        assert problem.hosts == {last.name: "no route to host", **dict.fromkeys(unhealthy, "it is sick")}
        assert problem.hint.startswith("mend the route; heal it; if the hosts are lost for good,")
    else:
        assert problem is gone[last.name]
    assert [node.owner for node in cluster] == [""] * len(cluster)


def test_a_host_key_that_costs_the_majority_is_named_and_not_the_lock() -> None:
    unknown = HostKeyRefused("n4: its host key is unknown", "compare it")
    left_out = {"n3": Unreachable("n3: no route to host"), "n4": unknown}
    with pytest.raises(HostKeyRefused) as caught:
        hold_most(fleet_of(nodes(2)), unreachable=left_out, who="ann", task="replace-node").__enter__()
    assert caught.value is unknown


def test_locking_stops_once_a_majority_is_impossible() -> None:
    """Hosts are tried one at a time until one grants the lock, so that a wrong password is not tried on all of them."""
    cluster = nodes(5)
    with pytest.raises(Failed, match="3 of 5 hosts"):
        hold_most(
            fleet_of(cluster, n1=HUNG, n2=HUNG, n3=HUNG), unreachable={}, who="ann", task="start"
        ).__enter__()
    assert [len(node.asked) for node in cluster] == [1, 1, 1, 0, 0]


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_lock_of_another_run_on_any_host_refuses_this_run(name: str) -> None:
    cluster = nodes(3)
    other = next(node for node in cluster if node.name == name)
    other.owner = json.dumps({"who": "bob", "task": "deploy", "since": "noon"})
    unhealthy = "n3" if name == "n1" else "n1"
    with pytest.raises(
        Locked, match=f"{name}: the cluster is locked: bob has been running deploy since noon"
    ):
        hold_most(fleet_of(cluster, **{unhealthy: HUNG}), unreachable={}, who="ann", task="start").__enter__()
    assert [node.name for node in cluster if node.owner] == [name]
    if name == "n1":
        assert [len(node.asked) for node in cluster] == [1, 0, 0], "the first is asked alone"


def test_unexpected_exception_ends_the_run() -> None:
    with pytest.raises(Failed, match="ZeroDivisionError"):
        hold_most(
            fleet_of(nodes(3), n3=ZeroDivisionError()), unreachable={}, who="ann", task="start"
        ).__enter__()


def subsets(size: int) -> Iterator[tuple[str, ...]]:
    """Yield every subset of a cluster's nodes."""
    names = [node.name for node in nodes(size)]
    return chain.from_iterable(combinations(names, count) for count in range(size + 1))


@pytest.mark.parametrize("size", [1, 2, 3, 4])
def test_at_most_one_of_two_runs_gets_the_lock(size: int) -> None:
    for unhealthy_for_ann, unhealthy_for_bob in product(subsets(size), repeat=2):
        winners = race_for_lock(nodes(size), {"ann": unhealthy_for_ann, "bob": unhealthy_for_bob})
        assert len(winners) <= 1, (unhealthy_for_ann, unhealthy_for_bob)
        if unhealthy_for_ann == unhealthy_for_bob:
            # If both runs see the same hosts, exactly one wins, provided that a majority is healthy.
            majority_is_healthy = 2 * len(unhealthy_for_ann) < size
            assert len(winners) == (1 if majority_is_healthy else 0), unhealthy_for_ann


def race_for_lock(cluster: list[Node], unhealthy: dict[str, tuple[str, ...]]) -> list[str]:
    """Start two runs together, and keep them until both have tried to lock. Return those that succeeded."""
    tried = threading.Barrier(len(unhealthy), timeout=PATIENCE)
    winners = list[str]()

    def attempt(who: str) -> None:
        with suppress(Refused, Failed):
            with hold_most(
                fleet_of(cluster, **dict.fromkeys(unhealthy[who], HUNG)),
                unreachable={},
                who=who,
                task="start",
            ):
                winners.append(who)
                tried.wait()  # a winner keeps the lock until the other run has tried
            return
        tried.wait()  # only a run that has failed gets here

    with ThreadPoolExecutor() as pool:
        for _ in pool.map(attempt, unhealthy):  # raises what a thread has raised
            pass
    return winners


def test_the_lock_has_exit_codes_of_its_own() -> None:
    own = re.compile(rf"exit ({EXIT_LOCK_TAKEN}|{EXIT_BUSY})\b")
    script_names = {
        scripts.path_of(name).name for name, text in host_scripts.TEXTS.items() if own.search(text)
    }
    assert script_names == {"lock.sh", "lock_files.sh", "under.sh"}
