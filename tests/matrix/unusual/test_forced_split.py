"""A member that was cut off and started with `force-new-cluster` keeps its IDs, and leads a cluster of its own."""

import re
import shlex

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

FIREWALL = """iptables -w "$1" INPUT ! -i lo -p tcp --dport 2380 -j REJECT
iptables -w "$1" OUTPUT ! -o lo -p tcp --dport 2380 -j REJECT"""
FORCE = """set -e; systemctl stop etcd; mkdir -p /etc/systemd/system/etcd.service.d
printf '[Service]\\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\\n' >/etc/systemd/system/etcd.service.d/force.conf
systemctl daemon-reload; systemctl start etcd
rm -r /etc/systemd/system/etcd.service.d; systemctl daemon-reload"""


def test_a_split_behind_a_firewall_is_named_first_and_its_advice_keeps_both_sides_keys(lab3):
    saved_cluster.restore(lab3)
    n1, _, n3 = lab3.nodes
    execute(n3, FIREWALL, "-A")
    assert "several-clusters" not in drive.document(lab3, "status")["advice_codes"]  # it only lags
    execute(n3, FORCE)
    for _ in range(20):  # the majority's log gets the longer one, so that its length shows no split
        drive.put(n1, "/app/majority", "kept")
    drive.put(n3, "/app/forced", "kept")

    status = drive.run(lab3, "status", "-o", "json").json()
    assert status["advice_codes"] == ["several-clusters"]
    assert re.findall(r"`(stop|recover)\b", status["advice"][0]) == ["stop", "recover"]
    assert drive.run(lab3, "health").code == exit_codes.FAILED
    assert (
        "recover --node NODE"
        in drive.ends(lab3, exit_codes.REFUSED, "recover", "--confirm", lab3.name).commands
    )

    drive.must(lab3, "stop", "--confirm", lab3.name)
    execute(n3, FIREWALL, "-D")
    advice = " ".join(drive.run(lab3, "status", "-o", "json").json()["advice"])
    assert "`recover --node n3" in advice
    assert "`start" not in advice
    assert "`recover" in drive.ends(lab3, exit_codes.REFUSED, "start", "--dry-run").err
    output = drive.must(lab3, "recover", "--node", "n1", "--confirm", lab3.name).err
    fetch = re.search(r"`(restore --from \S+ --prefix [^`]+?)(?: -i \S+)?`", output)[1]
    drive.must(lab3, *shlex.split(fetch), "-y")
    assert {drive.get(node, f"/app/{side}") for node in lab3.nodes for side in ("majority", "forced")} == {
        "kept"
    }
    drive.assert_converged(lab3)
