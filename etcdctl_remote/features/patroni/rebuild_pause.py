"""Keep PostgreSQL's primary through a rebuild: the new data has Patroni paused, and without a leader.

A paused Patroni neither promotes nor demotes, and only a running primary takes the leader key. `patroni/resume.py`
ends the pause. A *scope* is one Patroni cluster: the keys below one prefix.

Nothing simpler is safe. If the old leader key comes back, the replica that it names promotes itself. Without a leader
key, a replica that lags can win the race for it. A copy of the current leader key may be outdated by the time of the
switch, and is lost if etcd is lost. A pause set beforehand is overwritten by the restore, and one set afterwards comes
too late. So a temporary etcd writes the pause into the snapshot.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from ...engine.session.session import Session
from ...local.spool import refuse_full
from ...observed.clients.patroni import CONFIG, LASTING, LEADER, SYNC, PatroniScope, Scopes, selection
from ...plan.step import Note
from ...values import untrusted
from . import old_keys, patroni
from .old_keys import OldKeys
from .record import PauseRecord, config_key, paused_by_us
from .steps import request


@dataclass(frozen=True)
class Pause:
    """Patroni's keys in the data that comes back, and in the running cluster."""

    old: OldKeys
    present_scopes: Scopes
    folder: Path
    read_again: Callable[[], Scopes] = dict  # by default it finds no scopes
    """Reads the running cluster: the operator may have paused Patroni while the plan waited for an answer."""

    @classmethod
    def of(cls, session: Session, await_old: Callable[[], OldKeys], folder: Path) -> Pause:
        """Read the running cluster, for a rebuild from data whose keys may still be read meanwhile."""
        read = partial(patroni.read_scopes, session)
        present_scopes = read()
        return cls(await_old(), present_scopes, folder, read)

    @property
    def edited_snapshot(self) -> Path:
        return self.folder / "edited.snapshot"

    @property
    def needed(self) -> bool:
        is_unreadable = self.old.revision is None  # such data may have Patroni's keys
        return bool(self.old.scopes or self.present_scopes) or is_unreadable

    def requests(self, snapshot: Path) -> Iterator[str]:
        """List the `etcdctl txn` lines that edit the snapshot. Read it first, if `self.old` is from another file."""
        in_snapshot = self.old if self.old.path == snapshot else old_keys.read_from_file(snapshot)
        old_data = self.old if in_snapshot.revision is None else in_snapshot
        current = replace(self, old=old_data, present_scopes=self.read_again() or self.present_scopes)
        for scope, record in current._new_scopes():
            refuse_full(self.folder, 2 * snapshot.stat().st_size)  # checks the free space
            # `LASTING` are the keys that have no lease, and do not ask Patroni to act.
            values = {name: scope.value(name) for name in LASTING if name in scope.keys}
            if record:
                values[CONFIG] = config_key(scope, paused=True).value
                yield from (request("put", key, value) for key, value in record.as_keys(scope.prefix).items())
            # Keys are deleted by prefix or name, because etcdctl 3.6 waits two seconds before it deletes a range.
            keys = selection(scope.prefix)
            yield from (request("del --prefix", prefix) for prefix in keys.prefixes)
            yield from (request("del", key) for key in keys.keys)
            yield from (request("put", scope.prefix + name, value) for name, value in values.items())

    def notes(self) -> Iterator[str | Note]:
        """Say which keys with a lease come back, and what becomes of each scope."""
        yield from self.old.notes(with_patroni=False)
        for scope, record in self._new_scopes():
            keeps_present = scope is self.present_scopes.get(scope.prefix)
            outcome = "keeps its present" if keeps_present else "gets the restored"
            note = f"{scope} {outcome} configuration, and no old leader key"
            if record:
                yield (
                    f"{note}. It is paused until its primary has taken that key again; a primary that has demoted "
                    "itself is promoted again, so Patroni must run on the last primary's host. If this run ends before "
                    "that, run `start`"
                )
            elif scope.paused:
                yield f"{note}. It stays paused, until you run `patronictl resume`"
            else:
                yield note

    def _new_scopes(self) -> Iterator[tuple[PatroniScope, PauseRecord | None]]:
        """Yield the keys of each scope in the new data, and the record of its pause; None if it is not to be paused."""
        for prefix in sorted({*self.old.scopes, *self.present_scopes}):
            old = self.old.scopes.get(prefix, PatroniScope(prefix, {}))
            today = self.present_scopes.get(prefix, PatroniScope(prefix, {}))
            # The old `sync` key is dropped: the replica that it names as synchronous may lag by now.
            restored = PatroniScope(prefix, {name: key for name, key in old.keys.items() if name != SYNC})
            scope = today if today.configured else restored
            may_run = today.members or not today.configured  # without present keys, Patroni may run unseen
            gets_our_pause = paused_by_us(scope) or (scope.configured and not scope.paused and may_run)
            yield scope, PauseRecord.of(today, old) if gets_our_pause else None


def changed_leaders(old: OldKeys, later: OldKeys) -> Iterator[str]:
    """Name the scopes whose old leader key would depose a member that has led since."""
    for prefix in sorted(old.scopes.keys() & later.scopes.keys()):
        old_leader = untrusted.key(old.scopes[prefix].value(LEADER))
        new_leader = untrusted.key(later.scopes[prefix].value(LEADER))
        if old_leader and new_leader and old_leader != new_leader:
            yield f"{old.scopes[prefix]} would promote {old_leader}, although {new_leader} has been the primary since"


def stale_leaders(old: OldKeys) -> Iterator[Note]:
    """Warn of the leader keys in data that is moved back as it is."""
    for scope in old.scopes.values():
        if leader := untrusted.key(scope.value(LEADER)):
            yield Note.loss(
                f"{scope} gets its old leader key back, so {leader} becomes the primary. If another member has been the "
                "primary since, PostgreSQL commits may be lost: then stop Patroni on all hosts first, and start it "
                f"{2 * scope.seconds('ttl')} s after this task, the last primary first"
            )
