"""One host's note of a rebuild, such as a restore: the run's start time (its stamp) and a list of words. Pure.

An ending is recorded, and outranks older notes. A rebuild begins only with all hosts, but may end without some. If an
ending deleted the note, a host that returns would open the run again.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import IntEnum, auto

from ...observed.state import quorum

_STAMP = "%Y%m%dT%H%M%S"
_ENDED = "ended"


class RunPhase(IntEnum):
    """How far a run, or its undo, has come. A later phase compares as greater."""

    SWITCHING = auto()  # the members' data is being replaced
    SERVING = auto()  # the data is in place, and only the final steps remain
    DONE = auto()  # finished, and can be undone
    ENDED = auto()  # undone or given up: nothing is left to finish or to undo


@dataclass(frozen=True)
class HostNote:
    """The content of one host's file: `STAMP WORD...`, or `ended STAMP done`. `restore_state.py` explains the words."""

    stamp: str
    words: tuple[str, ...]

    @classmethod
    def ended(cls, stamp: str) -> HostNote:
        """Return the note of an ended run. It also says `done`, the word that `scripts/observe/owner.sh` looks for."""
        return cls(stamp, (_ENDED, "done"))

    @classmethod
    def parse(cls, text: str) -> HostNote | None:
        """Read a note; None if it has no valid stamp."""
        words = text.split()
        try:
            if words[0] == _ENDED:
                return cls.ended(check_stamp(words[1]))
            return cls(check_stamp(words[0]), tuple(words[1:]))
        except IndexError, ValueError:
            return None

    @property
    def phase(self) -> RunPhase:
        phases = {_ENDED: RunPhase.ENDED, "done": RunPhase.DONE, "serving": RunPhase.SERVING}
        return max((phases[word] for word in self.words if word in phases), default=RunPhase.SWITCHING)

    def encode(self) -> bytes:
        words = (_ENDED, self.stamp, "done") if self.phase is RunPhase.ENDED else (self.stamp, *self.words)
        return f"{' '.join(words)}\n".encode()


def newest_notes(texts: Mapping[str, str], members: Collection[str], nodes: int) -> dict[str, HostNote]:
    """Return the notes that have the newest stamp, by host. `texts` has the files that exist.

    Our releases before 0.7.0 ended a run by deleting its notes. So a note that is still switching counts as ended if
    the `members` without a note are a majority of the inventory, which has `nodes` entries.
    """
    notes = {name: note for name, text in texts.items() if (note := HostNote.parse(text))}
    stamp = max((note.stamp for note in notes.values()), default="")
    newest = {name: note for name, note in notes.items() if note.stamp == stamp}
    without_note = [name for name in members if name not in texts]
    is_switching = {note.phase for note in newest.values()} == {RunPhase.SWITCHING}
    if is_switching and len(without_note) >= quorum(nodes):
        return newest | dict.fromkeys(without_note, HostNote.ended(stamp))
    return newest


def missed_endings(notes: Mapping[str, HostNote]) -> dict[str, HostNote]:
    """Return the note that each host lacks because it was away when the run ended."""
    furthest = max(notes.values(), key=lambda note: note.phase, default=None)
    if furthest is None or furthest.phase < RunPhase.DONE:
        return {}
    return {name: furthest for name, note in notes.items() if note.phase < furthest.phase}


def check_stamp(text: str) -> str:
    """Raise ValueError unless a host's text is a stamp: it becomes part of a path."""
    if text != stamp_of(time_of(text)):
        raise ValueError(text)
    return text


def stamp_of(at: datetime) -> str:
    """Format a time as the stamp in the name of the old data."""
    return f"{at:{_STAMP}}"


def time_of(stamp: str) -> datetime:
    return datetime.strptime(stamp, _STAMP).replace(tzinfo=UTC)
