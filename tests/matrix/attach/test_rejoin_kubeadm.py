"""kubeadm's first member lists only itself, so without its data it founds an empty cluster.

The fixture `k8s` is an attached cluster of three under real kubelets. `owners_files` lists the hosts' programs and
settings, which no task may change on an attached cluster. `kill_after` runs a task, and kills it once all hosts have done
the step with the given title.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import attached, drive, kubelet
from tests.waiting import until

from . import config_maps

pytestmark = pytest.mark.cluster

REJOIN = "replace-node --name n1"


def test_the_emptied_first_member_joins_again(k8s):
    node = k8s.nodes[0]
    config_maps.create(node, "precious")
    files = attached.owners_files(k8s)
    api_server = kubelet.api_server(node)

    # Move the leadership away first: a leader that is elected after n1's loss would send n1 this young cluster's whole log.
    attached.run(k8s, "move-leader --to n2 -y")
    # Freeze etcd while its data is deleted, and then kill it. The kubelet starts it again, empty.
    execute(node, "etcd=$(pgrep -x etcd); kill -STOP $etcd; rm -r /var/lib/etcd/member; kill -9 $etcd")
    until(lambda: execute(node, "ls /var/lib/etcd/member/wal 2>/dev/null; :"), "the empty member", pause=1.0)
    until(lambda: f"`{REJOIN}" in " ".join(attached.status(k8s)["advice"]), "the advice", pause=1.0)

    # Until the old n1 is removed, the leader's messages may crash the empty member. After the removal it stays up.
    command = f"{REJOIN} --confirm {k8s.name} --allow serves-alone"
    attached.kill_after(k8s, "remove n1 *", command)
    until(
        lambda: "serves-alone" in drive.run(k8s, "health", "-o", "json").codes,
        "the cluster of one",
        pause=3.0,
    )
    assert attached.reports_unfinished_run(k8s)
    attached.run(k8s, "health", code=exit_codes.FAILED)

    rejoined = attached.ends(k8s, 0, command)
    assert "/var/lib/etcd/moved-aside." in rejoined.err
    assert rejoined.json()["canary"]["acknowledged"]  # it has measured, beside the cluster of one
    assert rejoined.json()["canary"]["lost"] == 0
    attached.await_healthy(k8s)
    kubelet.await_write(node)
    assert kubelet.api_server(node) != api_server  # the API server was restarted
    # `resourceVersion=0` reads from the API server's cache.
    assert "precious" in execute(node, f"{config_maps.CURL}?resourceVersion=0")
    assert execute(node, "ls /var/lib/etcd/moved-aside.*/member/snap/db")
    assert attached.owners_files(k8s) == files
