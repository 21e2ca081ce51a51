"""Find the last member on the old client port, while a change of `ports.client` is half done. Pure."""

from ...desired.inventory.model import ClusterSpec
from ..host.change_record import Record
from ..member.ports import ports_of
from ..state import ClusterState


def last_on_old_port(cluster: ClusterSpec, state: ClusterState, record: Record | None) -> dict[str, str]:
    """Say, by node, why clients depend on that member alone. The `record` has the new port; the inventory may lack it."""
    ports = {name: ports_of(host, cluster.ports).client for name, host in state.serving.items()}
    new_port = record.inventory.get("ports.client") if record else None
    if new_port is None or len(set(ports.values())) < 2:
        return {}
    return {
        name: f"{name} is the last member on port {port}, so clients that lack the new endpoints have no other"
        for name, port in ports.items()
        if str(port) != new_port.value and list(ports.values()).count(port) == 1
    }
