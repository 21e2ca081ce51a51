"""A member of a hand-made cluster joins again, although its settings say `initial-cluster-state=new`.

`installed_cluster` sets a cluster up as another tool would, and writes the key `precious` with the value "kept".
`kill_after` runs a task, and kills it once all hosts have done the step with the given title.
"""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, installers
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

REJOIN = "replace-node --name n3"
# Both scripts take the unit as $1 and a data directory as $2. One overwrites the database, and one deletes the directory.
DAMAGE = (
    'systemctl stop "$1"; yes damaged | head -c 65536 >"$2/member/snap/db"; systemctl start --no-block "$1"'
)
EMPTY = 'systemctl stop "$1"; rm -r "$2"; systemctl start --no-block "$1"'


@contextmanager
def attached_cluster(lab, name, folder):
    """Install a cluster of three as the tool `name` would, attach to it, and yield its installer.

    After the block, n3 must be healthy and have the data, and the owner's files must be unchanged.
    """
    installer = replace(INSTALLERS[name], nodes=3)
    with installed_cluster(lab, installer, folder):
        adopting.attach(lab)
        before = attached.owners_files(lab)
        yield installer
        attached.await_healthy(lab)
        assert installers.etcdctl(lab.nodes[2], installer, "get", "precious").split()[-1] == "kept"
        assert attached.owners_files(lab) == before


def await_advice(lab):
    until(lambda: f"`{REJOIN}" in " ".join(attached.status(lab)["advice"]), "the advice", pause=1.0)


def test_a_damaged_member_keeps_its_old_files(lab3, tmp_path):
    node = lab3.nodes[2]
    with attached_cluster(lab3, "how-to", tmp_path) as installer:
        execute(node, DAMAGE, installer.unit, installer.data)
        await_advice(lab3)
        attached.run(lab3, f"{REJOIN} -y")
        assert execute(node, 'head -c 7 "$1"/moved-aside.*/member/snap/db', installer.data) == "damaged"


def test_a_member_that_was_removed_by_hand(lab3, tmp_path):
    with attached_cluster(lab3, "kubespray", tmp_path) as installer:
        member_id = attached.status(lab3)["members"][2]["id"]
        execute(lab3.nodes[2], "systemctl stop etcd")
        # n3 may have been the leader. This read returns once the other two have a leader.
        installers.etcdctl(lab3.nodes[0], installer, "get", "precious", "--command-timeout=20s")
        installers.etcdctl(lab3.nodes[0], installer, "member", "remove", member_id)
        await_advice(lab3)
        attached.run(lab3, f"{REJOIN} -y")


def test_killed_runs_are_finished_although_the_unit_starts_in_between(lab3, tmp_path):
    command = f"{REJOIN} --confirm {lab3.name}"
    with attached_cluster(lab3, "percona", tmp_path):
        # n3 is healthy, so `-y` is not enough to replace it.
        attached.ends(lab3, 0, f"{REJOIN} -n", codes="healthy-voter")
        attached.ends(lab3, exit_codes.USAGE, f"{REJOIN} -y", codes="no-terminal")
        for step in ("run a temporary etcd*", "move * aside*"):  # each is a step's title
            attached.kill_after(lab3, step, command)
            execute(lab3.nodes[2], "systemctl start --no-block etcd")
            assert attached.reports_unfinished_run(lab3)
        attached.run(lab3, command)


def test_an_emptied_member_of_a_restored_cluster(lab3, tmp_path):
    """The emptied member starts with the ID that the cluster had before the restore.

    After a restore the leader's log begins with a snapshot, so the learner receives that snapshot.
    """
    with attached_cluster(lab3, "how-to", tmp_path) as installer:
        attached.run(lab3, "backup")
        attached.run(lab3, f"restore --from latest --confirm {lab3.name}")
        execute(lab3.nodes[2], EMPTY, installer.unit, f"{installer.data}/member")
        await_advice(lab3)
        attached.run(lab3, f"{REJOIN} --confirm {lab3.name}")
