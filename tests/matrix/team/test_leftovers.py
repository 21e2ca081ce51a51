"""What `status` and cron's mail say while the inventory and the hosts differ, through one cluster's story."""

import signal

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests.cluster import drive, folders
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.journals import read, runs

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

REMAINS = "find /etc/etcd /etc/systemd/system -name '*.key' -o -name etcd.service 2>/dev/null; :"
UNDEPLOYED = (
    {"ports": "{client: 2479, peer: 2480}"},
    {"pki": "{names: [etcd.internal]}"},
    {"auth": "false"},
    {"listen": "{client: [address, 127.0.0.2]}"},
)


def advice(lab):
    return drive.document(lab, "status")["advice_codes"]


def mail(lab):
    return drive.run(lab, "maintain", "-y", "-o", "json").json()["findings"]


def test_only_faults_are_mailed_and_a_host_that_was_given_up_is_named_until_it_is_clean(
    lab_factory, tmp_path
):
    lab = lab_factory(nodes=4)
    n4 = lab.node("n4")
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.edit(lab, auth="true")
    drive.deploy(lab)
    three_nodes = lab.inventory.read_text("utf-8")
    for edit in UNDEPLOYED:
        drive.edit(lab, **edit)
        assert mail(lab) == [], edit
        lab.inventory.write_text(three_nodes, "utf-8")

    give_up_a_killed_join(lab, n4, three_nodes)
    lab.inventory.write_text(three_nodes, "utf-8")
    add_n4_while_cron_runs(lab)

    old = folders.copy(lab, tmp_path / "old", "*.jsonl")
    old.inventory.write_text(three_nodes, "utf-8")
    assert (set(advice(old)), mail(old)) == ({"inventory-outdated"}, [])
    drive.stop_members(n4)
    assert mail(old)


def give_up_a_killed_join(lab, n4, three_nodes):
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    kill_point = ("all", "add n4 * to the member list*", "after")  # a step's title
    killed = drive.run(lab, *kill_point, "deploy", "-y", program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    lab.inventory.write_text(three_nodes, "utf-8")
    (member,) = (row["id"] for row in drive.document(lab, "status")["members"] if row["node"] is None)
    drive.must(lab, "remove-node", "--name", member, "--confirm", lab.name)
    drive.must(lab, "rotate-certs", "--force", "-y")
    assert "token.key" in execute(n4, REMAINS)
    assert "keys-still-work" in advice(lab)

    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    drive.edit_node(lab, "n4", f"{{address: {n4.address}, remove: true}}")
    assert {"not-a-member", "member-change-unfinished"}.isdisjoint(advice(lab))
    drive.deploy(lab)
    assert (execute(n4, REMAINS), advice(lab)) == ("", [])


def add_n4_while_cron_runs(lab):
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    assert mail(lab) == []
    earlier_runs = len(runs(read(journal_path(lab.inventory))))
    adding = drive.start(lab, "deploy", "-y")
    drive.await_event(lab, adding, "step", "start etcd", runs=earlier_runs)
    drive.suspend(adding)
    try:
        assert mail(lab) == []
    finally:
        adding.send_signal(signal.SIGCONT)
    assert drive.finish(adding).code == 0
