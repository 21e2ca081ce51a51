"""Upgrades and downgrades with real releases, under load, killed, and rolled back.

`release(VERSION)` gets that release's archive, or skips the test. `clients.writing` keeps applications writing during its
block, and records what was acknowledged. `PROGRAM_KILLED_AT` is our program with three more arguments before the task.
They say where it is killed: on which hosts, at which step, and when.
"""

import time
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import clients, drive, invariants
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.cluster.load_settings import CPU_SHARE, DATA_IN_MEMORY
from tests.cluster.matrix import WRITE_PAUSE
from tests.lab.fixture_types import Release
from tests.reporting import SUMMARY_LINE, RecordProperty

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

# The first setting loses its prefix in later releases. `# ours` is a YAML comment, which the tasks must keep.
SETTINGS = "{experimental-corrupt-check-time: 5m, snapshot-count: 10000}  # ours"


def test_upgrade_from_3_4_to_3_7_and_downgrade_to_3_5_lose_no_write(
    lab_factory: drive.Factory, release: Release, tmp_path: Path, record_property: RecordProperty
) -> None:
    for version in ("3.5.37", "3.6.18", "3.7.5"):
        release(version)
    lab = lab_factory(nodes=3, version="3.4.23", disks=DATA_IN_MEMORY)
    # Give the nodes their share of the CPU on a busy machine.
    for node in lab.nodes:
        node.handle().update(cpu_shares=CPU_SHARE)
    drive.edit(lab, settings=SETTINGS)
    drive.deploy(lab)
    assert_refused(lab, exit_codes.USAGE, "upgrade", "--to", "3.9.0", naming="3.9")
    assert_refused(lab, exit_codes.USAGE, "upgrade", "--to", "3.6.99", "--dry-run", naming="etcd-v3.6.99")

    folder = tmp_path / "clients"
    clients.equip(lab, folder)
    since = time.time()
    with clients.writing(lab, folder, retry=True, pause=WRITE_PAUSE) as writes:
        drive.must(lab, "upgrade", "--to", "3.7.5", "-y", program=drive.HIGH_PRIORITY)
    invariants.assert_nothing_lost(lab, writes)
    invariants.assert_same_everywhere(lab)
    assert set(invariants.running_releases(lab).values()) == {"3.7.5"}
    stops = invariants.stops(lab, since)
    assert len(stops) == 9, "each member restarts once a release"  # three members, and three releases
    downtimes = ", ".join(f"{stop.seconds:.2f}" for stop in stops)
    record_property(SUMMARY_LINE, f"upgrade: stop to ready {downtimes} s; {clients.summary(writes)}")

    # The inventory keeps the old name of the setting and its comment. The unit has the new name.
    text = lab.inventory.read_text(encoding="utf-8")
    assert 'version: "3.7.5"' in text
    assert f"settings: {SETTINGS}" in text
    assert "--corrupt-check-time=5m" in execute(lab.nodes[0], "cat /etc/systemd/system/etcd.service")
    drive.assert_converged(lab)
    invariants.assert_settled_on(lab, "3.7")
    downgrade_to_3_5(lab, folder, record_property)


def downgrade_to_3_5(lab: Lab, folder: Path, record_property: RecordProperty) -> None:
    """Downgrade one minor version at a time, and never to 3.4. After a kill, the same command continues."""
    assert_refused(lab, exit_codes.REFUSED, "downgrade", "--to", "3.5", naming="`downgrade --to 3.6`")
    with clients.writing(lab, folder, retry=True, pause=WRITE_PAUSE) as writes:
        kill_after_step(lab, "restart etcd", "downgrade", "--to", "3.6")
        assert sorted(invariants.running_releases(lab).values()) == ["3.6.18", "3.7.5", "3.7.5"]
        drive.must(lab, "downgrade", "--to", "3.6.18", "-y")
        kill_after_step(lab, "enable * 3.5", "downgrade", "--to", "3.5")
        drive.must(lab, "downgrade", "--to", "3.5", "-y")
    invariants.assert_nothing_lost(lab, writes)
    invariants.assert_same_everywhere(lab)
    assert set(invariants.running_releases(lab).values()) == {"3.5.37"}
    record_property(SUMMARY_LINE, f"downgrade: {clients.summary(writes)}")
    text = lab.inventory.read_text(encoding="utf-8")
    assert f"settings: {SETTINGS}" in text
    assert_refused(
        lab, exit_codes.REFUSED, "downgrade", "--to", "3.4", naming="--next-cluster-version-compatible"
    )
    drive.assert_converged(lab)


