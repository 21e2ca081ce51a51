"""`check` on a managed cluster, whose applications use the delivered files.

n1 is the only member. n2 runs a real Patroni and a Kubernetes API server, which the inventory declares as clients.
`deploy` *delivers* their certificates and settings, and `check --from apps` tests the applications on their host.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import applications, drive
from tests.cluster import declared_clients as clients

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def application_rows(report):
    return [(row["result"], row["message"]) for row in report["result"] if row["check"] == "application"]


def failed_check_output(lab):
    done = drive.run(lab, "check", "--from", "apps")
    assert done.code == exit_codes.FAILED, done
    return done.out


def test_a_fault_of_a_client_is_a_warning_in_check_and_fails_check_from(lab_factory):
    lab = lab_factory(nodes=2)
    host = lab.node("n2")
    drive.list_only_nodes(lab, "n1")
    with applications.install_programs(lab, host, newest=True):
        clients.declare(lab, auth=True, **applications.inventory_clients(host))
        drive.must(lab, "deploy", "--confirm", lab.name)
        applications.start(lab, host)

        # All is well.
        report = drive.document(lab, "check")
        assert application_rows(report) == [("pass", "it reaches n1")]
        (member,) = report["clients"]["members"]
        assert (member["certificate"], member["login"]) == (True, True)  # a client needs both
        assert member["apis"]["gateway"] == "answers"
        # The report has an etcdctl command that works as printed.
        assert "is healthy" in execute(lab.node("n1"), f"{report['clients']['etcdctl']} 2>&1")
        # From lines such as "the settings of Patroni (sql.service) fit n1": where each application's settings were read.
        fitting = re.findall(
            r"the settings of \S+ \((.*)\) fit n1", drive.must(lab, "check", "--from", "apps").out
        )
        assert sorted(fitting) == [
            "/etc/kubernetes/manifests/kube-apiserver.yaml",
            "kube-apiserver.service",
            "sql.service",
        ]

        # Patroni cannot read its key, until `deploy` repairs that.
        execute(host, 'chmod 600 "$1/client.key"', clients.directory(lab, "pg"))
        ((grade, message),) = application_rows(drive.document(lab, "check"))
        assert grade == "warn"
        assert "Patroni cannot read" in message
        assert drive.run(lab, "check", "--from", "apps").code == exit_codes.FAILED
        drive.deploy(lab)
        drive.must(lab, "check", "--from", "apps")

        # A parent directory is closed.
        execute(host, "chmod 700 /etc/etcd-clients")
        assert "may not enter /etc/etcd-clients" in failed_check_output(lab)
        execute(host, "chmod 755 /etc/etcd-clients")

        # etcd is down.
        execute(lab.node("n1"), "systemctl stop etcd")
        stopped = failed_check_output(lab)
        assert "etcd does not run on n1" in stopped, stopped
        assert "has no quorum" in stopped, stopped
