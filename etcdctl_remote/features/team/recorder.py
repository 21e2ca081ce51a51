"""Record on the hosts who changed what, for other folders: before the first step, and whenever the store has changed.

The store's history is written first, then the shared location, then the hosts. So after a kill at any point, this
folder knows the hosts' state, and the hosts name no missing file. A store has *parts*, such as its CAs, each with a digest.

The record precedes the steps, because a killed run that has changed one host would otherwise leave none. A failure to
write it is only a warning, because a full disk must not hold up its own repair. The end is recorded only
if the task reaches it: work that has failed is as unfinished as work that was killed.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import urlsplit

from ... import scripts
from ...desired.inventory import delivery_keys, reader
from ...desired.inventory.summary import (
    ADDRESS,
    RECIPIENT,
    SCHEDULE,
    address_key,
    node_of_address,
    short_hash,
    summary,
    written_address,
)
from ...desired.layout import Layout
from ...engine.rollout.checks.release import member_versions
from ...engine.session import exposed_cas
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Failed, Problem, UsageError, mark_unchanged
from ...observed.diagnosis.data_loss import peer_url_in_unit
from ...observed.host.change_record import (
    Author,
    Entry,
    InventoryEntry,
    Record,
    SharedCopy,
    StoreState,
    WorkLog,
)
from ...pki import history
from ...pki.generation import Generation
from ...pki.history import Stamp
from ...plan.journal import Journal, operator
from ...plan.step import Plan, Stage
from ...plan.steps.membership import JoinAsLearner
from ...plan.steps.node import StartEtcd
from ...remote.host import Command, Host
from . import by_certificates, ca_keys, inventory_check
from .store_check import token_of
from .undeployed_edits import stray_edits
from .work_tracker import WorkTracker
lazy from .shared_store import content_of, is_shared, not_shared, publish

SECONDS = 15.0  # the timeout for writing the record on a host
INSTALLED, UNINSTALLED = "installed", "uninstalled"  # for `scripts/lib/record.sh`
OF_NODES = ("settings.", "pki.names")  # the keys to which each node adds its own values
MAX_STATE_NUMBER = 10**9
"""A higher state number counts as forged. One near the record's limit would make the next record invalid."""


