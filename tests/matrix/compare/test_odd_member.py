"""One member holds a wrong value, and etcd has raised no alarm. No task may spread it, or call it good.

The *odd* member is the one that differs from the majority. `damage` changes the value of KEY from GOOD to EVIL in a running
member's database file, and `values` returns the set of values that the members serve.
"""

import re
import shlex

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import damaged_value, drive, follow_advice, invariants, saved_cluster
from tests.cluster.damaged_value import EVIL, GOOD, KEY, damage, values
from tests.cluster.folders import run_with_confirm
from tests.lab.archives import FOR_TESTS
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.fixture
def lab(lab3):
    """Return a cluster that has the value to damage, and is led by n1."""
    saved_cluster.restore(lab3)
    damaged_value.put(lab3)
    drive.must(lab3, "move-leader", "--to", "n1", "-y")
    return lab3


def failure_report(lab, code, *words):
    """Run a task that must exit with this code and show no value. Return its JSON."""
    done = drive.ends(lab, code, *words)
    # `GOOD[4:]` is the part that the sound and the damaged value have in common.
    assert GOOD[4:] not in done.out + done.err, "a value was shown"
    return done.json()


def commands(hint):
    """Return the words of each command that a hint has in backticks."""
    return [shlex.split(command) for command in re.findall(r"`([^`]+)`", hint)]


def run_advised(lab, *advised):
    for words in advised:
        done = follow_advice.run_and_confirm(lab, *words)
        assert done.code == 0, done


def assert_repaired(lab):
    assert values(lab.nodes) == {GOOD}
    assert drive.document(lab, "compare")["groups"] == [[node.name for node in lab.nodes]]


def test_backup_is_taken_from_the_majority_and_names_the_odd_member(lab):
    damage(lab.node("n3"))
    done = drive.run(lab, "backup", "--node", "n3", "-o", "json")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    assert_repaired(lab)
    backup = done.json()
    assert done.code == exit_codes.FAILED
    assert backup["node"] == "n2"
    assert backup["problem_codes"] == ["data-differs"]
    assert backup["agreement"] == {
        "verdict": "confirmed",
        "members": ["n1", "n2"],
        "others": ["n3"],
        "why": "",
    }
    drive.assert_line(done, "n3", "`compare`")
    assert drive.document(lab, "backup")["agreement"]["members"] == ["n1", "n2", "n3"]


@pytest.mark.parametrize("version", FOR_TESTS)
def test_compare_finds_damage_after_a_compaction_and_its_advice_repairs_it(lab_factory, version):
    """The compaction is the last write, so etcd would answer with the hash that it saved then, before the damage."""
    lab = lab_factory(version=version)
    drive.edit(lab, auth="true")
    drive.deploy(lab)
    damaged_value.put(lab)
    revision = invariants.ask_member(lab.nodes[0], "get", KEY)["header"]["revision"]
    execute(lab.nodes[0], 'etcdctl.sh compact --physical "$1"', str(revision))
    assert drive.document(lab, "backup")["agreement"]["members"] == ["n1", "n2", "n3"]
    leader = drive.document(lab, "status")["leader"]
    damage(lab.node(leader))
    with drive.assert_untouched(lab, but="/var/lib/etcd/member/"):
        report = failure_report(lab, exit_codes.FAILED, "compare")
    assert (report["odd"], [difference["key"] for difference in report["differences"]]) == ([leader], [KEY])
    run_advised(lab, *commands(report["hint"]))
    assert_repaired(lab)


def test_sound_follower_that_cannot_start_is_not_replaced_from_the_odd_leader(lab):
    damage(lab.node("n1"))
    execute(lab.node("n2"), "systemctl restart --no-block etcd")
    # At its start, n2 compares its hash with the others', and exits because that of n1 differs.
    crashes = "journalctl -u etcd | grep -c 'data inconsistency' || true"
    until(lambda: int(execute(lab.node("n2"), crashes)), lambda: "n2 has started")

    for task in ("replace-node", "remove-node"):
        refused = failure_report(lab, exit_codes.REFUSED, task, "--name", "n2", "--confirm", lab.name)
        # Without n2, only n1 and n3 can be compared, so no repair is advised.
        assert commands(refused["hint"]) == [["compare"]]
    assert failure_report(lab, exit_codes.FAILED, "backup")["agreement"]["verdict"] == "disputed"
    assert drive.run(lab, "backup.list", "--check").code == exit_codes.FAILED

    # `compare` also reads the database file of the stopped n2, which breaks the tie.
    report = failure_report(lab, exit_codes.FAILED, "compare")
    assert (report["majority"], report["odd"]) == (["n2", "n3"], ["n1"])
    run_advised(lab, *commands(report["hint"]))
    assert_repaired(lab)


