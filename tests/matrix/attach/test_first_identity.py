"""Debian's package starts etcd when it is installed. That etcd stays a cluster of one, whatever is configured later.

etcd takes its cluster and member IDs, its *identity*, from its data. So a host that has the data of that first start is an
*outsider*: it never joins the configured cluster. It does once it starts without that data.
"""

import re
from contextlib import contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.observed.diagnosis.first_identity import FIRST_DATA
from tests.cluster import adopting, attached, drive
from tests.cluster.configurations import PACKAGE
from tests.cluster.follow_advice import commands_in
from tests.cluster.installers import installed_cluster

pytestmark = pytest.mark.cluster

START_EMPTY = "systemctl stop etcd; rm -r /var/lib/etcd/default; systemctl start --no-block etcd"
# Starts etcd empty without its settings, as the package did, and then restarts it with them.
START_ALONE_AGAIN = """systemctl stop etcd
rm -r /var/lib/etcd/default
mv /etc/default/etcd /etc/default/etcd.later
systemctl start etcd
mv /etc/default/etcd.later /etc/default/etcd
systemctl restart etcd"""
# Starts etcd empty with only itself in initial-cluster, and then restarts it with the whole list.
START_WITH_OWN_URL = """set -e; systemctl stop etcd
rm -r /var/lib/etcd/default
cp /etc/default/etcd /etc/default/etcd.later
echo "ETCD_INITIAL_CLUSTER=$1=http://$2:2380" >>/etc/default/etcd
systemctl start etcd
mv /etc/default/etcd.later /etc/default/etcd
systemctl restart etcd"""


@contextmanager
def cluster(lab, folder, emptied):
    """Run three clusters of one, each with its own key. Those in `emptied` then start without data, as configured."""
    with installed_cluster(lab, PACKAGE, folder):
        each(lab.nodes, lambda node: execute(node, 'etcdctl put "/$1" own', node.name))
        for node in emptied:
            execute(node, START_EMPTY)
        yield


def test_one_host_joins_by_the_advice_and_its_keys_come_along(lab_factory, tmp_path):
    lab = lab_factory(nodes=3)
    first, second, third = lab.nodes
    with cluster(lab, tmp_path, emptied=(second, third)):
        each((second, third), lambda node: execute(node, "systemctl start etcd"))  # waits until they serve
        assert FIRST_DATA in adopting.attach(lab).out
        status = attached.status(lab)
        assert (status["state"], status["advice_codes"]) == ("degraded", ["first-identity"])
        # The two keys are `precious`, which `installed_cluster` wrote, and /n1.
        assert re.search(r"\s2\s", status["findings"][0]["problem"]), status
        assert drive.run(lab, "diagnose", "-o", "json").json()["findings"][0]["code"] == "first-identity"

        move_data_aside, restore_keys = commands_in(status["advice"][0])
        execute(first, move_data_aside)
        attached.await_healthy(lab)
        attached.run_advised(lab, restore_keys)
        assert execute(third, "etcdctl get /n1").split() == ["/n1", "own"]


def test_two_such_hosts_do_not_outvote_the_member_that_waits_for_them(lab_factory, tmp_path):
    lab = lab_factory(nodes=3)
    *outsiders, waiting = lab.nodes
    with cluster(lab, tmp_path, emptied=(waiting,)):
        execute(waiting, "until [ -d /var/lib/etcd/default/member/wal ]; do sleep 0.1; done")
        adopting.attach(lab)
        status = attached.status(lab)
        assert status["advice_codes"][:2] == ["first-identity", "first-identity"]
        for node, advice in zip(outsiders, status["advice"], strict=False):
            execute(node, commands_in(advice)[0])
        attached.await_healthy(lab)


def test_three_such_hosts_become_one_cluster(lab_factory, tmp_path):
    lab = lab_factory(nodes=3)
    with cluster(lab, tmp_path, emptied=()):
        adopting.attach(lab)
        status = attached.status(lab)
        assert status["advice_codes"] == ["several-clusters"]
        recover = commands_in(status["advice"][0])[0].replace("NODE", "n1")
        attached.run_advised(lab, recover)
        attached.await_healthy(lab)
        assert execute(lab.nodes[2], "etcdctl get /n1").split() == ["/n1", "own"]


def test_three_hosts_with_different_first_identities_become_one_cluster_with_all_keys(lab_factory, tmp_path):
    lab = lab_factory(nodes=3)
    first, second, third = lab.nodes
    with installed_cluster(lab, PACKAGE, tmp_path):
        each(lab.nodes, lambda node: execute(node, START_WITH_OWN_URL, node.name, node.address))
        execute(first, "etcdctl put /n1 own")
        adopting.attach(lab)
        execute(second, "etcdctl put /n2 own")
        (finding,) = attached.status(lab)["findings"]
        (advice,) = finding["fixes"]
        assert re.findall(r"\bn\d\b", advice) == ["n2", "n3"]  # the hosts whose data is to be moved aside

        for node in (second, third):
            execute(node, 'systemctl stop etcd; cd /var/lib/etcd/default && mv member "$1"', FIRST_DATA)
        restore_keys, recover = commands_in(advice)
        attached.run_advised(lab, recover.replace("NODE", "n1"))
        attached.await_healthy(lab)
        attached.run_advised(lab, restore_keys.replace("NODE", "n2"))
        assert execute(third, "etcdctl get --prefix /n").split() == ["/n1", "own", "/n2", "own"]


def test_only_the_hosts_without_v2_keys_get_the_command_that_moves_their_data(lab_factory, tmp_path):
    """Only n1 has a key, in the v2 store. etcd's v3 API counts 0 keys on all three, but n1's data must not be moved.

    The test attaches twice: while all three are outsiders, and once n2 and n3 are a cluster and n1's v2 API is off.
    """
    lab = lab_factory(nodes=3)
    first, *unused = lab.nodes
    with installed_cluster(lab, replace(PACKAGE, settings={"enable-v2": "true"}), tmp_path):
        each(lab.nodes, lambda node: execute(node, START_ALONE_AGAIN))
        execute(first, "ETCDCTL_API=2 etcdctl --no-sync set /service/leader pg1")
        adopting.attach(lab)
        on_first, *on_unused = advice_on_outsiders(lab)
        assert_v2_keys_stay(on_first)
        for node, advice in zip(unused, on_unused, strict=True):
            execute(node, commands_in(advice)[0])
        each(unused, lambda node: execute(node, "systemctl start etcd"))

        execute(first, "sed -i /ENABLE_V2/d /etc/default/etcd; systemctl restart etcd")
        lab.inventory.unlink()
        adopting.attach(lab)
        (on_first,) = advice_on_outsiders(lab)
        assert_v2_keys_stay(on_first)


def advice_on_outsiders(lab):
    status = attached.status(lab)
    coded = zip(status["advice_codes"], status["advice"], strict=True)
    return [line for code, line in coded if code == "first-identity"]


def assert_v2_keys_stay(advice):
    assert "enable-v2" in advice
    assert "`" not in advice  # no command is advised
