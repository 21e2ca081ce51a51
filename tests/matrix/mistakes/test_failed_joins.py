"""A host of a hand-made cluster (n1 to n3) that should be a member, and is none. `status` must say why."""

import re

import pytest

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, follow_advice
from tests.cluster.follow_advice import advice_with
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import await_logged
from tests.matrix.mistakes.setups import DATA
from tests.matrix.mistakes.styles import VARIABLES
from tests.waiting import until

pytestmark = pytest.mark.cluster

LAST_WITH_PROXY = "3.5.37"
FORGET_STARTS = """systemctl stop etcd; systemctl daemon-reload
journalctl -q --sync; journalctl -q --rotate --vacuum-time=1us"""


@pytest.fixture
def without_n3(cluster):
    """An attached cluster from which n3 was removed. Its etcd is stopped, and has no data."""
    cluster.create_attached(LAST_WITH_PROXY, "variables")
    (entry,) = (line for line in oracle.etcdctl(cluster, "member", "list").splitlines() if " n3," in line)
    execute(cluster.lab.node("n3"), f"systemctl stop etcd; rm -r {DATA}/member")
    change_members(cluster, "remove", entry.partition(",")[0])
    return cluster


def change_members(cluster, *words):
    """Run `etcdctl member …`, which etcd refuses until the members have been connected for five seconds."""
    command = [*oracle.etcdctl_words(oracle.advertised_url(cluster, "n1"), seconds=5), "member", *words]
    until(lambda: execute(cluster.client, '"$@" 2>/dev/null; :', *command), "the member change", pause=0.5)


def only_advice(cluster, code, *values):
    status = attached.status(cluster.lab)
    assert status["advice_codes"] == [code], status
    return advice_with(status, code, *values)


def assert_replacement_repairs(cluster):
    attached.run_advised(cluster.lab, "replace-node --name n3")
    cluster.await_working()


def test_a_member_that_is_added_again_with_the_state_new_gets_that_cause(without_n3):
    n3 = without_n3.lab.node("n3")
    change_members(without_n3, "add", "n3", f"--peer-urls=https://{n3.address}:2380")
    execute(n3, "systemctl start --no-block etcd")
    await_logged(n3, "permanently removed")

    only_advice(without_n3, "never-started", "n3", "initial-cluster-state")
    assert_replacement_repairs(without_n3)


def test_a_proxy_is_not_taken_for_a_broken_member(without_n3):
    working = without_n3.working["n3"]
    n3 = without_n3.lab.node("n3")
    without_n3.edit({"n3": working.with_settings({"proxy": "on"})})
    execute(n3, "systemctl start etcd")

    only_advice(without_n3, "not-a-member", "ETCD_PROXY", VARIABLES)
    assert drive.run(without_n3.lab, "replace-node", "--name", "n3", "-y").code == exit_codes.REFUSED

    execute(n3, f"systemctl stop etcd; mv {DATA}/proxy {DATA}/proxy.old")
    without_n3.edit({"n3": working})
    assert_replacement_repairs(without_n3)


def create_single(cluster, peer_url):
    """Make n1 a cluster of its own, with the oracle's key. The other hosts have their settings, but no data."""
    n1 = cluster.working["n1"]
    alone = n1.with_settings({"initial-cluster": f"n1={peer_url}", "initial-advertise-peer-urls": peer_url})
    idle = {name: cluster.working[name].with_options("ExecCondition=/bin/false") for name in ("n2", "n3")}
    cluster.create(LAST_WITH_PROXY, "variables", {"n1": alone, **idle})
    oracle.write_key(cluster)


def add_n2(cluster):
    """Add n2 to the member list, and return the setup with which it would join."""
    n2 = cluster.working["n2"]
    change_members(cluster, "add", "n2", f"--peer-urls={n2.settings['initial-advertise-peer-urls']}")
    without_n3 = n2.settings["initial-cluster"].rpartition(",")[0]
    return n2.with_settings({"initial-cluster": without_n3, "initial-cluster-state": "existing"})


def test_a_member_that_waits_for_an_added_voter_names_that_voter(cluster):
    n1, n2, _ = cluster.lab.nodes
    create_single(cluster, f"https://{n1.address}:2380")
    joining = add_n2(cluster)
    execute(n1, "systemctl stop etcd; systemctl start --no-block etcd")
    assert adopting.inspect_hosts(cluster.lab, nodes=[n1], task="attach").code == 0

    status = attached.status(cluster.lab)
    assert status["advice"][0] == advice_with(status, "not-in-inventory", f"https://{n2.address}:2380")
    cluster.restart({"n2": joining})
    assert "kept" in oracle.etcdctl(cluster, "get", oracle.KEY)


