"""Attached members with a `wal-dir`: the commands that `replace-node` prints, and the manual's restore by hand.

With a `wal-dir`, etcd's log lies outside its data directory. `replace-node` refuses such a member, and prints the commands
for a repair by hand.
"""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import adopting, attached, installers
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

MANUAL = Path(__file__).parents[3] / "docs/attached.md"
WAL = "/var/lib/etcd-log/wal"
SNAPSHOT = "/var/tmp/snapshot.db"
# Writes 200 keys in two transactions, with the etcdctl command line that it gets as arguments.
PUT_200 = """for half in a b; do
  { echo; seq -f "put /app/$half%g GOOD-7f3a91c2d4" 100; echo; echo; } | "$@" txn
done"""
# Changes GOOD to EVIL in every value in the database file $1.
DAMAGE = """for at in $(grep -abo GOOD-7f3a91c2d4 "$1" | cut -d: -f1); do
  printf EVIL | dd of="$1" bs=1 seek="$at" conv=notrunc status=none
done"""


def with_wal_dir(name):
    """Return the installer with this name, changed to keep etcd's log in WAL."""
    base = INSTALLERS[name]
    make = f"install -d -o {base.user} {Path(WAL).parent}"
    return replace(base, settings=base.settings | {"wal-dir": WAL}, afterwards=f"{base.afterwards}; {make}")


ON_3_4 = with_wal_dir("ansible-role")  # installs etcd 3.4
ON_3_6 = with_wal_dir("how-to")  # installs etcd 3.6


def fill(lab, installer):
    node = lab.nodes[0]
    execute(node, PUT_200, f"{installer.bin}/etcdctl", *installers.etcdctl_flags(node, installer))


def key_counts(lab, installer):
    answers = (
        installers.etcdctl(node, installer, "get", "/app/", "--prefix", "-w=json") for node in lab.nodes
    )
    return [json.loads(answer).get("count", 0) for answer in answers]


def systemctl(nodes, verb, installer):
    each(nodes, lambda node: execute(node, 'systemctl "$@"', verb, installer.unit))


def peer_url(node):
    return f"https://{node.address}:2380"


def initial_cluster(nodes):
    return ",".join(f"{node.name}={peer_url(node)}" for node in nodes)


def hand_out_snapshot(lab, installer):
    """Save a snapshot on the first node, and copy it to SNAPSHOT on every node."""
    installers.etcdctl(lab.nodes[0], installer, "snapshot", "save", SNAPSHOT)
    content = bytes.fromhex(execute(lab.nodes[0], 'od -An -v -tx1 "$1"', SNAPSHOT))
    each(lab.nodes, lambda node: write(node, SNAPSHOT, content, mode=0o644))


def restore_by_hand(nodes, installer, commands):
    """Fill in the manual's placeholders, and run the commands while all members are stopped."""
    systemctl(nodes, "stop", installer)
    for node in nodes:
        values = {
            "DATA_DIR": installer.data,
            "WAL_DIR": WAL,
            "FILE": SNAPSHOT,
            "NAME": node.name,
            "PEER_URL": peer_url(node),
            "MEMBERS": initial_cluster(nodes),
            "TOKEN": "restored",
        }
        script = re.sub("[A-Z_]{4,}", lambda match, values=values: values[match[0]], commands)
        execute(node, 'sudo -u "$1" sh -c "PATH=$2:$PATH; $3"', installer.user, installer.bin, script)
    systemctl(nodes, "start", installer)


def restore_from_the_manual(installer):
    """Return the manual's shell commands for a restore, with the changes that it prescribes for etcd 3.4."""
    (commands,) = re.findall(r"```sh\n(cd DATA_DIR.*?)```", MANUAL.read_text(), re.S)
    if installer is ON_3_4:
        return commands.replace("etcdutl", "etcdctl").replace(
            "--bump-revision 1000000000 --mark-compacted", ""
        )
    return commands


def join_after_a_restore_that_keeps_the_log(lab):
    """Restore the keys into a new cluster of three, whose log has never seen them. Then add the fourth member.

    The leader sends that member only its log, so the member ends up without the keys.
    """
    *old, new = lab.nodes
    hand_out_snapshot(lab, ON_3_4)
    systemctl(lab.nodes, "stop", ON_3_4)
    for node in lab.nodes:
        # The new member will join an existing cluster, and the other three no longer list it.
        edit = 's/state="new"/state="existing"/' if node is new else f"s|,{initial_cluster([new])}||"
        execute(
            node, 'sed -i "$1" "$2" && systemctl daemon-reload', edit, f"{installers.UNITS}/{ON_3_4.unit}"
        )
        execute(node, 'rm -r "$1/member" "$2"', ON_3_4.data, WAL)
    systemctl(old, "start", ON_3_4)
    # Only the manual's commands before `mkdir`. The rest would put the restored log into the `wal-dir`.
    without_log, _, _ = restore_from_the_manual(ON_3_4).partition("mkdir")
    restore_by_hand(old, ON_3_4, f"{without_log} rm -r member && mv new/member . && rmdir new")
    etcdctl = (f"{ON_3_4.bin}/etcdctl", *installers.etcdctl_flags(old[0], ON_3_4))
    add = ("member", "add", new.name, "--peer-urls", peer_url(new))
    until(lambda: "added" in execute(old[0], '"$@"; :', *etcdctl, *add), "etcd to accept a member", pause=1.0)
    systemctl([new], "start", ON_3_4)


