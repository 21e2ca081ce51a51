"""Inventories and certificates that several tests share; the certificates are made-up bytes."""

from pathlib import Path

from etcdctl_remote.desired.host.build_host_spec import Pki
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.values.secret import Secret

PLAIN = """
cluster: demo
version: "{version}"
nodes: {{n1: 10.0.0.11, n2: 10.0.0.12, n3: 10.0.0.13}}
"""


def parse_inventory(text: str = PLAIN, version: str = "3.6.14", extra: str = "") -> ClusterSpec:
    """Parse an inventory. The default has three plain nodes."""
    return reader.parse(
        text.replace("{version}", version).replace("{{", "{").replace("}}", "}") + extra, INVENTORY_PATH
    )


INVENTORY_PATH = Path("/somewhere/inventory.yaml")


def fake_pki(**changed: bytes) -> Pki:
    """Make up a node's files: `server_crt=b"x"` changes server.crt."""
    names = ("ca.crt", "server.crt", "peer-ca.crt", "peer.crt", "etcdctl.crt")
    files: dict[str, bytes | Secret] = {name: f"certificate {name}\n".encode() for name in names}
    files |= {name: Secret(f"key {name}\n".encode()) for name in ("server.key", "peer.key", "etcdctl.key")}
    for word, content in changed.items():
        name = word.replace("peer_ca", "peer-ca").replace("_", ".")
        files[name] = Secret(content) if name.endswith(".key") else content
    return files
