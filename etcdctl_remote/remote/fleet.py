"""All hosts of a cluster in parallel: connect, do the same on each, close together.

The failures of all hosts are reported, not only the first. Threads are daemons, and closing the
connections unblocks whatever waits on them, so an interrupt ends within a second.
"""

import os
import queue
import signal
import termios
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..errors import Failed, Problem, gather, split_answers
from ..local.background import start_in_background, start_thread
from ..values.quantities import pluralize
from ..values.secret import Secret
from .host import Host
from .jump_hosts import Gateways, open_route
from .login import SshKeys, refuse_passphrase_prompt
from .ssh_config import KnownKey, route
from .ssh_host import SshHost
from .sudo import SudoPassword
from .wire import Timeouts, Unanswered

WORKERS = 10
"""Hosts at a time for work that loads this computer."""
HOSTS = 100
"""Hosts at a time when this computer only waits: while connecting, or while observing."""
LOGINS = 10
"""Logins at a time to one server: sshd starts to drop connections once ten have not logged in yet."""
QUIET_SECONDS = 3.0
"""A host whose connection fails after more seconds than this is reported at once, and not only at the end."""
THREAD_EXIT_SECONDS = 0.8
"""Seconds an interrupted run waits for its threads."""
WAKE = 0.1
"""The main thread's longest sleep, in seconds. An endless wait would miss a signal that arrives just before it."""
UNCHECKED = (
    "warning: the identity of {} is not checked, so another machine could pose as the host and receive private keys. "
    "The ssh configuration stores no host keys (`UserKnownHostsFile /dev/null`); to check them, set "
    "`ssh: {{known_hosts: ~/.ssh/known_hosts}}` in the inventory"
)
INTERRUPTED = Failed("not done: the run is being interrupted")


