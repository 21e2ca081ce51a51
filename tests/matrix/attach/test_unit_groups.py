"""An etcd that can read its certificates only through the groups that its unit gives it."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, attached, drive
from tests.cluster.follow_advice import advice_with
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

# Only the group `certificates` may enter the folder, and only the group `keys` may read the keys. etcd's user is in
# neither, but the unit grants both. `afterwards` runs before etcd's first start.
WITH_GROUPS = replace(
    INSTALLERS["how-to"],
    clients="https://{address}:2379",
    service="Type=notify\nGroup=certificates\nSupplementaryGroups=adm keys",
    afterwards="""groupadd -f certificates; groupadd -f keys
        chown root:certificates /etc/etcd/cert; chmod 750 /etc/etcd/cert
        chown root:keys /etc/etcd/cert/*-key.pem; chmod 640 /etc/etcd/cert/*-key.pem""",
)


def test_tasks_act_with_the_groups_of_the_unit(lab3, tmp_path):
    with installed_cluster(lab3, WITH_GROUPS, tmp_path):
        adopting.attach(lab3)
        assert attached.status(lab3)["state"] == "healthy"
        attached.run(lab3, "restart -y")

        execute(lab3.nodes[0], 'systemctl stop "$1"', WITH_GROUPS.unit)
        assert "needs-repair" not in attached.status(lab3)["advice_codes"]
        attached.run(lab3, "start -y")
        attached.await_healthy(lab3)

        execute(lab3.nodes[2], 'systemctl stop "$1"; rm -r "$2/member"', WITH_GROUPS.unit, WITH_GROUPS.data)
        attached.run(lab3, "replace-node --name n3 -y")
        attached.await_healthy(lab3)

        # Once no group of the unit may read the key, `status` says so.
        execute(lab3.nodes[0], "chgrp root /etc/etcd/cert/*-key.pem")
        status = attached.status(lab3)
        assert status["advice"] == [advice_with(status, "needs-repair", "n1", "/etc/etcd/cert/etcd-key.pem")]


def test_adopt_says_that_our_unit_drops_the_groups(lab_factory, tmp_path):
    lab = lab_factory(nodes=1, version=WITH_GROUPS.version)
    with installed_cluster(lab, WITH_GROUPS, tmp_path):
        adopting.write_inventory(lab)
        adopted = drive.must(lab, "adopt", "--confirm", lab.name)
        drive.assert_line(adopted, "SupplementaryGroups", "adm keys")
        drive.assert_converged(lab)
