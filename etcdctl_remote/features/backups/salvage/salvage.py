"""Make a snapshot of what is sound in a member's files, prove it by a test restore (a *drill*), and say what it holds.

Dangers, and what is done about them:

- The files may be the last copy. They are only read; etcd runs on copies in a private folder.
- A result with only some keys may look complete. Only `choose_method` can declare a result complete, or a state that the
  cluster really had.
- The result may serve reads, but take no writes. A temporary member is restored from it, and takes a write.
"""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from ....errors import Refused
from ....local.background import start_in_background
from ....local.spool import refuse_full
from ....observed.data.v2_store import HOLDS_NO_V2
from ....values import untrusted
from ....values.quantities import pluralize
from ..stored.agreement import NEVER_TRUE
from ..trial_member import ROOM, DrillResult, drill_locally
from . import replay
from .findings import Examination, Sent
from .loose_pages import collect_pages
from .method import EMPTY, Outcome, SalvageMethod

Stage = Callable[[str, int], AbstractContextManager[Sent]]
"""Shows the progress of one stage, by its title and its bytes, or `_NO_SIZE`."""
_NO_SIZE = 0
PARTIAL = "keys may be missing, old, or back from deletion"
NAMED_KEYS = 20  # the most lost keys that a message names


@dataclass(frozen=True)
class TemporaryEtcd:
    """Runs the member's version of etcd, on this computer or on a host: to replay a log, and to test the result."""

    replay: Callable[[Path], None]
    prove: Callable[[Path], DrillResult]

    @classmethod
    def here(cls, programs: Path) -> TemporaryEtcd:
        return cls(
            replay=partial(replay.replay_here, programs),
            prove=partial(_prove_here, programs),
        )


def _prove_here(programs: Path, database: Path) -> DrillResult:
    """Test-restore a database on this computer, and append the checksum that makes it a snapshot.

    A local drill works without the checksum, so both run at the same time.
    """
    with database.open("r+b") as file:
        checksum = start_in_background(hashlib.file_digest, file, "sha256")
        proof = drill_locally(programs, database, database.parent)
        file.write(checksum.result().digest())
    return proof


@dataclass(frozen=True)
class Salvaged:
    path: Path
    outcome: Outcome
    proof: DrillResult
    later_keys: tuple[bytes, ...]  # the keys of log entries that are readable, but could not be recovered
    had_all_writes: bool
    """Whether this was the only member, so that the cluster cannot have acknowledged a write that it never got."""
    is_committed: bool = True
    """Whether the last entry is known to be committed. A leader that was cut off may log entries that never are."""
    lacks_v2_keys: bool = False
    """Whether the member had keys of the v2 API, or served that API. No snapshot holds them."""

    @property
    def amount(self) -> str:
        return f"{pluralize(self.proof.content.keys, 'key')} at revision {self.proof.content.revision}"

    @property
    def is_lossless(self) -> bool:
        return self.outcome is Outcome.EVERYTHING and self.had_all_writes and not self.lacks_v2_keys

    @property
    def loss(self) -> str:
        """What is lost, as one or more sentences. The caller adds the last full stop."""
        if self.is_lossless:
            return "No acknowledged write is lost"
        if self.lacks_v2_keys:
            return f"{self._v3_loss}. But the result {HOLDS_NO_V2}: those are lost"
        return self._v3_loss

    @property
    def _v3_loss(self) -> str:
        if self.outcome is Outcome.EVERYTHING and self.had_all_writes:
            return "That is every acknowledged write of the v3 API"
        if self.outcome is Outcome.EVERYTHING:
            return (
                "That is all that this member had received. Other members may have acknowledged later writes"
            )
        if self.outcome is Outcome.PARTIAL:
            auth = "on" if self.proof.auth else "off"
            return f"{NEVER_TRUE}: {PARTIAL}. In this data, etcd's auth is {auth}"
        lost = "The cluster really had this state, but any later write is lost"
        if not self.is_committed:
            lost = "The member's log leads to this state, whose last write may be unacknowledged. Any later write is lost"
        lost += ", also one of users or auth"
        if not self.later_keys:
            return lost
        names = " ".join(map(untrusted.key, self.later_keys[:NAMED_KEYS]))
        unnamed = len(self.later_keys[NAMED_KEYS:])
        more = f", and {unnamed} more" if unnamed else ""
        return f"{lost}. The lost entries that can be read are about these keys: {names}{more}"


