"""Find the edits of the inventory that a task would bring along, although it is not named for them.

A task that restarts a member writes its whole unit, from the inventory. To refuse could block a repair, since `deploy` needs
all members. So that is a danger. A restore or a recovery has none: its new cluster can only come from the inventory.
"""

from ...desired.inventory.summary import summary, without_addresses
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...plan.step import Plan
from ...plan.unsafe_starts import hosts_to_start
from ...values.dangers import Circumstance, Danger
from ...values.quantities import join_words
from .inventory_check import as_recorded

_IN_A_MEMBER = ("settings.", "service.", "ports.", "listen.", "pki.names", "pki.key", "auth", "user")
"""The keys that reach a member's unit or certificates. Other checks refuse an edit of the rest."""


def brought_along(session: Session, policy: TaskPolicy, plan: Plan) -> list[Danger]:
    """Name the danger of a plan that starts members with edits which were never deployed."""
    keys = stray_edits(session, policy) if policy.writes_units and hosts_to_start(plan.steps) else ()
    if not keys:
        return []
    text = (
        f"this plan also applies {join_words([f'`{key}`' for key in sorted(keys)])}, in which the inventory differs "
        "from what was deployed. To keep that apart, take the edit out, or run `deploy` first"
    )
    return [Danger(Circumstance.APPLIES_EDITS, text)]


def stray_edits(session: Session, policy: TaskPolicy) -> set[str]:
    """Return the edited keys that a task is not meant to apply."""
    if policy.converges or policy.rebuilds:
        return set()
    edited = _edited_keys(session) | _edited_paths(session)
    return {key for key in edited if not key.startswith(policy.named_for)}


def _edited_keys(session: Session) -> set[str]:
    """Return the keys in which the inventory differs from the hosts' record, for the nodes that both have."""
    applied = session.records.last.inventory if session.records.last else {}
    if "version" not in applied:  # no whole inventory was recorded
        return set()
    cluster = as_recorded(session.cluster, applied)
    ours = summary(cluster.without({node.name for node in cluster.nodes} - session.records.listed_nodes))
    recorded = {key: entry.value for key, entry in applied.items() if entry.value}
    if cluster.auth is None:  # it stays as it is
        recorded.pop("auth", None)
    for values in (ours, recorded):
        values["pki.names"] = without_addresses(values.get("pki.names", ""), applied)
    keys = (key for key in ours.keys() | recorded.keys() if key.startswith(_IN_A_MEMBER))
    return {key for key in keys if ours.get(key) != recorded.get(key)}


def _edited_paths(session: Session) -> set[str]:
    """The record has no paths, but the units show them. Those of the data are left out: `replace-node` moves it."""
    in_use = [config.paths for config in session.observer.last_seen.installed.values()]
    wished = session.cluster.paths
    is_deployed = {
        "paths.bin": any(paths.bin == wished.bin for paths in in_use),
        "paths.config": any(paths.config == wished.config for paths in in_use),
    }
    return {key for key in is_deployed if in_use and not is_deployed[key]}
