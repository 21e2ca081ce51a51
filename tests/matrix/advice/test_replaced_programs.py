"""A playbook has replaced etcd's programs under the running members."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, follow_advice, preinstalled, saved_cluster
from tests.cluster.installers import INSTALLERS, etcdctl, installed_cluster
from tests.lab import archives

pytestmark = pytest.mark.cluster


def replace_programs(lab, version):
    preinstalled.preinstall(lab, version, archives.ensure(version))
    for node in lab.nodes:
        execute(node, 'install /opt/etcd/v"$1"/etcd* /usr/local/bin/ && rm -r /opt/etcd/v"$1"', version)


def versions(lab):
    return [member["version"] for member in drive.document(lab, "status")["members"]]


def test_the_restart_of_attached_members_is_an_upgrade(lab3, tmp_path):
    installer = replace(INSTALLERS["kubespray"], version="3.4.23")
    with installed_cluster(lab3, installer, tmp_path):
        replace_programs(lab3, "3.5.37")
        execute(lab3.node("n1"), "systemctl restart etcd")
        refusal = adopting.inspect_hosts(lab3)
        assert (refusal.code, "3.5.37" in refusal.err) == (exit_codes.REFUSED, True), refusal
        adopting.attach(lab3)
        advice = follow_advice.advice_with(attached.status(lab3), "other-version", "n2", "3.5.37")

        replace_programs(lab3, "3.6.18")
        attached.refused(lab3, "restart -y --node n2", codes="needs-repair")
        assert versions(lab3) == ["3.5.37", "3.4.23", "3.4.23"]

        replace_programs(lab3, "3.5.37")
        drive.ends(lab3, 0, "restart", "--dry-run", naming=["3.4.23", "3.5.37"])
        attached.run_advised(lab3, follow_advice.commands_in(advice)[0])
        assert versions(lab3) == ["3.5.37"] * 3
        assert len(drive.document(lab3, "backup.list")["backups"]) == 1
        assert "kept" in etcdctl(lab3.node("n2"), installer, "get", "precious")
        attached.await_healthy(lab3)


@pytest.mark.preinstalled
def test_our_members_do_not_restart_until_they_have_their_programs_back(lab3):
    saved_cluster.restore(lab3)
    before = versions(lab3), drive.pids(lab3)
    replace_programs(lab3, "3.7.5")
    drive.ends(lab3, 0, "status", codes="needs-repair", naming=["3.7.5"])
    for task in ("restart", "reboot", "stop"):
        drive.ends(lab3, exit_codes.REFUSED, task, "--confirm", lab3.name, codes="needs-repair")
    assert follow_advice.follow(lab3) == ["deploy"]
    assert (versions(lab3), drive.pids(lab3)) == before

    replace_programs(lab3, "3.7.5")
    execute(lab3.node("n1"), "systemctl restart etcd")
    assert follow_advice.follow(lab3) == ["upgrade --to 3.7.5"]
