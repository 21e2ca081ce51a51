"""An etcd version that was installed by hand is detected and refused, and the advice resolves it.

A *world* simulates the hosts n1 to n3: blank, or after a deploy. Each test changes the world or the state observed from
it. `plan` and `refuse_unsafe` raise `Refused`, whose `hosts` has the reason for each host. The inventory asks for
3.6.14.
We install /usr/local/bin/etcd as a link into the directory of a release. `with_release` sets the version that a member
reports (None: it does not answer), and the path of its running program.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.rollout.checks.safety import refuse_unfit_hosts, refuse_unsafe
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.members.hosts.ours import OurHosts
from etcdctl_remote.features.members.replace import refuse
from etcdctl_remote.features.members.replaced_member import identify
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import HostState
from tests.simulation.builders import deployed_world, desired_cluster, with_host
from tests.simulation.membership import membership_world
from tests.unit.engine.rollout.refusals import with_release
from tests.unit.features.members.removal_plans import leaving_member

ETCD_LINK = "/usr/local/bin/etcd"
REGULAR_FILE = PathState("file", 0o755, "root", "root")
QEMU = "/usr/libexec/qemu-binfmt/aarch64-binfmt-P"


def with_link_replaced(host: HostState, replacement: PathState) -> HostState:
    """Return the host with something else in the place of our link to etcd."""
    return replace(host, paths={**host.paths, ETCD_LINK: replacement})


@pytest.mark.parametrize("copied", ["over the link", "through the link"])
def test_refuses_to_undo_an_upgrade_by_hand(tmp_path: Path, copied: str) -> None:
    """All members run a newer etcd, whose data the inventory's version cannot read. The version counts, not the path."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    # A copy over the link leaves a regular file in its place. A copy through the link overwrites our release.
    program = ETCD_LINK if copied == "over the link" else None
    hosts = {name: with_release(host, "3.7.1", program) for name, host in state.hosts.items()}
    if program:
        hosts = {name: with_link_replaced(host, REGULAR_FILE) for name, host in hosts.items()}
    state = replace(state, hosts=hosts)
    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    for reason in caught.value.hosts.values():
        assert (
            "runs etcd 3.7.1, but the inventory asks for 3.6.14: set version 3.7.1 in the inventory" in reason
        )

    # Follow the advice.
    upgraded = replace(desired, cluster=replace(desired.cluster, version=Version(3, 7, 1)))
    # Two stages for each member: one prepares it, and one restarts it.
    assert len(plan(upgraded, state).stages) == 6, "each member is restarted from our own copy of 3.7.1"


@pytest.mark.parametrize(("version", "refused_hosts"), [("3.6.14", {"n1"}), ("3.7.1", {"n2", "n3"})])
def test_refuses_half_an_upgrade_by_hand(tmp_path: Path, version: str, refused_hosts: set[str]) -> None:
    """Only n1 runs 3.7.1. The hosts that differ from the inventory's `version` are refused."""
    desired = desired_cluster(tmp_path)
    desired = replace(desired, cluster=replace(desired.cluster, version=Version.parse(version)))
    state = deployed_world(desired_cluster(tmp_path)).observe()
    hosts = {**state.hosts, "n1": with_release(state.hosts["n1"], "3.7.1", program=ETCD_LINK)}
    with pytest.raises(Refused) as caught:
        plan(desired, replace(state, hosts=hosts))
    assert set(caught.value.hosts) == refused_hosts
    assert all(
        "members run 3.6.14 and 3.7.1; run `upgrade --to 3.7.1`, or `downgrade --to 3.6` to bring all"
        in reason
        for reason in caught.value.hosts.values()
    )


