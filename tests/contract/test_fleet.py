"""Work on all hosts at once: every failure is reported, and an interrupt ends the run within a second."""

import select
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import NodeSpec
from etcdctl_remote.errors import CommandFailed, Failed, LoginFailed, Unreachable
from etcdctl_remote.remote import fleet as fleets
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Host
from etcdctl_remote.remote.wire import LOST_SECONDS, HostLost
from tests import exit_codes
from tests.ports import free_port
from tests.waiting import PATIENCE, until

from .connections import PATIENT, Connect
from .processes import is_sleeping, long_sleep
from .sshd import Sshd


def command(script: str, *args: str) -> Command:
    return Command(script, args, about="the step", root=False, writes=False)


def test_every_unreachable_host_is_named(server: Sshd) -> None:
    cluster = server.cluster("n1", "n2", "n3")
    nodes = list(cluster.nodes)
    nodes[1] = replace(nodes[1], ssh=replace(nodes[1].ssh, port=free_port()))
    nodes[2] = replace(nodes[2], ssh=replace(nodes[2].ssh, user="nobody-here"))
    broken = replace(cluster, nodes=tuple(nodes))
    with pytest.raises(Unreachable) as caught:
        Fleet.connect(broken, patience=PATIENT)
    assert caught.value.exit_code == exit_codes.UNREACHABLE
    assert set(caught.value.hosts) == {"n2", "n3"}
    assert "refused" in caught.value.hosts["n2"]
    assert "nobody-here" in caught.value.hosts["n3"]

    fleet, lost = Fleet.connect(broken, patience=PATIENT, require_all=False)
    assert list(fleet.hosts) == ["n1"]
    assert isinstance(lost["n3"], LoginFailed)
    fleet.close()


