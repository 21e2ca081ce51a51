"""Judge whether this folder's certificate store is behind the one from which a colleague has last changed the hosts.

Dangers, and what is done about them:

- An old store brings back revoked certificates, dropped CAs and leaked keys. A task that would install it is refused.
- A host may lie. A majority outvotes it, unless it has a newer certificate that the store's CA has signed.
- A host that missed the last change makes an old store look current. So a host that cannot be asked counts as a
  vote that the store is outdated.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...engine.session.records import Records
from ...engine.session.session import Session
from ...engine.session.task_policy import StoreUse, TaskPolicy
from ...errors import Refused, UsageError, gather
from ...observed.host import change_record
from ...observed.host.change_record import Author, HostRecord, Record, StoreState
from ...observed.state import quorum
from ...pki import history
from ...pki.generation import Generation
from ...values.codes import Coded
from ...values.fix import Fix, by_hand, run, steps, when
from . import by_certificates

Behind = Mapping[str, Author | None]
"""The parts of the store that another folder has changed, each with its author if that is known."""
SECONDS = {"read": 10.0, "command": 10.0, "change": 60.0}  # the timeout for a record, by the task's mode


def read_records(session: Session, policy: TaskPolicy) -> Records:
    """Read each host's record.

    If most are blank, also use the record in the manifest of the backup that is to be restored.
    """
    cluster = session.cluster
    fleet = session.fleet
    doing = "read the record of the last change"
    hosts, failed = fleet.ask_all(lambda host: change_record.read(cluster, host, SECONDS[policy.mode]), doing)
    if policy.installs and failed and len(failed) >= len(hosts):
        raise gather(failed, doing)
    holders = (host.holder for host in hosts.values() if host.holder)
    running = None if policy.mode == "change" else next(holders, None)  # a change holds the lock itself
    unasked = len(cluster.nodes) - len(hosts)
    records = Records(hosts, unasked, running=running, grows=policy.converges).with_unfinished()
    most_are_blank = len(records.voters) < quorum(len(cluster.nodes))
    backup = policy.backup if most_are_blank else None
    if backup and (record := change_record.decode(backup.text, cluster.name)):
        if record.store and record.store.number < history.read(session.certs.store().root).number:
            # The store is newer than the backup, but the inventory may not be.
            record = replace(record, store=None, shared=None)
        return replace(records, backup={backup.name: HostRecord(record=record)})
    return records


def check_store(session: Session, policy: TaskPolicy, records: Records) -> Session:
    """Return the session with the hosts' records and the verdict. Refused if the task must not use this store."""
    generation = session.certs.readable()
    session = replace(session, records=records)
    # A store that is about to be replaced may be another cluster's, unless a host has proven that it is this one's.
    if generation is None or (policy.store is StoreUse.REPLACES and not session.access.proven_by_host):
        return session
    try:
        session = replace(session, records=_records_of_cluster(session, policy, generation))
        behind = _find_outdated_parts(session, generation, session.records)
        session = replace(session, access=replace(session.access, outdated_parts=behind))
    except UsageError as damage:
        if policy.installs:
            raise
        session.ui.warn(damage.message)  # a damaged store then counts as one with outdated node certificates
        return replace(session, access=replace(session.access, outdated_parts={history.NODES: None}))
    if _forbids(policy, session.access.outdated_parts) and not policy.outdated:  # no `--outdated` was given
        raise Refused.unchanged(describe(session), advise(session, policy))
    if session.access.outdated_parts and policy.store is StoreUse.OPTIONAL:
        still_connects = _can_connect(session.access.outdated_parts)
        access = replace(session.access, ignores_store=True, still_connects=still_connects)
        contact = session.contact if still_connects else replace(session.contact, connections=None)
        return replace(session, access=access, contact=contact)
    return replace(session, found_unfinished=session.found_unfinished or _awaits_lockout(session))


def _awaits_lockout(session: Session) -> bool:
    last = session.records.last
    if last is None or not last.exposed:
        return False
    from .ca_keys import pending_lockout  # noqa: PLC0415 (only after a colleague has left)

    return bool(pending_lockout(session))


def _forbids(policy: TaskPolicy, behind: Behind) -> bool:
    if policy.store is StoreUse.IMPORTS_REVOCATIONS:
        return bool(behind.keys() - {history.REVOCATIONS})
    if policy.store is StoreUse.CONNECTS:
        return not _can_connect(behind)
    return policy.installs and bool(behind)


def _can_connect(behind: Behind) -> bool:
    """Whether the members accept a store that is behind in these parts. Only old CAs or old auth secrets prevent that."""
    return behind.keys().isdisjoint({history.AUTHORITIES, history.SECRETS})


