"""Find the changes that another operator's folder has applied, and that this folder's inventory would revert.

A differing value is a deliberate rollback if this folder once had the applied value. Otherwise the inventory is an old
copy. The journal decides: it has the ids of this folder's runs, and of other runs whose values this inventory has matched.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import get_args

from ...desired.etcd.settings import at_release
from ...desired.etcd.versions import parse_known
from ...desired.inventory.model import ClientTls, Version
from ...desired.inventory.summary import HASHED, RECIPIENT, node_of_address, summary
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Refused, mark_unchanged
from ...observed.host.change_record import Author, Entry
from ...plan.step import Plan
from ...values.codes import Coded, code_of
from ...values.dangers import Circumstance, Danger, Purpose


@dataclass(frozen=True)
class Revert:
    """An inventory key, such as `tls.peers`, whose applied value this folder never had. An empty value means no such key."""

    key: str
    our_value: str
    applied: str
    by: Author

    def __str__(self) -> str:
        if node := node_of_address(self.key):
            return f"`nodes.{node}` was moved to another address by {self.by}, but this inventory still has the old one"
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
        return f"`{self.key}` was {change} by {self.by}, but this inventory {here}"

    @property
    def readmits_recipient(self) -> bool:
        return self.key.startswith(RECIPIENT) and bool(self.our_value)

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


def applies(policy: TaskPolicy, key: str) -> bool:
    """Whether a task brings the cluster to the inventory's value of a key."""
    section = key.partition(".")[0]
    if key.startswith(RECIPIENT):
        return policy.sets_recipients
    if section in ("auth", "clients"):
        return policy.sets_auth
    if policy.clients and key == f"nodes.{policy.clients.leaving}":  # the node that this task removes
        return True
    return policy.installs if section == "pki" else policy.writes_units  # `installs`: certificates


def unseen_changes(session: Session) -> list[Revert]:
    """List what this inventory would revert, without the default settings that came with another version."""
    reverts = [revert for revert in unseen_keys(session) if not _is_only_new_address(session, revert)]
    applied = {revert.key: revert.applied for revert in reverts}
    try:
        at_applied_version = summary(at_release(session.cluster, parse_known(applied["version"])))
    except (KeyError, ValueError):  # no other version was applied, or one that is unknown here
        return reverts
    return [
        revert
        for revert in reverts
        if not revert.key.startswith("settings.") or revert.applied != at_applied_version.get(revert.key, "")
    ]


def _is_only_new_address(session: Session, revert: Revert) -> bool:
    """Whether an address differs, and not because the node has left ours. Ours is then a wish to move it."""
    node = node_of_address(revert.key)
    return bool(node and (revert.applied or node in session.records.removed_nodes))


def moved_elsewhere(session: Session) -> dict[str, Coded]:
    """Advise on each node that another folder has moved away from its address in this inventory."""
    return {
        node: Coded("inventory-outdated", f"{revert}: {FETCH}")
        for revert in unseen_changes(session)
        if (node := node_of_address(revert.key))
    }


def version_was_changed_elsewhere(session: Session) -> bool:
    return any(revert.key == "version" for revert in unseen_keys(session))


def unseen_keys(session: Session) -> list[Revert]:
    """List all keys in which this inventory differs from a change that it never saw, or names a removed recipient."""
    our_values = summary(session.cluster)
    last = session.records.last
    reverts = []
    for key, entry in sorted(last.inventory.items() if last else ()):
        if key.startswith("tls.") and key not in our_values:
            continue
        if entry.by and entry.value != our_values.get(key, ""):
            reverts.append(Revert(key, our_values.get(key, ""), entry.value, entry.by))
    if not reverts:
        return []
    known_runs = set[str]()  # this folder's runs, and those whose values it has matched
    for past in session.past_entries():
        known_runs |= {past["run"], *map(str, past.get("runs") or ())}
    return [revert for revert in reverts if revert.by.run not in known_runs or revert.readmits_recipient]


def reverted_by_task(policy: TaskPolicy, reverts: Sequence[Revert]) -> list[Revert]:
    """Keep the changes that this task would revert.

    A change of `clients` also counts for a task that delivers files, because a removed client would get files again.
    If the task writes units too, a client that this inventory lacks would miss new CAs or endpoints.
    """

    def misses_client(revert: Revert) -> bool:
        delivers = policy.clients is not None and revert.key.startswith("clients.")
        removed_elsewhere = not revert.applied
        missing_here = not revert.our_value
        return delivers and (removed_elsewhere or (missing_here and policy.writes_units))

    return [revert for revert in reverts if applies(policy, revert.key) or misses_client(revert)]


def warn_or_refuse(session: Session, policy: TaskPolicy, reverts: Sequence[Revert]) -> Plan:
    """Return the reverts as notes and dangers of a plan.

    A task that always needs the cluster's name is refused without `--outdated`, if a revert changes access.
    """
    access_changes = [revert for revert in reverts if revert.changes_access]
    if access_changes and policy.outdated is False:  # None means that the task has no `--outdated`
        message = f"{session.cluster.source.name} is an old copy: {'; '.join(map(str, access_changes))}"
        fix = f"{FETCH}. To go on with this one, add `--outdated`"
        raise mark_unchanged(Refused(Coded("inventory-outdated", message), fix))
    texts = {revert: f"this plan REVERTS another folder's change: {revert}" for revert in reverts}
    plan = Plan("").with_notes(text for revert, text in texts.items() if revert not in access_changes)
    code = Purpose.INVENTORY_OUTDATED if policy.outdated else Circumstance.REVERTS_ACCESS
    plan = plan.with_dangers(Danger(code, texts[revert]) for revert in access_changes)
    return plan.with_notes([f"unless you mean to revert that, {FETCH} first"] if reverts else [])


@contextmanager
def correct_advice(session: Session, reverts: Sequence[Revert]) -> Iterator[None]:
    """Correct the advice of a refusal in the block, which assumes that the inventory is up to date."""
    try:
        yield
    except Refused as refusal:
        upgrade = next(filter(_is_upgrade, reverts), None)
        if upgrade and "other-version" in map(code_of, refusal.hosts.values()):
            fix = f'{FETCH}, or set `version: "{upgrade.applied}"` in this one'
            raise mark_unchanged(Refused(Coded("inventory-outdated", str(upgrade)), fix)) from refusal
        move = next((revert for revert in reverts if node_of_address(revert.key) in refusal.hosts), None)
        if move and code_of(refusal.hosts[node_of_address(move.key)]) == "members-differ":
            raise mark_unchanged(Refused(Coded("inventory-outdated", str(move)), FETCH)) from refusal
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
