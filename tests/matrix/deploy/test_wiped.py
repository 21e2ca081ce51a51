"""A member whose data is gone never starts with an empty history, or without the record of its votes.

The *marker*, /etc/etcd/member, shows that a host has had a member. Once it exists, the unit refuses to start without data.
`drive.assert_fails` runs a task, by default `deploy -y`, and asserts its exit code and phrases of its message.
`drive.assert_untouched` asserts that a block restarts no member, and changes no file on the nodes outside `but`.
"""

import shutil
import signal
import time

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive, saved_cluster
from tests.cluster.killing import kill_deploy_when_all_did, last_run
from tests.lab import faults
from tests.lab.fixture_types import LabFactory

pytestmark = pytest.mark.cluster

DATA = "/var/lib/etcd"
# Removes every trace of etcd, including the marker.
REINSTALL = """systemctl stop etcd; systemctl disable -q etcd
rm -rf /etc/etcd /opt/etcd /var/lib/etcd /etc/systemd/system/etcd.service /usr/local/bin/etcd*
systemctl daemon-reload; userdel etcd"""


def test_a_newer_systemd_starts_no_member_without_its_data(lab_factory: LabFactory) -> None:
    """A newer systemd skips the unit's assertions on an automatic restart. An empty member has forgotten its votes."""
    lab = lab_factory(os="debian13")
    drive.deploy(lab)
    drive.assert_converged(lab)
    node = lab.nodes[2]
    execute(node, f"rm -r {DATA}/member; kill -9 $(systemctl show -p MainPID --value etcd)")
    time.sleep(12)  # systemd tries every 5 s
    assert int(execute(node, "systemctl show -p NRestarts --value etcd")) > 0
    assert execute(node, f"ls {DATA}") == ""
    drive.must(lab, "replace-node", "--name", "n3", "-y")
    drive.assert_converged(lab)


@pytest.mark.preinstalled
def test_members_that_lost_their_data_are_never_started(lab3: Lab) -> None:
    first, second, third = lab3.nodes
    saved_cluster.restore(lab3)
    drive.put(first, "precious", "kept")

    # n2 loses its log, but still runs.
    execute(second, f"rm {DATA}/member/wal/*.wal")
    with drive.assert_untouched(lab3, but=f"n[123]:{DATA}/"):
        done = drive.assert_fails(
            lab3,
            exit_codes.REFUSED,
            "n2 would not start again after a stop; nothing was changed",
            task="stop",
        )
        drive.assert_line(done, "n2: is running, but", DATA)
        drive.assert_line(
            drive.assert_fails(lab3, exit_codes.REFUSED),
            "n2: is running, but",
            "Do not restart it",
            "`replace-node --name n2` now, while the cluster still works",
        )

    # n2 loses all its data. Neither systemd nor a task starts it.
    _wipe(second)
    _assert_manual_start_fails(second)
    execute(second, "rm /etc/etcd/identity")
    _assert_manual_start_fails(second)
    faults.reboot(second)
    assert _unit_state(second) in ("inactive", "failed")
    with drive.assert_untouched(lab3, but=f"n[13]:{DATA}/"):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
        drive.assert_line(done, "n2:", DATA, "empty", "replace-node")
        done = drive.assert_fails(lab3, exit_codes.FAILED, task="start")
        assert "nothing was started; left out: n2" in done.out
        drive.assert_line(done, "n2 is not started:", f"{DATA} is empty", "replaced, never started")
    assert [drive.get(node, "precious") for node in (first, third)] == ["kept", "kept"]
    drive.put(third, "precious", "written without n2")

    # n3 loses its data too, and with it goes the quorum.
    _wipe(third)
    with drive.assert_untouched(lab3, but=f"n1:{DATA}/"):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
        drive.assert_line(done, "n3:", "was member", DATA, "`recover`")
        done = drive.assert_fails(
            lab3, exit_codes.REFUSED, "only 1 of 3 members", "which is not a quorum", task="start"
        )
        for name in ("n2", "n3"):
            drive.assert_line(done, f"{name}:", f"{DATA} is empty", "replaced, never started")
    for node in (second, third):
        _assert_manual_start_fails(node)

    # Both hosts are reinstalled, so that they look new.
    each([second, third], lambda node: execute(node, REINSTALL))
    with drive.assert_untouched(lab3, but=f"n1:{DATA}/"):
        drive.assert_fails(lab3, exit_codes.REFUSED, "lost its quorum", "nothing was changed")
    assert drive.document(lab3, "status")["tolerates"] == -1  # -1 means that there is no quorum
    assert "member" in execute(first, 'ls "$1"', DATA)


@pytest.mark.preinstalled
def test_a_reinstalled_host_does_not_come_back_as_the_member_it_was(lab3: Lab) -> None:
    """Only the other members know that the host was a member. It has forgotten its votes."""
    first, second, third = lab3.nodes
    saved_cluster.restore(lab3)
    drive.put(first, "precious", "kept")
    execute(second, REINSTALL)
    with drive.assert_untouched(lab3, but=f"n[13]:{DATA}/"):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
        drive.assert_line(done, "n2:", "replace-node")
    assert drive.get(third, "precious") == "kept"


