"""Members keep their IDs through a restore by hand or a rollback of their disks, and end up with different data.

Raft then sees nothing wrong, so the tasks must notice by themselves. `follow` runs the advice of `status` until none is
left, and returns the commands.
"""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes
from tests.cluster import adopting, attached, drive, folders, saved_cluster
from tests.cluster.follow_advice import follow, run_and_confirm
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

# Our wrapper on a cluster that we deployed, and the plain etcdctl on an attached one.
ETCDCTL = '"$(command -v etcdctl.sh || echo etcdctl)"'
# $1 is the member's name, $2 its address, and $3 the list of members. The token is the original one, so the IDs stay.
RESTORE_BY_HAND = """set -e; cd /var/lib/etcd
etcdutl snapshot restore /var/tmp/snapshot.db --data-dir restored --name "$1" --initial-cluster "$3" \
  --initial-advertise-peer-urls "http://$2:2380" --initial-cluster-token etcd-cluster-0
chown -R etcd: restored; mv restored/member .; rmdir restored"""


def put_keys(node, prefix, count):
    execute(node, f'seq "$2" | xargs -P 4 -I N {ETCDCTL} put "$1N" v', prefix, str(count))


def count_keys(lab, prefix):
    """Return how many keys with this prefix each member has."""
    listings = (execute(node, f'{ETCDCTL} get "$1" --prefix --keys-only', prefix) for node in lab.nodes)
    return [listing.count(prefix) for listing in listings]


def start_by_systemd(*nodes):
    """Start members without our tasks, as a boot would, and wait until they serve."""
    for node in nodes:
        execute(node, "systemctl start --no-block etcd")
    for node in nodes:
        until(
            lambda node=node: execute(node, f"{ETCDCTL} get x >/dev/null 2>&1 && echo serves; :"), node.name
        )


def assert_refused(lab, error_code, *words):
    return folders.assert_refused(lab, error_code, *words, "--confirm", lab.name)


def failing_in_health(lab):
    """Return the error code of each node that `health` calls unhealthy."""
    health = drive.ends(lab, exit_codes.FAILED, "health")
    return {
        endpoint["node"]: endpoint["error_code"]
        for endpoint in health.json()["endpoints"]
        if not endpoint["healthy"]
    }


def restore_two_by_hand(lab):
    """Leave all members stopped: n1 and n2 with the 100 keys of a backup, and n3 without data."""
    n1, n2, _ = lab.nodes
    put_keys(n1, "/key/", count=100)
    snapshot = lab.state / "backups" / drive.document(lab, "backup")["name"]
    for node in lab.nodes:
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")
    members = ",".join(f"{node.name}=http://{node.address}:2380" for node in lab.nodes)
    for node in (n1, n2):
        write(node, "/var/tmp/snapshot.db", snapshot.read_bytes(), mode=0o600)
        execute(node, RESTORE_BY_HAND, node.name, node.address, members)


@pytest.mark.parametrize("version", ["3.6.18", "3.7.5"])
def test_an_empty_member_beside_restored_ones_is_not_started_and_is_never_healthy(lab3, version, tmp_path):
    n1, n2, n3 = lab3.nodes
    with installed_cluster(lab3, replace(INSTALLERS["percona"], version=version), tmp_path):
        adopting.attach(lab3)
        restore_two_by_hand(lab3)
        start_by_systemd(n1, n2)
        execute(n3, "chown root /var/lib/etcd; systemctl start --no-block etcd")  # so that it keeps crashing
        assert "`replace-node --name n3`" in attached.status(lab3)["advice"][0]
        until(
            lambda: drive.run(lab3, "start", "-y").code == exit_codes.REFUSED, "a refusal between two crashes"
        )

        execute(n3, "chown etcd /var/lib/etcd")
        start_by_systemd(n3)
        assert count_keys(lab3, "/key/") == [100, 100, 0]
        assert failing_in_health(lab3) == {"n3": "data-differs"}
        status = attached.status(lab3)
        assert (status["state"], status["advice_codes"]) == ("degraded", ["data-differs"])
        # A new cluster is at revision 1. The installation has written 3 times, and the test 100 times.
        assert status["advice"][0].split().count("104") == 2
        backup = attached.run(lab3, "backup -o json", code=exit_codes.FAILED).json()
        assert backup["name"] in attached.run(lab3, "restore --from latest -n").out
        restart = attached.run(lab3, "restart --node n3 -y -o json", code=exit_codes.FAILED)
        assert restart.json()["error_code"] == "data-differs"

        assert "`replace-node --name n3`" in attached.run(lab3, "compare", code=exit_codes.FAILED).out
        attached.run_advised(lab3, "replace-node --name n3")
        assert count_keys(lab3, "/key/") == [100] * 3
        attached.await_healthy(lab3)


