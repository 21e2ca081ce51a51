"""Find the changes that another operator's folder has applied, and that this folder's inventory would revert.

The hosts' record has each key's applied value, and its earlier ones. A value that is not among them is a new wish. An
earlier one comes from an old copy, unless the folder is known to have had the applied value:

- Its journal has the ids of its own runs, and of other runs whose values its inventory has matched.
- A new checkout has no journal. But if it has a value that a `deploy` brought first, it descends from that run's inventory.

Only the journal excuses a change of access, or bringing back what was replaced. A commit that takes back just the last one
looks exactly like an old copy, and is told so.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from typing import get_args

from ...desired.etcd.settings import at_release
from ...desired.etcd.versions import parse_known
from ...desired.inventory import delivery_keys
from ...desired.inventory.model import ClientTls, ClusterSpec, Version
from ...desired.inventory.summary import (
    ENCRYPT,
    HASHED,
    KEEP,
    RECIPIENT,
    SCHEDULE,
    address_key,
    node_of_address,
    summary,
    written_address,
)
from ...engine.session.deploy_policy import DEPLOY
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Refused
from ...observed.host.change_record import Author, Entry, InventoryEntry
from ...plan.journal_entries import known_runs
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger, Purpose
from ...values.finding import Finding, anywhere
from ...values.fix import by_hand


@dataclass(frozen=True)
class Revert:
    """An inventory key, such as `tls.peers`, whose applied value this folder never had. An empty value means no such key."""

    key: str
    our_value: str
    applied: str
    by: Author
    is_certain: bool = True
    """False if the record has no earlier values, so that ours may be a new one."""

    def __str__(self) -> str:
        if node := node_of_address(self.key):
            return f"`nodes.{node}` was moved to another address by {self.by}, but this inventory still has the old one"
        if self.key.startswith(ENCRYPT):
            change, here = ("added to", "lacks") if self.applied else ("taken out of", "still has")
            return f"a recipient was {change} `backup.encrypt` by {self.by}, but this inventory {here} it"
        if self.drops_name:
            return (
                f"a name was added to the certificates by {self.by}, but `names` and `pki.names` here lack it"
            )
        if self.readmits_recipient:
            change = "removed"
            here = "still has that key, whose owner would get ALL FUTURE SECRETS"
        elif not self.applied:
            change = "removed"
            here = "still has it"
        elif HASHED in self.applied + self.our_value or self.applied == "listed":  # no value worth showing
            change = "set"
            here = "has another value" if self.our_value else "lacks it"
        else:
            change = f"set to {self.applied}"
            here = f"has {self.our_value}" if self.our_value else "lacks it"
        client, field = delivery_keys.split(self.key)
        written_key = f"clients.{client}.{field}" if client else self.key
        return f"`{written_key}` was {change} by {self.by}, but this inventory {here}"

    @property
    def readmits_recipient(self) -> bool:
        return self.key.startswith(RECIPIENT) and bool(self.our_value)

    @property
    def takes_steps(self) -> bool:
        """Whether a plan must run to apply the key. For another `backup.keep` or `reload`, only the record changes."""
        return not (self.key.startswith((KEEP, ENCRYPT)) or delivery_keys.split(self.key)[0])

    @property
    def drops_name(self) -> bool:
        """Whether the members' certificates would lose a name, by which applications may connect."""
        return self.key == "pki.names" and not set(self.applied.split()) <= set(self.our_value.split())

    @property
    def changes_access(self) -> bool:
        """Whether the revert takes away TLS, auth or some access, or gives access back to someone who was removed."""
        section = self.key.partition(".")[0]
        order = get_args(ClientTls)  # off, both, preferred, on
        if section == "tls":
            stricter = order[order.index(self.our_value) + 1 :]
            return self.applied in stricter  # the revert would loosen it
        if section == "clients":  # the value has a hash for each right of the client, separated by spaces
            lost_rights = set(self.applied.split()) - set(self.our_value.split())
            return not self.applied or bool(lost_rights)  # no applied value: the client was removed
        return (self.key, self.applied) == ("auth", "true") or self.key.startswith(RECIPIENT)

    @property
    def removes_node(self) -> bool:
        return self.key.startswith("nodes.") and not self.our_value

    @property
    def brings_back(self) -> bool:
        """Whether the revert brings back a node that was removed, or a version that was replaced."""
        return self.key == "version" or (self.key.startswith("nodes.") and not self.applied)


def applies(policy: TaskPolicy, key: str) -> bool:
    """Whether a task brings the cluster to the inventory's value of a key."""
    section = key.partition(".")[0]
    if key.startswith((RECIPIENT, KEEP, ENCRYPT)):
        return policy.sets_recipients
    if key.startswith(SCHEDULE):
        return policy.sets_schedule
    if section in ("auth", "clients", delivery_keys.SECTION):
        return policy.sets_auth
    if policy.clients and key == f"nodes.{policy.clients.leaving}":  # the node that this task removes
        return True
    return policy.writes_units or key.startswith(policy.named_for)


