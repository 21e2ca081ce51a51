"""Find out what is sound in a member's files, which is to say undamaged.

A database file has up to two *states*, the newest and the one before. A sound one is a *base* to replay the log on.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path

from ....etcd.files.bbolt import Malformed, read_meta_pages
from ....etcd.files.database_check import AppliedPosition, check_state
from ....etcd.files.requests import may_raise_revision, written_keys
from ....etcd.files.stored_cluster import stored_cluster
from ....etcd.files.wal_entries import LogExtent, MemberLog
from ....observed.data.v2_store import snapshot_has_keys
from .files import MemberFiles
from .loose_pages import highest_revision
from .method import EMPTY, Base, Outcome, SalvageMethod, choose_method

Sent = Callable[[int], None]  # reports progress: gets the number of bytes just read
_STATE_TITLES = ("the newest state of the database", "the state before it")
LISTED_KEYS = 10_000


@dataclass
class Examination:
    """What is sound in one member's files. The functions of this module fill it in."""

    files: MemberFiles
    log: MemberLog
    extent: LogExtent  # how far the log reaches, corrected by what the other files show
    cut_off: MemberLog | None = None
    """The original log, if etcd has cut readable entries off it and continued without them; otherwise None."""
    bases: list[Base] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)
    """A sentence about each state that was examined."""

    def method(self, *, partial: bool = False) -> SalvageMethod:  # the best base, and how far a replay gets
        return choose_method(self.bases, self.extent, partial=partial)

    @property
    def has_unused_entries(self) -> bool:
        return self.method().last_index < self.extent.highest_index

    @property
    def rank(self) -> tuple[int, int]:
        """The term and index of the last entry that can be recovered. raft compares members by these."""
        method = self.method()
        term = self.log.term_at(method.last_index) or method.base.applied.term  # 0: the log lacks the entry
        return term, method.last_index

    @property
    def minor(self) -> int:
        """The minor version of etcd that wrote the data; 0 if unknown."""
        stored = stored_cluster(self.files.database).minor if self.files.database else 0
        return max(stored, self.log.minor, *(base.applied.minor for base in self.bases))

    def members(self) -> frozenset[int]:
        """Return the cluster's members, learners included, as this member last knew them; none if that is lost."""
        method = self.method()
        if method.outcome is Outcome.NOTHING:
            return frozenset()
        return self.log.members_after(method.base.applied.index, method.base.applied.members)

    @property
    def is_only_member(self) -> bool:
        return len(self.members()) == 1

    def highest_revision(self) -> int:
        """Return the highest revision that a replay can reach. An entry adds at most one."""
        method = self.method()
        requests = self.log.requests(after=method.base.applied.index, last=method.last_index)
        return method.base.applied.revision + sum(map(may_raise_revision, requests))

    def damaged_parts(self) -> list[str]:
        """Name the parts that keep etcd from starting with all the data in these files: the database, the log, or both."""
        base = self.method().base
        has_sound_database = base.place is not None and base.place[0] == self.files.database  # [0]: its file
        parts = []
        if not has_sound_database or base.is_previous:
            parts.append("database")
        if self.log.first_damaged or self.cut_off or not self.extent.stretches or self.has_unused_entries:
            parts.append("log")
        return parts

    @property
    def has_v2_keys(self) -> bool:
        """Whether the newest readable `.snap` file has keys of the v2 API, or a later entry of the log writes one."""
        for index, path in sorted(self.files.snapshots.items(), reverse=True):
            has_keys = snapshot_has_keys(path.read_bytes())
            if has_keys is not None:
                return has_keys or self.log.last_v2_write > index
        return self.log.last_v2_write > 0

    def later_keys(self) -> list[bytes]:
        """List the keys of the readable entries that cannot be recovered, up to `LISTED_KEYS`."""
        requests = self.log.requests(after=self.method().last_index)
        if self.cut_off:
            before_cut = self.cut_off.extent.stretches[0]  # the entries up to the first damage
            requests = chain(self.cut_off.requests(after=before_cut[-1]), requests)
        keys: set[bytes] = set()
        for key in chain.from_iterable(map(written_keys, requests)):
            keys.add(key)
            if len(keys) == LISTED_KEYS:
                break
        return sorted(keys)


def examine(files: MemberFiles, sent: Sent) -> Examination:
    """Read the whole log, and find the newest sound state of each database file."""
    log = MemberLog(files.log, sent)
    findings = Examination(files, log, _extent(files, log))
    if files.database:
        _add_bases(findings, files.database, "the database", sent)
    else:
        findings.lines.append("the database is missing")
    _consider_uncut_log(findings, sent)
    for path in files.received_databases:
        _add_bases(findings, path, path.name, sent)
    _doubt_first_start(findings)
    return findings


