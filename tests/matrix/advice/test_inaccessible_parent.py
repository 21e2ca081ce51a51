"""If etcd's user cannot traverse a parent of a configured path, the advice names it and the command that fixes it."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, each
from tests.cluster import drive, follow_advice

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

CLOSED = 'umask 077; mkdir -p "$1"'


def test_closed_parent_of_any_path_is_reported_before_the_first_deploy(lab3: Lab) -> None:
    one, two, three = lab3.nodes
    drive.edit(
        lab3,
        paths="{data: /srv/data/etcd, wal: /srv/fast/a/wal, config: /srv/conf/etcd, bin: /srv/bin}",
        settings="{log-outputs: /srv/logs/etcd/etcd.log}",
    )
    each(lab3.nodes, lambda node: execute(node, CLOSED, "/srv/data"))
    execute(one, "umask 077; mkdir -p /srv/fast/a /srv/conf /srv/bin /srv/logs")
    execute(two, f"{CLOSED}; ln -s $1 /srv/fast; chmod 755 $1", "/mnt/ssd/fast")
    opens = {
        one: "sudo chmod a+x /srv/bin /srv/conf /srv/data /srv/fast /srv/fast/a /srv/logs",
        two: "sudo chmod a+x /mnt/ssd /srv/data",
        three: "sudo chmod a+x /srv/data",
    }
    checked = drive.run(lab3, "check")
    with drive.untouched(lab3):
        refused = drive.fails(lab3, 4)
    assert checked.code != 0
    for command in opens.values():
        assert f"`{command}`" in " ".join(checked.out.split())
        assert f"`{command}`" in refused.err
    execute(one, opens[one])
    execute(two, opens[two])
    assert follow_advice.follow(lab3, "deploy")[0] == opens[three]


def test_a_new_node_is_refused_until_its_directory_is_open(lab3: Lab) -> None:
    one, _, three = lab3.nodes
    drive.edit(lab3, paths="{data: /srv/data/etcd}")
    drive.name_only(lab3, "n1", "n2")
    execute(one, "useradd -rU etcd; install -d -m 710 -g etcd /srv/data")
    drive.deploy(lab3)
    execute(three, CLOSED, "/srv/data")
    drive.name_only(lab3, "n1", "n2", "n3")
    assert follow_advice.follow(lab3, "add-node")[0] == "sudo chmod a+x /srv/data"
