"""Restores in place under real kubelets, as the API server's clients see them.

The fixture `k8s` is one attached cluster of three, which all tests share. `kill_after` runs a task, and kills it once all
hosts have done the step with the given title.
"""

import json

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import attached, drive, kubelet
from tests.cluster.attached import run
from tests.cluster.follow_advice import next_command
from tests.waiting import until

from . import config_maps

pytestmark = pytest.mark.cluster

# Titles of the steps after which a restore is killed. `*` matches any text.
STEPS = (
    "write *.unfinished",
    "stop the API server*",
    "stop etcd",
    "move * aside*",
    "start etcd",
    "start the API server",  # a step's title
    "Record that the task has finished: write *.last",
)


def list_config_maps(lab):
    """Return the ConfigMaps' names and the revision, once the API server accepts writes."""
    kubelet.await_write(lab.nodes[0])
    listing = json.loads(execute(lab.nodes[0], config_maps.CURL))
    names = {item["metadata"]["name"] for item in listing["items"]}
    return names, int(listing["metadata"]["resourceVersion"])


def lose_disks(*nodes):
    """Freeze etcd, delete its data, and kill it. It gets no chance to write anything."""
    script = "pkill -STOP -x etcd; rm -r /var/lib/etcd/member || exit; pkill -9 -x etcd; :"
    each(nodes, lambda node: execute(node, script))


@pytest.fixture(scope="module")
def restore(k8s):
    """Back up the ConfigMap `precious`, and return the command that restores it."""
    config_maps.create(k8s.nodes[0], "precious")
    backup = run(k8s, "backup -o json").json()["name"]
    return f"restore --from {backup} --confirm {k8s.name}"


@pytest.fixture
def revision_after_delete(k8s, restore):
    """Delete the ConfigMap, and yield the revision. Afterwards the hosts' files must be unchanged."""
    before = attached.owners_files(k8s)
    execute(k8s.nodes[0], f"{config_maps.CURL}/precious -X DELETE; :")
    names, revision = list_config_maps(k8s)
    assert "precious" not in names
    yield revision
    assert attached.owners_files(k8s) == before
    attached.await_healthy(k8s)


def test_a_restore_and_its_undo_raise_the_revision(k8s, restore, revision_after_delete):
    config_maps.create(k8s.nodes[0], "later")
    run(k8s, restore)
    names, restored_revision = list_config_maps(k8s)
    assert names & {"precious", "later"} == {"precious"}
    # The logs of the former pods were kept.
    assert execute(k8s.nodes[1], "grep -rl 'ready to serve' /var/lib/etcdctl-remote/pod-logs")

    run(k8s, f"restore --undo --confirm {k8s.name}")
    names, undone_revision = list_config_maps(k8s)
    assert names & {"precious", "later"} == {"later"}
    assert revision_after_delete < restored_revision < undone_revision


def test_a_stray_manifest_is_refused(k8s, restore):
    execute(k8s.nodes[1], "cd /etc/kubernetes/manifests; cp etcd.yaml etcd.yaml.bak")
    # The refusal advises a shell command that takes the copy out of the folder.
    command = next_command([run(k8s, restore, code=exit_codes.REFUSED).err], k8s)
    execute(k8s.nodes[1], command.text)
    assert execute(k8s.nodes[1], "ls /etc/kubernetes/manifests").split() == ["etcd.yaml"]
    attached.await_healthy(k8s)


def test_with_two_disks_lost_every_write_is_kept(k8s):
    config_maps.create(k8s.nodes[0], "acknowledged")
    before, _ = list_config_maps(k8s)
    # The pods of n2 and n3 stay off, as on broken disks. Otherwise n3, which lists all members, may rejoin by itself.
    for node in k8s.nodes[1:]:
        execute(node, "cd /etc/kubernetes; mv manifests/etcd.yaml etcd.yaml.stopped")
    lose_disks(*k8s.nodes[1:])
    run(k8s, f"recover --confirm {k8s.name}")
    after, _ = list_config_maps(k8s)
    assert after > before  # no ConfigMap is lost, and each call of `list_config_maps` adds one


def test_the_first_member_starts_empty_and_alone(k8s):
    before, _ = list_config_maps(k8s)
    # kubeadm's first member lists only itself, so without its data n1 founds a new cluster. Only n3 keeps the data.
    lose_disks(*k8s.nodes[:2])
    until(lambda: "several-clusters" in drive.run(k8s, "status", "-o", "json").codes, "the split", pause=1.0)
    assert "recover --node NODE" in attached.refused(k8s, f"recover --confirm {k8s.name}").commands
    run(k8s, f"recover --node n3 --confirm {k8s.name}")
    after, _ = list_config_maps(k8s)
    assert after > before  # no ConfigMap is lost, and each call of `list_config_maps` adds one


def test_a_killed_restore_is_undone(k8s, restore, revision_after_delete):
    attached.kill_after(k8s, "move * aside*", restore)
    run(k8s, f"restore --undo --confirm {k8s.name}")
    names, revision = list_config_maps(k8s)
    assert "precious" not in names
    assert revision > revision_after_delete


@pytest.mark.parametrize("step", STEPS)
def test_a_killed_restore_is_finished(k8s, restore, revision_after_delete, step):
    attached.kill_after(k8s, step, restore)
    assert attached.reports_unfinished_run(k8s)
    run(k8s, restore)
    names, revision = list_config_maps(k8s)
    assert "precious" in names
    assert revision > revision_after_delete
