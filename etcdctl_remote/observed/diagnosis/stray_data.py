"""Advise on a member that runs with *stray* data: in other directories than the inventory's. Pure.

After an edit of `--data-dir`, the inventory's directory often keeps an older state of the member. Undoing the edit would
start the member with that state, so no fix here leaves that state in place.
"""

from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, on_host, run, steps, when
from ..host.unit_state import Directories
from ..state import ClusterState, Data, HostState
from .data_loss import advise_replacement

_MATCH_INVENTORY = by_hand("change `paths` in the inventory to match the host").then(run("deploy"))


def describe_stray_data(cluster: ClusterSpec, state: ClusterState, host: HostState) -> Finding | None:
    """Name the directories that a running member uses instead of the inventory's, with a fix that loses no write."""
    if not (host.stray and host.unit.active == "active"):
        return None
    expected = " and ".join(cluster.paths.directories)
    symptom = f"{host.node} runs with its data in {host.stray}, but the inventory says {expected}"
    if _has_old_state(cluster, host):
        symptom += ", where the data is out of date"
    return Finding("wrong-data", symptom, _advise(cluster, state, host, host.stray))


def _advise(cluster: ClusterSpec, state: ClusterState, host: HostState, stray: Directories) -> Fix:
    has_old_state = _has_old_state(cluster, host)
    if not has_old_state and all(other.stray for other in state.serving.values()):
        return by_hand("delete nothing").also(_MATCH_INVENTORY)
    if state.voter_count(len(cluster.nodes)) == 1:
        can_move = has_old_state and stray.wal == (cluster.paths.wal or "")
        return by_hand("delete nothing").also(
            _advise_move(cluster, host, stray) if can_move else _MATCH_INVENTORY
        )
    replacement = advise_replacement(cluster, state, host.node)
    # A drop-in would send the new member to the same directory.
    if lasting := next((each for each in host.overrides if not each.has(Trait.MENDED_BY_DEPLOY)), None):
        replacement = when(f"because {lasting.problem}", lasting.fix).then(replacement)
    return steps("do not restart it", replacement)


def _has_old_state(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether the inventory's directories have this member's data too, whether or not its unit names them."""
    if host.installed and host.installed.paths.directories == cluster.paths.directories:
        return host.data is Data.MEMBER
    return any(path in host.former_directories for path in cluster.paths.directories)


def _advise_move(cluster: ClusterSpec, host: HostState, stray: Directories) -> Fix:
    """Advise the only member of a cluster, which cannot be replaced. Only `member` moves: a mount point cannot."""
    home = cluster.paths.data
    aside = f"moved-aside.{datetime.now(UTC):%Y%m%dT%H%M%S}"
    commands = (
        "systemctl stop etcd",
        f"mv -T {home}/member {home}/{aside}",
        f"cp -aT {stray.data}/member {home}/member",
        "sync",
        f"mv -T {stray.data}/member {stray.data}/{aside}",
    )
    line = " && ".join(f"sudo {command}" for command in commands)
    return on_host(host.node, line).which("stops the cluster and moves the data back").then("follow `status`")
