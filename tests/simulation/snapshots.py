"""A world in which data is restored from snapshots, and the previous data is moved aside."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData
from etcdctl_remote.features.backups.surviving_logs import FIRST_FILE, RESTORED_TERM, Survivor
from etcdctl_remote.features.patroni.steps import EditSnapshot
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan.step import Step
from etcdctl_remote.plan.steps.data import ASIDE
from etcdctl_remote.plan.steps.restore import IDENTITY as IDENTITY_COPY
from etcdctl_remote.plan.steps.restore import RAISE, PrepareData, PutBack, SwapData
from tests.simulation.cluster import ClusterWorld
from tests.simulation.machine import DATA, IDENTITY, MARKER, Machine

TokenAndLog = tuple[str, list[str] | None]
"""A cluster token, and a member's log or None if it has no data."""

MARKER_LINK = PathState("link", target="identity")


def restored_revision(words: Sequence[str], revision: int) -> int:
    """Return the revision at which etcd starts after this command has restored a snapshot of `revision`."""
    flag = next((word for word in words if "-revision=" in word), "")
    if not flag:
        return revision
    # `--bump-revision=N`, or our `--raise-revision=LEAST:ABOVE`.
    least, _, above = flag.partition("=")[2].partition(":")
    assert flag.startswith(RAISE if above else "--bump-revision=")
    return max(revision + int(least), int(above or 0))


@dataclass
class SnapshotWorld(ClusterWorld):
    """A world with snapshots. The member with the longest log decides what counts as acknowledged."""

    snapshots: dict[Path, list[str]] = field(default_factory=dict)
    restored: dict[str, TokenAndLog] = field(default_factory=dict)
    """The restored data that waits to be swapped in, by host."""
    kept: dict[tuple[str, str], TokenAndLog] = field(default_factory=dict)
    """The data that was moved aside, by host and time stamp."""
    raised: dict[str | Path, int] = field(default_factory=dict)
    """By cluster token or snapshot file: how far its revision is above the length of its log."""
    terms: dict[str, int] = field(default_factory=dict)
    """By cluster token: the Raft term of each restored cluster that has had a leader."""

    def logs(self, state: ClusterState) -> dict[str, Survivor]:
        """Return where each member's log ends, and which member it belongs to."""
        survivors = {}
        for name, host in state.hosts.items():
            if host.data is Data.MEMBER and host.installed:
                token, log = self.data_at(name, host.installed.data)
                # Restored data stays in the term RESTORED until its first election.
                term = self.terms.get(token, RESTORED_TERM) if token else 2
                tail = Tail(
                    term=term,
                    index=8 + len(log or ()),
                    state=HardState(term=term, commit=1),
                    end=100,
                    crc=0,
                    member=int(name[1:]),
                    cluster=hash(token) & 0xFFFF,
                    restored=bool(token),
                )
                survivors[name] = Survivor(
                    name, tail, FIRST_FILE, written=datetime.now(UTC), database_bytes=1000
                )
        return survivors

    def holds(self) -> list[list[str] | None]:
        """Return the log in each host's data directory."""
        return [machine.log for machine in self.machines.values()]

    def settle(self) -> None:
        candidates = self._electable()
        if candidates and self.leader not in candidates:
            logs = [each.log or [] for each in self._connected_members(candidates[0])]
            self.acknowledged = max(logs, key=len)
        super().settle()
        if self.leader:
            self.terms.setdefault(self.machines[self.leader].token, 2)

    def _do(self, step: Step) -> None:
        machine = self.machines[step.host]
        match step:
            case SnapshotFromData(into=into, data=data):
                token, log = self.data_at(step.host, data)
                assert log is not None
                self.snapshots[into] = list(log)
                self.raised[into] = self.raised.get(token, 0)
            case EditSnapshot(snapshot=snapshot, into=into):
                self.snapshots[into] = self.snapshots[snapshot]
                self.raised[into] = self.raised.get(snapshot, 0)
            case PrepareData(snapshot=snapshot, words=words):
                (token,) = (word.partition("=")[2] for word in words if "cluster-token=" in word)
                log = list(self.snapshots[snapshot])
                self.restored[step.host] = token, log
                revision = restored_revision(words, self.raised.get(snapshot, 0) + len(log))
                self.raised[token] = revision - len(log)
            case SwapData(places=places, mark=text):
                # A rerun keeps the original data, and moves the earlier run's data aside under another stamp.
                is_rerun = (step.host, places.old_data_stamp) in self.kept
                stamp = places.superseded_stamp if is_rerun else places.old_data_stamp
                self._swap(machine, stamp, new_data=self.restored.pop(step.host))
                self._write(machine, [FileSpec(IDENTITY, text.encode())])
                machine.paths[MARKER] = MARKER_LINK
            case PutBack(places=places) if (step.host, places.old_data_stamp) in self.kept:
                old_identity = self._delete_aside(machine, places.old_data_stamp)
                old_data = self.kept.pop((step.host, places.old_data_stamp))
                self._swap(machine, places.superseded_stamp, new_data=old_data)
                machine.paths.pop(MARKER, None)
                if old_identity:
                    machine.paths |= {IDENTITY: old_identity, MARKER: MARKER_LINK}
            case PutBack():
                pass
            case _:
                super()._do(step)

    def _swap(self, machine: Machine, stamp: str, new_data: TokenAndLog) -> None:
        """Move a machine's data aside under `stamp`, and put `new_data` in its place."""
        assert not machine.running, "data was taken from under a running member"
        had_data = machine.log is not None
        self.kept[machine.name, stamp] = machine.token, machine.log
        machine.token, machine.log = new_data
        self.history.add(machine.name)

        aside = f"{DATA}/{ASIDE}.{stamp}"
        machine.paths[f"{aside}/whole"] = PathState("other")  # marks a folder that has all of the old data
        if had_data:
            machine.paths[f"{aside}/member"] = PathState("other")
        if MARKER in machine.paths:
            machine.paths[f"{aside}/{IDENTITY_COPY}"] = machine.paths[IDENTITY]

    def data_at(self, name: str, place: str) -> TokenAndLog:
        """Return the data at a path, which is the data directory or a folder that was moved aside."""
        machine = self.machines[name]
        stamp = place.partition(f"/{ASIDE}.")[2]
        return self.kept[name, stamp] if stamp else (machine.token, machine.log)

    def _delete_aside(self, machine: Machine, stamp: str) -> PathState | None:
        """Delete a folder that was moved aside, and return the identity file that it had."""
        place = f"{DATA}/{ASIDE}.{stamp}/"
        gone = {path: machine.paths.pop(path) for path in list(machine.paths) if path.startswith(place)}
        return gone.get(place + IDENTITY_COPY)
