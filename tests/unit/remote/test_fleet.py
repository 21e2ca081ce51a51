"""The fan-out: doing work for several hosts or items side by side, in threads.

`Fleet.each` works on the fleet's hosts. `Fleet.spread` works on any named items, so its tests use a fleet without hosts.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from types import SimpleNamespace

import pytest

from etcdctl_remote.errors import Failed, Refused, Unreachable
from etcdctl_remote.remote import fleet as fleets
from etcdctl_remote.remote.fleet import Fleet
from tests.waiting import PATIENCE


def fleet() -> Fleet:
    return Fleet({})


def test_results_keep_the_order_of_the_items() -> None:
    # The first item waits for the second, so they finish in the opposite order.
    second_is_done = threading.Event()

    def work(item: int) -> int:
        if item == 3:
            second_is_done.wait(PATIENCE)
        else:
            second_is_done.set()
        return item * 2

    assert list(fleet().spread({"c": 3, "a": 1}, work).items()) == [("c", 6), ("a", 2)]


def hosts_named(*names: str) -> Fleet:
    return Fleet({name: SimpleNamespace(name=name) for name in names})


def test_each_works_on_all_hosts_or_on_the_named_ones() -> None:
    hosts = hosts_named("c", "a", "b")
    assert list(hosts.each(lambda host: host.name.upper()).items()) == [("c", "C"), ("a", "A"), ("b", "B")]
    assert hosts.each(lambda host: host.name, hosts=["b"]) == {"b": "b"}
    with pytest.raises(Failed, match="not connected to x"):
        hosts.each(lambda host: host.name, hosts=["x"])


def test_ten_hosts_work_at_a_time() -> None:
    ten_at_once = threading.Barrier(10)
    places = threading.Semaphore(10)

    def work(host) -> None:
        assert places.acquire(blocking=False), "an eleventh host has begun"
        ten_at_once.wait(PATIENCE)
        time.sleep(0.02)  # time for an eleventh to begin
        places.release()

    assert len(hosts_named(*map(str, range(20))).each(work)) == 20


def test_failure_of_one_item_is_returned_beside_the_other_results() -> None:
    def work(item: int) -> int:
        if item == 2:
            raise Refused("no")
        return item

    results = fleet().spread({"a": 1, "b": 2, "c": 3}, work)
    assert results["a"] == 1
    assert results["c"] == 3
    assert isinstance(results["b"], Refused)


def test_most_severe_failure_sets_the_error_type() -> None:
    errors = {"a": Failed("bad"), "b": Unreachable("gone"), "c": Refused("no")}
    hosts = Fleet({name: NamedHost(name) for name in errors})  # type: ignore[misc]

    def work(host: object) -> None:
        raise errors[host.name]  # type: ignore[attr-defined]

    with pytest.raises(Unreachable) as caught:
        hosts.each(work, doing="x")
    assert caught.value.hosts == {"a": "bad", "b": "gone", "c": "no"}


class NamedHost:
    """A host that is only a name."""

    def __init__(self, name: str) -> None:
        self.name = name


def test_nothing_starts_once_the_run_is_interrupted() -> None:
    """Clean-up code may still fan out: it gets failures at once, it never hangs."""
    interrupted = fleet()
    interrupted.stopping.set()
    results = interrupted.spread({"a": 1, "b": 2}, lambda item: item)
    assert all(isinstance(value, Failed) for value in results.values())


def test_fan_out_can_be_nested() -> None:
    outer = fleet()
    results = outer.spread(
        {"a": 1, "b": 2}, lambda item: outer.spread({"x": item, "y": item + 1}, lambda x: x)
    )
    assert results == {"a": {"x": 1, "y": 2}, "b": {"x": 2, "y": 3}}


def test_an_interrupt_waits_less_than_a_second_for_all_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [100.0]

    class Stuck:
        """A thread that never ends. Waiting for it only advances the fake clock `now`."""

        def is_alive(self) -> bool:
            return True

        def join(self, seconds: float) -> None:
            now[0] += seconds

    def interrupt() -> None:
        with fleet()._interruptible([Stuck()] * 5):  # type: ignore[list-item]
            raise KeyboardInterrupt

    monkeypatch.setattr(fleets, "time", SimpleNamespace(monotonic=lambda: now[0]))
    before = signal.getsignal(signal.SIGINT)
    try:
        with pytest.raises(KeyboardInterrupt):
            interrupt()
    finally:
        signal.signal(signal.SIGINT, before)
    assert 100.5 < now[0] < 101  # the five threads share one time limit


# A program in which one thread asks for a password. At its end it prints whether the terminal echoes.
PROMPT = """
import os, termios
from etcdctl_remote.remote import fleet
from getpass import getpass
os.login_tty(0)
fleet.THREAD_EXIT_SECONDS = 0.01  # the thread that asks never ends
try:
    fleet.Fleet({}).spread({"a": 1, "b": 2}, lambda item: getpass("asked") if item == 1 else None)
finally:
    with open("/dev/tty") as tty:
        print("echo is", bool(termios.tcgetattr(tty)[3] & termios.ECHO), flush=True)
"""


def test_an_interrupt_at_a_password_leaves_the_terminal_as_it_was() -> None:
    """The thread that turned the echo off never gets to turn it on again."""
    terminal, its_end = os.openpty()
    child = subprocess.Popen([sys.executable, "-c", PROMPT], stdin=its_end)
    os.close(its_end)
    output = b""
    while b"asked" not in output:
        output += os.read(terminal, 1000)
    child.send_signal(signal.SIGINT)
    with contextlib.suppress(OSError):  # the other end is closed, so the output is complete
        while True:
            output += os.read(terminal, 1000)
    child.wait()
    os.close(terminal)
    assert b"echo is True" in output
    assert b"KeyboardInterrupt" in output


def test_caller_works_while_the_items_are_under_way() -> None:
    begun = threading.Event()
    worked = threading.Event()

    def item(_: int) -> bool:
        begun.set()
        return worked.wait(PATIENCE)

    def meanwhile() -> None:
        assert begun.wait(PATIENCE)
        worked.set()

    assert fleet().spread({"a": 1}, item, meanwhile=meanwhile) == {"a": True}
