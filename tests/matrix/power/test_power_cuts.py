"""A real virtual machine loses power three times. What a step has reported as done is still there after each boot."""

import signal
import sys

import pytest

from etcdctl_remote.features.lab.machine import arch
from tests.cluster import drive
from tests.lab.fixture_types import NEWEST
from tests.lab.virtual_machine import VirtualMachine

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(arch() != "amd64", reason="the guest's image is built for amd64"),
]

# The program, killed once a restore has moved the old data aside.
KILLED_AFTER_SWAP = (sys.executable, "-m", "tests.cluster.kill_at_step", "all", "move * aside*", "held")
# Prints `PATH|mode, owner, …` for each of our paths, and the hash of each small file. It skips member/, which etcd changes
# at each start. The times would reveal a lost marker (the file that says a member has started), which systemd creates again.
LISTING = r"""find /etc/etcd /etc/passwd /etc/group /etc/systemd/system /usr/local/bin /opt/etcd /var/lib/etcd* \
  -path '/var/lib/etcd/member/*' -prune \
  -o -type d -printf '%p|%m %u:%g inode %i\n' \
  -o -printf '%p|%m %u:%g %s bytes %T@ %l\n' -type f -size -64k -exec sha256sum --tag {} +"""


@pytest.fixture
def machine(tmp_path, release):
    release(NEWEST)
    machine = VirtualMachine(tmp_path, NEWEST)
    try:
        machine.first_boot()
        yield machine
    finally:
        machine.remove()


def list_files(machine):
    """Return the lines of LISTING as a dictionary."""
    # Turn sha256sum's `SHA256 (path) = hash` into `name|value`, like the other lines.
    lines = machine.execute(LISTING).replace(" = ", "|").splitlines()
    return dict(line.split("|") for line in lines)


def cut_power_and_compare(machine):
    before = list_files(machine)
    machine.cut_power()
    machine.boot()
    differences = drive.differences(before, list_files(machine))
    assert not differences, differences


def read_key(machine):
    return machine.execute("etcdctl.sh --command-timeout=60s get --print-value-only key").strip()


def write_key(machine, value):
    machine.execute(f"etcdctl.sh --command-timeout=60s put key {value}")


def test_files_and_keys_survive_a_cut_after_a_deploy_during_a_restore_and_after_an_undo(machine, subtests):
    lab = machine.lab
    restore = ("restore", "--from", "latest", "--confirm", lab.name)

    drive.deploy(lab)
    write_key(machine, "older")
    with subtests.test("once deployed"):
        cut_power_and_compare(machine)
    assert read_key(machine) == "older"

    drive.must(lab, "backup")
    write_key(machine, "newer")
    killed = drive.run(lab, *restore, program=KILLED_AFTER_SWAP)
    assert killed.code == -signal.SIGKILL, killed
    with subtests.test("during a restore"):
        cut_power_and_compare(machine)
    with subtests.test("the same command finishes the restore"):
        drive.must(lab, *restore)
    assert read_key(machine) == "older"

    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    with subtests.test("after an undo"):
        cut_power_and_compare(machine)
    assert read_key(machine) == "newer"
    drive.assert_converged(lab)
