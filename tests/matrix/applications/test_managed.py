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
from tests.matrix.applications.real_programs import passing_nodes

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def application_row(report):
    (row,) = (row for row in report["result"] if row["check"] == "application")
    return row


def failed_check(lab, codes):
    return drive.ends(lab, exit_codes.FAILED, "check", "--from", "apps", codes=codes).out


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
        assert application_row(report)["result"] == "pass"
        (member,) = report["clients"]["members"]
        assert (member["certificate"], member["login"]) == (True, True)  # a client needs both
        assert member["apis"]["gateway"] == "answers"
        # The report has an etcdctl command that works as printed.
        assert "is healthy" in execute(
            lab.node("n1"), f"{report['clients']['etcdctl']} 2>&1"
        )  # etcdctl's words
        done = drive.ends(lab, 0, "check", "--from", "apps")
        for origin in (
            "/etc/kubernetes/manifests/kube-apiserver.yaml",
            "kube-apiserver.service",
            "sql.service",
        ):
            assert passing_nodes(done, origin) == ["n1"]

        # Patroni cannot read its key, until `deploy` repairs that.
        execute(host, 'chmod 600 "$1/client.key"', clients.directory(lab, "pg"))
        row = application_row(drive.document(lab, "check"))
        assert row["result"] == "warn"
        assert "client.key" in row["message"]
        failed_check(lab, "client-file")
        drive.deploy(lab)
        drive.must(lab, "check", "--from", "apps")

        # A parent directory is closed.
        execute(host, "chmod 700 /etc/etcd-clients")
        assert re.search("/etc/etcd-clients(?!/)", failed_check(lab, "client-file"))
        execute(host, "chmod 755 /etc/etcd-clients")

        # etcd is down.
        execute(lab.node("n1"), "systemctl stop etcd")
        failed_check(lab, "client-endpoint no-quorum")
