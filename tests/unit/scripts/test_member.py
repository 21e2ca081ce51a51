"""The scripts that work on a member's files or run its etcdctl, and that no test of a step covers.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import fcntl
import hashlib
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.plan.steps.data import IN_USE
from etcdctl_remote.plan.steps.snapshot import Incomplete, fetch_file
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.observed.bolt import database

from .programs import SILENT_SUCCESS, Programs


@runs("etcdctl/read")
def test_etcdctl_output_and_exit_code_are_passed_on(host: Programs) -> None:
    etcdctl = host.add("etcdctl", 'echo "$2"; echo no >&2; exit 3')
    assert host.run("etcdctl/read", etcdctl, "get", "$(a b)") == (3, "$(a b)\n", "no\n")


@runs("etcdctl/hash")
def test_member_is_hashed_after_a_read_even_if_that_fails(host, tmp_path):
    # `get` leaves the word `read` in a file, and fails. The call for the hash prints that file and its `--rev` flag.
    etcdctl = host.add(
        "etcdctl",
        f'[ "$1" != get ] || {{ echo read >{tmp_path}/log; exit 1; }}; cat {tmp_path}/log; echo "$4"',
    )
    assert host.run("etcdctl/hash", "7", etcdctl) == (0, "read\n--rev=7\n", "")


@runs("data/send_database", "data/send_database.owner")
def test_database_file_arrives_with_its_checksum(tmp_path):
    file = tmp_path / "member/snap/db"
    into = tmp_path / "copy"
    with pytest.raises(Incomplete, match="is missing"):
        fetch_file(LocalHost("n1"), str(tmp_path), into, lambda size: None)
    file.parent.mkdir(parents=True)
    file.write_bytes(database())
    fetch_file(LocalHost("n1"), str(tmp_path), into, lambda size: None)
    assert into.read_bytes() == database() + hashlib.sha256(database()).digest()


@runs("status/health", "status/run")
@pytest.mark.parametrize(
    # The running etcd's flag, and the address that the task `etcdctl` and the health check then use.
    # `inventory` stands for the inventory's address.
    ("flag", "run_address", "health_address"),
    [
        ("--listen-client-urls=https://10.0.0.1:1,https://127.0.0.1:1", "10.0.0.1", "10.0.0.1"),
        ("--listen-client-urls=https://[fd00::2]:1,https://127.0.0.1:1", "127.0.0.1", "[fd00::2]"),
        ("--listen-client-urls=http://10.0.0.1:1", "inventory", "inventory"),
        ("--listen-client-urls=https://10.0.0.2:1,http://127.0.0.1:1", "inventory", "10.0.0.2"),
        ("--name=n1", "inventory", "inventory"),
    ],
)
def test_etcdctl_uses_the_address_that_the_member_listens_on(
    host: Programs, flag: str, run_address: str, health_address: str
) -> None:
    """TLS is always used. If the host has lost its address, `etcdctl` uses the loopback, but `health` must fail."""
    host.add("ip", '[ "$5" != 10.0.0.1 ] || echo "2: eth0 inet 10.0.0.1/24"')  # the host has only 10.0.0.1
    words = (host.add("etcdctl", 'echo "$1"'), "--endpoints=https://inventory:1")
    # This idle shell plays etcd: the scripts read the flag from its command line.
    with subprocess.Popen(["sh", "-c", "read -r _", flag, "--other"], stdin=subprocess.PIPE) as process:
        host.add("systemctl", f"echo {process.pid}")
        assert host.run("status/health", *words).stdout.startswith(
            f"--endpoints=https://{health_address}:1\n"
        )
        # `own`: the endpoint is from the inventory, and may be replaced. One that the operator typed stays.
        assert host.run("status/run", "own", "", *words) == (0, f"--endpoints=https://{run_address}:1\n", "")
        assert host.run("status/run", "typed", "", *words).stdout == "--endpoints=https://inventory:1\n"


@runs("status/health")
@pytest.mark.parametrize(
    ("pid", "ss", "waits"),
    [(0, "", False), (0, "echo LISTEN", True), (0, "exit 127", True), (1, "", True)],
    ids=["stopped", "started by hand", "without ss", "starting"],
)
def test_health_does_not_wait_for_a_stopped_member(host: Programs, pid: int, ss: str, waits: bool) -> None:
    host.add("systemctl", f"echo {pid}")
    host.add("ss", ss)
    answer = host.run("status/health", host.add("etcdctl", 'echo "$*"; exit 1'), "--endpoints=https://n1:1")
    assert answer.code == 1
    assert ("--command-timeout=200ms" not in answer.stdout) == waits


@runs("etcdctl/patiently")
def test_only_the_given_transient_error_is_retried(host: Programs) -> None:
    host.add("sleep")
    etcdctl = host.add("etcdctl", "echo unhealthy cluster; exit 1")
    # The arguments are the words of the error to retry, and the seconds to try.
    assert host.run("etcdctl/patiently", "not in sync", 2, etcdctl, "a") == (1, "", "unhealthy cluster\n")
    assert host.run("etcdctl/patiently", "unhealthy", 2, etcdctl, "b").code == 1
    assert host.calls == ["etcdctl a", *["etcdctl b", "sleep 1"] * 2, "etcdctl b"]


@runs("releases/check_v2")
def test_the_v2_store_is_checked_as_etcds_user(host: Programs) -> None:
    host.add("runuser", "exit 3")
    assert host.run("releases/check_v2", "etcd", "etcdutl", "check").code == 3
    assert host.calls == ["runuser -u etcd -- etcdutl check"]


@runs("backups/snapshot")
def test_a_snapshot_is_printed_and_never_stored(host: Programs, tmp_path: Path) -> None:
    """etcdctl writes to NAME.part; what it prints itself is no part of the snapshot."""
    # Any call but `get` is taken for `snapshot save`.
    etcdctl = host.add("etcdctl", '[ "$1" = get ] || { printf snapshot >db.part; echo saved; }')
    outcome = host.run("backups/snapshot", tmp_path / "XXXXXX", etcdctl)
    assert outcome == (0, "snapshot", "saved\n")
    assert list(tmp_path.iterdir()) == [host.folder]


@runs("data/set_aside", "data/set_aside.owner")
def test_data_is_set_aside_only_while_no_etcd_has_it(host: Programs, tmp_path: Path) -> None:
    data = tmp_path / "data"
    wal = tmp_path / "log"
    for folder in (data / "member/snap", wal / "wal"):
        folder.mkdir(parents=True)

    host.add("systemctl", "echo activating")
    assert host.run("data/set_aside", data, wal).code == IN_USE

    # An etcd that systemd did not start has locked the database.
    host.add("systemctl", "echo inactive")
    with (data / "member/snap/db").open("w") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        assert host.run("data/set_aside", data, wal).code == IN_USE

    assert host.run("data/set_aside", data, wal) == SILENT_SUCCESS
    (aside,) = data.iterdir()
    assert aside.name.startswith("moved-aside.")
    assert (aside / "member/snap/db").exists()
    assert (wal / aside.name / "wal").exists()


@runs("observe/read_files")
def test_only_small_regular_files_are_read(host: Programs, tmp_path: Path) -> None:
    (tmp_path / "small").write_text("abc")
    (tmp_path / "large").write_bytes(bytes((1 << 20) + 1))
    # `none` is missing, and `bin` is the folder of the fake programs. `YWJj` is `abc` in base64.
    outcome = host.run("observe/read_files", tmp_path, "none", "bin", "large", "small")
    assert outcome == (0, "small|YWJj\n", "")


@runs("members/observe/boot_id")
def test_boot_id_is_read_from_the_kernel(host: Programs) -> None:
    assert host.run("members/observe/boot_id").stdout == Path("/proc/sys/kernel/random/boot_id").read_text()