def leaves_as_it_is(our_values: Mapping[str, str], key: str) -> bool:
    """Whether an inventory has no wish for a key. For other keys, no value is a wish too: to remove it."""
    return key not in our_values and key.startswith(("tls.", SCHEDULE))


def unseen_changes(session: Session) -> list[Revert]:
    """List what this inventory would revert."""
    differences = unseen_differences(session)
    if not (differences and session.records.last):
        return []
    applied = session.records.last.inventory
    last_included = _last_included_deploy(session.cluster, applied)

    def is_revert(difference: Revert) -> bool:
        entry = applied[difference.key]
        if node := node_of_address(difference.key):  # a revert only if the node has left our address
            return not entry.value and node not in session.records.removed_nodes
        if difference.brings_back:
            return _was_replaced(session.cluster, applied, difference)
        is_old_copy = entry.may_have_had(difference.our_value) and entry.number > last_included
        does_harm = difference.changes_access or difference.drops_name
        return is_old_copy or does_harm or (difference.removes_node and entry.came_back)

    return list(filter(is_revert, differences))


def unseen_differences(session: Session) -> list[Revert]:
    """List the keys in which this inventory differs from a run that its journal lacks, or names a removed recipient."""
    differences = _differences(
        session.cluster, session.records.last.inventory if session.records.last else {}
    )
    if not differences:
        return []
    known = known_runs(session.cluster.source)
    return [each for each in differences if each.by.run not in known or each.readmits_recipient]


def _differences(cluster: ClusterSpec, applied: Mapping[str, InventoryEntry]) -> list[Revert]:
    """List the keys with another value here, except what only follows from `remove: true`, or from the version."""
    our_values = summary(cluster)
    differences = [
        Revert(key, our_values.get(key, ""), entry.value, entry.by, is_certain=entry.earlier is not None)
        for key, entry in sorted(applied.items())
        if entry.by and entry.value != our_values.get(key, "") and not leaves_as_it_is(our_values, key)
        if not delivery_keys.split(key)[0]
        or (entry.value and key in our_values)  # `clients.NAME` says the rest
    ]
    if not differences:
        return []
    explained = summary(as_recorded(cluster, applied))
    marked_clients = {f"clients.{client.name}" for client in cluster.retired_clients}
    marked = marked_clients | {f"nodes.{node.name}" for node in cluster.retired_nodes}
    return [
        replace(each, our_value=explained.get(each.key, "")) if each.drops_name else each
        for each in differences
        if (each.applied != explained.get(each.key, "") and each.key not in marked_clients)
        or (each.key in marked and applied[each.key].came_back)  # the mark may be that of the first removal
    ]


def as_recorded(cluster: ClusterSpec, applied: Mapping[str, InventoryEntry]) -> ClusterSpec:
    """Return the inventory as before its removals, and with the default settings of the recorded version."""
    before = _with_marked_nodes(cluster, applied)
    with suppress(KeyError, ValueError):  # no version was applied, or one that is unknown here
        return replace(at_release(before, parse_known(applied["version"].value)), version=cluster.version)
    return before


def _with_marked_nodes(cluster: ClusterSpec, applied: Mapping[str, InventoryEntry]) -> ClusterSpec:
    """Return the inventory with the nodes that have `remove: true`, unless their removal is recorded."""
    listed = {key for key, entry in applied.items() if entry.value}
    leaving = (node for node in cluster.retired_nodes if f"nodes.{node.name}" in listed)
    staying = cluster.without(cluster.leaving).nodes
    return replace(cluster, nodes=(*staying, *leaving), retired_nodes=())


def _last_included_deploy(cluster: ClusterSpec, applied: Mapping[str, InventoryEntry]) -> int:
    """Return the number of the last `deploy` that brought a new value which this inventory has; -1 if there is none.

    Another task applies only some keys, so its inventory may have been an old copy. Only keys that a person writes
    count: a new default of this program is in every copy.
    """
    our_values = summary(_with_marked_nodes(cluster, applied))
    settings = {
        f"settings.{name}" for node in cluster.nodes for written in node.written_settings for name in written
    }
    included = (
        entry.number
        for key, entry in applied.items()
        if key in settings or key.startswith(("version", "nodes.", "clients.", SCHEDULE))
        if entry.by and entry.by.task == DEPLOY.task
        if entry.value == our_values.get(key, "") and not entry.may_have_had(entry.value)
    )
    return max(included, default=-1)


def _was_replaced(cluster: ClusterSpec, applied: Mapping[str, InventoryEntry], difference: Revert) -> bool:
    """Whether the cluster has had our version or our node. A removed name at a new address is a new node."""
    if difference.key != "version":
        node = cluster.node(difference.key.removeprefix("nodes."))
        address = written_address(node)
        has_addresses = any(node_of_address(key) == node.name for key in applied)
        return not (address and has_addresses) or address_key(node.name, address) in applied
    if difference.is_certain:
        return applied["version"].may_have_had(difference.our_value)
    return _is_upgrade(difference) or difference.by.task == "downgrade"


