"""`restart` and `start` of members that run under the units of other tools, such as kubespray.

Before a task stops a member, it makes a *trial*: it checks that etcd would accept the settings of its next start. In the
scripts here, $1 is the file to change.
"""

from contextlib import contextmanager

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.steps.next_start import TryNextStart
from tests import exit_codes
from tests.cluster import adopting, attached, drive, killing
from tests.cluster.attached import run
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

UNIT = "/etc/systemd/system/etcd.service"
# Lists the temporary files of a trial.
LIST_TRIAL_FILES = "ls -d /run/etcdctl-remote.trial /run/systemd/system/*trial* 2>/dev/null; :"
# Signs the certificate $1 again with a lifetime of 0 days, so that it has expired a second later.
EXPIRE = """cd /etc/ssl/etcd/ssl
openssl x509 -x509toreq -in "$1" -signkey peer-key.pem -out /root/request
openssl x509 -req -in /root/request -CA ca.pem -CAkey ca-key.pem -set_serial 7 -days 0 -out "$1"; sleep 1"""


@pytest.fixture
def lab1(lab_factory):
    return lab_factory(nodes=1)


@contextmanager
def attached_cluster(lab, name, folder):
    """Attach, and yield the last node. Afterwards the cluster is healthy, and no file is changed or left behind."""
    with installed_cluster(lab, INSTALLERS[name], folder):
        adopting.attach(lab)
        before = attached.owners_files(lab)
        yield lab.nodes[-1]
        assert attached.owners_files(lab) == before
        assert not execute(lab.nodes[-1], LIST_TRIAL_FILES)
        attached.await_healthy(lab)


@contextmanager
def edited_file(node, path, script):
    """Change a file with a script that gets its path as $1, and put the original back afterwards."""
    execute(node, f'set -e; cp -a "$1" /root/kept; {script}; systemctl daemon-reload', path)
    try:
        yield
    finally:
        execute(node, 'mv /root/kept "$1"; systemctl daemon-reload', path)


@contextmanager
def extra_environment_file(node):
    """Make the unit depend on a second, empty environment file: /srv/more.env."""
    drop_in = f"{UNIT}.d/variables.conf"
    text = "[Service]\nEnvironmentFile=/srv/more.env"
    execute(node, 'touch /srv/more.env; echo "$2" >$1; systemctl daemon-reload', drop_in, text)
    yield
    execute(node, "rm /srv/more.env $1; systemctl daemon-reload", drop_in)


def restart_refusal(lab):
    """Assert that `restart` is refused and stops no member. Return its message on one line."""
    before = attached.processes(lab)
    done = run(lab, f"restart --confirm {lab.name}", code=exit_codes.REFUSED)
    assert attached.processes(lab) == before
    return " ".join(done.err.split())


def assert_tried(lab, node, unit="etcd.service"):
    """Assert by the journal that the last run has made the trial on this node. A skipped trial remarks on its unit."""
    title = str(TryNextStart(node.name, unit, data="", wal="", cwd=""))
    entries = [entry for entry in killing.last_run(lab) if entry.get("host") == node.name]
    assert title in [entry["step"] for entry in entries if entry["event"] == "done"], entries
    assert not [entry for entry in entries if entry["event"] == "said" and unit in entry["text"]]


def test_three_members_restart_and_start(lab3, tmp_path):
    with attached_cluster(lab3, "kubespray", tmp_path) as node:
        # A unit that requires etcd must keep its process through the restart.
        execute(node, "systemd-run --unit client -p Requires=etcd.service sleep 300")
        client = execute(node, "systemctl show -p MainPID client")
        before = attached.processes(lab3)
        run(lab3, "restart -y")
        assert all(old != new for old, new in zip(before, attached.processes(lab3), strict=True))
        assert execute(node, "systemctl show -p MainPID client") == client

        # A stopped member is not started with a dangerous setting, or without its data.
        execute(node, "systemctl stop etcd")
        attached.refused(lab3, "restart -y --node n1", codes="too-few-voters")
        with edited_file(node, "/etc/etcd.env", 'echo ETCD_FORCE_NEW_CLUSTER=true >>"$1"'):
            assert "force-new-cluster" in str(run(lab3, "start -y", code=exit_codes.FAILED))
        execute(node, "mv /var/lib/etcd/member /root/")
        assert attached.ends(lab3, exit_codes.FAILED, "start -y").json()["stages"] == []
        # `ls` prints nothing, because no new data was created. Then `mv` returns the old data.
        assert not execute(node, "ls /var/lib/etcd; mv /root/member /var/lib/etcd/")
        run(lab3, "start -y")


