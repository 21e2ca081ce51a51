"""Members whose lists are wrong after a move to etcd 3.6 by hand.

`etcdctl snapshot restore` of 3.4 leaves the old members in the database, where 3.6 reads the list. They are zombies.
"""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import adopting, attached, drive, preinstalled, saved_cluster
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import LINK_PROGRAMS
from tests.matrix.mistakes.setups import CA, DATA, PKI
from tests.waiting import until

pytestmark = pytest.mark.cluster

OLD_PATCH = "3.5.16"
"""Patches from 3.5.26 on repair the list at their start."""
ETCDCTL = (
    f"etcdctl --cacert {CA} --cert {PKI}/server.pem --key {PKI}/server-key.pem "
    '--endpoints https://127.0.0.1:2379 "$@"'
)
# $1 is etcdctl, and $2 the data directory. The member keeps its name and URL, and the flags that follow win.
RESTORE = """set -e; etcdctl=$1; cd "$2"; shift 2
own=$(tr '\\0' '\\n' <"/proc/$(systemctl show -P MainPID etcd)/cmdline" |
  grep -E '^--(name|initial-cluster|initial-cluster-token|initial-advertise-peer-urls)=')
systemctl stop --no-block etcd; systemctl kill -s KILL etcd || :; systemctl stop etcd; rm -r member
"$etcdctl" snapshot restore /var/tmp/old.db --data-dir new $own "$@" 2>&1
mv new/member .; rmdir new; chown -R --reference . member; rm /var/tmp/old.db"""
AGREED_ON_3_5 = 'journalctl -u etcd -o cat | grep "enabled capabilities for version.*3[.]5" || :'
WRITE_ON = """systemd-run -q --collect -u writer -p RuntimeMaxSec=200 sh -c '
seq -f /written/%g 9999 | while read -r key; do etcdctl.sh put $key x >/dev/null 2>&1 && echo $key; done >/run/written'"""
ADD_ELSEWHERE = ("member", "add", "elsewhere", "--learner", "--peer-urls=https://127.0.0.1:1")
"""Adds a member at a URL that no other has. Once it is a zombie, only raft tells it from a dead member."""


def etcdctl(node, *words):
    return execute(node, ETCDCTL, *words)


def change_members(node, *words, etcdctl=ETCDCTL):
    """Repeat a member change, which etcd refuses until its links are five seconds old."""
    until(lambda: execute(node, f"{etcdctl} 2>/dev/null || :", *words), f"etcdctl {words}", pause=0.5)


def ids_in(listing):
    return {line.partition(",")[0] for line in listing.splitlines()}


def list_sizes(cluster):
    return [len(ids_in(etcdctl(node, "member", "list"))) for node in cluster.lab.nodes]


def move_by_hand(cluster, release, version, *names):
    for name in names:
        node = cluster.lab.node(name)
        preinstalled.preinstall(replace(cluster.lab, nodes=(node,)), version, release(version))
        execute(node, LINK_PROGRAMS)
        execute(node, "systemctl restart etcd")
    cluster.await_working()


def restore_with_3_4(cluster, release):
    """Restore a cluster with etcdctl 3.4, and move it to an old patch of 3.5. Return the ids of its former members."""
    nodes = cluster.lab.nodes
    cluster.create_working("3.4.23", "flags")
    change_members(nodes[0], *ADD_ELSEWHERE)
    former = ids_in(etcdctl(nodes[0], "member", "list"))
    each(nodes, lambda node: etcdctl(node, "snapshot", "save", "/var/tmp/old.db"))
    each(nodes, lambda node: execute(node, RESTORE, "etcdctl", DATA, "--initial-cluster-token=restored"))
    each(nodes, lambda node: execute(node, "systemctl start etcd"))
    move_by_hand(cluster, release, OLD_PATCH, "n1", "n2", "n3")
    for node in nodes:
        until(lambda node=node: execute(node, AGREED_ON_3_5), "an agreement on 3.5", pause=0.3)
    etcdctl(nodes[0], "put", "later", "kept")
    return former


def assert_zombies_named(lab, zombies):
    """`status` names them, and no task changes the members. Return the advised command."""
    status = attached.status(lab)
    assert (status["state"], status["tolerates"]) == ("degraded", 1)
    advice = dict(zip(status["advice_codes"], status["advice"], strict=True))["wrong-member-list"]
    assert [word for word in ("#20967", *zombies) if word not in advice] == []
    assert "remove-node" not in " ".join(status["advice"])
    before = attached.processes(lab)
    for command in (f"remove-node --name {min(zombies)}", "replace-node --name n2"):
        assert "#20967" in attached.run(lab, f"{command} --confirm {lab.name}", exit_codes.REFUSED).err
    assert attached.processes(lab) == before
    return advised_recovery(advice)


def advised_recovery(text):
    return re.search(r"`(recover[^`]*?)(?: -i \S+)?`", " ".join(text.split()))[1]


def assert_repaired(cluster):
    assert list_sizes(cluster) == [3, 3, 3]
    for node in cluster.lab.nodes:
        for key in (oracle.KEY, "later"):
            assert etcdctl(node, "get", "--print-value-only", key).strip() == "kept"
    assert attached.status(cluster.lab)["state"] == "healthy"


