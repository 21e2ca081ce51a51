"""Three of kubeadm's members under real kubelets, with an API server.

The tests share the attached cluster `k8s`, and the last one removes a member. `run` runs a task, and asserts its exit code.
`kubelet.edit_etcd` changes a member's manifest with sed, upon which the kubelet restarts it.
"""

import json

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, kubelet
from tests.cluster.attached import run
from tests.waiting import until

from . import config_maps

pytestmark = pytest.mark.cluster

# Prints a ConfigMap of 900 kB.
LARGE = """printf '{"metadata": {"name": "large"}, "data": {"a": "%900000s"}}' x"""
# Creates and deletes it $1 times.
WRITE_LARGE = f"""for _ in $(seq "$1"); do
  {LARGE} | {config_maps.CURL} --json @-; {config_maps.CURL}/large -X DELETE
done >/dev/null"""


def test_read_only_tasks_change_nothing_and_find_no_fault_in_the_defaults(k8s):
    attached.await_healthy(k8s)
    runs = attached.run_read_only_tasks(k8s)
    # `backup` names the key files that a recovery of Kubernetes needs too.
    assert "--encryption-provider-config" in str(runs["backup"])
    failed = run(k8s, "certs --fail-within 400d", code=exit_codes.FAILED)
    assert "`sudo kubeadm certs renew etcd-server`" in failed.out
    run(k8s, "may --act restart --node n2")


def test_a_deleted_config_map_comes_back(k8s):
    node = k8s.nodes[0]
    config_maps.create(node, "precious")
    run(k8s, "backup")
    execute(node, f"{config_maps.CURL}/precious -X DELETE")
    assert "kept" not in execute(node, f"{config_maps.CURL}/precious; :")
    run(k8s, "restore --from latest --prefix /registry/configmaps/default/ -y")
    assert config_maps.is_kept(node, "precious")


def test_compact_defrag_and_move_leader_restart_nothing(k8s):
    node = k8s.nodes[0]
    etcd_pids = attached.processes(k8s)
    api_server_pid = kubelet.api_server(node)

    # Write and delete large ConfigMaps, and compact them away.
    execute(node, WRITE_LARGE, "3")
    revision = json.loads(execute(node, config_maps.CURL))["metadata"]["resourceVersion"]
    run(k8s, f"compact --revision {revision} --confirm {k8s.name} --allow apiserver")
    kubelet.await_write(node)

    fragmented = attached.status(k8s)
    # `--size 1 --free 1` lowers the thresholds, so that every member is defragmented.
    assert "API server" in run(k8s, "defrag --size 1 --free 1 -y").err
    defragmented = attached.status(k8s)
    assert all(
        new["db_size"] < old["db_size"]
        for old, new in zip(fragmented["members"], defragmented["members"], strict=True)
    )

    follower = "n2" if defragmented["leader"] == "n1" else "n1"
    run(k8s, f"move-leader --to {follower} -y")
    assert attached.status(k8s)["leader"] == follower
    attached.refused(k8s, f"remove-node --name n3 --confirm {k8s.name}")  # it removes only a dead member

    assert attached.processes(k8s) == etcd_pids
    assert kubelet.api_server(node) == api_server_pid


def test_a_crashing_member_is_found_and_explained(k8s):
    node = k8s.nodes[2]
    kubelet.edit_etcd(node, r"s/- --name=n3/&\n    - --no-such-flag/")
    until(
        lambda: execute(node, "grep -ls no-such-flag /var/log/pods/*etcd*/etcd/*; :"), "the crash", pause=1.0
    )

    k8s.inventory.unlink()
    adopting.attach(k8s)
    (advice,) = attached.status(k8s)["advice"]
    assert "--no-such-flag" in advice
    assert "/etc/kubernetes/manifests/etcd.yaml" in advice
    attached.ends(k8s, 0, "remove-node --name n3 -n", codes="not-running")

    kubelet.edit_etcd(node, "/no-such-flag/d")
    attached.await_healthy(k8s)


def test_a_full_database_takes_writes_again(k8s):
    node = k8s.nodes[0]
    old_pids = attached.processes(k8s)[0]  # of n1
    # A quota of 12 MiB, which twenty large ConfigMaps exceed.
    kubelet.edit_etcd(node, rf"s/- --name=n1/&\n    - --quota-backend-bytes={12 << 20}/")
    until(lambda: attached.processes(k8s)[0] not in (old_pids, []), "the restart", pause=1.0)
    kubelet.await_write(node)
    execute(node, f"{WRITE_LARGE}; :", "20")

    assert "alarms.resolve" in drive.run(k8s, "status").out
    run(k8s, f"alarms.resolve --confirm {k8s.name} --allow apiserver")
    kubelet.await_write(node)


def test_a_dead_member_is_removed(k8s):
    execute(k8s.nodes[2], "systemctl stop kubelet; pkill -9 -x etcd; rm -r /var/lib/etcd/member")
    run(k8s, f"remove-node --name n3 --confirm {k8s.name}")
    assert len(attached.status(k8s)["members"]) == 2
    kubelet.await_write(k8s.nodes[0])