def test_a_first_member_that_is_listed_on_the_loopback_is_named_and_recovered(cluster):
    n1, n2, _ = cluster.lab.nodes
    create_single(cluster, "https://127.0.0.1:2380")
    cluster.restart({"n1": cluster.working["n1"]})
    as_etcdctl_prints = f"n1=https://127.0.0.1:2380,n2=https://{n2.address}:2380"
    cluster.restart({"n2": add_n2(cluster).with_settings({"initial-cluster": as_etcdctl_prints})})
    assert adopting.inspect_hosts(cluster.lab, nodes=[n1, n2], task="attach").code == 0
    adopting.edit(cluster.lab, release={"archive": releases.pattern()})

    advice_with(attached.status(cluster.lab), "new-address", "n1", "https://127.0.0.1:2380")
    attached.run_advised(cluster.lab, "recover")
    assert "kept" in oracle.etcdctl(cluster, "get", oracle.KEY)


def test_members_that_nobody_has_started_have_not_lost_their_data(cluster):
    idle = {name: cluster.working[name].with_options("ExecCondition=/bin/false") for name in ("n2", "n3")}
    cluster.create(LAST_WITH_PROXY, "variables", idle)
    cluster.edit(cluster.working)
    for name in idle:
        execute(cluster.lab.node(name), FORGET_STARTS)
    adopting.attach(cluster.lab)

    report = attached.status(cluster.lab)
    assert report["advice_codes"][0] == "never-started"
    assert "`recover" not in " ".join(report["advice"])
    attached.run_advised(cluster.lab, "start")
    cluster.await_working()


def test_a_new_member_that_has_begun_its_own_cluster_is_told_to_join(without_n3):
    cluster = without_n3
    n3 = cluster.lab.node("n3")
    change_members(cluster, "add", "n3", f"--peer-urls=https://{n3.address}:2380")
    founder = cluster.working["n3"].with_settings({"initial-cluster-token": "another"})
    cluster.restart({"n3": founder})
    await_logged(n3, "mismatch")  # of the cluster IDs

    advice = only_advice(cluster, "first-identity", "ETCD_INITIAL_CLUSTER_STATE", VARIABLES, "existing")
    cluster.edit({"n3": founder.with_settings({"initial-cluster-state": "existing"})})
    execute(n3, follow_advice.next_command([advice], cluster.lab).text)
    cluster.await_working()


def test_members_that_misspell_each_other_are_attached_and_shown_those_names(cluster):
    def misspell_peers(setup):
        hosts = dict.fromkeys(cluster.working, "typo-{}") | {setup.host.name: setup.host.address}
        members = ",".join(f"{name}=https://{host.format(name)}:2380" for name, host in hosts.items())
        return setup.with_settings({"initial-cluster": members})

    cluster.create(
        LAST_WITH_PROXY, "variables", {name: misspell_peers(setup) for name, setup in cluster.working.items()}
    )
    assert oracle.await_settled(cluster).broken
    adopting.attach(cluster.lab)
    assert "typo-n2" in " ".join(attached.status(cluster.lab)["advice"])


def test_the_last_member_with_the_keys_is_not_blamed_for_a_rebuilt_majority(cluster):
    cluster.create_working(LAST_WITH_PROXY, "variables")
    rebuilt = {
        name: cluster.working[name].with_settings({"initial-cluster-token": "new"}) for name in ("n2", "n3")
    }
    nodes = [cluster.lab.node(name) for name in rebuilt]
    for node in nodes:
        execute(node, f"systemctl stop etcd; rm -r {DATA}/member")
    cluster.restart(rebuilt)
    for node in nodes:
        execute(node, "systemctl start etcd")  # waits until it is ready
    adopting.attach(cluster.lab)

    advice = only_advice(cluster, "wrong-data", "n1", "`backup`")
    drive.must(cluster.lab, "backup")
    for node in nodes:
        execute(node, f"systemctl stop etcd; mv {DATA}/member {DATA}/member.new")
    adopting.edit(cluster.lab, cluster_id=re.search('cluster_id.*?"([0-9a-f]+)"', advice)[1])
    next_advice = " ".join(attached.status(cluster.lab)["advice"])
    attached.run_advised(cluster.lab, re.search("`(recover.*?)`", next_advice)[1])
    cluster.await_working()
