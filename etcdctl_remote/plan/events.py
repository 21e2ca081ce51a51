"""What happens while a plan runs, as data: progress, journal and tests listen to the same."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from .canary import Report
from .step import StageKind


@dataclass(frozen=True)
class StageStarted:
    """Stage `number` of `total` begins on `hosts`."""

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
    """Whether it takes that host's etcd away, for a moment or for good."""


@dataclass(frozen=True)
class StepDone:
    """A step has succeeded after `seconds`."""

    host: str
    step: str
    seconds: float


@dataclass(frozen=True)
class Said:
    """Something the operator should know of a step that has succeeded."""

    host: str
    text: str


@dataclass(frozen=True)
class StepFailed:
    """A step has failed; the host may be anywhere between before and after."""

    host: str
    step: str
    error: str


@dataclass(frozen=True)
class Transferred:
    """Bytes of the running step's transfer so far, and in all."""

    host: str
    done: int
    total: int
    things: bool = False
    """Whether it is things that are counted, hosts say, and no bytes."""


@dataclass(frozen=True)
class Waiting:
    """A gate does not hold yet; `reason` is what it saw last."""

    reason: str


@dataclass(frozen=True)
class Watched:
    """The canary has ended."""

    report: Report


@dataclass(frozen=True)
class Reached:
    """All members run a release now: an upgrade or a downgrade is at its end, or at a stop on its way."""

    release: str


@dataclass(frozen=True)
class Defragmented:
    """A member's database had so many bytes `before` and `after`, and the member answered nobody for `seconds`."""

    host: str
    before: int
    after: int
    seconds: float


@dataclass(frozen=True)
class AtRevision:
    """The cluster is at a revision now: what an age means is known by that later."""

    cluster_id: int
    revision: int


@dataclass(frozen=True)
class BackedUp:
    """A backup is stored with what was said of it: where no key speaks for it, the journal does."""

    name: str
    sha256: str
    """Of the file as it is stored, in hex."""
    manifest: str
    """The sum of all that its manifest says."""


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
)
Listener = Callable[[Event], None]


def broadcast(*listeners: Listener) -> Listener:
    """Tell each listener in turn; called from several threads at once."""

    def tell(event: Event) -> None:
        for listener in listeners:
            listener(event)

    return tell
