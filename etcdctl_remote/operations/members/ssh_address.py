"""By which address SSH gets to a member that moves: from then on, or as before."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ... import scripts, untrusted
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Problem, Refused
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ..session import Session


def host_written(cluster: ClusterSpec, name: str) -> bool:
    """Whether the inventory itself says what SSH dials; else that is the node's address."""
    node = editing.read_document(cluster.source).data["nodes"].get(name)
    return isinstance(node, dict) and bool(node.get("host"))


def follows(cluster: ClusterSpec, node: NodeSpec, old: str, new: str) -> bool:
    """Whether SSH dials the new address from then on."""
    return node.host == old != new and not host_written(cluster, node.name)


def refuse_out_of_reach(session: Session, node: NodeSpec, old: str, new: str) -> None:
    """Refuse where the new address is SSH's from then on, and SSH does not get in there."""
    cluster = session.cluster
    if not follows(cluster, node, old, new):
        return
    there = replace(cluster, nodes=(replace(node, host=new),))
    try:
        fleet, _ = Fleet.connect(there, read_only=True, password=session.ui.password)
    except Problem as problem:
        raise Refused(
            f"SSH dials {new} from then on, and does not get in there; nothing was changed: {problem.message}",
            f"{problem.hint}; or give {node.name} a `host` in {cluster.source.name} that SSH keeps dialling",
        ) from problem
    try:
        refuse_other_machine(session.fleet.hosts[node.name], fleet.hosts[node.name], new)
    finally:
        fleet.close()


_BOOT = Command(scripts.load("observe/boot_id"), about="ask which machine it is", writes=False, root=False)


def refuse_other_machine(known: Host, found: Host, address: str) -> None:
    """Refuse where the machine at an address is not the node's: its kernel has another boot."""
    own, there = (untrusted.line(host.run(_BOOT).text, 100) for host in (known, found))
    if own != there:
        raise Refused(
            f"another machine than {known.name} answers SSH at {address}; nothing was changed",
            f"it was booted as {there}, {known.name} as {own}: see who has {address}, and how SSH gets there",
        )


def notes(cluster: ClusterSpec, node: NodeSpec, old: str, new: str) -> Iterator[str]:
    """Say what SSH dials from then on."""
    if host_written(cluster, node.name):
        stays = f"SSH stays on {node.host}, the `host` that {cluster.source.name} gives {node.name}"
        kept = f": {old} must not be removed from its host while SSH uses it" if node.host == old else ""
        yield stays + kept
    elif follows(cluster, node, old, new):
        yield f"from then on SSH dials {new}: its host key has to be known under that address, too"
