"""Bring some keys back, from a backup or from the cluster's own history. No member stops, and no key is deleted.

Dangers, and what is done about them:

- A client may write a key after the plan was made. Each write is a transaction that then fails.
- A newer value is lost if it is replaced. That needs `overwrite`, and a confirmation with the cluster's name.
- A key with a lease, such as a lock, would come back without it and never expire. It is left out.
- An old key of Patroni's, such as a request for a switchover, could change PostgreSQL's primary. It is left out.
- A member's history may be damaged. Every member that serves must have the same keys at that revision.
- The keys could fill the database, and etcd would reject all writes. That is refused.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from hashlib import sha256

from ...desired.inventory.model import ClusterSpec
from ...engine.carry_out import carry_out
from ...engine.rollout.observe_members import observe_members
from ...engine.session.consent import Consent
from ...engine.session.session import Session, require_addresses
from ...errors import Failed, Refused, UsageError, in_full, unchanged
from ...etcd_api.gateway import ERRORS, MemberApi
from ...etcd_files.revisions import Revisions
from ...observed.clients import patroni
from ...observed.clients.patroni import Scopes
from ...observed.data import keys
from ...observed.data.keys import KeyValue, Selection
from ...observed.data.quota import advise_raising, running_quota
from ...observed.state import ClusterState
from ...plan.step import Fact, PlainLines, Plan, Stage
from ...plan.steps.keys import WriteKeys
from ...values import untrusted
from ...values.codes import Coded
from ...values.quantities import counted, size
from ..auth import admin
from ..backups.fetch import FetchedBackup
from ..patroni.patroni import read_scopes
from .backup_checks import refuse_other_cluster

MAX_MEMORY_BYTES = 256 << 20
"""Bytes of memory for the keys of one run."""
PER_KEY = 300
"""Bytes that a key takes besides its name and value, in our memory and in etcd's file."""
MAX_KEYS_SHOWN = 100
"""The most keys that a message names."""
_PRESENT = 0
"""The revision to ask for to get the present keys."""
_REVISION_ERRORS = {
    "required revision has been compacted": "was compacted; take the keys from a backup, with `--from latest`",
    "required revision is a future revision": "has not been reached yet",
}

Keys = Mapping[bytes, KeyValue]


@dataclass(frozen=True)
class KeyRequest:
    """Which keys, and from where: a backup, or a revision."""

    selection: Selection
    source: FetchedBackup | int
    overwrite: bool = False

    @property
    def origin(self) -> str:
        return f"revision {self.source}" if isinstance(self.source, int) else self.source.name


def restore_keys(session: Session, consent: Consent, request: KeyRequest) -> Plan:
    """Create the selected keys that are missing; with `overwrite`, also put back those that differ."""
    cluster = require_addresses(session.cluster)
    source = request.source
    if not isinstance(source, int):
        refuse_other_cluster(cluster, source)
    state = observe_members(session)
    node = state.leader if state.leader in state.serving else min(state.serving)
    connect = partial(admin.connect_as_node, session, node, keys.LARGEST_ANSWER)
    read = partial(_read, node, connect, request.selection)

    if isinstance(source, int):
        former = _collect(read(source))
        _refuse_disputed(session, request, source, former, set(state.serving) - {node})
    else:
        former = _collect(keys_in_backup(source, request.selection))
    present_scopes = read_scopes(session) if any(map(patroni.prefix_of, former)) else {}
    step = WriteKeys(node, "", (), connect)
    present = _digests(read(_PRESENT))
    key_plan = plan(request, former, present, step, set(risky_patroni_keys(former, present_scopes)))
    written = [key for step in key_plan.steps if isinstance(step, WriteKeys) for key in step.keys]

    def run(session: Session) -> None:
        session.execute(key_plan)
        _verify(written, _digests(read(_PRESENT)))

    if key_plan:
        _refuse_without_room(cluster, state, _bytes_needed(written))
        carry_out(session, consent, key_plan, state, run)
    return key_plan


