"""Three members whose start script erases the data directory after a fatal error.

The members run in Docker, as Bitnami's image starts them.
The backup has the key `precious` as `kept`, and the cluster as `later`.
An *attached* cluster is one that another tool still manages. `attached.run` runs a task, and asserts its exit code.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import adopting, attached, bitnami, containers
from tests.cluster.bitnami import DATA
from tests.cluster.follow_advice import commands_in

pytestmark = pytest.mark.cluster


@pytest.fixture
def lab(tmp_path):
    with containers.lab(tmp_path, "docker", size=3) as docker_lab:
        attached.remove_local_files(docker_lab)
        bitnami.start(docker_lab)
        yield docker_lab


def on_all(lab, script):
    return [output.strip() for output in each(lab.nodes, lambda node: execute(node, script))]


def test_a_start_that_erases_all_members_fails_and_their_data_comes_back(lab):
    first = lab.nodes[0]
    containers.etcdctl(lab, "put precious kept")
    adopting.attach(lab)
    attached.run(lab, "backup")
    containers.etcdctl(lab, "put precious later")

    before = attached.processes(lab)
    # Before a start, we copy the data to our own directory. With only 1 MB for that on one host, the restore is refused,
    # and stops no member.
    execute(first, "mkdir -p /var/lib/etcdctl-remote; mount -t tmpfs -o size=1m none /var/lib/etcdctl-remote")
    refused = attached.run(lab, f"restore --from latest --confirm {lab.name}", code=exit_codes.REFUSED)
    assert "`sudo docker start etcd`" in refused.err
    assert attached.processes(lab) == before
    execute(first, "umount /var/lib/etcdctl-remote")

    attached.run(lab, f"restore --from latest --confirm {lab.name}")
    attached.run(lab, f"restart --node {first.name} --confirm {lab.name}")
    assert containers.precious_value(lab) == "kept"
    # The data directory still has its owner and mode, and all that is in it belongs to Bitnami's user 1001.
    assert on_all(lab, f"stat -c %u:%a {DATA}; find {DATA} -mindepth 1 ! -user 1001") == ["0:775"] * 3

    # With its peer port taken, etcd fails at the next start, and the start script erases its data.
    on_all(lab, f"docker stop -t 1 etcd; {bitnami.HOLD_PORT_UNTIL_ERASED}")
    advised_commands = commands_in(attached.status(lab)["advice"][0])
    assert advised_commands[:2] == ["backup", "start"]
    error = attached.ends(lab, exit_codes.FAILED, "start -y", codes="log-began-anew").json()
    containers.await_etcd(lab)
    assert containers.precious_value(lab) == ""  # the members have started again, empty
    assert on_all(lab, f"ls {DATA}") == ["member"] * 3

    # The error has the commands that put each host's data back.
    for node in lab.nodes:
        stop, put_back = commands_in(error["hosts"][node.name])
        execute(node, f"{stop} && {put_back}")
    attached.run(lab, "start -y")
    assert containers.precious_value(lab) == "kept"
    attached.run(lab, f"restore --undo --confirm {lab.name}")
    assert containers.precious_value(lab) == "later"
    attached.await_healthy(lab)
