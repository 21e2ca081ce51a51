"""Start, stop and destroy all members, without loss of their data."""

import json
import re
from datetime import datetime

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = pytest.mark.cluster


HASH_TIMEOUT = 7.0
"""Seconds that a starting etcd waits for another member's hash. Members that start at the same instant wait all of it."""


def unit_states(lab: Lab) -> list[str]:
    return each(lab.nodes, lambda node: execute(node, "systemctl is-active etcd || true").strip())


def health_of_endpoints(lab: Lab) -> list[bool]:
    """Run `health`, which must fail and give an error for each unhealthy endpoint."""
    endpoints = drive.ends(lab, exit_codes.FAILED, "health").json()["endpoints"]
    assert all(endpoint["healthy"] or endpoint["error_code"] for endpoint in endpoints)
    return [endpoint["healthy"] for endpoint in endpoints]


def corruption_check_seconds(node: LabNode) -> float:
    """Return how many seconds a member's initial corruption check took."""
    script = "journalctl -q -u etcd.service -o cat | grep 'initial corruption check' | tail -n 2"
    began, ended = (
        datetime.fromisoformat(json.loads(line)["ts"]) for line in execute(node, script).splitlines()
    )
    return (ended - began).total_seconds()


@pytest.mark.preinstalled
def test_stop_and_destroy_need_the_clusters_name_and_start_brings_the_data_back(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "kept", "yes")

    for words in (["stop"], ["stop", "--yes"], ["destroy"], ["destroy", "--yes"]):
        drive.ends(lab3, exit_codes.USAGE, *words, codes="no-terminal", naming=[f"--confirm {lab3.name}"])
    drive.ends(lab3, exit_codes.USAGE, "destroy", "--confirm", "other", codes="usage", naming=[lab3.name])
    assert unit_states(lab3) == ["active"] * 3

    assert drive.document(lab3, "stop", "--confirm", lab3.name)["changes"] == 3
    assert unit_states(lab3) == ["inactive"] * 3
    assert drive.document(lab3, "stop", "-y")["changes"] == 0

    # `health`, `status` and `deploy` report the stopped cluster, and start nothing.
    assert health_of_endpoints(lab3) == [False] * 3
    down = drive.document(lab3, "status")
    assert (down["tolerates"], down["leader"]) == (-1, None)  # -1 means that there is no quorum
    done = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="no-quorum")
    assert done.hosts.keys() == {"n1", "n2", "n3"}
    assert "start" in done.commands
    assert unit_states(lab3) == ["inactive"] * 3

    drive.must(lab3, "start", "-y")
    assert unit_states(lab3) == ["active"] * 3
    assert max(each(lab3.nodes, corruption_check_seconds)) < HASH_TIMEOUT, (
        "they waited for each other's hashes"
    )
    assert drive.get(lab3.nodes[2], "kept") == "yes"
    assert drive.document(lab3, "start", "-y")["changes"] == 0
    drive.assert_converged(lab3)


def test_destroy_removes_what_deploy_installed_and_keeps_the_data(lab3: Lab) -> None:
    before_deploy = drive.all_files(lab3)
    drive.deploy(lab3)
    drop_in = "/etc/systemd/system/etcd.service.d/10-op.conf"
    execute(lab3.nodes[0], 'mkdir -p "${1%/*}"; echo "[Service]" >"$1"', drop_in)
    first = drive.document(lab3, "status")["cluster_id"]
    drive.put(lab3.nodes[0], "treasure", "buried-in-the-old-cluster")

    # What stays: the data under a dated name, the user, shared folders, our record and the operator's drop-in.
    drive.must(lab3, "destroy", "--confirm", lab3.name)
    after = drive.all_files(lab3)
    # The listings' keys are NODE:PATH. `added` has the paths that are new or changed on any node.
    added = {path.partition(":")[2] for path in drive.changed_paths(before_deploy, after) if path in after}
    aside = {path for path in added if re.match(r"/var/lib/etcd\.\d{8}T\d{6}(/|$)", path)}
    dated_names = {path.split("/")[3] for path in aside}
    assert len(dated_names) == 1  # the same on all hosts
    # Creating the user changes these files, and their backups with a trailing dash.
    accounts = {f"/etc/{name}{end}" for name in ("passwd", "group", "shadow", "gshadow") for end in ("", "-")}
    folders = {"/etc", "/opt", "/opt/etcd", "/etc/etcd", "/usr/local/bin", "/etc/systemd/system", "/var/lib"}
    folders |= {"/etc/systemd/system/multi-user.target.wants", "/etc/.pwd.lock"}
    folders |= {"/etc/subuid", "/etc/subgid", "/etc/subuid-", "/etc/subgid-"}
    record = {"/var/lib/etcdctl-remote", "/var/lib/etcdctl-remote/last-change"}
    assert added - aside - accounts - folders == {drop_in, drop_in.rpartition("/")[0], *record}
    assert not {path for path in after if "/opt/etcd/" in path or "/etc/etcd/" in path}
    assert not drive.changed_paths(before_deploy, after) - after.keys(), (
        "something was removed that deploy did not bring"
    )
    for node in lab3.nodes:
        assert execute(node, "systemctl show -P LoadState etcd.service").strip() == "not-found"
        assert execute(node, "pgrep -x etcd || true") == ""
        matches = execute(node, "grep -l buried-in-the-old-cluster -r /var/lib/etcd.*/member")
        assert matches, f"{node.name}: the key is not in the data that was kept"
    assert drive.document(lab3, "destroy", "--confirm", lab3.name)["changes"] == 0

    # The next deploy makes a new and empty cluster.
    drive.deploy(lab3)
    second = drive.document(lab3, "status")["cluster_id"]
    assert second != first
    assert drive.get(lab3.nodes[1], "treasure") == ""
    drive.put(lab3.nodes[1], "a", "b")
    kept_folders = each(lab3.nodes, lambda node: execute(node, "ls -d /var/lib/etcd.*"))
    assert all(len(folders.split()) == 1 for folders in kept_folders)

    # `--delete-data` also deletes the former cluster's data and the timer's backups, once that is allowed.
    drive.must(lab3, "backup.schedule", "-y")
    deletion = ("destroy", "--confirm", lab3.name, "--delete-data")
    drive.ends(lab3, exit_codes.REFUSED, *deletion, codes="deletes-backups")
    assert drive.get(lab3.nodes[1], "a") == "b"
    drive.must(lab3, *deletion, "--allow", "deletes-backups", "-o", "json")
    for node in lab3.nodes:
        assert execute(node, "find /var/lib /var/backups -maxdepth 1 -name 'etcd*'") == ""
