"""No replacement or rebuild is advised for a member that has lost nothing, and evidence from elsewhere is shown.

Each test goes through several mistakes on one cluster, and mends each before the next.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, follow_advice
from tests.cluster.follow_advice import advice_with
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import await_logged, hand_made
from tests.matrix.mistakes.setups import DATA
from tests.matrix.mistakes.styles import VARIABLES
from tests.waiting import until

pytestmark = pytest.mark.cluster

VERSION = "3.6.18"
WAL = "/srv/log/wal"
MAKE_WAL_PARENT = "install -d -o etcd /srv/log"
EARLY_SNAPSHOTS = {"snapshot-count": 5, "snapshot-catchup-entries": 5}
CLOSE_PEER_PORT = 'iptables -w "$1" INPUT -p tcp --dport 2380 -j REJECT'


@pytest.fixture
def cluster(lab_factory, release):
    with hand_made(lab_factory(nodes=4), release) as cluster:
        yield cluster


def status(lab):
    """Return the JSON of `status`, whose advice must give up no data."""
    report = drive.document(lab, "status")
    assert not re.search("`(replace-node|recover|restore)", " ".join(report["advice"])), report
    return report


def test_an_added_wal_dir_is_taken_back(cluster):
    cluster.create_attached(VERSION, "variables")
    n3 = cluster.lab.node("n3")
    working = cluster.working["n3"]
    execute(n3, MAKE_WAL_PARENT)
    values = (f"{DATA}/member/wal", "ETCD_WAL_DIR", VARIABLES, WAL)

    cluster.restart({"n3": working.with_settings({"wal-dir": WAL})})
    await_logged(n3, "already been bootstrapped")  # etcd's words
    advice_with(status(cluster.lab), "needs-repair", *values)

    cluster.restart({"n3": working.with_settings({"wal-dir": WAL, "initial-cluster-state": "existing"})})
    await_logged(n3, "tocommit")
    advice_with(status(cluster.lab), "needs-repair", *values)
    attached.run(cluster.lab, "replace-node --name n3 -y", code=exit_codes.REFUSED)

    execute(n3, "systemctl stop etcd")
    cluster.edit({"n3": working})
    assert "`start`" in str(status(cluster.lab)["advice"])  # the panic was about the other log
    attached.run_advised(cluster.lab, "start")
    cluster.await_working()


def test_a_voter_that_has_never_joined_is_started(cluster):
    """The quorum needs its vote."""
    n1, n2, _ = cluster.lab.nodes
    first, second, _ = cluster.working["n1"].settings["initial-cluster"].split(",")
    idle = {name: cluster.working[name].with_options("ExecCondition=/bin/false") for name in ("n2", "n3")}
    alone = cluster.working["n1"].with_settings({"initial-cluster": first})
    cluster.create(VERSION, "variables", {"n1": alone, **idle})
    oracle.write_key(cluster)
    oracle.etcdctl(cluster, "member", "add", "n2", f"--peer-urls=https://{n2.address}:2380")
    joining = cluster.working["n2"].with_settings({"initial-cluster": f"{first},{second}"})
    cluster.edit({"n2": joining})
    execute(n2, "systemctl daemon-reload; journalctl -q --sync; journalctl -q --rotate --vacuum-time=1us")
    assert adopting.inspect_hosts(cluster.lab, nodes=[n1, n2], task="attach").code == 0

    report = status(cluster.lab)
    advice_with(report, "never-started", "n2", "ETCD_INITIAL_CLUSTER_STATE", VARIABLES, "existing")
    assert "data-lost" not in report["advice_codes"]
    cluster.edit({"n2": joining.with_settings({"initial-cluster-state": "existing"})})
    execute(n2, follow_advice.next_command(status(cluster.lab)["advice"], cluster.lab).text)
    assert "kept" in oracle.etcdctl(cluster, "get", oracle.KEY)


def test_the_leader_tells_of_a_snapshot_and_a_stopped_member_of_nospace(cluster):
    settings = EARLY_SNAPSHOTS | {"quota-backend-bytes": 1 << 17}
    cluster.create_attached(
        VERSION, "variables", {name: each.with_settings(settings) for name, each in cluster.working.items()}
    )
    n1, n2, n3 = cluster.lab.nodes
    execute(n3, f"systemctl stop etcd; {CLOSE_PEER_PORT}", "-A")
    for _ in range(15):
        oracle.write_key(cluster)
    execute(n3, "systemctl start --no-block etcd")
    failure = "failed to send database snapshot"
    until(lambda: any(failure in execute(node, "journalctl -qu etcd") for node in (n1, n2)), failure)
    assert failure in drive.run(cluster.lab, "status").out
    execute(n3, CLOSE_PEER_PORT, "-D")
    cluster.await_working()

    etcdctl = oracle.etcdctl_words(oracle.advertised_url(cluster, "n1"), seconds=5)
    put = (*etcdctl, "put", "big", "x" * 100_000)
    until(lambda: "space exceeded" in execute(cluster.client, '"$@" 2>&1; :', *put), "the alarm")
    for node in cluster.lab.nodes:
        execute(node, "systemctl stop etcd")
    advice_with(status(cluster.lab), "alarm", "n1", "NOSPACE", "`alarms.resolve`")


@pytest.mark.preinstalled
def test_on_our_own_cluster_neither_a_stray_etcd_nor_a_wal_dir_costs_a_member(lab_factory):
    lab = lab_factory(nodes=4)
    _, _, n3, n4 = lab.nodes
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)

    with_wal_dir = f"s#--data-dir={DATA}#& --wal-dir={WAL}#; s#^ReadWritePaths=#&/srv/log #"
    edit = 'sed -i "$1" /etc/systemd/system/etcd.service; systemctl daemon-reload'
    execute(n3, f"{MAKE_WAL_PARENT}; {edit}; systemctl restart --no-block etcd", with_wal_dir)
    await_logged(n3, "tocommit")
    advice_with(status(lab), "needs-repair", "n3", WAL, DATA)
    assert follow_advice.follow(lab) == ["deploy"]

    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    execute(n4, f'systemd-run -q -u stray "$(find /opt/etcd -type f -name etcd)" --data-dir={DATA}')
    until(
        lambda: execute(n4, "ss -Hltn 'sport = :2379'; :") and execute(n4, f"ls {DATA}/member/wal; :"), "etcd"
    )
    assert "stray.service" in str(status(lab)["advice"])
    refusal = drive.ends(lab, exit_codes.REFUSED, "add-node", "--name", "n4", "-y")
    assert refusal.host_codes == {"n4": "not-ours"}
    assert not re.search("replace-node|restore", refusal.err)

    execute(n4, "systemctl stop stray")
    advice_with(status(lab), "not-a-member", "`add-node --name n4`")
    refusal = drive.ends(lab, exit_codes.REFUSED, "add-node", "--name", "n4", "-y")
    assert refusal.host_codes == {"n4": "unknown-data"}
    execute(n4, f"rm -r {DATA}")
