"""Sum up a deploy in its title."""

from ...engine.rollout.desired_state import DesiredState, without_bootstrap_flags
from ...observed.state import ClusterState
from ...pki.reasons import renewals
from ...values.quantities import pluralize
from .gap import Gap


def title(final: DesiredState, gap: Gap, settings: int) -> str:
    """Return a line such as `deploy prod: 1 new node, etcd 3.5.37 → 3.6.18, 1 setting, 6 certificates due`.

    It is empty if none of these things changes.
    """
    certificates = len(renewals(final.generation.unsaved_changes))
    changes = {
        pluralize(len(gap.joining), "new node"): gap.joining,
        f"{pluralize(len(gap.leaving), 'node')} to remove": gap.leaving,
        f"{pluralize(len(gap.clients), 'client')} to remove": gap.clients,
        f"new secrets for {pluralize(len(gap.exposed), 'client')}": gap.exposed,
        f"etcd {gap.old_version} → {final.cluster.version}": gap.old_version,
        pluralize(settings, "setting"): settings,
        f"{pluralize(certificates, 'certificate')} due": certificates,
    }
    summary = ", ".join(text for text, present in changes.items() if present)
    return summary and f"deploy {final.cluster.name}: {summary}"


def count_settings(desired: DesiredState, state: ClusterState) -> int:
    """Count the flags in which members of the desired version differ from the inventory."""
    differing: set[str] = set()
    for name, host in state.serving.items():
        if host.unit.flags and host.endpoint and host.endpoint.version == str(desired.cluster.version):
            spec = desired.spec(desired.cluster.node(name), host, formed=True)
            differing |= without_bootstrap_flags(host.unit.flags) ^ set(spec.flags)
    return len({flag.partition("=")[0] for flag in differing})
