"""Build the text of a small inventory, and list the addresses that were read from one."""

from etcdctl_remote.desired.inventory.model import ClusterSpec

HEAD = 'cluster: demo\nversion: "3.6.18"\n'
NODES = "nodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}\n"


def with_required_keys(text: str, nodes: str = NODES) -> str:
    """Append the required keys that this one line does not set, so that it becomes a whole inventory."""
    required = {"cluster": "cluster: demo\n", "version": 'version: "3.6.18"\n', "nodes": nodes}
    return text + "".join(value for key, value in required.items() if not text.startswith(key))


def addresses(cluster: ClusterSpec) -> dict[str, str | None]:
    """Map each node's name to its address, in the order of the file."""
    return {node.name: node.address for node in cluster.nodes}