def _refuse_disputed(
    session: Session, request: KeyRequest, revision: int, former: Keys, other_nodes: Collection[str]
) -> None:
    """Refuse keys from one member's history unless the other members have the same."""
    expected = _digests(former.values())
    for node in sorted(other_nodes):
        connect = partial(admin.connect_as_node, session, node, keys.LARGEST_ANSWER)
        if _digests(_read(node, connect, request.selection, revision)) != expected:
            message = f"the members disagree about these keys at revision {revision}"
            raise unchanged(Refused(Coded("data-differs", message), "run `compare`, which names the repair"))


def risky_patroni_keys(former: Keys, present_scopes: Scopes) -> Iterator[bytes]:
    """List the keys that could change a primary. A running Patroni rewrites all its keys except `config`."""
    for prefix in {*patroni.scopes(former.values()), *present_scopes}:
        yield from (prefix + patroni.FAILOVER, prefix + patroni.SYNC)
    running = [scope for scope in present_scopes.values() if scope.members]
    for scope in running:
        yield from (scope.prefix + name for name in patroni.NAMES if name != patroni.CONFIG)
        if scope.config and (key := former.get(scope.prefix + patroni.CONFIG)):
            old = patroni.document(key.value)
            if any(old.get(name) != scope.config.get(name) for name in ("pause", "standby_cluster")):
                yield key.key


def plan(
    request: KeyRequest, former: Keys, present: Keys, step: WriteKeys, patroni_keys: Collection[bytes] = ()
) -> Plan:
    """Plan to write the `former` keys that the cluster lacks, and with `overwrite` those that differ.

    The values of `present` are digests. `step` is the template of the plan's steps: it names the member to write through.
    """
    if not former:
        raise UsageError(
            f"{request.origin} has none of these keys; nothing was changed",
            "check the spelling, or choose an earlier revision or a backup from `backup.list`",
        )
    changed = [key for key in sorted(former) if not _has_same_value(present, former[key])]
    leased = {key for key in changed if former[key].leased or (key in present and present[key].leased)}
    allowed = [key for key in changed if key not in leased and key not in patroni_keys]
    missing = [replace(former[key], modified=0) for key in allowed if key not in present]
    differ = [replace(former[key], modified=present[key].modified) for key in allowed if key in present]
    entries_by_verb = {"create": missing, "overwrite": differ if request.overwrite else []}
    steps = tuple(
        replace(step, verb=verb, keys=tuple(entries), diff=_listing(entries))
        for verb, entries in entries_by_verb.items()
        if entries
    )
    counts = (
        f"missing: {len(missing)}; with another value: {len(differ)}; unchanged: {len(former) - len(changed)}; "
        f"only in the cluster, and kept: {len(present.keys() - former.keys())}"
    )
    notes = [
        Fact(counts),
        *_unmatched_notes(request, former),
        *_notes(request, [entry.key for entry in differ], leased),
    ]
    if risky := [key for key in changed if key in patroni_keys]:
        notes.append(
            f"keys of Patroni that could change PostgreSQL's primary are left out: {_list_names(risky)}"
        )
    if_empty = "the notes say which keys were left out" if changed else "no key is missing"
    stage = Stage("Write the keys", steps)
    key_plan = Plan(f"restore keys from {request.origin}", (stage,), tuple(notes), if_empty=if_empty)
    return key_plan.with_dangers(_dangers(request, len(entries_by_verb["overwrite"])) if key_plan else ())


def _unmatched_notes(request: KeyRequest, former: Keys) -> Iterator[str]:
    selection = request.selection
    absent = [key for key in selection.keys if key not in former]
    absent += [prefix for prefix in selection.prefixes if not any(key.startswith(prefix) for key in former)]
    if absent:
        yield f"{request.origin} has nothing for {_list_names(absent)}: check the spelling"


def _notes(request: KeyRequest, differ: Collection[bytes], leased: Collection[bytes]) -> Iterator[str]:
    if differ and not request.overwrite:
        yield f"keys with another value are kept, unless you add `--overwrite`: {_list_names(differ)}"
    if leased:
        yield f"keys with a lease are left out, since their owner must write them: {_list_names(leased)}"
    if isinstance(request.source, FetchedBackup):
        yield from request.source.notes


