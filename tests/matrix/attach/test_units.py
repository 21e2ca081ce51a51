"""Clusters under other tools' units are attached, repaired by the printed advice, and then adopted.

`installed_cluster` sets a cluster up as another tool would, and writes the key `precious` with the value "kept". The key
must survive the repair and the adoption.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, installers
from tests.cluster.attached import run
from tests.cluster.follow_advice import next_command
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.lab import faults

pytestmark = pytest.mark.cluster

DEBIAN = replace(INSTALLERS["debian"], ca_key="/etc/etcd/ca-key.pem", nodes=3)


def follow_advice(lab):
    """Run the first command of each piece of advice of `status`, and return the commands. Skip those that only read."""
    commands = [command for line in attached.status(lab)["advice"] if (command := next_command([line], lab))]
    for command in commands:
        if command.words[0] == "sudo":  # a shell command for a host, not a task
            execute(lab.node(command.host), command.text)
        elif not command.is_read_only:
            attached.run_advised(lab, command.text)
    attached.await_healthy(lab)
    return [command.text for command in commands]


def adopt(lab, installer):
    """Adopt the attached cluster. The first run only prepares the inventory, and the second takes the members over."""
    assert "adopt" in drive.must(lab, "adopt").commands
    drive.must(lab, "adopt", "--confirm", lab.name)
    drive.assert_converged(lab)
    assert installers.etcdctl(lab.nodes[0], installer, "get", "precious").split() == ["precious", "kept"]


def test_a_dead_host(lab3, tmp_path):
    with installed_cluster(lab3, DEBIAN, tmp_path):
        execute(lab3.nodes[2], "systemctl stop etcd ssh.socket ssh; :")
        try:
            adopting.attach(lab3)
            assert follow_advice(lab3) == ["remove-node --name n3"]
            adopt(lab3, DEBIAN)
        finally:
            execute(lab3.nodes[2], "systemctl start ssh")


def test_expired_certificates(lab3, tmp_path):
    # Signs the member's certificate again, with a lifetime of 0 days.
    expire = """cd /etc/etcd; openssl x509 -x509toreq -in etcd.pem -signkey etcd-key.pem -copy_extensions copy |
        openssl x509 -req -CA ca.pem -CAkey ca-key.pem -copy_extensions copy -days 0 -out new; mv new etcd.pem"""
    with installed_cluster(lab3, DEBIAN, tmp_path):
        for node in lab3.nodes:
            execute(node, f"set -e; {expire}")
        adopting.attach(lab3)
        assert "`certs`" in attached.refused(lab3, "recover --node n1 -y").json()["hint"]
        # One command for each host, whose fourth word begins a quoted openssl script.
        assert [command.split()[3] for command in follow_advice(lab3)] == ["'openssl"] * 3
        adopt(lab3, DEBIAN)


@pytest.mark.parametrize("name", ["how-to", "percona", "etcdadm"])
def test_stopped_members_are_found_saved_and_started(lab3, tmp_path, name):
    installer = INSTALLERS[name]
    with installed_cluster(lab3, installer, tmp_path):
        for node in lab3.nodes:
            execute(node, 'systemctl stop "$1"', installer.unit)
        with drive.assert_untouched(lab3):
            assert adopting.attach(lab3, "-o", "json").json()["version"] == installer.version
            attached.save_stopped(lab3)
        assert {next_command([line], lab3).text for line in attached.status(lab3)["advice"]} == {"start"}
        run(lab3, "start -y")
        attached.await_healthy(lab3)


def test_a_member_that_runs_alone_with_the_same_cluster_id_stops_all_changes(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLERS["kubespray"], tmp_path):
        adopting.attach(lab3)
        execute(lab3.nodes[2], "systemctl stop etcd")
        # Cut n1 off, and restart it as a cluster of one. It keeps the cluster ID.
        faults.isolate(lab3, lab3.nodes[0])
        execute(lab3.nodes[0], "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd.env; systemctl restart etcd")

        assert drive.document(lab3, "status")["advice_codes"] == ["several-clusters"]
        assert "recover --node NODE" in run(lab3, "health", code=exit_codes.FAILED).commands
        assert "recover --node NODE" in attached.refused(lab3, "compact --revision 2 -y").commands
        attached.ends(lab3, exit_codes.FAILED, "backup", codes="backup-unconfirmed")
        # The same holds when n1 is the only member that runs.
        execute(lab3.nodes[1], "systemctl stop etcd")
        attached.ends(lab3, exit_codes.FAILED, "backup", codes="backup-unconfirmed")
        drive.assert_line(
            attached.refused(lab3, "recover --node n1 -y"), "/etc/etcd.env", "force-new-cluster"
        )


def test_auth_and_another_cluster_id(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    password_env = {"ROOT": "the password"}
    with installed_cluster(lab3, installer, tmp_path):
        adopting.attach(lab3)
        for words in (("user", "add", "root:the password"), ("auth", "enable")):
            installers.etcdctl(lab3.nodes[0], installer, *words)

        # Tasks need root's password.
        assert "root_password: ask" in run(lab3, "backup", code=exit_codes.REFUSED).err
        adopting.edit(lab3, attach={"root_password": "env:ROOT"})
        refusal = drive.run(lab3, "status", env={"ROOT": "wrong"}).err
        assert "`restore --from saved.db --foreign -i NEW_INVENTORY`" in refusal
        for words in (
            ["backup"],
            ["move-leader", "-y"],
            ["restore", "--from", "latest", "--confirm", lab3.name],
        ):
            done = drive.run(lab3, *words, env=password_env)
            assert done.code == 0, done

        # An inventory with another cluster's ID is refused.
        adopting.edit(lab3, cluster_id="abc", attach=None)
        attached.refused(lab3, "defrag -y", codes="not-ours")

        lab3.inventory.unlink()
        assert "--root-password" in adopting.inspect_hosts(lab3, task="attach").err
