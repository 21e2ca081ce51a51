"""The parts of a plan: steps, stages and gates. There are no dependencies between steps, and no rollback."""

import enum
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Literal, Protocol

from ..errors import Refused
from ..observed.data.copies import CopyRanking
from ..observed.state import ClusterState
from ..remote.host import Host
from ..values.dangers import Danger
from .quorum_gate import Intent


@dataclass(frozen=True)
class Transient:
    """A reason for a closed gate that goes away by itself, after `seconds` at most."""

    text: str
    seconds: float

    def __str__(self) -> str:
        return self.text


Gate = Callable[[ClusterState], str | Transient | None]
"""A condition on a fresh observation: None if it holds, else the reason why it does not."""


class Progress(Protocol):
    """Called during a step's transfer, with the bytes so far and their total. A remark is shown at once."""

    def __call__(self, done: int, total: int, remark: str = "") -> None: ...


def ignore_progress(done: int, total: int, remark: str = "") -> None:
    """Discard the progress of a step that runs outside a plan."""


def adding_up(progress: Callable[[int, int], None], total: int) -> Callable[[int], None]:
    """Return a callback for the size of each piece of a transfer, which reports their sum so far."""
    done = 0
    lock = threading.Lock()  # hosts may report at the same time

    def add_piece(count: int) -> None:
        nonlocal done
        with lock:
            done += count
            progress(done, total)

    return add_piece


class Step(Protocol):
    """One thing done to one host; running it twice does no harm."""

    @property
    def host(self) -> str: ...

    @property
    def disturbs(self) -> Intent | None:
        """What it does to which member; it then runs only behind the gate. Where this is None, a comment says why."""
        ...

    def __str__(self) -> str:
        """Describe the step as a present-tense verb phrase: "restart etcd"."""
        ...

    def run(self, host: Host, progress: Progress) -> str | None:
        """Run the step. A returned text is shown: the step succeeded, but not quite as its title says."""
        ...


class StageKind(enum.StrEnum):
    """What a stage does, for code that has to know. The journal stores the values: never change one."""

    OTHER = "other"
    SWITCH_CERTIFICATES = "switch-certificates"
    """Gives a running member new certificates or revocation lists, without a restart."""
    STOP_REMOVED = "stop-removed"
    """Stops the etcd of a member that was removed from the cluster."""
    UNINSTALL_REMOVED = "uninstall-removed"
    """Uninstalls etcd from the host of a member that was removed from the cluster."""


@dataclass(frozen=True)
class Stage:
    """Steps that run in parallel across hosts, and in order on each host."""

    title: str
    steps: tuple[Step, ...]
    gate: Gate | None = None
    """Must hold on a fresh observation right before the first step, or the run stops."""
    until: Gate | None = None
    """Awaited after the last step: the stage is done once it holds."""
    deadline: float = 120.0
    """Seconds to wait for `until`."""
    probed_nodes: tuple[str, ...] = ()
    """Nodes whose ports are tested with a new connection, so that `until` can check their certificates and links."""
    kind: StageKind = StageKind.OTHER
    outlined: bool = False
    """Whether the title says enough, so that the plan lists the steps only with --diff."""

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts touched, in order of first mention."""
        return tuple(dict.fromkeys(step.host for step in self.steps))


NoteKind = Literal["fact", "detail", "loss"]
"""No decision depends on a detail, so a terminal shows it only with --diff. A loss is shown last, with the plan's
dangers, but needs no more than a yes."""


@dataclass(frozen=True)
class Note:
    """A note of a special kind. Any other note is a plain string, and is shown as a warning."""

    kind: NoteKind
    text: str
    restates: str = ""
    """A danger that a loss says in other words. The screen then shows only the note; JSON has both."""

    @classmethod
    def fact(cls, text: str) -> Note:
        """Confirm what was asked for."""
        return cls("fact", text)

    @classmethod
    def loss(cls, text: str, *, restates: str = "") -> Note:
        """Warn of harm that is the task's plain purpose, that we cannot see, or that a danger or a risk names too."""
        return cls("loss", text, restates)

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Plan:
    """Stages in order, computed before anything is touched. Falsy when nothing is to do."""

    title: str
    stages: tuple[Stage, ...] = ()
    notes: tuple[str | Note, ...] = ()
    """What the operator should know before saying yes."""
    left_out: tuple[str, ...] = ()
    """Nodes that need a change which cannot be made; a note says why."""
    incomplete: bool = False
    """Whether the task fails even if the plan succeeds: an observed host is left out, or a running member is
    unhealthy."""
    dangers: tuple[Danger, ...] = ()
    """The harm that the plan does. It needs more than a yes: see `Consent.obtain`."""
    if_empty: str = ""
    """Why there is nothing to do, if the plan has no steps."""
    objection: Refused | None = None
    """Why the operator should rather do something else first. It is the refusal of a script that lacks `--allow`."""
    limiting_flags: tuple[str, ...] = ()
    """Flags that keep a later run to this plan. Without them, a run that is confirmed in advance would do more."""
    copies: CopyRanking | None = None
    """The ranked copies of the data (members, backups), if the plan chooses among them."""
    caveat: str = ""
    """How the result differs from the task's usual success. The task's last line says it."""

    def __bool__(self) -> bool:
        return bool(self.steps)

    def with_notes(self, notes: Iterable[str | Note]) -> Plan:
        return replace(self, notes=(*self.notes, *notes))

    def with_dangers(self, dangers: Iterable[Danger]) -> Plan:
        """Return the plan with more dangers. JSON lists them among the notes too."""
        added = tuple(dangers)
        return replace(self.with_notes(added), dangers=(*self.dangers, *added))

    def with_objection(self, objection: Refused) -> Plan:
        """Mark the plan's dangers as avoidable. The hint of the `objection` says how, and becomes a note."""
        return replace(self.with_notes([f"the safe way: {objection.hint}"]), objection=objection)

    def without_repeated_notes(self) -> Plan:
        first: dict[str, str | Note] = {}
        for note in self.notes:
            first.setdefault(str(note), note)
        return replace(self, notes=tuple(first.values()))

    def as_outline(self) -> Plan:
        return replace(self, stages=tuple(replace(stage, outlined=True) for stage in self.stages))

    def then(self, other: Plan) -> Plan:
        """Return this plan followed by another one, under this title."""
        return Plan(
            self.title,
            stages=(*self.stages, *other.stages),
            notes=(*self.notes, *other.notes),
            left_out=(*self.left_out, *other.left_out),
            incomplete=self.incomplete or other.incomplete,
            dangers=(*self.dangers, *other.dangers),
            copies=other.copies or self.copies,
            if_empty=other.if_empty or self.if_empty,
            objection=self.objection or other.objection,
            limiting_flags=(*self.limiting_flags, *other.limiting_flags),
            caveat=self.caveat or other.caveat,
        )

    def notes_of(self, kind: NoteKind) -> list[Note]:
        return [note for note in self.notes if isinstance(note, Note) and note.kind == kind]

    @property
    def note_texts(self) -> tuple[str, ...]:
        return tuple(note.text if isinstance(note, Note) else note for note in self.notes)

    @property
    def steps(self) -> tuple[Step, ...]:
        return tuple(step for stage in self.stages for step in stage.steps)

    @property
    def by_host(self) -> dict[str, str]:
        """The last step of each host, for an error that says what is left to do."""
        return {step.host: str(step) for step in self.steps}

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts touched, in order of first mention."""
        return tuple(dict.fromkeys(step.host for step in self.steps))

    @property
    def changes(self) -> int:
        """How many steps the plan has."""
        return len(self.steps)