def _doubt_first_start(findings: Examination) -> None:
    """Rule out a replay onto an empty database, if the damaged one has more revisions than the log has entries.

    After its log was deleted, etcd begins a new one that looks like a first start. An entry adds at most one revision.
    """
    method = findings.method()
    database = findings.files.database
    if method.outcome is not Outcome.EVERYTHING or method.base is not EMPTY or database is None:
        return
    if (revision := highest_revision(database)) > method.last_index:
        findings.lines.append(
            f"a page of the database has revision {revision}, so this log is not its whole past"
        )
        findings.extent = replace(findings.extent, began_empty=False)


def add_backup(findings: Examination, backup: Path, sent: Sent) -> None:
    """Add a backup as one more base, if it belongs to the member's log."""
    _add_bases(findings, backup, f"the backup {backup.name}", sent)


def _extent(files: MemberFiles, log: MemberLog) -> LogExtent:
    """Return how far the log reaches. A `.snap` file with a higher index shows that the log has lost its end."""
    extent = log.extent
    if files.snapshot_index > extent.highest_index:
        return replace(extent, highest_index=files.snapshot_index, ends_cleanly=False)
    return extent


def _add_bases(findings: Examination, path: Path, title: str, sent: Sent) -> None:
    """Add a file's newest sound state, if it belongs to the log. Only the member's own database has a second try."""
    is_members_database = path == findings.files.database
    try:
        with path.open("rb") as file:
            states = read_meta_pages(file)
    except Malformed as damage:
        findings.lines.append(f"{title} is damaged ({damage if path.stat().st_size else 'it is empty'})")
        return
    titles = _STATE_TITLES if is_members_database and len(states) > 1 else (title,)
    for state_title, state in zip(titles, states, strict=False):
        try:
            applied = check_state(path, state, sent)
        except Malformed as damage:
            findings.lines.append(f"{state_title} is damaged ({damage})")
            continue
        must_be_in_log = not is_members_database or _may_precede_restore(applied, findings.extent)
        log = findings.log
        if _is_foreign(applied, log) or (must_be_in_log and not _last_write_fits(applied, log)):
            findings.lines.append(
                f"{state_title} is from another cluster than the log, or from before its restore"
            )
            if is_members_database:  # then nothing shows whether the database or the log is right
                findings.extent = replace(findings.extent, began_empty=False)
        else:
            findings.lines.append(f"{state_title} is sound, and ends at entry {applied.index}")
            findings.bases.append(Base(applied, (path, state), is_previous=state is not states[0]))
        return


def _is_foreign(applied: AppliedPosition, log: MemberLog) -> bool:
    """Whether a state is from another cluster than the log, or from before a restore, which begins the indexes anew."""
    lacks_this_member = bool(log.member_id and applied.members) and log.member_id not in applied.members
    terms = {applied.term, log.term_at(applied.index)} - {0}  # 0 is unknown; known terms must agree
    return lacks_this_member or len(terms) > 1


def _may_precede_restore(applied: AppliedPosition, extent: LogExtent) -> bool:
    """Whether the database may be an older snapshot that someone copied over the member's, and the log could show that.

    That takes a log that may follow a restore and has every entry up to the state, and a state that ends with a put.
    """
    return applied.ends_with_put and not extent.began_empty and extent.end_after(0) >= applied.index


def _last_write_fits(applied: AppliedPosition, log: MemberLog) -> bool:
    """Whether the log has the state's last put, or has no write at all up to that state.

    IDs cannot show that a state belongs to a log: after a restore by hand, even the member's ID may be the same.
    """
    key, value = applied.last_put
    has_writes = False
    for request in log.requests(after=0, last=applied.index):
        keys = list(written_keys(request))
        if key in keys and value in request:  # the value is searched for in the raw bytes
            return True
        has_writes |= bool(keys)
    return bool(log.files) and not has_writes


def _consider_uncut_log(findings: Examination, sent: Sent) -> None:
    """Use the original of a log that etcd has cut, or else record that entries were cut off.

    etcd takes a lost sector for the end of the log, cuts the log there, and keeps the original.
    """
    uncut = MemberLog(findings.files.uncut_log, sent)
    original = uncut.extent
    if not original.stretches:
        return
    present_end = findings.log.extent.highest_index
    database_is_ahead = any(base.applied.index > present_end for base in findings.bases)
    if database_is_ahead and original.highest_index > present_end:  # the database has applied lost entries
        findings.log = uncut
        findings.extent = _extent(findings.files, uncut)
    elif original.highest_index > original.stretches[0][-1]:  # the original has entries after its first gap
        findings.cut_off = uncut
        findings.extent = replace(findings.extent, ends_cleanly=False)
