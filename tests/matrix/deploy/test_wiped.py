"""A member whose data is gone never starts with an empty history, or without the record of its votes.

The *marker*, /etc/etcd/member, shows that a host has had a member. Once it exists, the unit refuses to start without data.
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
        assert drive.ends(lab3, exit_codes.REFUSED, "stop", "--confirm", lab3.name).hosts.keys() == {"n2"}
        _assert_deploy_refuses(lab3, "n2", advice="replace-node --name n2")

    # n2 loses all its data. Neither systemd nor a task starts it.
    _wipe(second)
    _assert_manual_start_fails(second)
    execute(second, "rm /etc/etcd/identity")
    _assert_manual_start_fails(second)
    faults.reboot(second)
    assert _unit_state(second) in ("inactive", "failed")
    with drive.assert_untouched(lab3, but=f"n[13]:{DATA}/"):
        _assert_deploy_refuses(lab3, "n2", advice="replace-node --name n2")
        plan = drive.ends(lab3, exit_codes.FAILED, "start", "-y").json()
        assert (plan["stages"], plan["incomplete"]) == ([], True)
        assert any("n2" in note and DATA in note for note in plan["notes"])
    assert [drive.get(node, "precious") for node in (first, third)] == ["kept", "kept"]
    drive.put(third, "precious", "written without n2")

    # n3 loses its data too, and with it goes the quorum.
    _wipe(third)
    with drive.assert_untouched(lab3, but=f"n1:{DATA}/"):
        _assert_deploy_refuses(lab3, "n2", "n3", advice="recover")
        assert drive.ends(lab3, exit_codes.REFUSED, "start", "-y").hosts.keys() == {"n2", "n3"}
    for node in (second, third):
        _assert_manual_start_fails(node)

    # Both hosts are reinstalled, so that they look new.
    each([second, third], lambda node: execute(node, REINSTALL))
    with drive.assert_untouched(lab3, but=f"n1:{DATA}/"):
        drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="no-quorum")
    assert drive.document(lab3, "status")["tolerates"] == -1  # -1 means that there is no quorum
    assert "member" in execute(first, 'ls "$1"', DATA)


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
        _assert_deploy_refuses(lab3, "n2", advice="replace-node --name n2")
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
    assert drive.document(lab3, "deploy", "-y")["changes"] == 0
    first = drive.document(lab3, "status")["cluster_id"]

    # All hosts are wiped. Only the store knows of the cluster.
    faults.reset(lab3)
    assert drive.ends(lab3, 0, "status", naming=[first]).json()["advice_codes"] == ["hosts-blank"]
    store_files = drive.folder(lab3.state / "certs")
    with drive.assert_untouched(lab3):
        for words in (["deploy", "-y"], ["plan"]):
            done = drive.ends(lab3, exit_codes.REFUSED, *words, naming=[first])
            assert done.hosts.keys() == {"n1", "n2", "n3"}
            assert {"restore --from latest", "destroy"} <= set(done.commands)
    assert drive.folder(lab3.state / "certs") == store_files

    # `destroy` removes the record.
    drive.ends(lab3, 0, "destroy", "--confirm", lab3.name, naming=[first])
    drive.deploy(lab3)
    assert drive.document(lab3, "status")["cluster_id"] != first


def _assert_deploy_refuses(lab: Lab, *without_data: str, advice: str) -> None:
    done = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y", naming=[DATA])
    assert done.host_codes == dict.fromkeys(without_data, "data-lost")
    assert advice in done.commands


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
