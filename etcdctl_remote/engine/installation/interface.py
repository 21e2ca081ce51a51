"""What a procedure may ask about how etcd is installed: by us, or by another tool.

A rebuild (a restore, say) gives all members new data. Its switch lasts until that is in place. A note on the hosts records
how far one run has come.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from typing import Self

from ...desired.inventory.model import ClusterSpec
from ...observed.state import ClusterState
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.node import RestartEtcd
from ...values.secret import Login
from ..rollout.restore_state import MovedAside, RestoreNote
from ..session.session import Session


@dataclass(frozen=True)
class MemberSettings:
    """What a host's member gets at its next start."""

    name: str
    peer_urls: tuple[str, ...]
    user: str
    data: str
    wal: str = ""  # the directory of its write-ahead log, if that has one of its own
    config: str = ""  # the directory of its marker; empty if it has none
    initial_cluster: tuple[str, ...] = ()
    """The members that it is known to have had, as `NAME=URL`."""


@dataclass(frozen=True, kw_only=True)
class EndOfSwitch(Stage):
    """The stage after which a rebuild's data is in place, and only its final steps remain."""

    note: RestoreNote


@dataclass(frozen=True)
class Installation(ABC):
    """The installation on the hosts of one session. Its methods read and plan, and change no host."""

    session: Session

    @property
    def cluster(self) -> ClusterSpec:
        return self.session.cluster

    # -- where its data and tools are ----------------------------------------------------------

    @abstractmethod
    def for_rebuild(self, *, moving: bool = False) -> tuple[Self, ClusterState]:
        """Observe all that a rebuild depends on. `moving` accepts hosts that were never this cluster's."""

    @abstractmethod
    def member(self, state: ClusterState, node: str) -> MemberSettings: ...

    @abstractmethod
    def with_release(self, state: ClusterState, *, dry_run: bool) -> Self:
        """Return the installation with the archives that `tool_steps` uploads."""

    @abstractmethod
    def tool_steps(self, state: ClusterState, node: str) -> Iterable[Step]:
        """Plan to install what a host needs to restore a snapshot. These steps disturb no member."""

    @abstractmethod
    def etcdctl_command(self, node: str, *words: str) -> str:
        """Build an etcdctl command that an operator can run on this node's host."""

    @property
    def temporary_tools(self) -> tuple[str, ...]:
        """The paths that `tool_steps` fills for one run only."""
        return ()

    # -- how all members stop and start. Each member's own commands are its `Runner`'s. --------

    def before_outage(self) -> Iterable[Stage]:
        """Plan what has to stop before the members get other data."""
        return ()

    def start_stages(self, start: Stage, *, after_outage: bool) -> Iterable[Stage]:
        """Add what has to start with the members. `after_outage` is true if the plan also has `before_outage`."""
        return (start,) if start.steps else ()

    # -- how one member restarts ---------------------------------------------------------------

    @abstractmethod
    def for_restart(self) -> tuple[Self, ClusterState]:
        """Observe all that a restart depends on, with the members' links."""

    @abstractmethod
    def refuse_unrestartable(self, state: ClusterState, nodes: Collection[str]) -> None:
        """Refuse to restart these members, for reasons that only this installation has."""

    def restart_step(self, state: ClusterState, node: str) -> RestartEtcd:
        return RestartEtcd(node)

    def restart_notes(self) -> Iterable[str | Note]:
        return ()

    # -- what the next start would get ---------------------------------------------------------

    @abstractmethod
    def refuse_unrestorable(self, state: ClusterState) -> None:
        """Refuse hosts whose data must not be replaced, or whose member would not start again."""

    def trial_stages(self, nodes: Collection[str]) -> Iterable[Stage]:
        """Plan trial starts for those of these members whose settings cannot be checked by an observation."""
        return ()

    def restart_trials(self, state: ClusterState, nodes: Collection[str]) -> Iterable[Stage]:
        """Plan the trial starts for members that are to stop, and to start again with the files that they have now."""
        return self.trial_stages(nodes)

    def setup_steps(self, state: ClusterState, node: str, identity: bytes) -> Iterable[Step]:
        """Plan the files that a stopped host needs, to start as a member of a new cluster."""
        return ()

    def with_certificates(self) -> Self:
        """Sign and save what `setup_steps` installs. Call it after the confirmation: a declined plan leaves nothing."""
        return self

    @property
    def login(self) -> Login | None:
        """The user and password that new data must have, so that our tasks can log in."""
        return None

    @abstractmethod
    def rebuild_warnings(self, state: ClusterState, *, auth: bool | None) -> Plan:
        """Return the notes and dangers of new data. `auth` is whether that data has auth on, if known."""

    # -- where a run is recorded ---------------------------------------------------------------

    @abstractmethod
    def read_note(self, state: ClusterState) -> RestoreNote | None:
        """Return the note of the last rebuild; None if there is nothing to finish or to undo."""

    @abstractmethod
    def read_restore_note_at_login(self) -> RestoreNote | None:
        """Return the note that the hosts had before the task ran. Hosts that do not answer are ignored."""

    @abstractmethod
    def write_note(self, note: RestoreNote, title: str) -> Stage: ...

    @abstractmethod
    def end_note(self, note: RestoreNote, title: str) -> Stage:
        """Plan to record that nothing of a run is left to finish or to undo."""

    @abstractmethod
    def steps_for_returned_hosts(self) -> Iterable[Step]:
        """Plan to record the end of the last run on the hosts that were away then."""

    @abstractmethod
    def moved_aside(self, note: RestoreNote, state: ClusterState) -> dict[str, MovedAside]:
        """Return what the run in `note` has moved aside. A host where it has moved nothing yet is left out."""

    def unfinished(self, state: ClusterState) -> RestoreNote | None:
        note = self.read_note(state)
        return None if note is None or note.done else note

    def switching(self, state: ClusterState) -> RestoreNote | None:
        note = self.read_note(state)
        return note if note and note.switching else None

    def mark_serving(self, note: RestoreNote) -> Stage:
        """Plan the last stage of a switch. `close` follows once the other parts of the change have run."""
        serving = replace(note, done=False, serving=True)
        stage = self.write_note(serving, "Record that the data is in place")
        return EndOfSwitch(stage.title, stage.steps, note=serving)

    def close(self, note: RestoreNote) -> Stage:
        """Plan to record that a run has ended with all its parts."""
        title = "Record that the task has finished"
        if note.is_undo:
            return self.end_note(replace(note, serving=False), title)
        return self.write_note(replace(note, done=True, serving=False), title)
