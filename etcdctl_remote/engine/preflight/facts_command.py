"""Build the command that makes a host print every fact, in sections.

The script only reads, and needs only coreutils, grep, sed and systemd. It can do without other tools: if `ip` is
missing, for example, it reads the kernel's own table.
"""

from ... import scripts
from ...desired.etcd import logs
from ...desired.host import sandbox
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.connectivity.sockets import LISTEN, as_address, grep
from ...remote.host import Command

NEEDED = (
    "base64 cat chmod chown cp date dd df dirname du env find findmnt flock getent grep groupadd gzip head id install "
    "journalctl ln ls mkdir mktemp mountpoint mv nice od readlink rm rmdir runuser sed setpriv setsid sha256sum sleep "
    "sort stat sync systemctl systemd-analyze tail tar timeout touch tr uname uniq useradd wc"
)
"""The commands that any part of a deploy runs on a host."""
OPTIONAL = "bash ip systemd-socket-activate"


def host_names(cluster: ClusterSpec) -> tuple[str, ...]:
    """The DNS names that members connect to. In the inventory, only a node's `advertise` can be such a name."""
    return tuple(sorted({node.advertised for node in cluster.nodes if as_address(node.advertised) is None}))


def ports(cluster: ClusterSpec) -> dict[str, int]:
    """The TCP ports etcd listens on, by what they are for."""
    required = {"client": cluster.ports.client, "peer": cluster.ports.peer}
    return required | ({"metrics": cluster.ports.metrics} if cluster.ports.metrics else {})


def sandbox_paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """List the paths that the unit has to let etcd use."""
    return tuple(
        dict.fromkeys([*writable_paths(cluster), cluster.paths.config, cluster.paths.bin, Layout.RELEASES])
    )


def writable_paths(cluster: ClusterSpec) -> tuple[str, ...]:
    logging = (path for node in cluster.nodes for path in logs.directories(node.settings))
    return (*cluster.paths.directories, *logging)


def command(cluster: ClusterSpec) -> Command:
    values = (
        *cluster.paths.arguments,
        cluster.user,
        grep(ports(cluster).values(), LISTEN),  # a pattern for the sockets that listen on these ports
        " ".join(host_names(cluster)),
        f"{NEEDED} ip" if any(node.interface or node.dns_name for node in cluster.nodes) else NEEDED,
        OPTIONAL,
        " ".join(sandbox_paths(cluster)),
        "|".join(sandbox.OPTIONS),
    )
    return Command(
        scripts.load("preflight/facts"),
        values,
        about="inspect the host",
        writes=False,
        timeout=30,
        detects_log=True,  # also find out what sudo records
    )