def describe(findings: Examination) -> Iterator[str]:
    """Say what is sound, in one sentence for each state and one for the log."""
    yield from findings.lines
    method = findings.method()
    yield _describe_log(findings, method)
    if method.outcome is Outcome.EARLIER_STATE and method.base is EMPTY:
        yield "compare the results with and without `--partial`: either the pages or the log may have more keys"


def _describe_log(findings: Examination, method: SalvageMethod) -> str:
    extent = findings.extent
    if not extent.stretches:  # a stretch is a run of readable entries without a gap
        return "no entry of the log can be read" if findings.log.files else "the log is missing"
    if method.outcome is Outcome.EVERYTHING and not findings.log.first_damaged:
        sentence = f"the log is sound up to entry {method.last_index}"
    else:
        spans = [f"{stretch[0]} to {stretch[-1]}" for stretch in extent.stretches[:5]]
        more = ", …" if len(extent.stretches) > len(spans) else ""
        sentence = f"the log has readable entries from {', '.join(spans)}{more}"
    if method.outcome is Outcome.NOTHING:
        sentence += ", but does not reach back to an empty cluster"
    elif method.base is EMPTY:
        sentence += ", and reaches back to the cluster's first start"
    elif method.outcome is Outcome.EVERYTHING and method.last_index > method.base.applied.index:
        sentence += ", and covers the gap"  # between the base and the member's last entry
    if findings.log.first_damaged:
        sentence += f". {findings.log.first_damaged.name} is damaged"
    if findings.cut_off:
        sentence += f". etcd has cut off entries that {findings.cut_off.files[-1].name} still has"
    elif not extent.ends_cleanly or method.last_index > extent.highest_index:
        sentence += ". Its end is incomplete"
    return sentence


class NothingTrue(Refused):
    """No state that the cluster really had can be recovered."""

    code = "nothing-to-salvage"


def nothing_to_salvage_error(hint: str) -> NothingTrue:
    return NothingTrue.unchanged(
        "no state that the cluster really had can be recovered from these files", hint
    )


def salvage(
    findings: Examination, method: SalvageMethod, etcd: TemporaryEtcd, folder: Path, stage: Stage
) -> Salvaged:
    """Carry out a method other than `NOTHING`. The snapshot is left in `folder`."""
    base_size = 0
    if method.base.place:
        base_file, _ = method.base.place
        base_size = base_file.stat().st_size
    refuse_full(folder, 2 * max(findings.files.size, base_size) + ROOM)
    if method.outcome is Outcome.PARTIAL:
        last_applied = _write_partial_base(findings, folder, stage)
        requests = findings.log.requests(after=last_applied)
    else:
        replay.write_base(method.base, folder)
        requests = findings.log.requests(after=method.base.applied.index, last=method.last_index)
    with stage("replay the log in a temporary etcd", _NO_SIZE):
        replay.write_log(requests, folder)
        etcd.replay(folder)
    with stage("restore a copy of the result, and test a write", _NO_SIZE):
        proof = etcd.prove(folder / replay.RESULT)
    if method.outcome is Outcome.PARTIAL and not proof.content.keys:
        raise NothingTrue.unchanged("not one key can be read", "restore a backup")
    later_keys = findings.later_keys() if method.outcome is Outcome.EARLIER_STATE else []
    committed = max(findings.log.committed, method.base.applied.index)
    return Salvaged(
        folder / replay.RESULT,
        method.outcome,
        proof,
        later_keys=tuple(later_keys),
        had_all_writes=findings.is_only_member,
        is_committed=findings.is_only_member or method.last_index <= committed,
        lacks_v2_keys=findings.has_v2_keys,
    )


def _write_partial_base(findings: Examination, folder: Path, stage: Stage) -> int:
    """Write a base from the readable pages. Return the last entry that the database had applied; 0 if unknown."""
    database = findings.files.database
    if database is None:
        replay.write_base(EMPTY, folder)
        return 0
    with stage("collect the readable pages", database.stat().st_size) as sent:
        return collect_pages(database, folder / replay.BASE, sent)
