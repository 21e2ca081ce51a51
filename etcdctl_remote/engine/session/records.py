"""Each host stores a record of the last change. They may disagree, so each has one vote (unrelated to raft). Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ...observed.host.change_record import HostRecord, LockHolder, Record, SharedCopy, Work


@dataclass(frozen=True)
class Records:
    """The records of the last change, by host."""

    hosts: Mapping[str, HostRecord] = field(default_factory=dict)
    unasked_hosts: int = 0  # how many hosts could not be asked
    backup: Mapping[str, HostRecord] = field(default_factory=dict)
    """The record in a backup's manifest, by the backup's name. It gets a vote if most hosts are blank."""
    running: LockHolder | None = None
    """Another run that holds the lock."""
    unfinished: list[Work] = field(default_factory=list)
    """The work of earlier runs that has not ended. What this run takes over, or finds done, is removed in place."""
    settled_clients: set[str] = field(default_factory=set)
    """The clients whose deleted hosts this run has dealt with, added in place. For others, the record keeps such hosts."""

    grows: bool = False
    """Whether blank hosts are new nodes for this task. A single member then vouches as if it were the only host."""

    def with_unfinished(self) -> Records:
        """Collect the work whose end no host has recorded, except that of the task which is running."""
        logs = [host.work for host in self.hosts.values() if host.record]
        begun = dict.fromkeys(work for log in logs for work in log.unfinished)
        not_ended = (work for work in begun if not any(log.has_end_of(work) for log in logs))
        unfinished = (work for work in not_ended if not (self.running and self.running.task == work.by.task))
        return replace(self, unfinished=sorted(unfinished, key=lambda work: work.number))

    @property
    def voters(self) -> dict[str, HostRecord]:
        """The hosts that have etcd installed, or else, as after a destroy, those with a record. A backup counts too."""
        # A host has a `directory` of certificates only if etcd is installed there.
        installed = {name: host for name, host in self.hosts.items() if host.directory}
        former = {name: host for name, host in self.hosts.items() if host.record}
        return {**(installed or former), **self.backup}

    @cached_property
    def last(self) -> Record | None:
        """The record that most hosts have; among equals, the latest."""
        records = [host.record for host in self.voters.values()]
        return max(
            records, key=lambda record: (records.count(record), record.by.at if record else ""), default=None
        )

    @property
    def shared(self) -> SharedCopy | None:
        """The copy of the shared certificate store (`pki.shared`) that a majority of the voters has recorded.

        Among several hosts, at least two must have it: the record of a single one could be forged.
        """
        voters = (host for name, host in self.voters.items() if name in self.hosts)  # not the backup
        copies = [host.record.shared for host in voters if host.record and host.record.shared]
        is_alone = len(self.hosts) == 1 or (self.grows and len(self.voters) == 1 and not self.unasked_hosts)
        credible = (copy for copy in copies if copies.count(copy) > 1 or is_alone)
        return next((copy for copy in credible if self.majority(copies.count(copy))), None)

    @property
    def listed_nodes(self) -> set[str]:
        """The nodes of the inventory that was deployed last."""
        entries = self.last.inventory.items() if self.last else ()
        return {
            key.removeprefix("nodes.") for key, entry in entries if key.startswith("nodes.") and entry.value
        }

    @property
    def removed_nodes(self) -> set[str]:
        """The nodes whose removal from the inventory is recorded. `remove-node` records that last."""
        entries = self.last.inventory.items() if self.last else ()
        # The record holds the inventory as flat keys, such as `nodes.n1`. A removed key stays, with no value.
        removed_keys = (key for key, entry in entries if not entry.value)
        return {key.removeprefix("nodes.") for key in removed_keys if key.startswith("nodes.")}

    def majority(self, count: int) -> bool:
        """Whether `count` votes are a majority, even if all hosts that could not be asked voted against them."""
        return 2 * count > len(self.voters) + self.unasked_hosts
