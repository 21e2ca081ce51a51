"""Refuse an adoption that would change more than the manager, or whose inventory is not this cluster. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.host.hostspec import BOOTSTRAP_ONLY, Membership, flags
from ...desired.inventory.init import SshFlags
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import Refused
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..rollout.checks import host_setup
from ..rollout.checks.identity import look_command
from ..rollout.desired_state import DesiredState
from . import state
from .describe import describe
from .installation import Installation
from .look import inventory_text, parsed
from .survey import Found, refuse_unfit_certificates, refuse_unhealthy, refusing


def refuse(cluster: ClusterSpec, now: ClusterState, found: Found) -> None:
    """Refuse before any change. Once an adoption has begun, the gate judges the members' health instead."""
    new = [name for name, host in now.hosts.items() if not host.token]
    if new:
        refuse_unhealthy(now)
    others = [member for member in now.members if member.name not in now.hosts]
    more = [urlsplit(url).hostname or "" for member in others for url in member.peer_urls[:1]]
    with refusing(f"to have a new inventory written, run {look_command(cluster, more)}"):
        if new and (ours := [name for name, host in now.hosts.items() if state.taken_over(host)]):
            raise ValueError(
                f"etcdctl-remote manages {', '.join(ours)} already, but has never seen {', '.join(new)}"
            )
        if others:
            raise ValueError(
                f"the cluster has members that the inventory lacks: {', '.join(m.name for m in others)}"
            )
        changes = {name: "; ".join(_changes(cluster, name, each)) for name, each in found.items()}
    if any(changes.values()):
        raise Refused(
            Coded("not-adoptable", "the inventory differs from what runs; nothing was changed"),
            "an adoption changes only the manager: make the inventory match, and change it afterwards. To have a new one "
            f"written, run {look_command(cluster)}",
            {name: said for name, said in changes.items() if said},
        )
    refuse_unfit_certificates(cluster, found)


def refuse_shared_directories(want: DesiredState, now: ClusterState) -> None:
    """Refuse directories that we would give to etcd's user, or later move or remove, if others use them too."""
    checks = (
        _shared,
        host_setup.unfit_data_directory,
        host_setup.shared_directory_unfit,
        host_setup.log_directory_unwritable,
    )
    new = replace(now, hosts={name: host for name, host in now.hosts.items() if not host.token})
    if seen := {name: what for check in checks for name, what in check(want, new).items() if what}:
        said = Coded(
            "not-adoptable", "etcdctl-remote cannot have its directories to itself; nothing was changed"
        )
        raise Refused(said, "follow the advice for each host", seen)


def _shared(want: DesiredState, now: ClusterState) -> dict[str, str]:
    data, release, above = want.cluster.paths.data, Layout.release(want.cluster.version), Layout.RELEASES
    seen = {}
    for name, host in now.hosts.items():
        if (inside := host.paths.get(f"{data}/.")) and inside.others:
            seen[name] = (
                f"the data directory {data} also holds {inside.others[0]}, which is not etcd's: move that elsewhere"
            )
        elif release in host.paths and not state.old_unit(host):
            seen[name] = (
                f"{release} exists, and `adopt --undo` would remove it: rename it, and correct what uses it"
            )
        elif (top := host.paths.get(above)) and not top.holds_files_for(""):
            seen[name] = (
                f"others can write to {above}: run `sudo chown root: {above} && sudo chmod 755 {above}`"
            )
    return seen


def _changes(cluster: ClusterSpec, name: str, found: Installation) -> Iterator[str]:
    """Compare how the inventory would run a member with how it runs."""
    node = cluster.node(name)
    running = parsed(inventory_text(cluster.name, describe(found), SshFlags()), cluster.source)
    running = replace(running, paths=replace(cluster.paths, data=running.paths.data, wal=None))
    (member,) = running.with_addresses({running.nodes[0].name: node.bind}).nodes
    has, wants = (
        {"version": str(each.version), "user": each.user, "pki.peer_ca": each.pki.peer_ca}
        | flags(each, one, Membership("", "existing", {}))
        for each, one in ((running, member), (cluster, node))
    )
    if cluster.pki.external:
        yield "`pki.external` is set"
    for key in sorted({*has, *wants} - BOOTSTRAP_ONLY):
        if {*has.get(key, "").split(",")} != {*wants.get(key, "").split(",")}:
            yield f"{key} is {has.get(key, 'not set')}, but would be {wants.get(key, 'not set')}"
