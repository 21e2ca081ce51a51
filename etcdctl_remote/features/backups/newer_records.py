"""Remember in the journal which members were seen with newer data than the others.

The proof is a raft log that is longer than the cluster's, and new writes soon take that proof away. A record has the IDs
of one member's data. So it stops applying when the member is replaced or restored, and needs no entry that ends it.
"""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...plan.journal_entries import (
    DataDecision,
    Entry,
    NewerMember,
    entries_of,
)

if TYPE_CHECKING:
    from ...observed.state import ClusterState

NewerMembers = Mapping[str, NewerMember]
"""The records, by node."""


def read_records(cluster: ClusterSpec) -> NewerMembers:
    """Return each node's last record, even if its data is gone. Leave out members that agree with the accepted data."""
    parsed = map(_parse, entries_of(cluster.source, "newer-data"))
    records = {record.host: record for record in parsed if record}
    return {name: record for name, record in records.items() if record.decision is not DataDecision.AGREES}


def newer_records(cluster: ClusterSpec, state: ClusterState) -> NewerMembers:
    """Return the records whose data may still be on its host, even if the inventory no longer names that host."""
    return {name: record for name, record in read_records(cluster).items() if _still_applies(record, state)}


def undecided_nodes(records: NewerMembers) -> list[str]:
    return sorted(name for name, record in records.items() if record.decision is DataDecision.OPEN)


def _still_applies(record: NewerMember, state: ClusterState) -> bool:
    """Whether the recorded data may still exist. Another ID of the cluster, the member or its log shows a replacement."""
    if any(host.cluster_id != record.cluster_id for host in state.serving.values()):
        return False
    host = state.hosts.get(record.host)
    has_other_log = host and host.log_id and record.log_id and host.log_id != record.log_id
    if has_other_log or (host and host.data.blank):
        return False
    if host and host.data_member_id:
        return host.data_member_id == record.member_id
    if host and not (host.log_id or state.last_members):
        return not record.log_id  # no log and no member list: keep only a record that had no log either
    return any(member.id == record.member_id for member in state.last_members)


def _parse(entry: Entry) -> NewerMember | None:
    with suppress(ValueError):
        return NewerMember(
            entry["host"],
            cluster_id=int(entry["cluster_id"], 16),
            member_id=int(entry["member_id"], 16),
            log_id=entry["log_id"],
            revision=entry["revision"],
            at=datetime.fromisoformat(entry["at"]),
            decision=DataDecision(entry["decision"]),
        )
    return None