@pytest.mark.parametrize("running", [True, False])
@pytest.mark.parametrize("replacement", [REGULAR_FILE, PathState("link", target="/root/etcd-v3.7.1/etcd")])
def test_refuses_a_program_of_unknown_release(tmp_path: Path, running: bool, replacement: PathState) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    if not running:
        world.stop("n2")
    state = world.observe()
    host = with_release(state.hosts["n2"], version=None, program=ETCD_LINK) if running else state.hosts["n2"]
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, with_host(state, "n2", with_link_replaced(host, replacement)))
    assert set(caught.value.hosts) == {"n2"}
    assert f"etcdctl-remote did not install {ETCD_LINK}" in caught.value.hosts["n2"]
    assert f"`{ETCD_LINK} --version`" in caught.value.hosts["n2"]

    # Without the unknown program, nothing is refused.
    without_program = replace(
        host, paths={path: entry for path, entry in host.paths.items() if path != ETCD_LINK}
    )
    refuse_unsafe(desired, with_host(state, "n2", without_program))


@pytest.mark.parametrize("version", ["3.6.14", None])
def test_etcd_running_under_qemu_is_not_taken_for_another_release(
    tmp_path: Path, version: str | None
) -> None:
    """/proc names the emulator. The release is taken from the member's answer, or else from our link."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    emulated = with_release(state.hosts["n1"], version, program=QEMU)
    assert not plan(desired, with_host(state, "n1", emulated))


def test_replaced_binary_link_is_restored_without_a_restart(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    deploy_plan = plan(desired, with_host(state, "n1", with_link_replaced(state.hosts["n1"], REGULAR_FILE)))
    (step,) = deploy_plan.steps
    assert step.host == "n1"
    assert ETCD_LINK in str(step)


@pytest.mark.parametrize(
    ("unofficial", "advised"),
    [("3.7.0-rc.1", "etcd 3.7.5"), ("4.0.0-pre", "a released version of the same minor version")],
)
# A task that changes versions, such as `upgrade`, passes `any_release`.
@pytest.mark.parametrize("any_release", [True, False])
def test_member_running_an_unofficial_version_is_refused(
    tmp_path: Path, unofficial: str, advised: str, any_release: bool
) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    state = with_host(state, "n2", with_release(state.hosts["n2"], unofficial))
    message = (
        f"runs etcd {unofficial}, which is not a released version (X.Y.Z). "
        f"On that host, replace {ETCD_LINK} with {advised} by hand"
    )
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, state, any_release=any_release)
    assert set(caught.value.hosts) == {"n2"}
    assert caught.value.hosts["n2"].startswith(message)
    # The check before a host is added, here n3, refuses it too.
    with pytest.raises(Refused) as caught:
        refuse_unfit_hosts(desired, state, ["n3"])
    assert caught.value.hosts["n2"].startswith(message)


@pytest.mark.parametrize(
    ("running", "advised"),
    [("3.6.14 3.7.1", "3.6.14"), ("3.7.1 3.7.1", "3.7.1"), ("3.6.13 3.6.14", "3.6.14")],
)
def test_lost_member_can_be_replaced_during_an_unfinished_upgrade(
    tmp_path: Path, running: str, advised: str
) -> None:
    """`running` has the versions of n1 and n2. n3 has lost its data, and its replacement must run `advised`."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n3")
    world.machines["n3"].log = None
    state = world.observe()
    hosts = {f"n{i}": with_release(state.hosts[f"n{i}"], text) for i, text in enumerate(running.split(), 1)}
    state = replace(state, hosts={**state.hosts, **hosts})
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, state, any_release=True)
    assert "`replace-node --name n3`" in caught.value.hosts["n3"], "an upgrade advises the replacement"

    for version in ("3.5.33", advised):  # a wrong version is refused, and the advised one is accepted
        with_version = replace(desired, cluster=replace(desired.cluster, version=Version.parse(version)))
        # As `replace-node --name n3` does: describe the replacement, and then let `refuse` check it.
        change = identify(
            OurHosts(with_version).is_joining,
            state,
            leaving_member(with_version, state, "n3"),
            desired.cluster.node("n3"),
        )
        if version == advised:
            refuse(OurHosts(with_version), state, change)
            continue
        with pytest.raises(Refused) as caught:
            refuse(OurHosts(with_version), state, change)
        assert f"Set version {advised} in the inventory" in caught.value.hosts["n3"]
