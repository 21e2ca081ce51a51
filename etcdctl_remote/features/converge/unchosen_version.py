"""An upgrade that nobody chose: `init` asks no host, and writes the newest version also for a cluster that exists."""

from ...desired.inventory import editing
from ...desired.inventory.init import DEFAULT_VERSION
from ...desired.inventory.model import ClusterSpec
from ...engine.rollout.checks.release import member_versions
from ...errors import Refused
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from ...values.fix import run, steps, when
from .gap import Gap
from .phases import Outlook


def unchosen_upgrade(outlook: Outlook, gap: Gap) -> Plan:
    """Return a plan that has only the danger. An upgrade that has begun was chosen."""
    cluster = outlook.session.cluster
    if not gap.old_version or not _has_default_version(cluster):
        return Plan("")
    if set(member_versions(cluster, outlook.today).values()) != {gap.old_version}:
        return Plan("")
    danger = Danger(
        Circumstance.UNCHOSEN_UPGRADE,
        f"the members run etcd {gap.old_version}, and nobody chose {cluster.version}: it is the default of `init`",
    )
    choices = steps(
        when("to keep their version", f'set `version: "{gap.old_version}"` in the inventory'),
        when("to upgrade", run("upgrade", to=str(cluster.version))),
    )
    return Plan("").with_dangers([danger]).with_objection(Refused.unchanged(danger, choices))


def _has_default_version(cluster: ClusterSpec) -> bool:
    return DEFAULT_VERSION.format(cluster.version) in editing.read_document(cluster.source).text