def lose_newer_keys(lab):
    """Leave n3 stopped with 100 keys below /newer/ that n1 and n2 have lost."""
    saved_cluster.restore(lab)
    n1, n2, n3 = lab.nodes
    drive.must(lab, "stop", "--confirm", lab.name)
    for node in (n1, n2):
        execute(node, "cp -a /var/lib/etcd/member /var/tmp/member")
    start_by_systemd(n1, n2)  # the same two as after the rollback, so that both histories get the same term
    start_by_systemd(n3)
    put_keys(n3, "/newer/", count=100)
    for node in (n3, n1, n2):
        drive.stop_members(node)
    for node in (n1, n2):
        execute(node, "rm -r /var/lib/etcd/member; mv /var/tmp/member /var/lib/etcd/")
    start_by_systemd(n1, n2)


def roll_back_two_disks(lab):
    """After `lose_newer_keys`, n1 and n2 write 110 keys below /later/.

    So their revision passes that of n3. `status` runs once before that, while it can still see that n3 is ahead.
    """
    lose_newer_keys(lab)
    assert drive.document(lab, "status")["advice_codes"] == ["newer-data"]
    put_keys(lab.nodes[0], "/later/", count=110)


def advised_commands(lab):
    """Assert that `status` reports both histories, and return the commands in its advice."""
    print(drive.run(lab, "status").out)  # shown if the test then fails
    status = drive.document(lab, "status")
    assert (status["state"], status["advice_codes"][0]) == ("degraded", "newer-data")
    return re.findall("`(.+?)`", status["advice"][0])


@pytest.mark.preinstalled
def test_newer_data_comes_back_after_the_majority_has_written_past_it(lab3):
    roll_back_two_disks(lab3)
    for task in ("start", "deploy", "recover", "replace-node --name n3", "remove-node --name n3"):
        assert_refused(lab3, "newer-data", *task.split())
    # The first two commands keep the data of n3, and the last two give it up.
    assert advised_commands(lab3) == [
        "backup",
        "recover --node n3",
        "backup --accept",
        "replace-node --name n3",
    ]

    backup = drive.run(lab3, "backup", "-o", "json").json()
    assert backup["problem_codes"] == ["newer-data"]
    unconfirmed = drive.ends(lab3, exit_codes.USAGE, "recover", "--node", "n3", "-y", codes="no-terminal")
    drive.assert_line(unconfirmed, "n1", " 110 ", "n3")  # the keys that would be lost
    assert run_and_confirm(lab3, "recover", "--node", "n3").code == 0
    assert run_and_confirm(lab3, "restore", "--from", backup["name"], "--prefix", "/later/").code == 0
    assert (count_keys(lab3, "/newer/"), count_keys(lab3, "/later/")) == ([100] * 3, [110] * 3)
    assert follow(lab3) == []


@pytest.mark.preinstalled
def test_newer_data_stays_known_after_systemd_has_started_its_member(lab3):
    roll_back_two_disks(lab3)
    execute(lab3.nodes[2], "systemctl start --no-block etcd")
    assert "n3" in failing_in_health(lab3)
    assert advised_commands(lab3)[:3] == ["backup", "recover --node n3", "backup --accept"]
    assert run_and_confirm(lab3, "recover", "--node", "n3").code == 0
    assert count_keys(lab3, "/newer/") == [100] * 3
