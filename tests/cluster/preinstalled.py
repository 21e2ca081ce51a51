"""Preinstall an etcd release on nodes, for tests that are not about its installation.

Uploading, checking and unpacking a release takes longer than the rest of a deploy. The preinstalled files are the same
as after a deploy. The tests of `deploy` itself install the release in the normal way.
"""

from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each

MARK = "preinstalled"
"""The pytest mark of such tests."""
ARCHIVE = "/var/cache/lab-release.tar.gz"
LINK_CACHED_RELEASE = """cd /var/cache/lab-releases 2>/dev/null && [ -e "v$1/.complete" ] || { echo missing; exit 0; }
mkdir -p /opt/etcd && cp -al "v$1" /opt/etcd/"""
UNPACK = """set -e; new="/var/cache/lab-releases/v$1"; mkdir -p "$new"
tar -xzf "$2" -C "$new" --strip-components=1 --no-same-owner --no-same-permissions
rm "$2"; chmod -R u=rwX,go=rX "$new"; : >"$new/.complete\""""


def preinstall(lab: Lab, version: str, archive: Path) -> None:
    """Put a release on each node. An unpacked copy survives resets, so later calls only create hard links."""

    def install_on(node: LabNode) -> None:
        if execute(node, LINK_CACHED_RELEASE, version).strip() == "missing":
            write(node, ARCHIVE, archive.read_bytes())
            execute(node, UNPACK, version, ARCHIVE)
            execute(node, LINK_CACHED_RELEASE, version)

    each(lab.nodes, install_on)
