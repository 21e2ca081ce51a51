"""Read-only tasks change nothing, and neither does a second deploy.

`drive.all_files` lists the nodes' files and `drive.folder` those on this computer, each with its mode, owner, time and
checksum. `lab.state` is the operator's folder. `drive.INVOKE` runs a task through `invoke`, as in a checkout.
"""

import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = pytest.mark.cluster

# Prints the cluster's revision.
REVISION = """etcdctl.sh get a -w fields | grep '^"Revision"'"""


def test_planning_a_first_deploy_touches_nothing(lab3: Lab) -> None:
    node_files = drive.all_files(lab3)
    local_files = drive.folder(lab3.state)

    text = drive.run(lab3, "plan")
    as_json = drive.run(lab3, "plan", "-o", "json")
    dry = drive.run(lab3, "deploy", "--dry-run", "-o", "json")
    in_checkout = drive.run(lab3, "deploy", "-n", program=drive.INVOKE)
    assert text.code == as_json.code == exit_codes.CHANGES, text
    assert dry.code == in_checkout.code == 0, text
    assert not drive.differences(node_files, drive.all_files(lab3))
    assert not drive.differences(local_files, drive.folder(lab3.state))

    plan = as_json.json()
    steps = [step for stage in plan["stages"] for step in stage["steps"]]
    assert plan["changes"] == len(steps) == dry.json()["changes"] > 0
    assert {step["host"] for step in steps} == {"n1", "n2", "n3"}
    assert all(step.keys() == {"host", "step", "diff"} for step in steps)
    unit = next(step["diff"] for step in steps if "etcd.service" in step["step"])
    assert "+Type=notify" in unit
    assert "--initial-cluster-state=existing $ETCDCTL_REMOTE_FIRST_START" in unit
    assert "PRIVATE KEY" not in as_json.out + text.out
    for word in ("3.6.18", "+Type=notify"):
        assert word in text.out
        assert word in in_checkout.out


@pytest.mark.preinstalled
def test_read_only_tasks_change_nothing_on_a_running_cluster(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "a", "b")
    revision = execute(lab3.nodes[0], REVISION)
    term = drive.document(lab3, "status")["members"][0]["raft_term"]
    node_files = files_at_rest(lab3)
    local_files = drive.folder(lab3.state)
    pids = drive.pids(lab3)

    for words in (
        ["plan"],
        ["plan", "-o", "json"],
        ["deploy", "-n"],
        ["logs"],
        ["audit"],
        ["stop", "-n"],
        ["start", "-n"],
        ["destroy", "-n"],
    ):
        drive.must(lab3, *words)
    after = drive.all_files(lab3)
    if drive.document(lab3, "status")["members"][0]["raft_term"] != term:
        # A very busy machine has caused an election, which changes the members' logs.
        node_files = without_data(node_files)
        after = without_data(after)
    assert not drive.differences(node_files, after)

    # These two tasks test writing by listing the alarms. That goes through the raft log, but changes no key.
    before_test_writes = drive.all_files(lab3)
    drive.must(lab3, "status")
    drive.must(lab3, "health")
    written = drive.changed_paths(before_test_writes, drive.all_files(lab3))
    assert [path for path in written if not path.endswith((".wal", "/member/snap/db"))] == []
    assert execute(lab3.nodes[0], REVISION) == revision
    assert not drive.differences(without_data(node_files), without_data(drive.all_files(lab3)))
    assert not drive.differences(local_files, drive.folder(lab3.state))
    assert drive.pids(lab3) == pids


def files_at_rest(lab: Lab) -> dict[str, str]:
    """List all files once etcd has no pending writes.

    Each member still records its storage version some seconds after the first start.
    """
    await_storage_version = (
        'until etcdctl.sh endpoint status -w json | grep -q \'"storageVersion":"3\'; do sleep 0.2; done'
    )
    each(lab.nodes, lambda node: execute(node, await_storage_version))
    deadline = time.monotonic() + 60
    before = {"": ""}  # differs from any listing
    current = drive.all_files(lab)
    while drive.changed_paths(before, current):
        assert time.monotonic() < deadline, drive.differences(before, current)
        time.sleep(0.5)
        before = current
        current = drive.all_files(lab)
    return current


def without_data(listing: dict[str, str]) -> dict[str, str]:
    """Leave out what etcd itself writes."""
    return {path: line for path, line in listing.items() if "/var/lib/etcd/" not in path}


def test_a_second_deploy_changes_nothing(lab3: Lab) -> None:
    drive.deploy(lab3)
    node_files = without_data(drive.all_files(lab3))
    local_files = drive.folder(lab3.state)
    pids = drive.pids(lab3)
    serials = drive.certificates(lab3)

    assert drive.document(lab3, "deploy", "-y")["changes"] == 0
    drive.must(lab3, "deploy", "-y", program=drive.INVOKE)

    assert not drive.differences(node_files, without_data(drive.all_files(lab3)))
    assert drive.changed_paths(local_files, drive.folder(lab3.state)) == {
        str(lab3.state / "inventory.journal.jsonl")
    }
    assert drive.pids(lab3) == pids
    assert drive.certificates(lab3) == serials


@pytest.mark.preinstalled
def test_manual_damage_to_files_is_fixed_without_a_restart(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    before = drive.all_files(lab3)
    pids = drive.pids(lab3)
    n1, n2, n3 = lab3.nodes
    # Leave the data directory's owner alone: etcd lists its log every 30 s, and would exit.
    execute(n1, "chmod 0644 /etc/etcd/pki/current/server.key; chown ops /etc/etcd/pki/current/server.crt")
    execute(n1, "chgrp ops /var/lib/etcd")
    execute(n2, "rm /etc/etcd/etcdctl.env; echo broken >/usr/local/bin/etcdctl.sh")
    execute(n3, "systemctl disable --quiet etcd; rm /usr/local/bin/etcdctl")

    stages = drive.ends(lab3, exit_codes.CHANGES, "plan").json()["stages"]
    assert {step["host"] for stage in stages for step in stage["steps"]} == {"n1", "n2", "n3"}

    # All files are as before, except the hosts' record of the last change.
    drive.deploy(lab3)
    records = {f"{node.name}:/var/lib/etcdctl-remote/last-change" for node in lab3.nodes}
    assert drive.changed_paths(_without_times(drive.all_files(lab3)), _without_times(before)) == records
    assert drive.pids(lab3) == pids
    drive.assert_converged(lab3)


def _without_times(listing: dict[str, str]) -> dict[str, str]:
    """Remove the modification times, because a repair rewrites the file."""
    return {
        # The fourth word of a line is the time.
        path: " ".join(word for number, word in enumerate(line.split(" ")) if number != 3)
        for path, line in without_data(listing).items()
    }
