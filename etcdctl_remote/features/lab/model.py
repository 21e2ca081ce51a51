"""The data classes that describe a lab: its shape, its nodes and its files."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from docker.models.containers import Container

from ...local.background import in_parallel
from .engine import connect


@dataclass(frozen=True)
class Shape:
    """What a lab is made of."""

    nodes: int = 3
    os: str = "debian12"
    """One system, or several with commas between them, which the hosts take in turn."""
    jump: bool = False
    """Whether there is a jump host in front of the nodes."""
    disks: Mapping[str, int] = field(default_factory=dict)
    """Small separate disks (tmpfs) that tests can fill up: mount point to MiB."""
    owner: str = ""
    """The process that owns a test's lab, as `PID:START_TIME`; empty for a lab that stays until `lab.down`."""
    own_cgroups: bool = False
    """Whether a node sees only its own cgroup. Otherwise a kubelet on it would change this machine's other cgroups."""

    @property
    def systems(self) -> list[str]:
        return self.os.split(",")


@dataclass(frozen=True)
class LabNode:
    """One container that is a whole host."""

    name: str
    container: str
    address: str
    address6: str | None
    role: Literal["node", "jump"] = "node"

    def handle(self) -> Container:
        """Return the engine's object for the node's container."""
        return connect().containers.get(self.container)


@dataclass(frozen=True)
class Lab:
    """Nodes, a network, and a folder with the key, the host keys and an inventory."""

    name: str
    state: Path  # the folder with the lab's files
    os: str
    nodes: tuple[LabNode, ...]
    jump: LabNode | None = None
    disks: tuple[str, ...] = ()

    @property
    def key(self) -> Path:
        """The private key that `ops`, `admin` and root accept."""
        return self.state / "id_ed25519"

    @property
    def password(self) -> Path:
        """The file with the sudo password of `admin` in this lab."""
        return self.state / "password"

    @property
    def known_hosts(self) -> Path:
        """The nodes' real host keys."""
        return self.state / "known_hosts"

    @property
    def inventory(self) -> Path:
        """An inventory of this lab that works at once."""
        return self.state / "inventory.yaml"

    @property
    def hosts(self) -> tuple[LabNode, ...]:
        """All containers, the jump host last."""
        return (*self.nodes, self.jump) if self.jump else self.nodes

    def node(self, name: str) -> LabNode:
        """Find a host by its name; KeyError if there is none."""
        return {node.name: node for node in self.hosts}[name]


def each[T, R](things: Sequence[T], do: Callable[[T], R]) -> list[R]:
    """Run `do` on all things in parallel, and return the results in order. The first failure is raised at the end."""
    return in_parallel(do, things, workers=8)
