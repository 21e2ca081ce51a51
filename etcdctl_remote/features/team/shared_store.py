"""Share the certificate store between operators' folders: keep it, encrypted, at `pki.shared.at`, and take a newer one.

Dangers, and what is done about them:

- Whoever can write there can encrypt a forged store for our recipients. Only a file whose checksum a majority of the
  hosts has recorded is opened.
- An old inventory still lists a colleague who has left. The hosts' record says so, and that key gets nothing.
- One more line in the inventory gives a key every secret. Only `deploy` adds it, after a yes: see `recipients_part`.
- Two folders may both have changed. Issued certificates are carried over. A store that has anything else which the newer
  one lacks is replaced only on request, and every store that is replaced is moved aside.

Only the shared location has secrets, and only the hosts have checksums, so neither can forge a store alone. Only the
list of issued certificates is merged, because a revocation needs all of it.
"""

import hashlib
import secrets
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from ...desired.inventory.model import SharedSpec
from ...desired.inventory.summary import recipient_key
from ...engine.session.cache import work_folder
from ...engine.session.records import Records
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Failed, Problem, Refused, UsageError
from ...local import disk, presence, spool
from ...observed.host.change_record import Record, SharedCopy
from ...pki import archive, history
from ...pki.copies import Certificates
from ...pki.history import Stamp
from ...pki.keyring import decrypt, encrypt
from ...pki.store import Store
from ...plan.step import Plan
from .store_check import read_records, token_of

if TYPE_CHECKING:
    from ..backups.locations.store import BackupStore


def publish(session: Session, record: Record, number: int, *, again: bool = False) -> SharedCopy | None:
    """Write the store, in its state `number`, as a new file, unless the record's file has it. Return the file to record.

    With `again`, a new file is written even then, to prove that the location accepts files.
    """
    from ..backups.stored.manifest import STAMP  # noqa: PLC0415 (only with `pki.shared`)

    _, location = _open_location(session)
    store = session.certs.store()
    recorded = record.shared
    if recorded and recorded.number == number and recorded.name not in history.read(store.root).copies:
        return recorded  # this folder has not taken that file, which may have more than this store
    recipients = _recipients(session, record)
    if not recipients:
        raise Failed("the recipients that this inventory lists were never deployed, or were removed since")
    store.ensure_backup_signer()  # create the key for backups before sharing, or each folder would create its own
    if recorded and not again and is_shared(session, record) and recorded.name in location.sizes():
        return recorded

    name = f"{session.cluster.name}-store-{datetime.now(UTC):{STAMP}}-{secrets.token_hex(4)}.tar.age"
    history.extend(store.root, copies=[name])
    with disk.hold_lock(store.root / ".lock"):
        packed = archive.pack(archive.StoreArchive(session.cluster.name, _files(store.root)))
        content = content_of(store.root)
    sealed = encrypt(packed, list(recipients.values()))
    with work_folder() as folder:
        location.put(name, spool.write(folder / name, sealed), lambda size: None)
    session.ui.tell(f"the certificate store is shared as {name} in {location.url}")
    return SharedCopy(name, hashlib.sha256(sealed).hexdigest(), number, content, tuple(sorted(recipients)))


def is_shared(session: Session, record: Record) -> bool:
    """Whether the record's file has this folder's store as it is now, for the right recipients."""
    copy = record.shared
    if copy is None or record.unshared or copy.content != content_of(session.certs.store().root):
        return False
    # Each of our recipients can read the file, and no removed recipient can.
    return _recipients(session, record).keys() <= {*copy.recipients} <= record.recipients


def not_shared(reason: str) -> Plan:
    note = (
        f"the certificate store was NOT SHARED, so only this folder has its last change: {reason}. "
        "Keep this folder, and run `deploy` from it when that is fixed"
    )
    return Plan("", notes=(note,), left_out=("the shared store",), incomplete=True)