@pytest.mark.preinstalled
def test_wiped_member_does_not_start_even_if_the_first_deploy_was_killed(lab3: Lab) -> None:
    """The program has recorded nothing yet, but systemd wrote the marker as soon as etcd was ready."""
    second = lab3.node("n2")
    _kill_deploy_after_start(lab3)
    # The units are still those of a first deploy, which can found a new cluster.
    for node in lab3.nodes:
        assert "$ETCDCTL_REMOTE_FIRST_START" in execute(node, "cat /etc/systemd/system/etcd.service")
    _wipe(second)
    _assert_manual_start_fails(second)
    with drive.assert_untouched(lab3, but=f"n[13]:{DATA}/"):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
        drive.assert_line(done, "n2:", "was member", "replace-node")
    drive.put(lab3.node("n1"), "still", "served")


def test_cluster_that_once_ran_is_not_bootstrapped_again_until_destroyed(lab3: Lab) -> None:
    # A deploy that was killed before the start does not count as a cluster that has run.
    process = drive.start(lab3, "deploy", "-y")
    drive.await_event(lab3, process, "step", "install etcd")
    process.kill()
    assert drive.finish(process).code == -signal.SIGKILL
    faults.reset(lab3)
    drive.deploy(lab3)

    # The next deploy writes a missing record again.
    formed_record = lab3.state / "certs" / lab3.name / "formed"  # the store's record that the cluster has run
    shutil.rmtree(formed_record)  # as if killed after the cluster served, and before that was recorded
    drive.assert_converged(lab3)
    assert not formed_record.exists(), "a plan changes nothing, on the laptop neither"
    assert "nothing to do" in drive.deploy(lab3).out
    first = drive.document(lab3, "status")["cluster_id"]

    # All hosts are wiped. Only the store knows of the cluster.
    faults.reset(lab3)
    advice = drive.document(lab3, "status")["advice"]
    assert len(advice) == 1, advice
    assert f"cluster {first}, seen running on" in advice[0]
    assert "All hosts lost their data" in advice[0]
    for task in ("deploy", "plan"):
        store_files = drive.folder(lab3.state / "certs")
        with drive.assert_untouched(lab3):
            done = drive.assert_fails(
                lab3,
                exit_codes.REFUSED,
                f"cluster {first}, seen running on",
                "nothing was changed",
                task=task,
            )
        for word in ("n1:", "n2:", "n3:"):
            drive.assert_line(done, word, f"{DATA} does not exist")
        drive.assert_line(done, "mount", "restore", "`destroy`")
        assert drive.folder(lab3.state / "certs") == store_files

    # `destroy` removes the record.
    assert f"its record (cluster {first}" in drive.must(lab3, "destroy", "--confirm", lab3.name).err
    drive.deploy(lab3)
    assert drive.document(lab3, "status")["cluster_id"] != first


@pytest.mark.preinstalled
def test_second_inventory_with_the_same_cluster_name_is_refused(lab3: Lab) -> None:
    """Two inventories in one folder would share CAs and token. The second one's hosts get nothing, and are not ours."""
    first, second, third = lab3.nodes
    text = lab3.inventory.read_text()
    other = lab3.inventory.with_name("other.yaml")
    first_line, *other_lines = (f"  {node.name}: {node.address}\n" for node in lab3.nodes)
    other.write_text(text.replace(first_line, ""))
    lab3.inventory.write_text(text.replace("".join(other_lines), ""))

    # This inventory has n1, and the other has n2 and n3.
    drive.deploy(lab3)
    store_files = drive.folder(lab3.state / "certs")
    with drive.assert_untouched(lab3, but=f"n1:{DATA}/"):
        for words in (
            ["deploy", "-y"],
            ["plan"],
            ["start", "-y"],
            ["stop", "--confirm", lab3.name],
            ["destroy", "--confirm", lab3.name],
        ):
            done = drive.run(lab3, *words, inventory=other)
            assert done.code == exit_codes.REFUSED, done
            drive.assert_line(
                done, f"certs/{lab3.name}", first.address, str(other), second.address, third.address
            )
            drive.assert_line(done, "another `cluster:` name")
    assert not drive.changed_paths(store_files, drive.folder(lab3.state / "certs"))
    drive.assert_converged(lab3)


def _kill_deploy_after_start(lab: Lab) -> None:
    """Kill a deploy once it has started all members. They become ready without it."""
    kill_deploy_when_all_did(lab, "start etcd")
    events = [entry["event"] for entry in last_run(lab)]
    assert "end" not in events, "killed too late to prove anything"
    # `formed` is the store's record that the cluster has run.
    assert not (lab.state / "certs" / lab.name / "formed").exists(), "the tool has seen it serve"
    ready = "until [ -L /etc/etcd/member ] && systemctl is-active -q etcd; do sleep 0.1; done"
    each(lab.nodes, lambda node: execute(node, f'timeout 60 sh -c "{ready}"'))


def _wipe(node: LabNode) -> None:
    execute(node, 'systemctl stop etcd && find "$1" -mindepth 1 -delete', DATA)


def _assert_manual_start_fails(node: LabNode) -> None:
    with pytest.raises(Failed, match="Assertion failed"):
        execute(node, "systemctl start etcd")
    assert _unit_state(node) in ("inactive", "failed")
    assert execute(node, 'find "$1" -mindepth 1', DATA) == ""


def _unit_state(node: LabNode) -> str:
    return execute(node, "systemctl show -P ActiveState etcd").strip()