@dataclass
class Fleet:
    """The reachable hosts by node name, in the inventory's order."""

    hosts: Mapping[str, Host]
    closers: list[Callable[[], None]] = field(default_factory=list)
    stopping: threading.Event = field(default_factory=threading.Event)
    """Set once the run is being interrupted; long work on the laptop should look at it."""
    reconnect: Callable[[str], None] = lambda name: None
    """Gives a host a new connection. Use it only after a reboot: a lost connection has also lost the host's lock."""

    @classmethod
    def connect(
        cls,
        cluster: ClusterSpec,
        *,
        read_only: bool = False,
        require_all: bool = True,
        password: Callable[[str], Secret] | None = None,
        tell: Callable[[str], None] = lambda line: None,
        patience: Timeouts | None = None,
        meanwhile: Callable[[], object] = lambda: None,
        called: str = "host",
        misses_all_others: Callable[[Fleet], bool] | None = None,
    ) -> tuple[Fleet, dict[str, Problem]]:
        """Connect to all nodes at once. Return the fleet, and the problem of each node that is not in it.

        With `require_all`, any unreachable host raises an error, which names all unreachable hosts.
        `password` is called for sudo's password and for passphrases, at most once each, for
        all hosts; without it there are no prompts. Tests shorten the timeouts by `patience`. `meanwhile`
        is called while the logins wait for the network. `called` names the hosts on the screen, such as "client host".
        `misses_all_others` gets the hosts that are connected so far. If it says yes, a silent host is given up early.
        """
        tell(f"connecting to {pluralize(len(cluster.nodes), called)}")
        connector = _Connector(cluster, read_only, password, patience, tell, misses_all_others)
        fleet = cls({}, [connector.close], reconnect=connector.reconnect)
        try:
            outcomes = fleet.spread(
                {node.name: node for node in cluster.nodes}, connector.connect, HOSTS, meanwhile
            )
        except BaseException:
            fleet.close()
            raise
        if connector.unchecked:
            tell(UNCHECKED.format(", ".join(sorted(connector.unchecked))))
        failures = {name: error for name, error in outcomes.items() if isinstance(error, Exception)}
        unexpected = any(not isinstance(error, Problem) for error in failures.values())  # a bug
        if unexpected or (failures and require_all):
            fleet.close()
            raise gather(failures, "connect")
        fleet.hosts = {name: host for name, host in outcomes.items() if not isinstance(host, Exception)}
        return fleet, {name: error for name, error in failures.items() if isinstance(error, Problem)}

    def each[T](
        self, do: Callable[[Host], T], hosts: Collection[str] | None = None, doing: str = "the step"
    ) -> dict[str, T]:
        """Call `do` for the named hosts, or for all, and return the results by host name.

        Waits for all of them. If any failed, raises one error of the gravest kind with a line
        for each host that failed.
        """
        selected_hosts = {name: host for name, host in self.hosts.items() if hosts is None or name in hosts}
        if missing := set(hosts or ()) - set(selected_hosts):
            raise Failed(f"{doing}: not connected to {', '.join(sorted(missing))}")
        outcomes = self.spread(selected_hosts, do)
        if failures := {name: error for name, error in outcomes.items() if isinstance(error, Exception)}:
            raise gather(failures, doing)
        return {name: value for name, value in outcomes.items() if not isinstance(value, Exception)}

    def ask[U, T](
        self, items: Mapping[str, U], do: Callable[[U], T], doing: str
    ) -> tuple[dict[str, T], dict[str, Problem]]:
        """Call `do` for each item. Return the answers, and the problems of the items without one."""
        return split_answers(self.spread(items, do), doing)

    def among(self, names: Collection[str]) -> Fleet:
        """Return the fleet with only those of these hosts that are connected."""
        return replace(self, hosts={name: host for name, host in self.hosts.items() if name in names})

    def ask_all[T](self, do: Callable[[Host], T], doing: str) -> tuple[dict[str, T], dict[str, Problem]]:
        return self.ask(self.hosts, do, doing)

    def spread[U, T](
        self,
        items: Mapping[str, U],
        do: Callable[[U], T],
        workers: int = WORKERS,
        meanwhile: Callable[[], object] = lambda: None,
    ) -> dict[str, T | Exception]:
        """Call `do` for each item, at most `workers` at a time. Return a result or an exception for each.

        The caller runs `meanwhile` before it waits. Exception: outside the main thread, a single item is simply done in
        place, without `meanwhile`. The main thread always only waits, so that it can handle Ctrl-C.
        """
        if len(items) == 1 and threading.current_thread() is not threading.main_thread():
            return {name: _attempt(do, item) for name, item in items.items()}
        results: dict[str, T | Exception] = {}
        waiting: queue.SimpleQueue[tuple[str, U]] = queue.SimpleQueue()
        for pair in items.items():
            waiting.put(pair)
        finished_items = threading.Semaphore(0)
        threads: list[threading.Thread] = []

        def work() -> None:
            threads.append(threading.current_thread())  # not by the caller, which Ctrl-C may interrupt
            with suppress(queue.Empty):
                while True:
                    name, item = waiting.get_nowait()
                    results[name] = INTERRUPTED if self.stopping.is_set() else _attempt(do, item)
                    finished_items.release()

        with self._interruptible(threads):
            for number in range(min(len(items), workers)):
                start_thread(f"fleet-{number}", work)
            meanwhile()
            for _ in items:
                while not finished_items.acquire(timeout=WAKE):
                    pass
        return {name: results[name] for name in items}

    @contextmanager
    def _interruptible(self, threads: list[threading.Thread]) -> Iterator[None]:
        """On Ctrl-C close every connection, and continue as soon as the threads have noticed.

        A second Ctrl-C exits at once. Either way the terminal settings are restored: a thread that
        reads a password has switched echo off, and never gets to switch it on again.
        """
        in_main_thread = threading.current_thread() is threading.main_thread()
        restore_terminal = save_terminal_state() if in_main_thread else lambda: None
        try:
            yield
        except BaseException as error:
            if in_main_thread:
                signal.signal(signal.SIGINT, lambda *_: _exit_at_once(restore_terminal))
            self.stopping.set()
            self.close()
            deadline = time.monotonic() + THREAD_EXIT_SECONDS
            for thread in threads:
                while thread.is_alive() and time.monotonic() < deadline:
                    thread.join(WAKE)  # wake often: a duplicate SIGTERM, seen late, would count as new
            restore_terminal()
            if isinstance(error, RuntimeError) and isinstance(error.__context__, KeyboardInterrupt):
                raise error.__context__ from None  # Ctrl-C inside `threading` can surface as a RuntimeError
            raise

    def joined_with(self, other: Fleet) -> Fleet:
        """Return one fleet with the hosts of both."""

        def reconnect(name: str) -> None:
            (other if name in other.hosts else self).reconnect(name)

        hosts = {**self.hosts, **other.hosts}
        return replace(self, hosts=hosts, closers=[*self.closers, other.close], reconnect=reconnect)

    def close(self) -> None:
        """Close all connections; safe to call twice."""
        for closer in self.closers:
            closer()


def _exit_at_once(restore_terminal: Callable[[], None]) -> None:
    restore_terminal()
    os._exit(128 + signal.SIGINT)


def save_terminal_state() -> Callable[[], None]:
    """Save the terminal settings, and return a function that restores them."""
    try:
        descriptor = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
    except OSError:  # there is no terminal, so nothing to restore
        return lambda: None
    try:
        saved = termios.tcgetattr(descriptor)
    except termios.error:
        return lambda: None
    finally:
        os.close(descriptor)

    def restore() -> None:
        with suppress(OSError, termios.error):
            terminal = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
            try:
                if termios.tcgetattr(terminal) != saved:  # setting it would stop a run in the background
                    termios.tcsetattr(terminal, termios.TCSANOW, saved)
            finally:
                os.close(terminal)

    return restore


