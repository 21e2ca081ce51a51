"""A member whose database is ahead of its log answers reads, and skips every write.

The database records the index of the last log entry that it has applied, and etcd skips all entries up to that index.
If the log is cut short, new writes get such indexes. The tests cut the log, or raise the recorded index.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, follow_advice, installers
from tests.cluster.follow_advice import commands_in
from tests.waiting import until

pytestmark = pytest.mark.cluster

KEYS = 200
# Writes the keys with the etcdctl in its arguments. Each value is longer than two sectors.
FILL = f'for n in $(seq {KEYS}); do "$@" put /app/$n "value-$n-$(seq -s, 400)" >/dev/null || exit; done'
# Zero one sector of the log soon after the tenth key. etcd takes that for a torn write, and cuts the log there.
CUT_LOG = """systemctl stop etcd
log=$(ls /var/lib/etcd/member/wal/*.wal)
at=$(grep -abo value-10- "$log" | cut -d: -f1)
dd if=/dev/zero of="$log" bs=512 seek=$((at / 512 + 1)) count=1 conv=notrunc status=none
systemctl start "$@" etcd"""
NO_FORWARDING = "echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/zz.conf; systemctl restart ssh"
# Raise the index of the last applied entry far past the log. It follows the 16 bytes of the key `consistent_index`,
# as a big-endian number of eight bytes. So a 1 at offset 21 adds 65536.
RAISE_INDEX = r"""systemctl stop etcd
db=/var/lib/etcd/member/snap/db
for at in $(grep -abo consistent_index $db | cut -d: -f1); do
  printf '\001' | dd of=$db bs=1 seek=$((at + 21)) conv=notrunc status=none
done
systemctl start etcd"""
# The copy of the log that etcd keeps when it cuts the log.
BROKEN_LOG = "/var/lib/etcd/member/wal/0000000000000000-0000000000000000.wal.broken"
# etcd's root password, for the inventory that has `root_password: env:ROOT`.
ENV = {"ROOT": "secret"}


def run(lab, command, code=0):
    done = drive.run(lab, *command.split(), env=ENV)
    assert done.code == code, done
    return done


def run_advised(lab, command):
    """Run an advised command, and answer its question."""
    done = follow_advice.run_and_confirm(lab, *command.split(), env=ENV)
    assert done.code == 0, done


def advised_commands(lab, state, cause=BROKEN_LOG, node="n1"):
    """Assert that `health`, `diagnose` and `status` name the cause. Return the commands that `status` prints for it."""
    endpoints = run(lab, "health -o json", code=exit_codes.FAILED).json()["endpoints"]
    (unhealthy,) = (endpoint for endpoint in endpoints if not endpoint["healthy"])
    assert (unhealthy["node"], unhealthy["error_code"]) == (node, "no-writes")
    assert cause in unhealthy["error"]
    findings = run(lab, "diagnose -o json", code=exit_codes.FAILED).json()["findings"]
    assert any(cause in finding["evidence"] for finding in findings if finding["code"] == "no-writes")
    status = run(lab, "status -o json").json()
    assert (status["state"], status["advice_codes"][0]) == (state, "no-writes")
    assert cause in status["advice"][0]
    return commands_in(status["advice"][0])


def restore_by_name(lab, backup_command, restore_command):
    """Run two advised commands. The first prints the backup's name, and the second has NAME in its place."""
    name = run(lab, f"{backup_command} -o json", code=exit_codes.FAILED).json()["name"]
    run_advised(lab, restore_command.replace("NAME", name))


def assert_repaired(lab, node, etcdctl):
    assert len(execute(node, f"{etcdctl} get --prefix --keys-only /app/").split()) == KEYS
    execute(node, f"{etcdctl} put after repair")
    run(lab, "health")


@pytest.mark.parametrize(
    ("version", "configure_sshd"),
    [pytest.param("3.4.23", ":", id="3.4"), pytest.param("3.5.37", NO_FORWARDING, id="3.5")],
)
def test_the_only_member_with_a_cut_log_is_restored_from_its_own_backup(lab_factory, version, configure_sshd):
    lab = lab_factory(nodes=1, version=version)
    (node,) = lab.nodes
    drive.edit(lab, auth="true")
    drive.deploy(lab)
    execute(node, FILL, "etcdctl.sh")
    execute(node, configure_sshd)
    execute(node, CUT_LOG)
    for command in advised_commands(lab, state="down"):
        run_advised(lab, command)
    assert_repaired(lab, node, "etcdctl.sh")


def test_a_cut_log_is_named_where_etcd_3_6_never_becomes_ready(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    execute(node, FILL, "etcdctl.sh")
    execute(node, CUT_LOG, "--no-block")
    until(lambda: "failed to publish" in execute(node, "journalctl -u etcd -n 20"), pause=1.0)  # etcd's words
    restore_by_name(lab, *advised_commands(lab, state="down"))
    assert_repaired(lab, node, "etcdctl.sh")


def test_one_of_three_that_skips_writes_is_replaced(lab_factory):
    lab = lab_factory(version="3.5.37")
    drive.deploy(lab)
    execute(lab.node("n2"), RAISE_INDEX)
    execute(lab.node("n1"), FILL, "etcdctl.sh")
    # No log was cut, so the cause has no file to name.
    assert advised_commands(lab, state="degraded", cause="", node="n2") == ["replace-node --name n2"]
    run_advised(lab, "replace-node --name n2")
    assert_repaired(lab, lab.node("n2"), "etcdctl.sh")


def test_an_attached_member_with_a_cut_log_is_restored_without_forwarding(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with installers.installed_cluster(lab, installers.INSTALLERS["percona"], tmp_path):
        execute(node, FILL, "etcdctl")
        execute(node, NO_FORWARDING)
        adopting.attach(lab)
        execute(node, CUT_LOG)
        for command in advised_commands(lab, state="down"):
            run_advised(lab, command)
        assert_repaired(lab, node, "etcdctl")


def test_a_cut_log_is_named_where_the_login_by_password_times_out(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with installers.installed_cluster(lab, installers.INSTALLERS["percona"], tmp_path):
        adopting.attach(lab)
        adopting.edit(lab, attach={"root_password": "env:ROOT"})
        execute(node, FILL, "etcdctl")
        execute(node, "etcdctl user add root:secret && etcdctl auth enable")
        execute(node, CUT_LOG)
        restore_by_name(lab, *advised_commands(lab, state="unknown"))
        assert_repaired(lab, node, "etcdctl --user root:secret")