# A release that accepts its settings, but exits on real data. The script touches `.complete`, because a release that is
# newer than that file would be unpacked again.
FAIL_ON_REAL_DATA = r"""
cd /opt/etcd/v3.6.18 && mv etcd etcd.real && cat >etcd <<'EOF' && chmod 755 etcd
#!/bin/sh
case "$*" in *--data-dir=/var/lib/etcd*) echo "broken on purpose" >&2; exit 1 ;; esac
exec "$0.real" "$@"
EOF
touch .complete
"""
# Undoes either script.
REPAIR = "cd /opt/etcd/v3.6.18 && mv -T etcd.real etcd"
# A release that exits whatever its arguments.
FAIL_AT_ONCE = r"""
cd /opt/etcd/v3.6.18 && mv etcd etcd.real && printf '#!/bin/sh\nexit 3\n' >etcd && chmod 755 etcd
touch .complete
"""


@pytest.mark.timeout(900)  # eleven runs of the program, most with all checks before an upgrade
def test_failed_upgrade_is_rolled_back_and_can_be_finished(
    lab_factory: drive.Factory, release: Release, tmp_path: Path
) -> None:
    """An upgrade from a release that is too old for 3.6 is paused, killed, refused, rolled back and finished.

    The upgrade first goes to a newer 3.5, because 3.5.16 stores removed and promoted members wrongly (etcd-io/etcd#19557,
    #20793). No removed member may come back.
    """
    for version in ("3.5.37", "3.6.18"):
        release(version)
    lab = lab_factory(nodes=3, version="3.5.16", disks=DATA_IN_MEMORY)
    drive.deploy(lab)
    drive.must(lab, "replace-node", "-y", "--name", "n3", "--confirm", lab.name)
    voters = invariants.member_list(lab.nodes[0])

    report = drive.document(lab, "versions")
    assert [node["runs"] for node in report["nodes"]] == ["3.5.16"] * 3
    assert any(
        advisory["security"] and advisory["nodes"] == ["n1", "n2", "n3"] for advisory in report["advisories"]
    )
    assert any("`upgrade --to" in line for line in report["way_out"])

    folder = tmp_path / "clients"
    clients.equip(lab, folder)
    upgrade = ("upgrade", "--to", "3.6.18")
    with clients.writing(lab, folder, retry=True, pause=WRITE_PAUSE) as writes:
        drive.must(lab, *upgrade, "--pause", "-y")
        assert sorted(invariants.running_releases(lab).values()) == ["3.5.16", "3.5.16", "3.5.37"]

        kill_after_step(lab, "restart etcd", *upgrade)
        assert sorted(invariants.running_releases(lab).values()) == ["3.5.16", "3.5.37", "3.5.37"]
        drive.ends(lab, exit_codes.REFUSED, "deploy", "-y", naming=["`upgrade --to"])

        # A release that does not start at all is found by the trial start, before any member is stopped.
        execute(lab.nodes[1], FAIL_AT_ONCE)
        refused = assert_refused(lab, exit_codes.REFUSED, *upgrade, naming="3.6.18")
        assert refused.hosts.keys() == {"n2"}

        # One that fails only on the real data is rolled back.
        execute(lab.nodes[1], f"{REPAIR}; {FAIL_ON_REAL_DATA}")
        error = drive.ends(lab, exit_codes.FAILED, *upgrade, "-y").json()["error"]
        assert all(value in error for value in ("n2", "3.5.37", "3.6.18")), error
        assert invariants.running_releases(lab)["n2"] == "3.5.37"
        assert 'version: "3.5.37"' in lab.inventory.read_text(encoding="utf-8")

        execute(lab.nodes[1], REPAIR)
        drive.must(lab, *upgrade, "-y")
    invariants.assert_nothing_lost(lab, writes)
    invariants.assert_same_everywhere(lab)
    assert [invariants.member_list(node) for node in lab.nodes] == [voters] * 3
    assert set(invariants.running_releases(lab).values()) == {"3.6.18"}
    drive.assert_converged(lab)


