"""Which address SSH uses for a node whose address changes from `old` to `new`. If it uses `new`, check that it works."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

from ... import scripts
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.session.session import Session
from ...errors import Problem, Refused
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted


def sets_ssh_host(cluster: ClusterSpec, name: str) -> bool:
    """Whether the inventory sets `host` for the node. Otherwise SSH connects to the node's address."""
    node = editing.read_document(cluster.source).data["nodes"].get(name)
    return isinstance(node, dict) and bool(node.get("host"))


def ssh_uses_new_address(cluster: ClusterSpec, node: NodeSpec, old: str, new: str) -> bool:
    return node.host == old and old != new and not sets_ssh_host(cluster, node.name)


def refuse_out_of_reach(session: Session, node: NodeSpec, old: str, new: str) -> None:
    """Refuse if SSH will use the new address after the move, but cannot log in there."""
    cluster = session.cluster
    if not ssh_uses_new_address(cluster, node, old, new):
        return
    after_move = replace(cluster, nodes=(replace(node, host=new),))
    try:
        fleet, _ = Fleet.connect(after_move, read_only=True, password=session.ui.password)
    except Problem as problem:
        raise Refused.unchanged(
            f"SSH will use {new} after the move, but cannot log in there: {problem.message}",
            f"{problem.hint}; or set `host` for {node.name} in {cluster.source.name} to an address that SSH can keep using",
        ) from problem
    with closing(fleet):
        refuse_other_machine(session.fleet.hosts[node.name], fleet.hosts[node.name], new)


_BOOT = Command(scripts.load("members/observe/boot_id"), about="read the boot id", writes=False, root=False)


def refuse_other_machine(current: Host, reached: Host, address: str) -> None:
    """Refuse unless both connections lead to one machine. Its boot id, which is random for each boot, shows that."""
    current_id = untrusted.line(current.run(_BOOT).text, most=100)
    reached_id = untrusted.line(reached.run(_BOOT).text, most=100)
    if current_id != reached_id:
        raise Refused.unchanged(
            f"SSH to {address} reaches a different machine than {current.name}",
            f"its boot id is {reached_id}, and that of {current.name} is {current_id}: check which machine has {address}, "
            "and your SSH configuration",
        )


def notes(cluster: ClusterSpec, node: NodeSpec, old: str, new: str) -> Iterator[str]:
    if sets_ssh_host(cluster, node.name):
        stays = f"SSH keeps using {node.host}, the `host` of {node.name} in {cluster.source.name}"
        warning = f": {old} must not be removed from its host while SSH uses it" if node.host == old else ""
        yield stays + warning
    elif ssh_uses_new_address(cluster, node, old, new):
        yield f"SSH will use {new} after the move: the host key must be known under that address too"