class Recorder:
    """The record of one run, which holds the lock."""

    def __init__(self, session: Session, policy: TaskPolicy, journal: Journal) -> None:
        self._session = session
        self._policy = policy
        self._journal = journal
        self._author = Author(journal.run, operator(), policy.task, f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}")
        self._blank_record = Record(session.cluster.name, self._author)
        self._record = _starting_record(session, self._blank_record)
        hosts_have_record = any(host.record for host in session.records.hosts.values())
        self._is_first_record = not (hosts_have_record or self._record.recipients)
        self._work = WorkTracker(session.records, policy, self._author)
        self._written: dict[str, tuple[Record, WorkLog]] = {}
        self._is_destroy = policy.ending is not None and policy.ending.task == "destroy"
        self._failed_hosts: set[str] = set()
        self._shares = session.cluster.pki.shared is not None and policy.installs  # `installs`: certificates
        self._share_failure = ""
        self._checked_cas: tuple[str, ...] = ()  # the CAs that are known to have no new, unshared key
        self._started = False  # whether a confirmed plan has begun
        self._summary = summary(session.cluster)  # the inventory's values, by key
        # A deploy records the keys that take no step also if no plan starts. The `WarningsPart` asks before a revert.
        self._unseen_keys = {
            each.key for each in inventory_check.unseen_differences(session) if each.takes_steps
        }
        self._stray_edits = stray_edits(session, policy)
        self._entries_at_start = self._record.inventory
        generation = session.certs.readable()
        root = session.certs.store().root
        self._parts_at_start = history.parts(root, generation) if generation and policy.installs else {}
        self._generation_at_start = generation
        self._content_at_start = content_of(root) if self._shares and generation else ""
        if (state := self._record.store) and state.digests == self._parts_at_start:
            self._remember(state.stamp)

    def recording_session(self) -> Session:
        """Return the session that records its changes."""
        guards = replace(
            self._session.guards,
            record_change=self.before_steps,
            before_stage=self.before_stage,
            before_new_ca=self.before_new_ca,
            try_sharing=self.try_sharing,
            cannot_share_store=lambda: bool(self._share_failure),
        )
        return replace(self._session, guards=guards)

    def before_new_ca(self) -> None:
        """Refuse unless the shared location takes a file now, so that a refusal leaves no new CA in the store."""
        if not self._policy.unshared and (failure := self.try_sharing()):  # no `--unshared` was given
            raise mark_unchanged(ca_keys.unshared_refusal(self._policy, failure))

    def try_sharing(self) -> str:
        if self._shares:
            self._update(again=True)
        return self._share_failure

    def before_steps(self) -> None:
        """Share the store and write the record. This runs before each part of a confirmed plan."""
        self._started = True
        self._work.begin()
        self._update()
        if self._share_failure and not self._policy.unshared:
            self._refuse_unshared_ca()
        # Only a host that has etcd installed has a `directory` of certificates.
        installed = {name for name, host in self._session.records.hosts.items() if host.directory}
        self._write(installed | self._written.keys())

    def before_stage(self, stage: Stage) -> None:
        """Write the first record of a blank host, once it has certificates, and before its member counts."""
        starting = [step.host for step in stage.steps if isinstance(step, StartEtcd | JoinAsLearner)]
        if starting and self._policy.ending:
            self._write(starting)

    def finish(self) -> None:
        """Record the task's last changes, and its end. A task that had nothing to do only adds what the record lacks."""
        self._work.end(complete=not self._journal.exit)
        last_record = self._session.records.last
        before = self._record
        if self._started:
            self._follow_own_edits()
        may_complete_record = self._policy.installs and (last_record or self._shares)
        if self._started or may_complete_record:
            self._update()
        if self._started or last_record:
            runs = inventory_check.matched_runs(self._summary, self._record.inventory)
            self._journal.record_included_runs(runs)
        generation = self._session.certs.readable()
        newly_exposed = last_record is not None and last_record.exposed != self._record.exposed
        if newly_exposed and generation and exposed_cas.trusts_exposed_ca(generation, self._record):
            self._session.ui.warn(ca_keys.NOT_LOCKED_OUT.sentence)
        for part in (
            self._report_unshared(),
            ca_keys.exposed_by_replacement(self._generation_at_start, generation, self._record),
        ):
            if part.incomplete:
                self._session.ui.work_left.append(part)
        if (self._started or self._record != before) and not self._is_destroy:
            self._write_last({name: self._record_for(name) for name in self._session.fleet.hosts})
        elif self._work.has_changed:
            self._write_last(self._records_on_hosts())

    def _refuse_unshared_ca(self) -> None:
        """Refuse to install a new CA whose key is not shared. The hosts are asked once for each set of CAs."""
        generation = self._session.certs.readable()
        if generation is None or is_shared(self._session, self._record):
            return
        cas = exposed_cas.hashes(exposed_cas.trusted_cas(generation))
        if cas == self._checked_cas:
            return
        if ca_keys.has_new_key(self._session, self._policy, generation, self._record):
            raise ca_keys.unshared_refusal(self._policy, self._share_failure)
        self._checked_cas = cas

    def _report_unshared(self) -> Plan:
        """Report what the shared location lacks at the end of the run."""
        certs = self._session.certs
        has_store_to_share = self._shares and certs.readable()
        if not has_store_to_share or is_shared(self._session, self._record):
            return Plan("")
        if self._share_failure:
            return not_shared(self._share_failure)
        if content_of(certs.store().root) != self._content_at_start:
            return not_shared("this folder could not take the newer shared store first")
        return Plan("")

    def _follow_own_edits(self) -> None:
        """Record what tasks such as `upgrade` and `remove-node` edit in the inventory. Other edits were not applied."""
        with suppress(UsageError):
            edited = summary(reader.load(self._session.cluster.source))
            keys = {key for key in self._summary.keys() - edited.keys() if key.startswith("nodes.")}
            if keys:
                keys |= {key for key in (*self._summary, *edited) if key.startswith(OF_NODES)}
            if keys or self._policy.task == "readdress":
                keys |= {key for key in self._summary.keys() ^ edited.keys() if key.startswith(ADDRESS)}
            if self._policy.task == "readdress":
                keys.add("pki.names")
            if edited["version"] != self._summary["version"]:  # the default settings depend on the version
                keys |= {key for key in (*self._summary, *edited) if key.startswith(("version", "settings."))}
            if self._policy.task == "backup.schedule":
                keys |= {key for key in edited if key.startswith(SCHEDULE)}
            self._summary |= {key: edited.get(key, "") for key in keys}

    def _update(self, *, again: bool = False) -> None:
        """Bring the record in memory up to date, and share the store. `again` is passed on to `publish`."""
        former_recipients = self._record.recipients
        self._record = replace(self._record, inventory=self._inventory_entries())
        if self._generation_at_start and former_recipients - self._record.recipients:
            # A recipient was removed, and still has the CAs from before this run.
            exposed = exposed_cas.hashes(exposed_cas.trusted_cas(self._generation_at_start))
            self._record = replace(self._record, exposed=exposed)
        records_store = self._policy.installs and (self._started or self._shares)
        if records_store and (generation := self._session.certs.readable()):
            state = self._record_store_state(generation)
            self._record = replace(self._record, token=token_of(generation), store=state)
            self._record = replace(self._record, shared=self._share(state, again=again))

    def _inventory_entries(self) -> Mapping[str, InventoryEntry]:
        """Return the record's inventory entries, updated with the values that this task applies.

        An entry that another folder has changed is overwritten only once a confirmed plan has started.
        """
        entries = dict(self._record.inventory)
        keys = {*entries, *self._summary, *self._addresses_in_units()}
        for key in keys - self._not_reached(keys):
            value = self._value_of(key)
            applies = inventory_check.applies(self._policy, key)
            if key in self._unseen_keys and not (applies and self._started):
                continue
            follows = self._follows_recipient(key) or (
                self._policy.changes_members and key.startswith(OF_NODES)
            )
            if not (applies or follows) or inventory_check.leaves_as_it_is(self._summary, key):
                continue
            if key not in entries or entries[key].value != value:
                entries[key] = self._new_entry(entries.get(key), value)
        return entries

    def _not_reached(self, keys: Collection[str]) -> set[str]:
        """Pick the keys of a removal or an upgrade that may still fail. To record it would make its revert a danger.

        Also pick the edits that this task gives to no member, or only to a new one.
        """
        session = self._session
        generation = session.certs.readable() if session.cluster.leaving else None
        certified = generation.nodes if generation else set()
        members = certified.intersection(session.cluster.leaving)
        waiting = {
            key for key in keys if key.removeprefix("nodes.") in members or node_of_address(key) in members
        }
        running = member_versions(session.cluster, session.observer.last_seen).values()
        if self._policy.converges and any(version < session.cluster.version for version in running):
            waiting |= {key for key in keys if key.startswith(("version", "settings."))}
        if self._policy.changes_members or not self._started:
            waiting |= self._stray_edits
        return waiting

    def _value_of(self, key: str) -> str:
        """Return the inventory's value. A client's deleted host stays beside the others until its secrets are replaced."""
        value = self._summary.get(key, "")
        client, field = delivery_keys.split(key)
        entry = self._entries_at_start.get(key)
        if (
            field == delivery_keys.HOSTS
            and value
            and entry
            and client not in self._session.records.settled_clients
        ):
            return delivery_keys.hosts_value(
                delivery_keys.host_names(entry.value) | delivery_keys.host_names(value)
            )
        return value

    def _new_entry(self, former: InventoryEntry | None, value: str) -> InventoryEntry:
        number = 1 + max((entry.number for entry in self._entries_at_start.values()), default=0)
        if former:
            return former.replaced_by(value, self._author, number)
        was_missing = "version" in self._entries_at_start  # otherwise no whole inventory was recorded before
        return InventoryEntry(value, self._author, (short_hash(""),) if was_missing else (), number)

    def _addresses_in_units(self) -> set[str]:
        """Return the keys of the addresses that the members have, so that a move is recorded without an earlier record."""
        seen = self._session.observer.last_seen.hosts
        nodes = (
            node.name for node in self._session.cluster.nodes if written_address(node) and node.name in seen
        )
        addresses = {name: urlsplit(peer_url_in_unit(seen[name])).hostname for name in nodes}
        return {
            address_key(name, address) for name, address in addresses.items() if address and self._started
        }

    def _follows_recipient(self, key: str) -> bool:
        """Whether any task records this key: a removed recipient, or one in the first record of a cluster.

        Other recipients wait for `deploy`, whose plan names them.
        """
        return key.startswith(RECIPIENT) and (key not in self._summary or self._is_first_record)

    def _record_store_state(self, generation: Generation) -> StoreState:
        """Return the store's state for the record. A changed store gets the next number, which enters its history."""
        root = self._session.certs.store().root
        before = self._record.store
        parts = history.parts(root, generation)
        if before and before.digests == parts:
            return before

        def entry(name: str, value: str) -> Entry:
            if before and before.digests.get(name) == value:
                return before.parts[name]
            # In the first record, the author of a part that this run has not changed is unknown.
            author_known = before or self._parts_at_start.get(name) != value
            return Entry(value, self._author if author_known else None)

        directories = {
            node: by_certificates.directory(generation, node) for node, _ in generation.credentials
        }
        state = StoreState(
            number=max(history.read(root).number, before.number if before else 0) + 1,
            parts={name: entry(name, value) for name, value in parts.items()},
            directories={node: name for node, name in directories.items() if name},
        )
        self._remember(Stamp.of(number=0, parts=self._parts_at_start), state.stamp)
        return state

    def _remember(self, *states: Stamp) -> None:
        """Add states to the store's history. A read-only store, as in CI, needs none, because it cannot change."""
        with suppress(Failed):
            history.extend(self._session.certs.store().root, states)

    def _share(self, state: StoreState, *, again: bool) -> SharedCopy | None:
        """Publish the store, unless that has failed before. Warn at once, because the run may never reach `finish`."""
        if self._shares and not self._share_failure:
            try:
                return publish(self._session, self._record, state.number, again=again)
            except Problem as problem:
                self._share_failure = problem.what
                self._session.ui.warn(
                    f"changes of the certificate store are NOT SHARED in this run: {problem.what}"
                )
        return self._record.shared

    def _record_for(self, name: str) -> Record:
        """Return a host's new record. A task that installs nothing may have an outdated store, and keeps the host's."""
        if self._policy.installs:
            return self._record
        host = self._session.records.hosts.get(name)
        record = host.record if host and host.record else self._blank_record
        entries = self._record.inventory.items()
        own_entries = {
            key: entry for key, entry in entries if key.startswith(SCHEDULE) and entry.by == self._author
        }
        return replace(record, by=self._author, inventory={**record.inventory, **own_entries})

    def _records_on_hosts(self) -> dict[str, Record]:
        records = {name: host.record for name, host in self._session.records.hosts.items() if host.record}
        return records | {name: record for name, (record, _) in self._written.items()}

    def _write(self, names: Collection[str]) -> None:
        self._send(self._due({name: self._record_for(name) for name in names}), INSTALLED)

    def _write_last(self, records: Mapping[str, Record]) -> None:
        """Write the records with the release of the lock, which takes a round trip anyway."""
        due = self._due(records)
        state = UNINSTALLED if self._is_destroy else INSTALLED
        release = self._session.guards.release_recording
        if release is None:
            self._send(due, state)
            return
        place = f"{self._session.cluster.paths.certificates} {Layout.LAST_CHANGE} {state}"
        lines = {name: f"{place} {record.encode(self._work.log)}" for name, record in due.items()}
        for name, why in release(lines).items():
            self._session.ui.warn(f"{name}: the end of the change could not be recorded: {why}")

    def _due(self, records: Mapping[str, Record]) -> dict[str, Record]:
        """Leave out the hosts that have their record already, or have failed to take one."""
        usable = self._session.fleet.hosts.keys() - self._failed_hosts
        return {
            name: record
            for name, record in records.items()
            if name in usable and self._written.get(name) != (record, self._work.log)
        }

    def _send(self, records: Mapping[str, Record], state: str) -> None:
        """Write these hosts' records. A failure only warns, so that a full disk does not block its own repair."""
        fleet = self._session.fleet
        link = self._session.cluster.paths.certificates
        log = self._work.log

        def write(host: Host) -> tuple[Record, WorkLog]:
            text = records[host.name].encode(log)
            values = link, Layout.LAST_CHANGE, state, str(len(text))
            command = Command(scripts.load("team/write"), values, about="record the change", timeout=SECONDS)
            host.run(command, text.encode())
            return records[host.name], log

        written, failed = fleet.ask({name: fleet.hosts[name] for name in records}, write, "record")
        self._written |= written
        self._failed_hosts |= failed.keys()
        for problem in failed.values():
            self._session.ui.warn(problem.what)


def _starting_record(session: Session, blank: Record) -> Record:
    """Return the record that this run starts from: the hosts' last one, or else `blank`.

    The run writes it to all hosts, so the parts that a single host could have forged are dropped.
    """
    last = session.records.last or blank
    plausible = last.store and last.store.number < MAX_STATE_NUMBER
    return replace(last, by=blank.by, store=last.store if plausible else None, shared=session.records.shared)
