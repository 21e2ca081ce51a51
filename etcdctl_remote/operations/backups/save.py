"""A backup: a snapshot that was restored once, and what is known of it, in every store the inventory names.

Dangers, and what is done about them:

- A snapshot that nobody can restore: it is restored, into a member of its own, before it is stored; what that holds is
  compared with the member it came from.
- A member that is behind gives an old snapshot: a linearizable read through it goes first.
- Half a file under a final name: stores take a file whole or not at all, and the manifest comes last.
- Keys of a CA beside a snapshot: they go along encrypted, or not at all.
- A store into which others write: what is known of a backup is signed, and `restore` goes by that.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

from ...backups import store as backups
from ...backups.drill import Unrestorable
from ...backups.manifest import APART, SUFFIX, Drill, Manifest, name_of, pki_of
from ...backups.seal import SUFFIX as SEALED
from ...backups.seal import seal
from ...backups.spool import refuse_full, write
from ...desired.inventory.model import ClusterSpec, PathsSpec, Version
from ...errors import Failed, Problem, Refused, UsageError
from ...observed import auth
from ...observed.state import DENIAL, ClusterState, HostState
from ...pki.archive import Archive, pack, tree
from ...pki.disk import exclusive
from ...pki.keyring import decrypt, encrypt, identities
from ...pki.store import Store
from ...plan.quorum_view import LAG, quorum_view
from ...plan.steps import snapshot
from ...quantities import age
from ...secret import Secret
from ..progress import LAPTOP, StageReporter
from ..session import Session
from .drill import DrillSite, compared
from .signing import sign_and_record


@dataclass(frozen=True)
class Saved:
    """What came of it."""

    manifest: Manifest
    stored: tuple[str, ...]
    """Where it lies now."""
    problems: tuple[str, ...] = ()
    """What is wrong with it, or with a store: it is no backup yet, or not everywhere."""
    made: tuple[str, ...] = ()
    """Folders that were not there before, but for those beside the inventory: a disk may not be mounted there."""


def backup(
    session: Session,
    stores: Sequence[backups.Store],
    folder: Path,
    *,
    drill: bool = True,
    node: str = "",
    pki: bytes = b"",
) -> Saved:
    """Save, restore once, compare, store. `pki` is the encrypted store of certificates that goes along.

    In between it lies in `folder`, which is ours alone.
    """
    now, cluster = session.observe(), session.cluster
    apart = clock_offset_note(now, datetime.now(UTC))
    if apart:
        session.ui.tell(_misdated(apart))
    source = now.hosts[choose_member(now, node)]
    doing = StageReporter(session, 2 + drill)
    taken_at = datetime.now(UTC) - max(apart, timedelta(0))
    path = folder / name_of(cluster.name, taken_at)
    found = _save_snapshot(doing, source, path, taken_at)
    problems: tuple[str, ...] = ()
    if drill:
        found, problems = _drill(doing, now, found, path)
    if cluster.backup.encrypt:
        found, path = _sealed(found, path, cluster.backup.encrypt)
    if pki:
        found = replace(found, pki=pki_of(path.name), pki_sha256=hashlib.sha256(pki).hexdigest())
    found = sign_and_record(session, found)
    stored, refused = _store(doing, stores, _files(found, path, pki))
    home = cluster.source.parent
    made = [store.url for store in stores if store.made and not Path(store.url).is_relative_to(home)]
    return Saved(found, stored, (*problems, *refused), tuple(made))


def clock_offset_note(now: ClusterState, here: datetime) -> timedelta:
    """Say by how much the clock here is ahead of those of the hosts, or behind them; nothing where it may be the look."""
    clocks = [host.clock for host in now.hosts.values() if host.clock]
    apart = timedelta(seconds=here.timestamp() - median(clocks)) if clocks else timedelta(0)
    return apart if abs(apart) > APART else timedelta(0)


def _misdated(apart: timedelta) -> str:
    """Say that the clocks differ, and which date the backup gets: never one that may be in the future."""
    by = age(timedelta(minutes=round(abs(apart) / timedelta(minutes=1))))
    how, whose = ("ahead of", "theirs") if apart > timedelta(0) else ("behind", "the one here")
    return (
        f"warning: the clock of this computer is {by} {how} those of the hosts, so one is wrong: see `date` "
        f"on both. The backup is dated by {whose}"
    )


def _drill(
    doing: StageReporter, now: ClusterState, found: Manifest, path: Path
) -> tuple[Manifest, tuple[str, ...]]:
    """Restore it once; say what is wrong. It is stored whatever comes out: it may be the last there ever is."""
    at = DrillSite(doing.session, now, Version.leading(found.version))
    try:
        with doing.stage("restore it once, and compare", size=found.size) as sent:
            restored, result = compared(at, now.hosts[found.node], path, sent)
    except Unrestorable as problem:
        failed = Drill(
            datetime.now(UTC).replace(microsecond=0), LAPTOP, ok=False, seconds=0.0, said=problem.message
        )
        return found.after(failed), (f"it is stored, and is no backup: {problem.message}",)
    except Problem as problem:
        return found, (f"it is stored, and nobody has restored it yet: {problem}",)
    found = replace(found, content=restored.content).after(result)
    if result.ok:
        return found, ()
    return found, (f"it is stored, and is not what {found.node} holds: {result.said}",)


def refuse_locked_out(cluster: ClusterSpec) -> None:
    """Refuse to encrypt for others than who is to open it; an identity that lies elsewhere now is taken at its word.

    One that cannot be used at all, as it has a passphrase say, is refused as such.
    """
    identity = cluster.backup.identity
    if not cluster.backup.encrypt or identity is None or not identity.exists():
        return
    identities(identity)
    probe = encrypt(Secret(b"probe"), cluster.backup.encrypt)
    try:
        decrypt(probe, "probe", identity)
    except UsageError as problem:
        raise UsageError(
            f"{identity} (`backup.identity`) does not open what is encrypted for `backup.encrypt`: nobody could restore "
            "it with that; nothing was saved",
            "name the identity of one of those recipients; leave `backup.identity` out where it is kept elsewhere",
        ) from problem


def sealed_pki(cluster: ClusterSpec) -> bytes:
    """Encrypt the cluster's certificates and keys for whom its backups are encrypted; never in the clear."""
    if not cluster.backup.encrypt:
        raise UsageError(
            "--with-pki: the keys of the CAs go along encrypted only, and `backup.encrypt` names nobody",
            "name age recipients or SSH public keys there",
        )
    store = Store.beside(cluster)
    if store.load() is None:
        raise Refused(f"there are no certificates of {cluster.name} here", f"they would be in {store.root}")
    with exclusive(store.root / ".lock"):
        found = Archive(cluster.name, tree(store.root))
    return encrypt(pack(found), cluster.backup.encrypt)


