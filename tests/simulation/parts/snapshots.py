"""Data that is restored from snapshots, while the previous data is moved aside."""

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
from tests.simulation.machine import DATA, IDENTITY, MARKER, Machine
from tests.simulation.parts.part import Part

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
class Snapshots(Part):
    """With this part, the member with the longest log decides what counts as acknowledged."""

    files: dict[Path, list[str]] = field(default_factory=dict)
    """The log in each snapshot."""
    restored: dict[str, TokenAndLog] = field(default_factory=dict)
    """The restored data that waits to be swapped in, by host."""
    kept: dict[tuple[str, str], TokenAndLog] = field(default_factory=dict)
    """The data that was moved aside, by host and time stamp."""
    raised: dict[str | Path, int] = field(default_factory=dict)
    """By cluster token or snapshot file: how far its revision is above the length of its log."""
    terms: dict[str, int] = field(default_factory=dict)
    """By cluster token: the Raft term of each restored cluster that has had a leader."""
    served_as: dict[str, int] = field(default_factory=dict)
    """By cluster token: the ID of each cluster that has served. New addresses do not change it."""
    logs_have_real_ids: bool = False
    """Whether a log names the ID under which its cluster serves. Otherwise its number only tells clusters apart."""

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
                    cluster=self._cluster_in_log(name, token),
                    restored=bool(token),
                )
                survivors[name] = Survivor(
                    name, tail, FIRST_FILE, written=datetime.now(UTC), database_bytes=1000
                )
        return survivors

    def _cluster_in_log(self, name: str, token: str) -> int:
        if not self.logs_have_real_ids:
            return hash(token) & 0xFFFF
        token = token or self.world.machines[name].flag("initial-cluster-token")
        cluster, _ = self.world.ids(name, token)
        return self.served_as.get(token, cluster)

    def before_settling(self) -> None:
        world = self.world
        candidates = world.electable()
        if candidates and world.leader not in candidates:
            logs = [each.log or [] for each in world.connected_members(candidates[0])]
            world.acknowledged = max(logs, key=len)

    def after_settling(self) -> None:
        if leader := self.world.machines.get(self.world.leader):
            self.terms.setdefault(leader.token, 2)
            token = leader.token or leader.flag("initial-cluster-token")
            if token not in self.served_as:
                self.served_as[token], _ = self.world.ids(leader.name, token)

    def do(self, step: Step) -> bool:
        machine = self.world.machines[step.host]
        match step:
            case SnapshotFromData(into=into, data=data):
                token, log = self.data_at(step.host, data)
                assert log is not None
                self.files[into] = list(log)
                self.raised[into] = self.raised.get(token, 0)
            case EditSnapshot(snapshot=snapshot, into=into):
                self.files[into] = self.files[snapshot]
                self.raised[into] = self.raised.get(snapshot, 0)
            case PrepareData(snapshot=snapshot, words=words):
                (token,) = (word.partition("=")[2] for word in words if "cluster-token=" in word)
                log = list(self.files[snapshot])
                self.restored[step.host] = token, log
                revision = restored_revision(words, self.raised.get(snapshot, 0) + len(log))
                self.raised[token] = revision - len(log)
            case SwapData(places=places, mark=text):
                # A rerun keeps the original data, and moves the earlier run's data aside under another stamp.
                is_rerun = (step.host, places.old_data_stamp) in self.kept
                stamp = places.superseded_stamp if is_rerun else places.old_data_stamp
                self._swap(machine, stamp, new_data=self.restored.pop(step.host))
                machine.write([FileSpec(IDENTITY, text.encode())])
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
                return False
        return True

    def _swap(self, machine: Machine, stamp: str, new_data: TokenAndLog) -> None:
        """Move a machine's data aside under `stamp`, and put `new_data` in its place."""
        assert not machine.running, "data was taken from under a running member"
        had_data = machine.log is not None
        self.kept[machine.name, stamp] = machine.token, machine.log
        machine.token, machine.log = new_data
        self.world.history.add(machine.name)

        aside = f"{DATA}/{ASIDE}.{stamp}"
        machine.paths[f"{aside}/whole"] = PathState("other")  # marks a folder that has all of the old data
        if had_data:
            machine.paths[f"{aside}/member"] = PathState("other")
        if MARKER in machine.paths:
            machine.paths[f"{aside}/{IDENTITY_COPY}"] = machine.paths[IDENTITY]

    def data_at(self, name: str, place: str) -> TokenAndLog:
        """Return the data at a path, which is the data directory or a folder that was moved aside."""
        machine = self.world.machines[name]
        stamp = place.partition(f"/{ASIDE}.")[2]
        return self.kept[name, stamp] if stamp else (machine.token, machine.log)

    def _delete_aside(self, machine: Machine, stamp: str) -> PathState | None:
        """Delete a folder that was moved aside, and return the identity file that it had."""
        place = f"{DATA}/{ASIDE}.{stamp}/"
        gone = {path: machine.paths.pop(path) for path in list(machine.paths) if path.startswith(place)}
        return gone.get(place + IDENTITY_COPY)