def token_of(generation: Generation) -> str:
    """Return the hash of the cluster token, which a record has instead of the token."""
    return history.digest([generation.token.encode()])


def _records_of_cluster(session: Session, policy: TaskPolicy, generation: Generation) -> Records:
    """Drop the records that a destroyed cluster of the same name has left.

    A record stays if its state is in this store's history. A task that has the flag `--outdated` also keeps a
    record of a later state, if this store's cluster was ever seen running.
    """
    records = session.records
    store_history = history.read(session.certs.store().root)
    keeps_later = policy.outdated is not None and generation.formed is not None  # None: it has no such flag

    def belongs_here(record: Record | None) -> bool:
        if record and record.store:
            is_later = record.store.number > store_history.number
            if record.store.stamp in store_history.states or (keeps_later and is_later):
                return True
        return record is not None and record.token in ("", token_of(generation))

    hosts = {
        name: host if belongs_here(host.record) else replace(host, record=None)
        for name, host in records.hosts.items()
    }
    backup = {name: host for name, host in records.backup.items() if belongs_here(host.record)}
    return replace(records, hosts=hosts, backup=backup).with_unfinished()


def _find_outdated_parts(session: Session, generation: Generation, records: Records) -> Behind:
    """Find the store's outdated parts. Each host votes with those it has newer, by its record or else its certificates."""
    store = session.certs.store()
    voters = records.voters
    parts = history.parts(store.root, generation)
    known_states = history.read(store.root).states  # all that this store ever was
    states = {name: host.record.store for name, host in voters.items() if host.record and host.record.store}
    behind_by_host = {
        name: _changes(parts, state) for name, state in states.items() if state.stamp not in known_states
    }
    without_state = voters.keys() - states.keys()
    with_unknown_files = [
        name
        for name in without_state
        if session.access.proven_by_host
        and name in session.fleet.hosts
        and voters[name].directory not in by_certificates.own_directories(store, generation, name)
    ]
    files, failed = by_certificates.read_public_files(session.among(with_unknown_files))
    behind_by_host |= {
        name: dict.fromkeys(by_certificates.newer_parts(generation, name, host_files))
        for name, host_files in files.items()
    }
    behind_by_host |= {name: {history.NODES: None} for name in failed}  # an unread host votes for "outdated"
    objecting = {name: vote for name, vote in behind_by_host.items() if vote}
    renewal_proven = any(
        by_certificates.proves_renewal(generation, name, host_files) for name, host_files in files.items()
    )
    is_outvoted = objecting and records.majority(len(voters) - len(objecting))
    if is_outvoted and not renewal_proven:
        session.ui.warn(
            f"{', '.join(objecting)}: its certificates are from an unknown state of certs/{session.cluster.name}. The "
            "other hosts agree with this folder, and outvote it"
        )
        return {}
    objections = list(objecting.values())
    return max(objections, key=objections.count, default={})  # the most common objection


def _changes(parts: Mapping[str, str], state: StoreState) -> Behind:
    known_parts = {name: entry for name, entry in state.parts.items() if name in parts}
    return {name: entry.by for name, entry in known_parts.items() if parts[name] != entry.value}


def describe(session: Session) -> Coded:
    """Say who changed what, and when."""
    changes = "; ".join(_by_author(session.access.outdated_parts))
    return Coded("store-outdated", f"certs/{session.cluster.name} is an old copy: {changes}")


def _by_author(behind: Behind) -> Iterator[str]:
    for author in dict.fromkeys(behind.values()):
        parts = ", ".join(
            title for name, title in history.TITLES.items() if name in behind and behind[name] == author
        )
        yield f"the {parts} were changed by {author or 'a run that left no record'}"


def advise(session: Session, policy: TaskPolicy | None = None) -> Fix:
    """Say how to catch up, and what is left if the newer store is lost.

    Commands for the other folder have no backticks, because the output adds this folder's `-i` to commands in backticks.
    """
    last = session.records.last
    take = by_hand(
        "replace it with the newer one: run the task certs.backup in the folder that made that change"
    )
    ways = [
        take.then(run("certs.restore", from_="FILE").remark("here")).also("take that folder's inventory too")
    ]
    if session.cluster.pki.shared and last and last.unshared:
        ways.append(
            by_hand("a deploy in that folder also helps: it writes the missing file to `pki.shared.at`")
        )
    elif session.cluster.pki.shared and session.records.shared:
        ways = [by_hand("follow the warning above: it says why the shared store was not taken")]
    if any(host.directory for host in session.records.hosts.values()):
        ways.append(when("only if the newer store is lost for good", run("certs.restore", from_hosts=True)))
    if policy and policy.outdated is not None:
        ways.append(by_hand("to go on with this copy, add `--outdated`; the plan lists what comes back"))
    return steps(*ways)