def type_printed_repair(lab, name):
    """Run each command of the refusal on the host that it names, and return the commands."""
    refusal = attached.run(lab, f"replace-node --name {name} -y", code=exit_codes.REFUSED).err
    printed = re.findall(r"^ +on ([^:`]+): `(.*)`$", refusal, re.M)
    for host, command in printed:
        if host in {node.name for node in lab.nodes}:
            execute(lab.node(host), 'runuser -l ops -c "$1"', command)
        else:
            attached.run_advised(lab, command)
    attached.await_healthy(lab)
    return [command for _, command in printed]


def test_a_member_that_joins_empty_is_found_and_gets_all_keys(lab_factory, tmp_path):
    lab = lab_factory(nodes=4)
    with installed_cluster(lab, ON_3_4, tmp_path):
        fill(lab, ON_3_4)
        join_after_a_restore_that_keeps_the_log(lab)
        assert key_counts(lab, ON_3_4) == [200, 200, 200, 0]
        adopting.attach(lab)
        before = attached.owners_files(lab)

        # Every task sees that the data differs, even with the empty member as the leader.
        attached.run(lab, "move-leader --to n4 -y")
        attached.run(lab, "health", code=exit_codes.FAILED)
        status = attached.status(lab)
        assert status["state"] == "degraded"
        advice = status["advice"][status["advice_codes"].index("data-differs")]
        assert "`compare`" in advice
        backup = attached.run(lab, "backup -o json", code=exit_codes.FAILED).json()
        assert backup["problem_codes"] == ["data-differs"]
        assert backup["agreement"]["members"] == ["n1", "n2", "n3"]
        assert backup["content"]["keys"] == 201  # with the installer's own key
        assert backup["stored"]
        assert "replace-node --name n4" in attached.run(lab, "compare", code=exit_codes.FAILED).commands

        type_printed_repair(lab, "n4")

        assert key_counts(lab, ON_3_4) == [200] * 4
        attached.run(lab, "health")
        assert attached.owners_files(lab) == before
        execute(lab.node("n4"), 'cd "$1"/moved-aside.*/member && ls snap/db wal/*.wal', ON_3_4.data)


def test_a_leader_with_wrong_values_and_a_member_without_directories_are_repaired(lab3, tmp_path):
    node = lab3.node("n3")
    with installed_cluster(lab3, ON_3_6, tmp_path):
        fill(lab3, ON_3_6)
        adopting.attach(lab3)

        # The leader has wrong values.
        systemctl([node], "stop", ON_3_6)
        execute(node, DAMAGE, f"{ON_3_6.data}/member/snap/db")
        systemctl([node], "start", ON_3_6)
        attached.run(lab3, "move-leader --to n3 -y")
        attached.run(lab3, "compare", code=exit_codes.FAILED)
        assert type_printed_repair(lab3, "n3")[0] == "move-leader --to n1"
        assert "EVIL" not in installers.etcdctl(node, ON_3_6, "get", "/app/", "--prefix")

        # The member has lost both directories.
        systemctl([node], "stop", ON_3_6)
        execute(node, 'rm -r "$@"', ON_3_6.data, WAL)
        type_printed_repair(lab3, "n3")
        assert key_counts(lab3, ON_3_6) == [200] * 3


@pytest.mark.parametrize("installer", [ON_3_4, ON_3_6], ids=["3.4", "3.6"])
def test_the_manuals_restore_brings_keys_back_also_to_an_emptied_host(lab3, tmp_path, installer):
    with installed_cluster(lab3, installer, tmp_path):
        fill(lab3, installer)
        hand_out_snapshot(lab3, installer)
        installers.etcdctl(lab3.nodes[0], installer, "del", "/app/", "--prefix")
        systemctl(lab3.nodes[2:], "stop", installer)
        execute(lab3.nodes[2], 'rm -r "$1/member" "$2"', installer.data, WAL)
        restore_by_hand(lab3.nodes, installer, restore_from_the_manual(installer))
        assert key_counts(lab3, installer) == [200] * 3
