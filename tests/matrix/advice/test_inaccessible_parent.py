"""If etcd's user cannot traverse a parent of a configured path, the advice names it and the command that fixes it.

A *closed* directory is one that only root may enter.
`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive, follow_advice

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

MAKE_CLOSED_DIRECTORY = 'umask 077; mkdir -p "$1"'


def test_closed_parent_of_any_path_is_reported_before_the_first_deploy(lab3: Lab) -> None:
    n1, n2, n3 = lab3.nodes
    drive.edit(
        lab3,
        paths="{data: /srv/data/etcd, wal: /srv/fast/a/wal, config: /srv/conf/etcd, bin: /srv/bin}",
        settings="{log-outputs: /srv/logs/etcd/etcd.log}",
    )
    # /srv/data is closed on all hosts, and on n1 so are the parents of all other paths.
    each(lab3.nodes, lambda node: execute(node, MAKE_CLOSED_DIRECTORY, "/srv/data"))
    execute(n1, "umask 077; mkdir -p /srv/fast/a /srv/conf /srv/bin /srv/logs")
    # On n2, /srv/fast is a link to the open /mnt/ssd/fast, but /mnt/ssd is closed.
    execute(n2, f"{MAKE_CLOSED_DIRECTORY}; ln -s $1 /srv/fast; chmod 755 $1", "/mnt/ssd/fast")
    fixes = {
        n1: "sudo chmod a+x /srv/bin /srv/conf /srv/data /srv/fast /srv/fast/a /srv/logs",
        n2: "sudo chmod a+x /mnt/ssd /srv/data",
        n3: "sudo chmod a+x /srv/data",
    }

    # `check` and `deploy` both print each host's fix.
    checked = drive.run(lab3, "check")
    with drive.assert_untouched(lab3):
        refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y")
    assert checked.code != 0
    for command in fixes.values():
        assert f"`{command}`" in " ".join(checked.out.split())
        assert f"`{command}`" in refused.err

    # Apply the fixes of n1 and n2. The advice of `deploy` must then begin with that of n3, and lead to a healthy cluster.
    execute(n1, fixes[n1])
    execute(n2, fixes[n2])
    assert follow_advice.follow(lab3, "deploy")[0] == fixes[n3]


def test_a_new_node_is_refused_until_its_directory_is_open(lab3: Lab) -> None:
    n1, _, n3 = lab3.nodes
    drive.edit(lab3, paths="{data: /srv/data/etcd}")
    drive.list_only_nodes(lab3, "n1", "n2")
    # n1's directory is closed to others but open to etcd's group, which is enough.
    execute(n1, "useradd -rU etcd; install -d -m 710 -g etcd /srv/data")
    drive.deploy(lab3)
    execute(n3, MAKE_CLOSED_DIRECTORY, "/srv/data")
    drive.list_only_nodes(lab3, "n1", "n2", "n3")
    assert follow_advice.follow(lab3, "add-node")[0] == "sudo chmod a+x /srv/data"
