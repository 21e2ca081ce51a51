"""The floor: the same bytes and the same questions by plain ssh and tar, and nothing else.

No check, no sum, no atomic rename, no sync, no lock, no second look. Every ssh is a fresh
connection, all nodes at once, as a careful person would write it in a shell script.
"""

import io
import shlex
import tarfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from etcdctl_remote.desired.host.spec import HostSpec
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.lab.model import Lab, LabNode
from etcdctl_remote.observed.member import etcdctl

Script = tuple[str, ...]
"""A program with its arguments."""
CIPHER = "aes256-gcm@openssh.com"
"""The program's own choice. ssh's default is slower."""
SNAPSHOT = "/root/snapshot.db"


@dataclass(frozen=True)
class Floor:
    """Shell scripts for one lab."""

    lab: Lab
    cluster: ClusterSpec
    archive: Path
    small: Path
    """The folder with NODE.tar.gz: all that a deploy writes."""
    ports: Mapping[str, int] = field(default_factory=dict)
    """Where each node is reached on loopback, over the slow line."""

    def true(self) -> Script:
        """Log in to every node, and become root."""
        return self._parallel(lambda node: self._ssh(node, "sudo true"))

    def deploy(self) -> Script:
        """Log in once to each node: unpack one tar, start etcd, and check its health."""
        return self._parallel(self._deploy_line)

    def upload(self, file: Path) -> Script:
        """Copy a file to one node after the other, as a loop of scp does."""
        lines = [
            f"{self._ssh(node, 'cat >/var/tmp/copy')} <{shlex.quote(str(file))}" for node in self.lab.nodes
        ]
        return ("bash", "-c", " && ".join(lines))

    def login(self) -> Script:
        """Log in to one node."""
        return ("bash", "-c", self._ssh(self.lab.nodes[0], "sudo true"))

    def cat(self, size: int) -> Script:
        """Copy so many bytes of one member's database, as it lies there."""
        copy = self._ssh(self.lab.nodes[0], f"sudo head -c {size} {self.cluster.paths.data}/member/snap/db")
        return ("bash", "-c", f"{copy} >{shlex.quote(str(self.small / 'copy.db'))}")

    def backup(self) -> Script:
        """Save a snapshot on one node, and copy it here."""
        node = self.lab.nodes[0]
        script = f"{self._etcdctl(node)} snapshot save {SNAPSHOT} >&2 && cat {SNAPSHOT} && rm {SNAPSHOT}"
        return ("bash", "-c", f"{self._as_root(node, script)} >{shlex.quote(str(self.small / 'copy.db'))}")

    def restore(self, snapshot: Path) -> Script:
        """Copy a snapshot to all nodes at once, restore it, and start. The token of a new cluster keeps its IDs."""
        source = shlex.quote(str(snapshot))
        return self._parallel(lambda node: f"{self._as_root(node, self._restored(node))} <{source}")

    def _restored(self, node: LabNode) -> str:
        """The member is killed: a leader that is stopped waits for seconds to hand over to another that stops."""
        data = self.cluster.paths.data
        members = ",".join(f"{peer.name}=https://{peer.address}:2380" for peer in self.lab.nodes)
        commands = (
            "token=$(systemctl cat etcd | grep -o -e '--initial-cluster-token=[[:alnum:]_.-]*')",
            "systemctl kill -s KILL etcd; systemctl stop etcd",
            f"cat >{SNAPSHOT}",
            f"{Layout.release(self.cluster.version)}/etcdutl snapshot restore {SNAPSHOT} --data-dir={data}/new $token "
            f"--name={node.name} --initial-cluster={members} --initial-advertise-peer-urls=https://{node.address}:2380",
            f"rm -r {SNAPSHOT} {data}/member",
            f"mv {data}/new/member {data}",
            f"rmdir {data}/new",
            f"chown -R {self.cluster.user}: {data}",
            self._restart_line(node),
        )
        return " && ".join(commands)

    def restart(self) -> Script:
        """Restart one member after the other, and ask each for its health until it has any."""
        lines = [self._as_root(node, self._restart_line(node)) for node in self.lab.nodes]
        return ("bash", "-c", " && ".join(lines))

    def _restart_line(self, node: LabNode) -> str:
        return f"systemctl restart etcd && until {self._health(node)} 2>/dev/null; do sleep 0.1; done"

    def _deploy_line(self, node: LabNode) -> str:
        user = self.cluster.user
        data = self.cluster.paths.data
        script = (
            f"tar -xz -C / --no-same-owner && useradd --system {user} && chown -R {user}: {data} && "
            f"chgrp -R {user} {self.cluster.paths.config} && systemctl enable --now etcd && {self._health(node)}"
        )
        tar = shlex.quote(str(self.small / f"{node.name}.tar.gz"))
        return self._as_root(node, script) + f" <{tar}"

    def _health(self, node: LabNode) -> str:
        return f"{self._etcdctl(node)} endpoint health"

    def _etcdctl(self, node: LabNode) -> str:
        return shlex.join(etcdctl.argv(self.cluster, self.cluster.node(node.name)))

    def _as_root(self, node: LabNode, script: str) -> str:
        return self._ssh(node, f"sudo sh -c {shlex.quote(script)}")

    def _ssh(self, node: LabNode, command: str) -> str:
        options = ("-F", "none", "-o", "BatchMode=yes", "-o", f"UserKnownHostsFile={self.lab.known_hosts}")
        where = (
            ("-p", str(self.ports[node.name]), "ops@127.0.0.1") if self.ports else (f"ops@{node.address}",)
        )
        argv = ("ssh", *options, "-c", CIPHER, "-i", str(self.lab.key), *where, command)
        return shlex.join(argv)

    def _parallel(self, do: Callable[[LabNode], str]) -> Script:
        starts = "".join(f'({do(node)}) & pids="$pids $!"\n' for node in self.lab.nodes)
        return ("bash", "-c", f"pids=\n{starts}for pid in $pids; do wait $pid || exit 1; done")


def pack(spec: HostSpec, path: Path, archive: Path, release: str) -> None:
    """Pack all that a deploy writes on one node, with the archive's files in the directory `release`."""
    with tarfile.open(path, "w:gz", compresslevel=6) as tar:
        _repack(archive, release, tar)
        for directory in spec.dirs:
            tar.addfile(_entry(directory.path, tarfile.DIRTYPE, directory.mode))
        for file in spec.files:
            entry = _entry(file.path, tarfile.REGTYPE, file.mode)
            entry.size = len(file.data)
            tar.addfile(entry, io.BytesIO(file.data))
        for link in spec.links:
            entry = _entry(link.path, tarfile.SYMTYPE, 0o777)
            entry.linkname = link.target
            tar.addfile(entry)


def _repack(archive: Path, release: str, tar: tarfile.TarFile) -> None:
    with tarfile.open(archive) as source:
        for member in source:
            content = source.extractfile(member)
            member.name = f"{release.lstrip('/')}/{member.name.partition('/')[2]}"
            tar.addfile(member, content)


def _entry(path: str, kind: bytes, mode: int) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(path.lstrip("/"))
    entry.type = kind
    entry.mode = mode
    return entry
