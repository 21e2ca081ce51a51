"""Faults whose cause is not where an operator would look first."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

# Writes values of 200 kB until etcd refuses one.
FILL = "for n in $(seq 40); do head -c 200000 /dev/zero | etcdctl put $n >/dev/null 2>&1 || break; sleep 0.1; done"
# etcd ignores this variable when it reads a configuration file, so the file's quota is in force.
RAISE_IN_ENVIRONMENT = "Type=notify\nEnvironment=ETCD_QUOTA_BACKEND_BYTES=8000000000"
# Two certificates beside the member's own: an expired one from its CA, and one that has nothing to do with etcd.
ISSUE_CERTIFICATES = """cd "$1"; new='openssl req -newkey ed25519 -nodes -keyout /dev/null'
$new -subj /CN=calico | openssl x509 -req -CA ca.pem -CAkey ca-key.pem -days 0 -out calico.pem
$new -subj /CN=web -x509 -addext basicConstraints=CA:FALSE -out other-ca.pem"""


@pytest.mark.parametrize(
    ("style", "service"),  # where etcd's settings are, and lines for the unit's [Service] section
    [
        pytest.param("file", RAISE_IN_ENVIRONMENT, id="file"),
        pytest.param("environment", "Type=notify", id="environment"),
    ],
)
def test_a_full_database_is_reported_with_the_quota_in_force_and_its_file(
    lab_factory, tmp_path, style, service
):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    installer = replace(
        INSTALLERS["percona"], style=style, service=service, settings={"quota-backend-bytes": 2097152}
    )
    with installed_cluster(lab, installer, tmp_path):
        execute(node, FILL)
        # Raise the quota from 2 MiB to 4 GB in the file, but do not restart etcd.
        execute(node, 'sed -i s/2097152/4000000000/ "$1"', installer.config)
        adopting.attach(lab)
        error = attached.ends(lab, exit_codes.FAILED, f"alarms.resolve --confirm {lab.name}").json()
        # The quota of the running process, not the edited one.
        assert " 2 MiB" in error["hosts"]["n1"]
        assert "GiB" not in error["hosts"]["n1"]
        assert list(drive.lines_with(error["hint"], "`quota-backend-bytes`", installer.config))

        execute(node, "systemctl restart etcd")
        attached.run(lab, f"alarms.resolve --confirm {lab.name}")
        attached.await_healthy(lab)


def test_an_expired_client_certificate_beside_the_members_is_listed(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab, installer, tmp_path):
        execute(lab.nodes[0], ISSUE_CERTIFICATES, installer.leaves)  # the folder of the certificates
        adopting.attach(lab)
        listing = drive.run(lab, "certs").out
        assert list(drive.lines_with(listing, "calico.pem", "expired"))
        assert "other-ca.pem" not in listing
        status = attached.status(lab)
        assert (status["state"], status["advice_codes"]) == ("healthy", ["certificate-expired"])
        assert f"{installer.leaves}/calico.pem" in status["advice"][0]