def _recipients(session: Session, record: Record) -> dict[str, str]:
    """Return the inventory's recipients that were deployed and not removed since, by their keys in the record."""
    spec = session.cluster.pki.shared
    listed = {recipient_key(recipient): recipient for recipient in spec.recipients} if spec else {}
    return {key: recipient for key, recipient in listed.items() if key in record.recipients}


def _files(root: Path, *, requests: bool = False) -> archive.Tree:
    """Read the files of a store that are shared.

    With `requests`, read the others instead: the requests that wait for an external CA, which stay in their folder.
    """
    files = archive.tree(root) if presence.exists(root) else {}
    request_folders = ("pending/", "requests/")
    return {name: content for name, content in files.items() if name.startswith(request_folders) == requests}


def content_of(root: Path) -> str:
    """Hash the shared files of a store, except its history."""
    files = _files(root).items()
    return history.digest(repr((name, content)).encode() for name, content in files if name != history.FILE)


def catch_up(session: Session, policy: TaskPolicy, records: Records) -> None:
    """Take the store that the hosts vouch for, if it is new here. If that fails, the store is judged as it is."""
    copy = _trusted_copy(policy, records)
    root = session.certs.store().root
    try:
        if copy and _is_needed(session, records, copy) and not _has_unshared_state(session, records):
            session.ui.tell(f"took the newer certificate store {copy.name}: {_take(session, records, copy)}")
            _follow_destroy(session, records)
    except Problem as problem:
        hint = f"; {problem.hint}" if problem.hint else ""
        session.ui.warn(f"the shared certificate store was not taken: {problem.what}{hint}")
    if policy.backup and not presence.exists(root) and records.last and records.last.shared:
        raise _unvouched_refusal(session, records)  # the restore would make new CAs


def _follow_destroy(session: Session, records: Records) -> None:
    """Change the store as a finished `destroy` has changed its own. The hosts vouch only for the one from before."""
    is_clean = not (records.unasked_hosts or any(host.directory for host in records.hosts.values()))
    was_destroyed = records.last and records.last.by.task == "destroy" and not records.unfinished
    if is_clean and was_destroyed and not records.running and (generation := session.certs.load()):
        session.certs.save(generation.with_new_token())


def restore_from_shared(session: Session, policy: TaskPolicy) -> str:
    """Take the store that the hosts vouch for, whatever this one has. Return what was done."""
    session.require_a_host()
    records = read_records(session, policy)  # `session.records` has only the records that fit this store
    copy = _trusted_copy(policy, records)
    if copy is None:
        raise _unvouched_refusal(session, records)
    if _has_unshared_state(session, records):
        raise Refused.unchanged(
            "this folder's certificate store is newer than the shared one", "run `deploy`"
        )
    return _take(session, records, copy, replacing=True) or "nothing to do"


def _trusted_copy(policy: TaskPolicy, records: Records) -> SharedCopy | None:
    """Return the shared file that most hosts name, or else the one that a manifest with a verified signature names."""
    signed = [backup.record for backup in records.backup.values() if policy.backup and policy.backup.proven]
    return records.shared or next((record.shared for record in signed if record), None)


def _is_needed(session: Session, records: Records, copy: SharedCopy) -> bool:
    """Whether to fetch the shared file: this folder never had it, or another folder has undone this folder's destroy.

    Destroyed hosts record nothing, so after the undo their record still names the file from before the destroy.
    """
    if copy.name not in history.read(session.certs.store().root).copies:
        return True
    generation = session.certs.readable()
    if generation is None or generation.leaves or records.last is None:  # a destroy drops the nodes' leaves
        return False
    installed = any(host.directory for host in records.hosts.values())
    return installed and records.last.token != token_of(generation)


def _has_unshared_state(session: Session, records: Records) -> bool:
    """Whether this store has the state that the hosts have recorded, and the shared location lacks that state."""
    last = records.last
    generation = session.certs.readable()
    if not (last and last.store and last.unshared and generation):
        return False
    return last.store.digests == history.parts(session.certs.store().root, generation)


