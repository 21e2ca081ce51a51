"""What happens while a plan runs, as data. The progress display, the journal and tests get the same events."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ..errors import Problem
from .canary import CanaryReport
from .journal_entries import Baseline, NewerMember, StrayData
from .step import StageKind


@dataclass(frozen=True)
class StageStarted:
    """Stage `number` of `total` begins on `hosts`. Both are 0 if the stage is shown without a number."""

    number: int
    total: int
    title: str
    hosts: tuple[str, ...]
    kind: StageKind = StageKind.OTHER


@dataclass(frozen=True)
class StepStarted:
    """A step is about to touch its host."""

    host: str
    step: str
    stops: bool = False
    """Whether it makes that host's etcd unavailable, briefly or permanently."""


@dataclass(frozen=True)
class StepDone:
    host: str
    step: str
    seconds: float


@dataclass(frozen=True)
class Said:
    """A remark for the operator about a step."""

    host: str
    text: str


@dataclass(frozen=True)
class StepFailed:
    """A step has failed. It may have made none, some or all of its changes on the host."""

    host: str
    step: str
    error: str


@dataclass(frozen=True)
class Transferred:
    """The running step has transferred `done` of `total` bytes."""

    host: str
    done: int
    total: int
    things: bool = False
    """Whether the numbers count items, such as hosts, instead of bytes."""


@dataclass(frozen=True)
class Waiting:
    """The run waits for a condition before or after a stage; `reason` says why it does not hold yet."""

    reason: str


@dataclass(frozen=True)
class Watched:
    report: CanaryReport  # the outages that a test client, the canary, saw while the plan ran


@dataclass(frozen=True)
class Reached:
    """All members now run this version: the target of an upgrade or downgrade, or an intermediate version."""

    release: str


@dataclass(frozen=True)
class Defragmented:
    """A member was defragmented: its database's bytes `before` and `after`, and the `seconds` it was unavailable."""

    host: str
    before: int
    after: int
    seconds: float


@dataclass(frozen=True)
class AtRevision:
    """The cluster's current revision. Later runs of `compact` use it to find the revision of a given time."""

    cluster_id: int
    revision: int


@dataclass(frozen=True)
class BackedUp:
    """A backup and its manifest were stored. This journal entry proves the origin even of an unsigned backup."""

    name: str
    sha256: str
    """The checksum of the stored file, in hex."""
    manifest: str
    """The checksum of the manifest's contents."""


@dataclass(frozen=True)
class BackupStored:
    """A location has taken a sound backup. `features/backups/known.py` explains the fields."""

    taken_at: str
    drilled: bool
    lost_keys: str
    copies_store: bool


@dataclass(frozen=True)
class LocationChanged:
    """A backup location has gained or lost the backups of these names."""

    url: str
    added: list[str]
    gone: list[str]


Event = (
    StageStarted
    | StepStarted
    | StepDone
    | Said
    | StepFailed
    | Transferred
    | Waiting
    | Watched
    | Reached
    | Defragmented
    | AtRevision
    | BackedUp
    | BackupStored
    | LocationChanged
    | Baseline
    | NewerMember
    | StrayData
)
Listener = Callable[[Event], None]


def broadcast(*listeners: Listener) -> Listener:
    """Return a listener that calls each of these in turn. It is called from several threads at once."""

    def tell(event: Event) -> None:
        for listener in listeners:
            listener(event)

    return tell


@contextmanager
def as_step(tell: Listener, host: str, step: str) -> Iterator[None]:
    """Report a block that is no part of a plan as one step."""
    tell(StepStarted(host, step))
    began = time.monotonic()
    try:
        yield
    except Problem as problem:
        tell(StepFailed(host, step, problem.message))
        raise
    tell(StepDone(host, step, time.monotonic() - began))
