"""Compare members by copies of their databases, on this computer.

Unlike a hash, that takes a download from each member. But it delays no write, names the keys, and works if etcd is stopped.
A `History` is one downloaded database, with its revisions. `hashed` is the result of the comparison by hashes.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import islice
from pathlib import Path

from ...engine.session.session import Session
from ...errors import Failed, Unreachable, message_without_host
from ...etcd.files.bbolt import Malformed
from ...local.spool import refuse_full
from ...observed.state import ClusterState, quorum
from ...plan.steps import snapshot
from .comparison import Comparison
from .differences import Difference, History, differences

MAX_DIFFERENCES = 10  # listed for each group that differs from the largest


@dataclass
class Databases:
    """Downloads the members' databases into a private folder, and sorts the members into groups."""

    session: Session
    state: ClusterState
    folder: Path
    saved: Mapping[str, Path]
    """Snapshots that were taken after `state` was observed, by node. They need no second download."""
    optional: frozenset[str] = frozenset()
    """The nodes that are left out once a majority agrees."""
    _groups: dict[History, list[str]] = field(default_factory=dict)
    """For the first database of each group, the nodes that agree with it."""
    _histories: dict[str, History] = field(default_factory=dict)
    _damaged: dict[str, str] = field(default_factory=dict)
    _skipped: dict[str, str] = field(default_factory=dict)

    def complete(self, hashed: Comparison, stopped: Iterable[str]) -> Comparison:
        """Add the members that gave no hash, and the keys that differ. The groups that the hashes gave are kept."""
        for group in hashed.groups:
            history = next(self._read(self._in_order(group)), None)  # one database stands for its group
            if history is None:
                return replace(hashed, evidence={**hashed.evidence, **self._damaged})
            self._groups[history] = list(group)
        for history in self._read(self._still_needed(hashed)):
            self._add(history)
        # The newest first: an old database can agree with two newer ones that differ.
        for history in sorted(self._read(stopped), key=lambda history: history.last, reverse=True):
            self._add(history)
        return self._result(hashed)

    def _in_order(self, names: Iterable[str]) -> list[str]:
        """Sort nodes so that few databases are downloaded, and that of the leader only if needed."""
        return sorted(
            names,
            key=lambda name: (name not in self.saved, name in self.optional, name == self.state.leader, name),
        )

    def _still_needed(self, hashed: Comparison) -> Iterator[str]:
        """Yield the serving members without a hash. Lazy on purpose: each added database may complete a majority."""
        for name in self._in_order(hashed.serving.difference(hashed.compared)):
            has_majority = any(len(group) >= quorum(hashed.voter_count) for group in self._groups.values())
            if has_majority and name in self.optional:
                continue
            if name in hashed.spared_from_hash:
                self.session.ui.tell(f"{name} is compared by a snapshot: {hashed.skipped[name]}")
            yield name

    def _read(self, names: Iterable[str]) -> Iterator[History]:
        for name in names:
            try:
                self._histories[name] = History.read(name, self.saved.get(name) or self._download(name))
            except Malformed as error:
                self._damaged[name] = f"its database is damaged: {error}"
            except (Failed, Unreachable) as problem:
                self._skipped[name] = message_without_host(name, problem)
                self.session.ui.tell(f"the database of {name} could not be read: {self._skipped[name]}")
            else:
                yield self._histories[name]

    def _download(self, name: str) -> Path:
        host = self.session.fleet.hosts[name]
        config = self.state.installed[name]
        path = self.folder / name
        self.session.ui.tell(f"downloading the database of {name} to compare it")
        if name in self.state.serving and (status := self.state.endpoints.get(name)):
            refuse_full(self.folder, status.db_size)
            # Under the alarm CORRUPT, etcd gives no snapshot, so the file is copied.
            with suppress(snapshot.Incomplete):
                snapshot.fetch(host, config.client, path, lambda size: None, status.db_size)
                return path
        snapshot.fetch_file(host, config.data, path, lambda size: None)
        return path

    def _add(self, history: History) -> None:
        matching = [
            names for other, names in self._groups.items() if not any(self._differences(other, history))
        ]
        if not matching:
            self._groups[history] = [history.node]
            return
        if len(matching) == 1:
            matching[0].append(history.node)
        else:
            self._skipped[history.node] = (
                "its database does not cover the revisions in which the others differ"
            )
        if history.node not in self.saved:  # only the first database of a group is needed again
            history.path.unlink()

    def _differences(self, first: History, second: History) -> Iterator[Difference]:
        """List what differs between two databases.

        If both members serve, each snapshot followed a linearizable read. So it must have `reached` both observed revisions.
        """
        pair = (first.node, second.node)
        statuses = self.state.endpoints
        both_serve = all(name in self.state.serving and name in statuses for name in pair)
        reached = max(statuses[name].revision for name in pair) if both_serve else 0
        return differences(first, second, reached)

    def _result(self, hashed: Comparison) -> Comparison:
        largest_first = sorted(self._groups, key=lambda history: len(self._groups[history]), reverse=True)
        groups = [tuple(self._groups[history]) for history in largest_first]
        groups += [(name,) for name in self._damaged if name not in hashed.compared]
        compared = {name for group in groups for name in group}
        last_revisions = {name: history.last for name, history in self._histories.items() if name in compared}
        evidence = {}
        for name, last in last_revisions.items():
            source = "snapshot" if name in hashed.serving else "not serving; its file ends"
            evidence[name] = f"{source} at revision {last}"
        skipped = {**hashed.skipped, **self._skipped}
        keys = {}
        for history in largest_first[1:]:
            keys[history.node] = tuple(islice(self._differences(largest_first[0], history), MAX_DIFFERENCES))
        return replace(
            hashed,
            groups=tuple(groups),
            revision=min(filter(None, (hashed.revision, *last_revisions.values())), default=0),
            evidence={**evidence, **hashed.evidence, **self._damaged},
            skipped={name: why for name, why in skipped.items() if name not in compared},
            keys=keys,
        )