def _unvouched_refusal(session: Session, records: Records) -> Refused:
    _, location = _open_location(session)
    url = location.url
    last = records.last
    command = (
        Certificates(url, last.shared.name).command if last and last.shared else "`certs.restore --from FILE`"
    )
    return Refused.unchanged(
        f"no majority of the hosts vouches for a readable certificate store in {url}",
        f"if only people you trust can write to that location, run {command}. Or create new CAs with `certs.init`: every "
        "client then needs a new certificate",
    )


def _take(session: Session, records: Records, copy: SharedCopy, *, replacing: bool = False) -> str:
    """Put the shared store in place of ours. Unless `replacing`, refuse if ours has something that it lacks."""
    from ..certificates.restore import staging_store, swap_in  # noqa: PLC0415 (only with `pki.shared`)

    store = session.certs.store()
    fetched = _fetch(session, copy)
    with staging_store(store) as newer:
        if not replacing and not _is_needed(session, records, copy):
            return "another run was faster"
        requests = _files(store.root, requests=True)
        archive.write(replace(fetched, tree={**fetched.tree, **requests}), newer.root)
        if not replacing and (only_here := ", ".join(_missing_from_newer(store, newer))):
            raise Refused(
                f"this folder and another have both changed, and only {store.root} has {only_here}",
                "run `certs.restore --from-shared`, which moves this folder's store aside",
            )
        return swap_in(store, newer.root, datetime.now(UTC))


def _fetch(session: Session, copy: SharedCopy) -> archive.StoreArchive:
    from ..backups.locations.store import at_most  # noqa: PLC0415 (only with `pki.shared`)

    spec, location = _open_location(session)
    if copy.name not in location.sizes():
        raise Failed.unchanged(f"{location.url} has no {copy.name}", "if that folder is in git, pull it")
    with work_folder() as folder:
        location.get(copy.name, folder / copy.name, at_most(archive.MAX_BYTES, copy.name, lambda size: None))
        sealed = (folder / copy.name).read_bytes()
    if hashlib.sha256(sealed).hexdigest() != copy.sha256:
        message = f"{copy.name} in {location.url} is not the file that the hosts have recorded"
        raise Refused.unchanged(message, "delete it, then deploy from a folder that is up to date")
    try:
        return archive.unpack(decrypt(sealed, copy.name, spec.identity, session.ui.password), copy.name)
    except UsageError as problem:
        problem.hint = (
            "check `pki.shared.identity`, or ask a colleague to add your key to the recipients and deploy"
        )
        raise


def _missing_from_newer(store: Store, newer: Store) -> Iterator[str]:
    generation = store.load()
    newer_generation = newer.load()
    if generation is None:
        return
    our_content = Stamp.of(number=0, parts=history.parts(store.root, generation)).content
    # After a destroy, a store has a state of its own, but no host depends on that.
    if generation.leaves and our_content not in {state.content for state in history.read(newer.root).states}:
        yield "its present certificates and passwords"
    newer_lacks_key = newer_generation is not None and newer_generation.authorities.client.key_lost
    if newer_lacks_key and not generation.authorities.client.key_lost:
        yield "a CA's key"


def _open_location(session: Session) -> tuple[SharedSpec, BackupStore]:
    from ..backups.locations.folder import Folder  # noqa: PLC0415 (only with `pki.shared`)
    from ..backups.locations.open import open_backup_store  # noqa: PLC0415

    spec = session.cluster.pki.shared
    if spec is None:
        raise UsageError("the inventory has no `pki.shared`", "add it, or give --from FILE")
    location = open_backup_store(spec.at, session.cluster.source, session.ui.password)
    if isinstance(location, Folder):
        if location.path.is_relative_to(session.certs.store().root.absolute()):
            raise UsageError("`pki.shared.at` is inside the certificate store", "choose another folder")
        location.for_git = True
    return spec, location