def test_one_against_one_shows_how_to_decide(lab):
    damage(lab.node("n1"))
    execute(lab.node("n2"), "systemctl stop etcd && rm -r /var/lib/etcd/member")
    report = failure_report(lab, exit_codes.FAILED, "compare")
    assert (report["groups"], report["odd"]) == ([["n1"], ["n3"]], [])
    # The hint has a command to read the value on each side. `stop` follows, and then a `recover` from either side.
    read_n1, read_n3, _, stop, _, from_n3 = commands(report["hint"])
    assert [drive.must(lab, *read).out.split()[-1] for read in (read_n1, read_n3)] == [EVIL, GOOD]
    run_advised(lab, stop, from_n3)
    assert_repaired(lab)


def test_backup_without_a_quorum_passes_over_the_odd_member(lab):
    """The odd member n1 stops last, so no log is newer than its own. The logs alone would choose it."""
    damage(lab.node("n1"))
    for node in reversed(lab.nodes):
        drive.stop_members(node)
    backup = failure_report(lab, exit_codes.FAILED, "backup")
    assert (backup["agreement"]["verdict"], backup["agreement"]["others"]) == ("unconfirmed", ["n1"])
    drive.must(lab, "restore", "--from", backup["name"], "--confirm", lab.name)
    assert_repaired(lab)


def test_undo_does_not_spread_the_odd_members_old_data(lab):
    """The logs are equal, so without the comparison the data of n3 would be chosen."""
    drive.must(lab, "backup")
    damage(lab.node("n3"))
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    assert_repaired(lab)


def test_an_undo_after_a_replacement_advises_the_old_data_of_one_member(lab):
    """The old data of n1 and n2 differs, and n3 has lost its own."""
    damage(lab.node("n2"))
    drive.must(lab, "stop", "--confirm", lab.name)
    drive.must(lab, "recover", "--node", "n1", "--confirm", lab.name)
    execute(lab.node("n3"), "systemctl stop etcd && rm -r /var/lib/etcd/*")
    drive.must(lab, "replace-node", "--name", "n3", "--confirm", lab.name)
    drive.put(lab.node("n1"), "since", "yes")
    refused = failure_report(lab, exit_codes.REFUSED, "restore", "--undo", "--confirm", lab.name)
    from_n1, *_ = commands(refused["hint"])
    run_advised(lab, from_n1)
    assert drive.get(lab.node("n3"), "since") == ""
    assert_repaired(lab)


def test_recover_does_not_choose_between_survivors_that_differ(lab_factory):
    lab = lab_factory(nodes=4)
    drive.deploy(lab)
    damaged_value.put(lab)
    damage(lab.node("n2"))
    for node in lab.nodes[2:]:
        execute(node, "systemctl stop etcd && rm -r /var/lib/etcd/member")
    drive.must(lab, "stop", "--confirm", lab.name)
    refused = failure_report(lab, exit_codes.REFUSED, "recover", "--confirm", lab.name)
    assert commands(refused["hint"]) == [["compare"]]
    drive.must(lab, "recover", "--node", "n1", "--confirm", lab.name)
    assert_repaired(lab)


def test_new_host_gets_no_data_from_the_odd_leader(lab_factory):
    lab = lab_factory(nodes=4)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)
    damaged_value.put(lab)
    drive.must(lab, "move-leader", "--to", "n1", "-y")
    damage(lab.node("n1"))
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    for words in (
        "add-node -n",
        "add-node -y",
        "replace-node --name n2 --with n4 -y",
        "remove-node --name n3 -y",
    ):
        assert "replace-node --name n1" in failure_report(lab, exit_codes.REFUSED, *words.split())["hint"]
    run_with_confirm(lab, "replace-node", "--name", "n1", "--with", "n4", "--allow", "gives-up-writes")
    assert values(lab.nodes[1:]) == {GOOD}


def test_keys_are_not_restored_from_the_odd_leaders_history(lab):
    damage(lab.node("n1"))
    revision = execute(lab.node("n2"), 'etcdctl.sh get "$1" -w fields | grep ModRevision', KEY).split()[-1]
    execute(lab.node("n2"), 'etcdctl.sh del "$1"', KEY)
    refused = failure_report(lab, exit_codes.REFUSED, "restore", "--revision", revision, "--key", KEY, "-y")
    assert refused["error_code"] == "data-differs"
    assert values(lab.nodes) == {""}
