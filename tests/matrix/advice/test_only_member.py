"""The only member loses its data: there is no other member to copy it from."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

REMOVE = "rm -rf /var/lib/etcd/*"
RESTORE = "restore --from latest"


def test_every_task_advises_a_restore_and_that_helps(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    drive.put(node, "precious", "kept")
    drive.must(lab, "backup")
    # Each script loses the data: the first while etcd is stopped, the second while it runs. Its tasks must then
    # advise the restore, as must the three that the loop below names.
    mishaps = {
        f"systemctl stop etcd; {REMOVE}; systemctl start etcd || :": ("check", "start -y"),
        REMOVE: ("stop -n",),
    }
    for mishap, more_tasks in mishaps.items():
        execute(node, mishap)
        for task in ("status", "plan", "replace-node --name n1 -n", *more_tasks):
            done = drive.run(lab, *task.split())
            assert "`replace-node" not in done.out + done.err, done
            assert f"`{RESTORE}`" in done.out + done.err, done
        if mishap == REMOVE:  # etcd still runs, and still serves the deleted data
            drive.must(lab, "backup")
        drive.must(lab, *RESTORE.split(), "--confirm", lab.name)
        assert drive.get(node, "precious") == "kept"