def moved_elsewhere(session: Session) -> dict[str, Finding]:
    """Advise on each node that another folder has moved away from its address in this inventory."""
    return {
        node: Finding("inventory-outdated", str(revert), by_hand(FETCH), explains=anywhere("new-address"))
        for revert in unseen_changes(session)
        if (node := node_of_address(revert.key))
    }


def version_was_changed_elsewhere(session: Session) -> bool:
    return any(revert.key == "version" for revert in unseen_changes(session))


def reverted_by_task(policy: TaskPolicy, reverts: Sequence[Revert]) -> list[Revert]:
    """Keep the changes that this task would revert.

    A client that this inventory lacks also counts for a task that writes units: it would miss new CAs or endpoints.
    """

    def misses_client(revert: Revert) -> bool:
        delivers = policy.clients is not None and revert.key.startswith("clients.")
        return delivers and policy.writes_units and not revert.our_value

    return [revert for revert in reverts if applies(policy, revert.key) or misses_client(revert)]


def warn_or_refuse(session: Session, policy: TaskPolicy, reverts: Sequence[Revert]) -> Plan:
    """Return the reverts as notes and dangers of a plan.

    A task that always needs the cluster's name is refused without `--outdated`, if a revert is a danger.
    """
    codes = {revert: code for revert in reverts if (code := _danger_code(policy, revert))}
    if codes and policy.outdated is False:  # None means that the task has no `--outdated`
        message = f"{session.cluster.source.name} is an old copy: {'; '.join(map(str, codes))}"
        fix = f"{FETCH}. To go on with this one, add `--outdated`"
        raise Refused.unchanged(Coded("inventory-outdated", message), fix)
    plan = Plan("").with_notes(_warning(revert) for revert in reverts if revert not in codes)
    plan = plan.with_dangers(
        Danger(Purpose.INVENTORY_OUTDATED if policy.outdated else code, _warning(revert))
        for revert, code in codes.items()
    )
    return plan.with_notes([f"unless you mean to revert that, {FETCH} first"] if reverts else [])


def _danger_code(policy: TaskPolicy, revert: Revert) -> Circumstance | None:
    """Only `deploy` and the rebuilds bring something back unasked: `add-node` and `upgrade` are run for that."""
    changes_hosts = delivery_keys.split(revert.key)[1] == delivery_keys.HOSTS
    if revert.changes_access or changes_hosts or (revert.removes_node and policy.converges):
        return Circumstance.REVERTS_ACCESS
    if revert.drops_name and not policy.rebuilds:  # it may be an edit, which must not hold up a restore
        return Circumstance.LOCKS_OUT
    return Circumstance.BRINGS_BACK if revert.brings_back and policy.sets_auth else None


def _warning(revert: Revert) -> str:
    is_certain = revert.is_certain or revert.changes_access or revert.brings_back or revert.drops_name
    return f"this plan {'REVERTS' if is_certain else 'MAY REVERT'} another folder's change: {revert}"


@contextmanager
def correct_advice(session: Session, reverts: Sequence[Revert]) -> Iterator[None]:
    """Correct the advice of a refusal in the block, which assumes that the inventory is up to date."""
    try:
        yield
    except Refused as refusal:
        upgrade = next(filter(_is_upgrade, reverts), None)
        if upgrade and "other-version" in refusal.host_codes.values():
            fix = (
                f'{FETCH}, or set `version: "{upgrade.applied}"` in this one' if len(reverts) == 1 else FETCH
            )
            message = "; ".join(map(str, reverts))
            raise Refused.unchanged(Coded("inventory-outdated", message), fix) from refusal
        move = next((revert for revert in reverts if node_of_address(revert.key) in refusal.hosts), None)
        if move and refusal.host_codes[node_of_address(move.key)] == "members-differ":
            raise Refused.unchanged(Coded("inventory-outdated", str(move)), FETCH) from refusal
        if refusal.hosts:
            for revert in reverts:
                session.ui.warn(f"{revert}. Before you follow other advice, {FETCH}")
        raise


def _is_upgrade(revert: Revert) -> bool:
    with suppress(ValueError):
        return revert.key == "version" and Version.parse(revert.applied) > Version.parse(revert.our_value)
    return False


def matched_runs(our_values: Mapping[str, str], applied: Mapping[str, Entry]) -> list[str]:
    """Name the recorded runs whose applied values all equal those in this inventory."""
    runs = {entry.by.run for entry in applied.values() if entry.by}
    differing = {
        entry.by.run for key, entry in applied.items() if entry.by and entry.value != our_values.get(key, "")
    }
    return sorted(runs - differing)