def test_zombies_on_one_member_are_named_and_never_come_back(cluster, release):
    zombies = restore_with_3_4(cluster, release)
    move_by_hand(cluster, release, "3.6.18", "n3")
    assert list_sizes(cluster) == [3, 3, 7]
    adopting.attach(cluster.lab)

    attached.run_advised(cluster.lab, assert_zombies_named(cluster.lab, zombies))
    assert_repaired(cluster)
    move_by_hand(cluster, release, "3.6.18", "n1", "n2")
    assert_repaired(cluster)


def test_zombies_on_all_members_are_named_and_their_removal_by_hand_is_survived(cluster, release):
    lab = cluster.lab
    zombies = restore_with_3_4(cluster, release)
    move_by_hand(cluster, release, "3.6.18", "n1", "n2", "n3")
    assert list_sizes(cluster) == [7, 7, 7]
    adopting.attach(lab)
    assert_zombies_named(lab, zombies)

    def has_crashed():
        execute(lab.nodes[0], f"{ETCDCTL} 2>&1 || :", "member", "remove", min(zombies))
        # etcd's words
        return "panic: failed to delete member" in execute(lab.nodes[0], "journalctl -u etcd -o cat")

    until(has_crashed, "a crash", pause=1.0)
    assert "`recover" in " ".join(attached.status(lab)["advice"])
    # A member crashes at each start, unless it had stored the entry as applied before its first crash.
    recovery = drive.run(lab, "recover", "--node", "n1", "--confirm", lab.name)
    if recovery.code == exit_codes.REFUSED:  # they have elected a leader since the plan was made
        recovery = drive.run(lab, "recover", "--node", "n1", "--confirm", lab.name)
    if recovery.code:
        command = advised_recovery(recovery.err.rpartition("error")[2])
        assert (recovery.code, "--salvage" in command) == (exit_codes.FAILED, True), recovery
        attached.run_advised(lab, command)
    assert_repaired(cluster)


def restore_ours_with_3_4(lab, programs):
    old_etcdctl = (programs("3.4.23") / "etcdctl").read_bytes()
    each(lab.nodes, lambda node: write(node, "/var/tmp/etcdctl", old_etcdctl, mode=0o755))
    each(lab.nodes, lambda node: execute(node, "etcdctl.sh snapshot save /var/tmp/old.db"))
    each(lab.nodes, lambda node: execute(node, RESTORE, "/var/tmp/etcdctl", "/var/lib/etcd"))
    each(lab.nodes, lambda node: execute(node, "rm /var/tmp/etcdctl; systemctl start etcd"))


@pytest.mark.preinstalled
def test_a_zombie_in_our_own_cluster_is_named_and_repaired(lab3, programs):
    saved_cluster.restore(lab3)
    n1, n2, _ = lab3.nodes
    members = ids_in(execute(n1, "etcdctl.sh member list"))
    change_members(n1, *ADD_ELSEWHERE, etcdctl='etcdctl.sh "$@"')
    zombies = ids_in(execute(n1, "etcdctl.sh member list")) - members
    # As long as raft knows it, it is a member like any other.
    assert "remove-node --name" in " ".join(drive.document(lab3, "status")["advice"])
    drive.put(n1, "later", "kept")
    restore_ours_with_3_4(lab3, programs)

    status = drive.document(lab3, "status")
    assert (status["state"], status["advice_codes"]) == ("degraded", ["wrong-member-list"])
    with drive.assert_untouched(lab3):
        refused = drive.run(lab3, "remove-node", "--name", *zombies, "--confirm", lab3.name)
    assert (refused.code, "#20967" in refused.err) == (exit_codes.REFUSED, True), refused

    execute(n2, WRITE_ON)
    print(drive.must(lab3, *advised_recovery(status["advice"][0]).split(), "--confirm", lab3.name))
    acknowledged = set(execute(n2, "systemctl stop writer; cat /run/written; rm /run/written").split())
    assert acknowledged
    assert acknowledged <= set(execute(n1, "etcdctl.sh get --prefix --keys-only /written/").split())
    for node in lab3.nodes:
        assert len(ids_in(execute(node, "etcdctl.sh member list"))) == 3
        assert drive.get(node, "later") == "kept"
    drive.assert_converged(lab3)


@pytest.mark.preinstalled
def test_on_3_7_a_zombie_has_a_vote_and_can_be_removed(lab_factory, programs):
    lab = lab_factory(version="3.7.5")
    drive.deploy(lab)
    n1 = lab.nodes[0]
    members = ids_in(execute(n1, "etcdctl.sh member list"))
    change_members(n1, *(word for word in ADD_ELSEWHERE if word != "--learner"), etcdctl='etcdctl.sh "$@"')
    (zombie,) = ids_in(execute(n1, "etcdctl.sh member list")) - members
    restore_ours_with_3_4(lab, programs)

    assert drive.document(lab, "status")["tolerates"] == 0
    drive.ends(lab, exit_codes.REFUSED, "may", "--node", "n2", codes="never-started")
    drive.must(lab, "remove-node", "--name", zombie, "--confirm", lab.name)
    assert drive.document(lab, "status")["tolerates"] == 1