def choose_member(now: ClusterState, node: str = "") -> str:
    """Choose whom to ask: a voter that has kept up, a follower if there is one, the best of them."""
    sound = {
        m.name for m in quorum_view(now).members if m.voter and m.live and m.lag <= LAG and not m.corrupt
    }
    able = {
        name: -now.apart(name)
        for name, host in now.hosts.items()
        if host.serving and host.told and host.endpoint and (name in sound or name == node)
    }
    if node in able:
        return node
    denied = [name for name in now.denied if node in ("", name)]
    if denied and (node or not able):
        told = now.hosts[denied[0]].told
        etcdctl = told.etcdctl if told else PathsSpec().etcdctl
        raise _denied(denied, {name: auth.denial(name, now.hosts[name]) for name in denied}, etcdctl)
    if node or not able:
        raise Refused(
            f"{f'{node} does not serve: it cannot' if node else 'no member can'} be asked for a snapshot; nothing was saved",
            "`health` and `status` say more; where the quorum is lost, `recover`",
        )
    return max(able, key=lambda name: (name != now.leader, able[name], name))


def _denied(nodes: Sequence[str], seen: Mapping[str, str], etcdctl: str) -> Refused:
    """Say whose certificate needs which role."""
    return Refused(
        "etcd's auth is enabled, and gives a snapshot to users with the role root only; nothing was saved",
        auth.advise_users(nodes, etcdctl),
        seen,
    )


def _save_snapshot(doing: StageReporter, host: HostState, path: Path, taken_at: datetime) -> Manifest:
    if host.told is None or host.endpoint is None:
        raise Failed(f"{host.node} does not tell how it is asked", "`status`")
    session, began = doing.session, time.monotonic()
    refuse_full(path.parent, host.endpoint.db_size)
    with doing.stage("save a snapshot", host.node, host.endpoint.db_size) as sent:
        try:
            there = session.fleet.hosts[host.node]
            sums = snapshot.fetch(there, host.told.argv, path, sent, host.endpoint.db_size)
        except snapshot.Incomplete as error:
            if not (denial := DENIAL.search(error.why)):
                raise
            # The next backup may be asked of another node.
            nodes = dict.fromkeys((host.node, *(node.name for node in session.cluster.nodes)))
            raise _denied(
                tuple(nodes),
                {host.node: f"{auth.user(host.node)} has not that role ({denial[1]})"},
                host.told.etcdctl,
            ) from error
    told = host.endpoint.version
    release = Version.leading(told) if told else session.cluster.version
    return Manifest(
        name=path.name,
        cluster=session.cluster.name,
        cluster_id=host.endpoint.cluster_id,
        node=host.node,
        member_id=host.endpoint.member_id,
        version=str(release),
        taken_at=taken_at.replace(microsecond=0),
        size=sums.size,
        sha256=sums.sha256,
        stored_size=sums.size,
        stored_sha256=sums.sha256,
        seconds=round(time.monotonic() - began, 3),
    )


def _files(found: Manifest, path: Path, pki: bytes) -> list[Path]:
    """Write what goes with a snapshot. The manifest comes last: only with it does a store hold a backup."""
    certificates = [write(path.with_name(found.pki), pki)] if pki else []
    return [path, *certificates, write(path.with_name(f"{path.name}{SUFFIX}"), found.encode())]


def _store(
    doing: StageReporter, stores: Sequence[backups.Store], files: Sequence[Path]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Put the files into every store; return the stores that took them, and what went wrong with the others."""
    whole = sum(file.stat().st_size for file in files)
    stored, problems = [], []
    with doing.stage("store it", size=whole * len(stores)) as sent:
        for store in stores:
            try:
                for file in files:
                    store.put(file.name, file, sent)
                stored.append(store.url)
            except Problem as problem:
                problems.append(f"{store.url} did not take it: {problem}")
    return tuple(stored), tuple(problems)


def _sealed(found: Manifest, path: Path, recipients: Sequence[str]) -> tuple[Manifest, Path]:
    """Encrypt it; the snapshot in the clear goes with the run."""
    sealed = path.with_name(f"{path.name}{SEALED}")
    sum_ = seal(path, sealed, recipients, lambda size: None)
    return replace(found, name=sealed.name, stored_size=sealed.stat().st_size, stored_sha256=sum_), sealed