def _attempt[U, T](do: Callable[[U], T], item: U) -> T | Exception:
    try:
        return do(item)
    except Exception as error:
        return error
    except BaseException as end:  # SystemExit in a thread would leave the caller waiting for ever
        return Failed(f"stopped by {type(end).__name__}")


class _Connector:
    """What the connections of one fleet share: keys, passwords, jump hosts."""

    def __init__(
        self,
        cluster: ClusterSpec,
        read_only: bool,
        ask: Callable[[str], Secret] | None,
        patience: Timeouts | None,
        tell: Callable[[str], None],
        misses_all_others: Callable[[Fleet], bool] | None,
    ) -> None:
        self.tell = tell
        self._misses_all_others = misses_all_others
        self._verdicts: dict[frozenset[str], Future[bool]] = {}  # by the hosts that were connected
        self.unchecked = set[str]()  # the nodes on whose route some host key is not checked
        self.read_only = read_only
        self.ask = ask
        self.patience = patience
        self.timeout = max((node.ssh.timeout for node in cluster.nodes), default=10.0)
        self.sudo = SudoPassword(lambda: ask("sudo password")) if ask else SudoPassword()
        self._lock = threading.Lock()
        self._slots = defaultdict[tuple[str, int], threading.Semaphore](lambda: threading.Semaphore(LOGINS))
        self._began = time.monotonic()
        self._gateways: Gateways | None = None
        self._closers: list[Callable[[], None]] = []
        self._closed = False
        self._new_host_keys: list[KnownKey] = []  # a read-only run keeps them here, not in known_hosts
        self._hosts: dict[str, tuple[NodeSpec, SshHost]] = {}

    def connect(self, node: NodeSpec) -> Host:
        """Connect to a node. If it times out slowly, report that now: the run may still wait for other nodes."""
        try:
            host = self._open_host(node)
        except Unanswered:
            if time.monotonic() - self._began > QUIET_SECONDS and not self._closed:
                self.tell(f"{node.name} is unreachable")
            raise
        self._hosts[node.name] = node, host
        return host

    def reconnect(self, name: str) -> None:
        """Replace the link of a host in place, so that all who use the host get the new one."""
        node, host = self._hosts[name]
        host.close()
        if self._closed:  # Ctrl-C has closed the fleet meanwhile
            raise KeyboardInterrupt
        host.link = self._open_host(node).link

    def _open_host(self, node: NodeSpec) -> SshHost:
        ssh_route = route(node.ssh, node.host)
        if any(server.unchecked for server in (*ssh_route.hops, ssh_route.target)):
            self.unchecked.add(node.name)
        if self.read_only:
            ssh_route = ssh_route.with_keys_in_memory(self._new_host_keys)
        patience = self.patience or Timeouts(connect=node.ssh.timeout)
        if self._misses_all_others:
            patience = replace(patience, is_lost=partial(self._are_others_lost, self._misses_all_others))
        with self._lock:
            slot = self._slots[ssh_route.target.host, ssh_route.target.port]
        with slot:  # at most `LOGINS` at a time to this address and port
            link = open_route(ssh_route, node.name, self.gateways(), patience)
        link.spares.fill()  # start shells ahead, for the first commands
        host = SshHost(node.name, link, self.sudo, self.read_only, sudo=link.server.user != "root")
        with self._lock:
            self._closers.append(link.close)
            closed = self._closed
        if closed:  # the fleet was closed during this login
            link.close()
        return host

    def _are_others_lost(self, ask: Callable[[Fleet], bool]) -> bool:
        """Ask the connected hosts in the background, and again once more are connected. False until they have answered."""
        hosts = {name: host for name, (_, host) in dict(self._hosts).items()}
        names = frozenset(hosts)
        with self._lock:
            if names and names not in self._verdicts:
                self._verdicts[names] = start_in_background(ask, Fleet(hosts))
        verdict = self._verdicts.get(names)
        return verdict is not None and verdict.done() and verdict.result()

    def gateways(self) -> Gateways:
        """Return the jump hosts that all connections share. The first call creates them."""
        with self._lock:
            if self._gateways is None:
                keyring = SshKeys(self.passphrase if self.ask else refuse_passphrase_prompt, self.tell)
                self._gateways = Gateways(keyring, self.patience or Timeouts(connect=self.timeout))
            return self._gateways

    def passphrase(self, path: Path) -> Secret:
        if self.ask is None:
            raise Failed("cannot ask for a passphrase")
        return self.ask(f"passphrase of {path}")

    def close(self) -> None:
        with self._lock:
            self._closed = True
            closers = list(self._closers)
            if self._gateways:
                closers.append(self._gateways.close)
        for closer in closers:
            closer()
