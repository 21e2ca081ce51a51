"""Advice for hosts with an etcd that another tool installed: the commands to repair, replace or adopt it."""

import shlex
from collections.abc import Iterable
from itertools import count

from ...local import presence
from . import value_checks
from .abilities import allows, is_managed
from .model import ClusterSpec
from .ssh_target import SshTarget


def advise_both_ways(cluster: ClusterSpec) -> str:
    """Advise both remedies for an installation that does not work: attach to it and repair it, or replace it."""
    return f"to mend that etcd, {advise_attaching(cluster)}. {advise_replacing(cluster)}"


def advise_attaching(cluster: ClusterSpec) -> str:
    if presence.exists(cluster.source) and not is_managed(cluster):
        return "run `status`, which names the repair"
    inventory = new_inventory_path(cluster, "attached")
    return (
        f"run `attach --cluster {cluster.name} {_host_flags(cluster)} -i {inventory}`, then `status -i {inventory}`, "
        "which names the repair"
    )


def advise_replacing(cluster: ClusterSpec) -> str:
    """Say how to discard that etcd and deploy a new one. `init` comes first, unless `deploy` can use this inventory."""
    commands = "`deploy --replace`"
    if not (allows(cluster, "deploy") and presence.exists(cluster.source)):
        inventory = new_inventory_path(cluster, "new")
        init = f"init --cluster {cluster.name} {_node_flags(cluster)} -i {inventory}"
        commands = f"`{init}`, then `deploy --replace -i {inventory}`"
    return f"If no key was ever written to it, you can instead start again: run {commands}"


def adopt_command(cluster: ClusterSpec, others: Iterable[str] = ()) -> str:
    """Return the command that writes a new inventory from what runs on this inventory's hosts, and on `others`."""
    return f"`adopt --cluster {cluster.name} {_host_flags(cluster, others)} -i {new_inventory_path(cluster, 'adopted')}`"


def new_inventory_path(cluster: ClusterSpec, suffix: str) -> str:
    """Return the first path that is free: the cluster's inventory, `NAME-SUFFIX.yaml`, `NAME-SUFFIX-2.yaml`, and so on."""
    path = cluster.source
    numbers = count(2)
    stem = f"{path.stem}-{suffix}"
    name = stem
    while presence.exists(path):
        path = path.with_name(f"{name}.yaml")
        name = f"{stem}-{next(numbers)}"
    return shlex.quote(str(path))


def _login_words(cluster: ClusterSpec) -> list[str]:
    ssh = cluster.nodes[0].ssh
    login = {"--user": ssh.user, "--key": ssh.key, "--known-hosts": ssh.known_hosts}
    return [word for flag, value in login.items() if value for word in (flag, str(value))]


def _targets(cluster: ClusterSpec) -> list[str]:
    """Name each node as SSH reaches it. The user is left out where it is that of `--user`, the first node's."""
    usual_user = cluster.nodes[0].ssh.user
    targets = map(SshTarget.of, cluster.nodes)
    return [target.endpoint if target.user == usual_user else str(target) for target in targets]


def _host_flags(cluster: ClusterSpec, others: Iterable[str] = ()) -> str:
    hosts = (word for host in (*_targets(cluster), *others) for word in ("--host", host))
    return shlex.join((*_login_words(cluster), *hosts))


def _node_flags(cluster: ClusterSpec) -> str:
    """Spell the nodes for `init`. A loopback or shared address means forwarded ports: the operator must fill in ADDRESS."""
    words = _login_words(cluster)
    addresses = [node.address or node.dns_name or node.host for node in cluster.nodes]
    rows = zip(cluster.nodes, addresses, _targets(cluster), strict=True)
    for number, (node, known_address, target) in enumerate(rows, 1):
        # A node that is only named after its SSH host gets a short name.
        name = f"n{number}" if node.name == SshTarget.of(node).endpoint else node.name
        is_forwarded = value_checks.is_loopback(known_address) or addresses.count(known_address) > 1
        address = "ADDRESS" if is_forwarded and len(addresses) > 1 else known_address
        words += ["--node", f"{name}={address}"]
        if target != address:
            words += ["--ssh", f"{name}={target}"]
    return shlex.join(words)
