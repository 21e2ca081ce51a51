"""Members in real Podman containers, with the host's network.

A quadlet is a file from which systemd generates a container's unit. The key `precious` shows which data is in use.
`kill_after` runs a task, and kills it once all hosts have done the step with the given title.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, attached, containers
from tests.cluster.containers import IMAGE, QUADLET

pytestmark = pytest.mark.cluster


def test_three_quadlets_with_bind_mounts(tmp_path):
    with containers.lab(tmp_path, "podman", size=3) as lab:
        attached.remove_local_files(lab)
        # Start and attach the cluster, and take it through a full database, a stop, a restore and its undo.
        containers.go_through_trouble(lab, QUADLET)
        containers.restart(lab)
        for node in lab.nodes[1:]:
            execute(node, f"{QUADLET.stop}; rm -r {QUADLET.data}/member")
        attached.run(lab, f"recover --confirm {lab.name}")
        assert containers.precious_value(lab) == "later"  # the last value that `go_through_trouble` wrote
        attached.await_healthy(lab)


def test_a_container_with_a_named_volume_and_no_unit(tmp_path):
    with containers.lab(tmp_path, "podman") as lab:
        (node,) = lab.nodes
        attached.remove_local_files(lab)
        options = "--cgroups disabled --network host --ulimit host -v keys:/data -e ETCD_NAME=n1"
        execute(node, f"podman run -d --name store {options} {IMAGE} /etcd --data-dir /data/etcd")
        containers.await_etcd(lab)
        containers.etcdctl(lab, "put precious kept")
        # `attach` finds the host's path of /data/etcd, inside the volume `keys`.
        assert "/volumes/keys/_data/etcd" in adopting.attach(lab).out
        attached.run_read_only_tasks(lab)  # one of them is `backup`, which saves "kept"
        containers.etcdctl(lab, "put precious later")
        attached.kill_after(lab, "stop etcd", f"restore --from latest --confirm {lab.name}")
        attached.run(lab, f"restore --from latest --confirm {lab.name}")
        assert containers.precious_value(lab) == "kept"
        containers.restart(lab)
        attached.await_healthy(lab)
