"""A harness for the executor: steps that call a function, a fake clock, and hosts that are only a name."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace

from etcdctl_remote.errors import CommandFailed, Problem, TimedOut
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.events import Event, StepDone, StepFailed, StepStarted
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.step import Gate, Plan, Progress, Stage, Step
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.plan.clusters import Voter, cluster_state

Work = Callable[[str, Progress], None]


def do_nothing(host: str, progress: Progress) -> None:
    pass


@dataclass(frozen=True)
class FunctionStep:
    """A step that calls a function."""

    host: str
    title: str
    work: Work = do_nothing
    said: str | None = None  # the remark that the step returns

    disturbs = None

    def __str__(self) -> str:
        return self.title

    def run(self, host: object, progress: Progress) -> str | None:
        assert getattr(host, "name", "") == self.host, "a step ran on somebody else's host"
        self.work(self.host, progress)
        return self.said


@dataclass(frozen=True)
class NamedHost:
    """A host that is only a name."""

    name: str


@dataclass
class FakeClock:
    """A clock that advances only by `sleep`, or when a test sets `now`."""

    now: float = 1000.0

    def __call__(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


START = FakeClock().now


@dataclass
class ExecutorHarness:
    """An executor with scripted observations, and the events that it reported."""

    time: FakeClock = field(default_factory=FakeClock)
    events: list[Event] = field(default_factory=list)
    explained: list[str] = field(default_factory=list)
    observations: int = 0
    # For each observation, the nodes to whose ports it connected.
    dialled: list[tuple[str, ...]] = field(default_factory=list)
    takes: float = 0.0
    """Seconds an observation takes."""
    state: Callable[[int], ClusterState] = lambda number: cluster_state([Voter()] * 3)
    """Returns the result of a full observation, by its number from 1."""
    members: Callable[[ClusterState], ClusterState | None] = lambda seen: None
    """Returns the result of an observation that asks only the members. None means that the hosts must be read too."""

    def refresh(self, previous):
        state = self.members(previous)
        return state and replace(state, taken_at=self.time.now)

    def observe(self, dials: Collection[str] = ()) -> ClusterState:
        self.observations += 1
        self.dialled.append(tuple(dials))
        began = self.time.now
        self.time.now += self.takes
        state = self.state(self.observations)
        hosts = {
            name: replace(
                host, read_at=self.time.now, wire=Wire(Served(), Served()) if name in dials else None
            )
            for name, host in state.hosts.items()
        }
        return replace(state, hosts=hosts, taken_at=began)

    def explain(self, state: ClusterState, reason: str) -> Problem:
        self.explained.append(reason)
        return TimedOut(f"explained: {reason}")

    def run(
        self,
        *stages: Stage,
        hosts: Sequence[str] = ("n1", "n2", "n3"),
        seen: ClusterState | None = None,
        disturbs: Callable[[Step], object] = lambda step: step.disturbs,
    ) -> None:
        fleet = Fleet({name: NamedHost(name) for name in hosts})  # type: ignore[misc]
        executor = Executor(
            fleet,
            self.observe,
            self.events.append,
            self.explain,
            disturbs=disturbs,
            clock=self.time,
            refresh=self.refresh,
            sleep=self.time.sleep,
        )
        executor.run_stages(Plan("plan", stages), seen)

    def step_events(self, host: str) -> list[str]:
        """List the events of one host's steps, in order."""
        kinds = {StepStarted: "start", StepDone: "done", StepFailed: "failed"}
        return [
            f"{kinds[type(event)]} {event.step}"
            for event in self.events
            if isinstance(event, StepStarted | StepDone | StepFailed) and event.host == host
        ]


def fail_with_full_disk(host: str, progress: Progress) -> None:
    raise CommandFailed(host, "write", exit_status=28, stderr="disk full")


# A gate returns the reason why it is closed, or None.
OPEN: Gate = lambda state: None  # noqa: E731
CLOSED: Gate = lambda state: "not now"  # noqa: E731


def opens_after(number: int) -> Gate:
    """Return a gate that refuses this many times, and then opens."""
    refusals = iter(range(number))
    return lambda state: "not yet" if next(refusals, None) is not None else None