@pytest.mark.timeout(600)  # a dozen runs of the program
def test_failed_member_is_replaced_in_upgrade_rolled_back_in_downgrade(
    lab_factory: drive.Factory, release: Release, tmp_path: Path
) -> None:
    """During a downgrade etcd accepts no new member, so the next run rolls the failed member back instead."""
    release("3.6.18")
    lab = lab_factory(nodes=3, version="3.5.37", disks=DATA_IN_MEMORY)
    drive.deploy(lab)
    clients.equip(lab, tmp_path)
    up = ("upgrade", "--to", "3.6.18")
    down = ("downgrade", "--to", "3.5")
    with clients.writing(lab, tmp_path, retry=True, pause=WRITE_PAUSE) as writes:
        drive.must(lab, *up, "--pause", "-y")
        # During the upgrade, a member that does not come back is replaced.
        node = break_next_restart(lab, "3.6.18", *up)
        assert f"replace-node --name {node.name}" in drive.ends(lab, exit_codes.REFUSED, *up, "-y").commands
        drive.must(lab, "replace-node", "--name", node.name, "-y")
        execute(node, REPAIR)
        drive.must(lab, *up, "-y")
        assert set(invariants.running_releases(lab).values()) == {"3.6.18"}

        # During the downgrade, it is rolled back.
        node = break_next_restart(lab, "3.5.37", *down)
        refused = drive.ends(lab, exit_codes.REFUSED, "replace-node", "--name", node.name, "-y")
        assert "downgrade --to 3.5" in refused.commands
        drive.ends(lab, exit_codes.FAILED, *down, "-y")
        assert invariants.running_releases(lab)[node.name] == "3.6.18"
        execute(node, REPAIR.replace("3.6.18", "3.5.37"))
        drive.must(lab, *down, "-y")
        assert set(invariants.running_releases(lab).values()) == {"3.5.37"}
    invariants.assert_nothing_lost(lab, writes)
    invariants.assert_same_everywhere(lab)
    drive.assert_converged(lab)


def break_next_restart(lab: Lab, version: str, *words: str) -> LabNode:
    """Break a release on the node that restarts next, and kill the task right after that restart."""
    steps = [
        planned for stage in drive.document(lab, *words, "--dry-run")["stages"] for planned in stage["steps"]
    ]
    name = next(planned["host"] for planned in steps if planned["step"] == "restart etcd")
    node = next(node for node in lab.nodes if node.name == name)
    execute(node, FAIL_ON_REAL_DATA.replace("3.6.18", version))
    kill_after_step(lab, "restart etcd", *words)
    return node


def kill_after_step(lab: Lab, step: str, *words: str) -> None:
    """Run a task, and kill it as soon as the first step with this title is done."""
    done = drive.run(lab, "all", step, "after", *words, "-y", program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def assert_refused(lab: Lab, exit_code: int, *words: str, naming: str) -> drive.Done:
    """Assert that a task ends with this exit code, names this value, and changes nothing."""
    before = lab.inventory.read_bytes(), drive.pids(lab)
    done = drive.ends(lab, exit_code, *words, "-y", naming=[naming])
    assert (lab.inventory.read_bytes(), drive.pids(lab)) == before
    return done
