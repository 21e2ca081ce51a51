"""Nodes that hold a release already, for tests that are not about how it comes there.

To send, check and unpack it takes longer than all else of a deploy. What is there is what a deploy leaves:
the tests of `deploy` itself bring it the real way.
"""

from __future__ import annotations

from pathlib import Path

from etcdctl_remote.lab.hosts import execute, write
from etcdctl_remote.lab.model import Lab, LabNode, each

MARK = "preinstalled"
"""The mark of such tests."""
ARCHIVE = "/var/cache/lab-release.tar.gz"
TAKE = """cd /var/cache/lab-releases 2>/dev/null && [ -e "v$1/.complete" ] || { echo missing; exit 0; }
mkdir -p /opt/etcd && cp -al "v$1" /opt/etcd/"""
UNPACK = """set -e; new="/var/cache/lab-releases/v$1"; mkdir -p "$new"
tar -xzf "$2" -C "$new" --strip-components=1 --no-same-owner --no-same-permissions
rm "$2"; chmod -R u=rwX,go=rX "$new"; : >"$new/.complete\""""


def preinstall(lab: Lab, version: str, archive: Path) -> None:
    """Put a release on each node; a second time that is a link for each file, kept past a reset."""

    def bring(node: LabNode) -> None:
        if execute(node, TAKE, version).strip() == "missing":
            write(node, ARCHIVE, archive.read_bytes())
            execute(node, UNPACK, version, ARCHIVE)
            execute(node, TAKE, version)

    each(lab.nodes, bring)