@pytest.mark.parametrize("name", sorted(INSTALLERS.keys() - {"kubespray"}))
def test_the_trial_passes(lab1, tmp_path, name):
    with attached_cluster(lab1, name, tmp_path) as node:
        run(lab1, f"restart --confirm {lab1.name}")
        assert_tried(lab1, node, INSTALLERS[name].unit)


def test_what_would_not_start_is_not_stopped(lab1, tmp_path):
    with attached_cluster(lab1, "kubespray", tmp_path) as node, extra_environment_file(node):
        # Each case: the file, the script that breaks it, and the values that the refusal names beside the file.
        for path, script, *values in (
            (UNIT, "sed -i '/^ExecStart/s/$/ --colour/' $1", "-colour"),
            (UNIT, "sed -i '/^ExecStart/s/$/ --name=n1/' $1", "ETCD_NAME"),
            ("/etc/etcd.env", "echo ETCD_LISTEN_PEER_URLS=https://192.0.2.1:2380 >>$1", "192.0.2.1"),
            ("/usr/local/bin/etcd", "rm $1"),
            ("/srv/more.env", "rm $1"),
            ("/etc/ssl/etcd/ssl/peer-key.pem", "rm $1"),
        ):
            with edited_file(node, path, script):
                assert list(drive.lines_with(restart_refusal(lab1), path, *values))

        # In these cases the task `may`, which only says whether an act is safe, refuses too.
        for path, script, *values in (
            ("/etc/etcd.env", "echo ETCD_FORCE_NEW_CLUSTER=1 >>$1", "/etc/etcd.env", "force-new-cluster"),
            ("/etc/etcd.env", "echo ETCD_DATA_DIR=/srv >>$1", "data-dir"),
            ("/etc/ssl/etcd/ssl/peer.pem", EXPIRE, "peer.pem"),
            ("/etc/etcd.env", "rm $1", "/etc/etcd.env"),
            (UNIT, "ln -sf /dev/null $1", "unmask"),
        ):
            with edited_file(node, path, script):
                assert list(drive.lines_with(restart_refusal(lab1), *values))
                assert list(
                    drive.lines_with(attached.refused(lab1, "may --act restart --node n1").out, *values)
                )


def test_an_edited_config_file_and_an_unloaded_unit(lab1, tmp_path):
    path = INSTALLERS["percona"].config
    with attached_cluster(lab1, "percona", tmp_path) as node:
        with edited_file(node, path, "echo 'max-wals: many' >>$1"):
            assert list(drive.lines_with(restart_refusal(lab1), "max-wals", path))
        with edited_file(node, path, "cp -a /var/lib/etcd /data; echo 'data-dir: /data' >>$1"):
            assert list(drive.lines_with(restart_refusal(lab1), "data-dir", "/var/lib/etcd"))
        execute(node, "rm -r /data")

        # A restart loads a unit that was edited without a `daemon-reload`.
        with edited_file(node, UNIT, ":"):  # edits nothing, but puts the original back afterwards
            execute(node, f"sed -i '/^ExecStart=/i Environment=EDITED=yes' {UNIT}")
            run(lab1, f"restart --confirm {lab1.name}")
            assert "EDITED=yes" in execute(node, "systemctl show -p Environment etcd")


def test_the_trial_needs_no_data_directory(lab3, tmp_path):
    """Only one of three members is stopped, because a cluster without a quorum would be restored without a trial."""
    # With these lines, systemd cannot start the unit unless the data directory exists.
    needs_data = (
        r"sed -i '1a WorkingDirectory=/var/lib/etcd\nReadWritePaths=/var/lib/etcd\nProtectSystem=strict' $1"
    )
    with attached_cluster(lab3, "percona", tmp_path) as node, edited_file(node, UNIT, needs_data):
        run(lab3, "backup")
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd")
        run(lab3, f"restore --from latest --confirm {lab3.name}")
        assert_tried(lab3, node)


def test_the_trial_needs_no_room_on_the_data_disk(lab3, tmp_path):
    # Covers the directory $1 with a file system of 4 KiB, and fills that.
    fill = "mount -t tmpfs -o size=4k,uid=$(id -u etcd) full $1; head -c 4096 /dev/zero >$1/filler"
    with attached_cluster(lab3, "percona", tmp_path) as node:
        run(lab3, "backup")
        execute(node, "systemctl stop etcd")
        execute(node, fill, "/var/lib/etcd")
        try:
            refusal = attached.refused(lab3, f"restore --from latest --confirm {lab3.name}")
        finally:
            execute(node, "umount /var/lib/etcd; systemctl start etcd")
        assert_tried(lab3, node)  # the full disk is refused only after the trial has run
        assert " 0 KiB" in refusal.out
