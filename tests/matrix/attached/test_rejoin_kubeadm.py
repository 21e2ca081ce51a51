"""kubeadm's first member lists only itself, so without its data it founds an empty cluster."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.hosts import execute
from tests import exit_codes
from tests.cluster import applications, attached, kubelet
from tests.waiting import until

pytestmark = pytest.mark.cluster

MAPS = f"{applications.KUBECTL}/api/v1/namespaces/default/configmaps"
REJOIN = "replace-node --name n1"


def test_the_emptied_first_member_joins_again(k8s):
    node = k8s.nodes[0]
    execute(node, f'{MAPS} --json "$1"', '{"metadata": {"name": "precious"}}')
    files = attached.owners_files(k8s)
    api_server = kubelet.api_server(node)

    # Move the leadership away first: a leader that is elected after n1's loss would send n1 this young cluster's whole log.
    attached.run(k8s, "move-leader --to n2 -y")
    execute(node, "etcd=$(pgrep -x etcd); kill -STOP $etcd; rm -r /var/lib/etcd/member; kill -9 $etcd")
    until(lambda: execute(node, "ls /var/lib/etcd/member/wal 2>/dev/null; :"), "the empty member", pause=1.0)
    until(lambda: f"`{REJOIN}" in " ".join(attached.status(k8s)["advice"]), "the advice", pause=1.0)

    # Until the old n1 is removed, the leader's messages may crash the empty member. Afterwards that member surely serves.
    command = f"{REJOIN} --confirm {k8s.name}"
    attached.kill_after(k8s, "remove n1 *", command)
    until(
        lambda: "of its own" in attached.status(k8s)["members"][0]["error"], "the cluster of one", pause=3.0
    )
    assert attached.reports_unfinished_run(k8s)
    attached.run(k8s, "health", code=exit_codes.FAILED)

    assert "stays in /var/lib/etcd/moved-aside." in attached.run(k8s, command).err
    attached.await_healthy(k8s)
    kubelet.await_write(node)
    assert kubelet.api_server(node) != api_server  # the API server was restarted
    # `resourceVersion=0` reads from the API server's cache.
    assert "precious" in execute(node, f"{MAPS}?resourceVersion=0")
    assert execute(node, "ls /var/lib/etcd/moved-aside.*/member/snap/db")
    assert attached.owners_files(k8s) == files