def _dangers(request: KeyRequest, overwritten: int) -> Iterator[Coded]:
    if overwritten:
        yield Coded("loses-writes", f"the present value of {counted(overwritten, 'key')} is replaced")
    if isinstance(request.source, FetchedBackup) and request.source.unproven:
        yield Coded("unverified-backup", request.source.unproven)


def _listing(entries: Iterable[KeyValue]) -> PlainLines:
    return PlainLines("\n".join(f"+{untrusted.key(entry.key)}" for entry in entries))


def _list_names(names: Collection[bytes]) -> str:
    more = (
        f" and {len(names) - MAX_KEYS_SHOWN} more, which a longer prefix shows"
        if len(names) > MAX_KEYS_SHOWN
        else ""
    )
    return " ".join(map(untrusted.key, sorted(names)[:MAX_KEYS_SHOWN])) + more


def keys_in_backup(backup: FetchedBackup, selection: Selection) -> Iterator[KeyValue]:
    """Yield the selected keys that exist in a backup, with their last values.

    The file is read twice: the first pass finds each key's last revision, so that no older value is kept in memory.
    """
    last_positions: dict[bytes, int] = {}
    for position, entry in enumerate(Revisions(backup.path)):
        if entry.key in selection:
            last_positions[entry.key] = -1 if entry.deleted else position
    for position, entry in enumerate(Revisions(backup.path)):
        if last_positions.get(entry.key) == position:
            yield KeyValue(entry.key, *entry.content())


def _read(
    node: str, connect: Callable[[], MemberApi], selection: Selection, revision: int
) -> Iterator[KeyValue]:
    try:
        with closing(connect()) as etcd:
            yield from keys.read(etcd, selection, revision)
    except ERRORS as error:
        for words, meaning in _REVISION_ERRORS.items():
            if words in str(error):
                raise unchanged(UsageError(f"revision {revision} {meaning}")) from error
        raise Failed(f"{node}: the keys cannot be read: {in_full(node, error)}", "see `health`") from error


def _collect(entries: Iterable[KeyValue]) -> Keys:
    """Gather entries by key; Refused if they exceed `MAX_MEMORY_BYTES`."""
    by_key = {}
    total_bytes = 0
    for entry in entries:
        by_key[entry.key] = entry
        total_bytes += _bytes_needed([entry])
        if total_bytes > MAX_MEMORY_BYTES:
            message = f"the selected keys take more than {size(MAX_MEMORY_BYTES)}"
            raise Refused(message, "choose longer prefixes, and run the task for each")
    return by_key


def _digests(entries: Iterable[KeyValue]) -> Keys:
    """Gather entries by key, each with the SHA-256 of its value in place of the value."""
    return _collect(replace(entry, value=sha256(entry.value).digest()) for entry in entries)


def _has_same_value(present: Keys, wanted: KeyValue) -> bool:
    return wanted.key in present and present[wanted.key].value == sha256(wanted.value).digest()


def _bytes_needed(entries: Iterable[KeyValue]) -> int:
    return sum(len(entry.key) + len(entry.value) + PER_KEY for entry in entries)


def _refuse_without_room(cluster: ClusterSpec, state: ClusterState, new_bytes: int) -> None:
    """Refuse during an alarm, and if the keys may raise one. A value may take twice its size in etcd's pages."""
    for name, endpoint in state.endpoints.items():
        if endpoint.alarms:
            raise unchanged(Refused("an alarm is active, so etcd rejects writes", "run `alarms.resolve`"))
        quota = running_quota(cluster.node(name), state.hosts[name])
        if quota and max(endpoint.db_size, endpoint.db_in_use + 2 * new_bytes) >= quota:
            message = f"{size(new_bytes)} more may fill the database of {name}, whose quota is {size(quota)}"
            raise unchanged(Refused(message, f"see `usage`, or {advise_raising(state.hosts[name])}"))


def _verify(written: Iterable[KeyValue], present: Keys) -> None:
    """Fail unless the cluster has every written key, with the written value."""
    if unwritten := [entry.key for entry in written if not _has_same_value(present, entry)]:
        raise Failed(
            f"the other keys are restored, but not these: {_list_names(unwritten)}",
            "a client has changed them since the plan, or they exceed `max-request-bytes`; run the task again for a "
            "new plan",
        )