def test_silent_hosts_are_waited_for_all_at_once(server: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    # Have each failed connection reported at once.
    monkeypatch.setattr(fleets, "QUIET_SECONDS", 0.0)
    # Thirty listeners that never answer. Each has its own address, because the logins to one server are limited.
    silent = [socket.create_server((f"127.0.1.{number}", 0)) for number in range(1, 31)]
    nodes = tuple(
        NodeSpec(f"d{number}", listener.getsockname()[0], ssh=server.ssh(port=listener.getsockname()[1]))
        for number, listener in enumerate(silent)
    )
    cluster = server.cluster("n1")
    messages = []

    def count_dialled() -> int:
        with_connection, _, _ = select.select(silent, [], [], 0)
        return len(with_connection)

    with ThreadPoolExecutor() as pool:
        connecting = pool.submit(
            Fleet.connect,
            replace(cluster, nodes=(*cluster.nodes, *nodes)),
            patience=replace(PATIENT, connect=2 * PATIENCE),
            require_all=False,
            tell=messages.append,
        )
        try:
            until(lambda: messages and count_dialled() == len(silent), "not all were dialled")
        finally:
            for listener in silent:
                listener.close()

    fleet, lost = connecting.result()
    fleet.close()
    assert list(fleet.hosts) == ["n1"]
    assert lost.keys() == {node.name for node in nodes}
    # The first message is "connecting to 31 hosts".
    assert sorted(messages[1:]) == sorted(f"{node.name} is unreachable" for node in nodes)


def test_each_keeps_every_failure_and_finishes_the_others(server: Sshd, connect: Connect) -> None:
    fleet = connect(server, "n1", "n2", "n3")
    finished: list[str] = []

    def work(host: Host) -> None:
        if host.name == "n3":
            host.run(command("sleep 0.3"))
            finished.append(host.name)
        else:
            host.run(command("exit 1"))

    with pytest.raises(Failed, match="the rollout failed on 2 hosts") as caught:
        fleet.each(work, doing="the rollout")
    assert set(caught.value.hosts) == {"n1", "n2"}
    assert finished == ["n3"]

    with pytest.raises(CommandFailed, match="n1: the step: exit 1"):
        fleet.each(lambda host: host.run(command("exit 1")), hosts=["n1"])


# Connects to three hosts, prints "going", and does one kind of work on each: see `WORKS`. The "local" work ignores
# the request to stop, and prints "working" and "stopping" for one host. At a normal end, the program prints the names
# of the threads that are not daemons.
PROGRAM = """
import sys, threading, time
from pathlib import Path
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
user, port, key, known, work, sleep = sys.argv[1:]
ssh = SshSpec(user=user, port=int(port), key=Path(key), known_hosts=Path(known))
nodes = tuple(NodeSpec(f"n{i}", "127.0.0.1", ssh=ssh) for i in range(3))
fleet, _ = Fleet.connect(ClusterSpec("demo", Version(3, 6, 14), nodes, Path("x")))
print("going", flush=True)
long = Command(f"{sleep}; echo", root=False, writes=False, timeout=120)
def say(host, word):
    if host.name == "n0":
        print(word, flush=True)
def local(host):
    say(host, "working")
    fleet.stopping.wait()
    say(host, "stopping")
    time.sleep(600)
work = {"remote": lambda host: host.run(long), "local": local,
        "sending": lambda host: host.run(long, bytes(100_000_000)),
        "streaming": lambda host: list(host.lines(long)), "done": lambda host: None}[work]
try:
    fleet.each(work)
except KeyboardInterrupt:
    print("ended in order", flush=True)
    sys.exit(130)
finally:
    fleet.close()
print([each.name for each in threading.enumerate() if not each.daemon], flush=True)
"""


WORKS = ("remote", "local", "sending", "streaming", "done")
"""The kinds of work that `PROGRAM` can do on each host: a long command, a wait in Python, a long command with 100 MB of
input, one whose lines are read, and nothing. All but the last take minutes."""


def long_command(work: str) -> str:
    """Return a long command that is unique to this kind of work, so that tests do not see each other's processes."""
    return long_sleep(70 + WORKS.index(work))


@pytest.mark.parametrize("work", [work for work in WORKS if work != "done"])
def test_ctrl_c_exits_130_without_waiting_for_running_work(server: Sshd, work: str) -> None:
    """Ctrl-C during any long work ends the program with exit code 130 and no traceback.

    `tests/unit/remote/test_fleet.py` tests how long it waits for threads.
    """
    with start_program(server, work) as running:
        assert running.stdout
        if work == "local":
            assert running.stdout.readline() == "working\n"
        else:
            until(lambda: is_sleeping(long_command(work)), pause=0.1)
        running.send_signal(signal.SIGINT)
        _, errors = running.communicate(timeout=PATIENCE)
    assert running.returncode == exit_codes.INTERRUPTED
    assert "Traceback" not in errors


def test_second_interrupt_ends_at_once(server: Sshd) -> None:
    waits_for_threads = "from etcdctl_remote.remote import fleet; fleet.THREAD_EXIT_SECONDS = 600"
    with start_program(server, "local", waits_for_threads + PROGRAM) as running:
        assert running.stdout is not None
        assert running.stdout.readline() == "working\n"
        running.send_signal(signal.SIGINT)
        assert running.stdout.readline() == "stopping\n"
        running.send_signal(signal.SIGINT)
        output, _ = running.communicate(timeout=PATIENCE)
    assert "ended in order" not in output
    assert running.returncode == exit_codes.INTERRUPTED


def test_program_ends_promptly(server: Sshd) -> None:
    with start_program(server, "done") as running:
        running.wait(PATIENCE)
        output = running.stdout.read()  # `communicate` would miss a line that `readline` has buffered
    assert (running.returncode, output) == (0, "['MainThread']\n")


def start_program(server: Sshd, work: str, code: str = PROGRAM) -> subprocess.Popen[str]:
    """Start a program with a fleet of three, and wait until it has connected."""
    ssh = server.ssh()
    words = [str(word) for word in (ssh.user, ssh.port, ssh.key, ssh.known_hosts, work, long_command(work))]
    running = subprocess.Popen(
        [sys.executable, "-c", code, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    assert running.stdout is not None
    assert running.stdout.readline() == "going\n"
    return running


@pytest.mark.slow
@pytest.mark.parametrize("is_lost", [True, False])
def test_a_silent_port_is_given_up_early_only_if_the_others_have_lost_its_host(server, is_lost):
    asked = []

    def misses_all_others(connected):
        asked.append(list(connected.hosts))
        return is_lost

    # Once its queue is full, a listener leaves further connections without an answer.
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
    ):
        cluster = server.cluster("n1")
        silent = NodeSpec("n2", "127.0.0.1", ssh=server.ssh(port=full.getsockname()[1]))
        fleet, problems = Fleet.connect(
            replace(cluster, nodes=(*cluster.nodes, silent)),
            patience=replace(PATIENT, connect=PATIENCE if is_lost else 3 * LOST_SECONDS),
            require_all=False,
            misses_all_others=misses_all_others,
        )
    fleet.close()
    assert (asked, isinstance(problems["n2"], HostLost)) == ([["n1"]], is_lost)
