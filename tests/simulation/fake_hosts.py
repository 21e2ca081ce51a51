"""Sessions without a network: hosts give canned answers or are this machine, or observations are replayed."""

import subprocess
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.session.observer import Observer
from etcdctl_remote.engine.session.session import ConfirmedSession, Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import CommandFailed, Problem
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.confirmed import ConfirmedPlan
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Host, Result
from tests.shells import sh

Answer = Result | Exception
Take = Callable[[bytes], None]  # receives a piece of a stream


def stream_result(result: Result, out: Take, err: Take) -> int:
    """Pass a result's output to the streams in one piece, and return its exit code."""
    out(result.stdout)
    err(result.stderr)
    return result.exit


def command_result(stdout: str = "", stderr: str = "", exit: int = 0) -> Result:
    return Result(exit, stdout.encode(), stderr.encode())


def list_aside(command: Command, node: str, kept: Collection[tuple[str, str]]) -> Result:
    """Answer `backups/list_aside` from the hosts and stamps of the folders that a world keeps."""
    rows = (f"{command.args[0]}/moved-aside.{stamp}\t\t\n" for host, stamp in kept if host == node)
    return command_result("".join(rows))


@dataclass
class CannedHost:
    """A host with canned answers. A command gets the first answer whose key is a prefix of its `about`."""

    name: str
    answers: Mapping[str, Answer] = field(default_factory=dict)
    journal: tuple[str, ...] = ()
    asked: list[Command] = field(default_factory=list)

    def run(
        self, command: Command, stdin: object = b"", *, check: bool = True, sent: object = None
    ) -> Result:
        self.asked.append(command)
        answer = next(
            (self.answers[key] for key in self.answers if command.about.startswith(key)), command_result()
        )
        if isinstance(answer, Exception):
            raise answer
        if check and answer.exit:
            raise CommandFailed(self.name, command.about, answer.exit, answer.stderr.decode())
        return answer

    def lines(self, command: Command) -> Iterator[str]:
        self.asked.append(command)
        yield from self.journal

    def stream(self, command: Command, stdin: object, out: Take, err: Take) -> int:
        return stream_result(self.run(command, check=False), out, err)


@dataclass
class LocalHost:
    """This machine as a host, without root: scripts really run in `sh`."""

    name: str
    path: str = "/usr/bin:/bin:/usr/sbin:/sbin"
    asked: list[Command] = field(default_factory=list)
    rename: Callable[[str], str] = lambda arg: arg
    """Turns the paths of a host into paths below a test's folder."""

    def run(
        self,
        command: Command,
        stdin: object = b"",
        *,
        check: bool = True,
        sent: Callable[[int], None] | None = None,
    ) -> Result:
        self.asked.append(command)
        data = stdin if isinstance(stdin, bytes) else stdin.read()  # type: ignore[attr-defined]
        if sent:
            sent(len(data))
        process = subprocess.run(
            sh(command.script, *map(self.rename, command.args)),
            input=data, capture_output=True, check=False, env={"PATH": self.path, "LC_ALL": "C"},
        )  # fmt: skip
        if check and process.returncode:
            raise CommandFailed(self.name, command.about, process.returncode, process.stderr.decode())
        return Result(process.returncode, process.stdout, process.stderr)

    def stream(self, command: Command, stdin: object, out: Take, err: Take) -> int:
        return stream_result(self.run(command, stdin or b"", check=False), out, err)


def cluster_spec(size: int = 3, paths: Layout | None = None) -> ClusterSpec:
    """Return an inventory with the nodes n1 … nN."""
    nodes = tuple(NodeSpec(f"n{i}", f"h{i}", address=f"10.0.0.{i}") for i in range(1, size + 1))
    return ClusterSpec("demo", Version(3, 6, 14), nodes, Path("inventory.yaml"), paths=paths or Layout())


def fake_session(
    *hosts: CannedHost | LocalHost | Host,
    unreachable: Mapping[str, Problem] | None = None,
    spec: ClusterSpec | None = None,
) -> Session:
    """Return a session that is connected to these hosts."""
    fleet = Fleet({host.name: host for host in hosts})  # type: ignore[misc]
    return Session(
        spec or cluster_spec(),
        fleet,
        journal=None,
        ui=UserInterface(),
        unreachable=unreachable or {},
        make_observer=OfflineObserver,
    )


class OfflineObserver(Observer):
    """An observer for hosts that have no network between them."""

    def member_setup(self, node, observed=None):
        """Return None, so that the test of the connections skips this member."""

    def _ask_from_afar(self, state):
        return {}


class SimulatedObserver(OfflineObserver):
    """An observer that reads no certificates and examines nothing beyond the observed state."""

    def certificates(self):
        return {}

    def examine(self, state):
        return state


class AnyPlan(ConfirmedPlan):
    """A confirmed plan that admits every step."""

    def admit(self, part):
        return part


@dataclass(frozen=True, kw_only=True)
class PermissiveSession(ConfirmedSession):
    """A session that admits every step until a plan is confirmed. Confirming returns a session of the same subclass."""

    confirmed: ConfirmedPlan = field(default_factory=lambda: AnyPlan(Plan("")))
    begin: Callable[[], object] = lambda: None


@dataclass(frozen=True, kw_only=True)
class ReplaySession(PermissiveSession):
    """A session whose observations return the given states in order."""

    states: Iterator[ClusterState]

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        return next(self.states)

    @property
    def observer(self):
        return SimulatedObserver(**vars(super().observer))


def replay_session(desired: DesiredState, *states: ClusterState) -> ReplaySession:
    return ReplaySession(desired.cluster, Fleet({}), journal=None, ui=UserInterface(), states=iter(states))
