"""Run upgrades and downgrades on a simulated deployment, interrupt them, and check the result."""

from collections.abc import Callable

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.releases import downgrade as downgrade_module
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.simulation.cluster import Crash
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment
from tests.simulation.releases import reload_inventory

OLD = Version(3, 5, 37)
NEW = Version(3, 6, 18)
NEWEST = Version(3, 7, 5)
EARLY = Version(3, 7, 3)
"""The last release that crashes on entries that 3.5 wrote to the log.

An upgrade to it needs a *checkpoint*: a downgrade is enabled and cancelled again. That makes each member write a snapshot,
so the old entries are not read at its next start. A run that is killed in between leaves the downgrade enabled.
"""


def upgrade(
    deployment: Deployment,
    target: Version = NEWEST,
    *,
    pause: bool = False,
    dry_run: bool = False,
    allow: str = "",
) -> Plan:
    consent = unattended_consent(
        deployment.shown, dry_run=dry_run, confirm=deployment.cluster.name, allow=allow
    )
    return upgrade_module.upgrade(
        reload_inventory(deployment).session(), consent, upgrade_module.UpgradeRequest(target, pause)
    )


def downgrade(deployment: Deployment, line: str) -> Plan:
    from etcdctl_remote.features.releases.upgrade_path import parse_downgrade_target

    consent = unattended_consent(deployment.shown, confirm=deployment.cluster.name)
    return downgrade_module.downgrade(
        reload_inventory(deployment).session(), consent, parse_downgrade_target(line)
    )


def assert_runs_release(deployment: Deployment, version: Version) -> None:
    """Assert that all members run this release with all writes, the quorum was never lost, and nothing is left to do."""
    world = deployment.world
    assert set(world.releases.runs.values()) == {version}
    assert world.releases.agreed == version.minor_version  # the cluster version, such as 3.6
    assert world.releases.downgrade == ""
    assert all(machine.ready and machine.log == world.acknowledged for machine in world.machines.values())
    if len(world.machines) > 2:  # smaller clusters lose their quorum at any restart
        assert world.fewest_serving is None or world.fewest_serving >= len(world.machines) // 2 + 1
    assert f'version: "{version}"' in deployment.cluster.source.read_text()
    world.done.clear()
    assert not upgrade(deployment, version)
    assert world.done == []  # no step has run
    assert not reload_inventory(deployment).deploy()


def restart_count(deployment: Deployment) -> int:
    return len(hosts_with_step(deployment, "restart etcd"))


def linked_program(deployment: Deployment, node: str) -> str:
    """Return the target of the node's link to etcd, whose path names the release of its next start."""
    return deployment.world.machines[node].paths["/usr/local/bin/etcd"].target or ""


def hosts_with_step(deployment: Deployment, word: str) -> list[str]:
    return [host for host, step in deployment.world.done if word in step]


def kill_after_step(
    deployment: Deployment, node: str, run: Callable[[], object], kind: type = RestartEtcd
) -> None:
    """Kill a run as soon as it has done a step of this kind on the node. The default is a restart."""
    world = deployment.world
    original = world.do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, kind) and step.host == node:  # type: ignore[attr-defined]
            raise Crash

    world.do = do  # type: ignore[method-assign]
    with pytest.raises(Crash):
        run()
    world.do = original  # type: ignore[method-assign]
