"""The scripts that read a member which we do not manage.

They run on this machine, among fake programs. The head of each file in `etcdctl_remote/scripts/` explains its
arguments; an empty argument means that there is no such thing, for example no unit.
"""

import base64
import os
import shutil
import subprocess

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.engine.installation.discovery.candidates import HostScan
from etcdctl_remote.observed.host.answer import parse, read_encoded_values
from etcdctl_remote.observed.host.owners_files import Reader
from etcdctl_remote.observed.state import EMPTY_DATABASE, Data
from etcdctl_remote.remote.fence import EXIT_TOO_LATE
from tests.shells import runs, sh

NO_PROCESS = 0  # in the place of etcd's process ID
CERTIFICATE = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"


def script_output(name, *args, swapped=None, programs=""):
    """Run a script, with the folder `programs` first in PATH. `swapped` replaces texts in the script."""
    env = {"PATH": f"{programs}:{os.environ['PATH']}".lstrip(":")}
    return subprocess.run(
        sh(scripts.load(name), *args, swapped=swapped), env=env, capture_output=True, text=True, check=True
    ).stdout


def fake_program(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


@runs("attach/read")
def test_only_the_certificates_of_a_file_leave_the_host(tmp_path):
    (tmp_path / "ca.pem").write_text(f"secret\n{CERTIFICATE}secret\n")
    lines = script_output(
        "attach/read", os.getuid(), NO_PROCESS, "certificates", tmp_path / "none", tmp_path / "ca.pem"
    ).splitlines()
    assert [base64.b64decode(line).decode() for line in lines] == ["", CERTIFICATE]


def test_of_blocks_with_other_labels_only_certificates_leave_the_host(tmp_path):
    trusted, key, unknown = (
        CERTIFICATE.replace("CERTIFICATE", label)
        for label in ("TRUSTED CERTIFICATE", "EC PRIVATE KEY", "PKCS12")
    )
    (tmp_path / "ca.pem").write_text(key + trusted + unknown)
    line = script_output("attach/read", os.getuid(), NO_PROCESS, "certificates", tmp_path / "ca.pem")
    assert base64.b64decode(line).decode() == f"{trusted}-----BEGIN PKCS12-----\n"


@runs("attach/read")
def test_a_file_is_read_with_the_groups_that_the_unit_adds(tmp_path):
    # We are root, etcd's user has the groups 990 and 4, and the group `keys` is 120. setpriv prints its options.
    fake_program(tmp_path / "id", '[ "$1" = -u ] && echo 0 || echo 990 4')
    fake_program(tmp_path / "getent", '[ "$3" = keys ] && echo keys:x:120:ops')
    fake_program(tmp_path / "setpriv", 'echo "$1 $2 $3"')
    # Of the unit's groups, only `keys` and 77 are usable. The others are empty, unknown or malformed.
    reader = Reader("etcd", ("keys", "", "77", "deleted", "bad:0"))
    line = script_output("attach/read", *reader.arguments, "whole", tmp_path / "id", programs=tmp_path)
    assert base64.b64decode(line) == b"--reuid=etcd --regid=990 --groups=990,4,77,120\n"


@runs("attach/list_certificates")
def test_certificates_are_listed_without_keys_links_and_old_copies(tmp_path):
    for name in ("app.crt", "app.key", "app.crt.old", "node.pem", "node-key.pem"):
        (tmp_path / name).touch()
    (tmp_path / "link.pem").symlink_to("node.pem")
    listed = script_output("attach/list_certificates", os.getuid(), tmp_path, tmp_path / "absent")
    assert listed.split() == [f"{tmp_path}/app.crt", f"{tmp_path}/node.pem"]


@runs("attach/find_etcdctl")
def test_the_etcdctl_beside_etcd_is_preferred_to_that_in_the_path(tmp_path):
    beside = tmp_path / "opt"
    beside.mkdir()
    fake_program(tmp_path / "etcdctl", ":")
    assert script_output("attach/find_etcdctl", beside, programs=tmp_path).split() == [f"{tmp_path}/etcdctl"]
    fake_program(beside / "etcdctl", ":")
    assert script_output("attach/find_etcdctl", beside, programs=tmp_path).split() == [f"{beside}/etcdctl"]


@runs("attach/find")
def test_a_stopped_unit_is_found_and_a_stopped_docker_is_not_asked(tmp_path):
    (tmp_path / "store.service").write_text("ExecStart=/opt/etcd --name a\n")
    # `systemctl show` describes a stopped unit. Any other call says that a unit, such as Docker's, is inactive.
    show = "echo Id=store.service; echo MainPID=0; echo 'ExecStart={ argv[]=/opt/etcd --name a ; ignore_errors=no }'"
    show += """; echo 'Environment=ETCD_ROOT_PASSWORD=hidden "AWS_SECRET_KEY=also hidden" ETCD_DATA_DIR=/d'"""
    fake_program(tmp_path / "systemctl", f'[ "$1" = show ] || exit 3; {show}')
    fake_program(tmp_path / "docker", f"touch {tmp_path}/asked")
    # Keep the script from finding this machine's own units, processes and containers.
    swapped = dict.fromkeys(("/lib/systemd/system", "/proc", "/var/lib/containers"), tmp_path)
    output = script_output("attach/find", tmp_path, "", swapped=swapped, programs=tmp_path)
    assert b"hidden" not in base64.b64decode(output.partition("show=")[2])
    (candidate,) = HostScan(output).candidates()
    assert str(candidate.runner) == "store.service"
    assert candidate.program == "/opt/etcd"
    assert candidate.flags == {"name": "a", "data-dir": "/d"}
    assert not (tmp_path / "asked").exists()


@runs("attach/host")
def test_a_log_directory_may_have_any_name(tmp_path):
    (tmp_path / "log").mkdir()
    (tmp_path / "log/1-1.wal").write_text("records")
    fake_program(tmp_path / "systemctl", ":")
    state = parse(
        "n1", script_output("attach/host", "", tmp_path, tmp_path / "log", NO_PROCESS, programs=tmp_path)
    )
    assert state.data == Data.MEMBER
    assert state.unit.running is False


@runs("attach/host")
# etcd lengthens even an empty database by 16 MiB.
@pytest.mark.parametrize(("length", "is_empty"), [((16 << 20) + 4096, True), (32 << 20, False)])
def test_the_room_that_etcd_adds_to_an_empty_database_does_not_count(tmp_path, length, is_empty):
    database = tmp_path / "member/snap/db"
    database.parent.mkdir(parents=True)
    database.write_bytes(b"x" * 4096)
    os.truncate(database, length)
    fake_program(tmp_path / "systemctl", ":")
    state = parse(
        "n1", script_output("attach/host", "", tmp_path, tmp_path / "log", NO_PROCESS, programs=tmp_path)
    )
    # EMPTY_DATABASE is the greatest size of a database without keys.
    assert (0 < state.db_file_bytes <= EMPTY_DATABASE) == is_empty


@runs("attach/find")
def test_only_the_cluster_token_is_read_from_an_environment_file(tmp_path):
    (tmp_path / "store.service").write_text("ExecStart=/opt/etcd\n")
    (tmp_path / "env").write_text("ETCD_INITIAL_CLUSTER_TOKEN=shared\nETCD_DISCOVERY_TOKEN=hidden\n")
    show = "echo Id=store.service; echo 'ExecStart={ argv[]=/opt/etcd ; ignore_errors=no }'"
    show += f"; echo 'EnvironmentFiles={tmp_path}/env (ignore_errors=no)'"
    fake_program(tmp_path / "systemctl", f'[ "$1" = show ] || exit 3; {show}')
    swapped = dict.fromkeys(("/lib/systemd/system", "/proc", "/var/lib/containers"), tmp_path)
    (candidate,) = HostScan(
        script_output("attach/find", tmp_path, "", swapped=swapped, programs=tmp_path)
    ).candidates()
    assert candidate.flags["initial-cluster-token"] == "shared"
    assert "hidden" not in candidate.flags.values()


@runs("attach/pod_log")
def test_the_log_of_a_pod_reaches_back_beyond_its_last_start(tmp_path):
    folder = tmp_path / "kube-system_etcd-n1_1/etcd"
    folder.mkdir(parents=True)
    # Each start of the pod has its own file. The oldest comes first here.
    logs = {"9.log": "a\nb\n", "9.log.1.gz": "packed\n", "10.log": "c\n"}
    for mtime, (name, text) in enumerate(logs.items()):
        (folder / name).write_text(text)
        os.utime(folder / name, (mtime, mtime))
    # The last two lines of the log.
    assert script_output("attach/pod_log", 2, "", swapped={"/var/log/pods": tmp_path}) == "b\nc\n"


@runs("attach/container_log")
def test_the_log_of_a_container_includes_its_standard_error(tmp_path):
    engine = fake_program(tmp_path / "docker", 'echo "$@" >&2')
    assert (
        script_output("attach/container_log", 5, "", engine, "store") == "logs --timestamps --tail 5 store\n"
    )


@runs("attach/version")
def test_a_binary_is_asked_for_its_version_but_a_script_is_not_run(tmp_path):
    assert "version" in script_output("attach/version", os.getuid(), "/bin/bash", "--version")
    of_head = subprocess.check_output([shutil.which("head"), "--version"], text=True)
    assert script_output("attach/version", os.getuid(), "head", "--version") == of_head
    wrapper = fake_program(tmp_path / "etcd", "echo started")
    assert script_output("attach/version", os.getuid(), wrapper, "--version") == ""


@runs("lock/check")
def test_a_change_through_the_api_is_refused_after_the_gates_deadline():
    guarded = scripts.join(scripts.load("lock/due"), scripts.load("lock/check"))
    assert script_output("lock/check") == ""
    # The deadline is an uptime of 0 s.
    assert subprocess.run(sh(guarded, 0, ""), check=False).returncode == EXIT_TOO_LATE


@runs("attach/stop_pod")
@runs("attach/start_pod")
def test_a_manifest_comes_back_as_the_same_file_and_the_log_is_kept(tmp_path):
    manifest = tmp_path / "etcd.yaml"
    stopped = tmp_path / "etcd.yaml.stopped"
    manifest.write_text("pod")
    (tmp_path / "kube-system_etcd-n1_1").write_text("log")
    inode = manifest.stat().st_ino
    for _ in range(2):
        script_output(
            "attach/stop_pod", manifest, stopped, tmp_path / "logs", swapped={"/var/log/pods": tmp_path}
        )
    assert not manifest.exists()
    assert [path.read_text() for path in tmp_path.glob("logs/*/*")] == ["log"]
    for _ in range(2):
        script_output("attach/start_pod", manifest, stopped)
    assert manifest.stat().st_ino == inode


@runs("attach/await_process")
def test_the_wait_for_a_process_has_an_end():
    # Wait 0 s for a program that does not exist: it has ended, but it will never run.
    waits = [
        sh(scripts.load("attach/await_process"), "no-such-name", state, 0) for state in ("ended", "running")
    ]
    assert [subprocess.run(wait, check=False).returncode for wait in waits] == [0, 1]


@runs("restore/swap", "restore/put_back")
def test_swapped_data_is_put_back_and_neither_is_deleted(tmp_path):
    for path in ("member/wal/old", "etcdctl-remote.restored/member/wal/new"):
        (tmp_path / path).mkdir(parents=True)
    for verb in ("swap", "put_back", "put_back"):
        # `kept` gets the data from before the restore, and `made` gets the data that the restore made.
        script_output(f"restore/{verb}", tmp_path, "", "", "kept", "made")
    logs = {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("wal/*")}
    assert logs == {"member/wal/old", "made/member/wal/new"}


@pytest.mark.parametrize(("verb", "in_place"), [("swap", "new"), ("put_back", "old")])
def test_a_member_that_a_boot_made_between_the_renames_is_moved_aside_too(tmp_path, verb, in_place):
    # The restore was cut off after it had moved the old data to `kept`. A boot then made an empty member.
    for path in ("kept/member/wal/old", "member/wal/empty", "etcdctl-remote.restored/member/wal/new"):
        (tmp_path / path).mkdir(parents=True)
    script_output(f"restore/{verb}", tmp_path, "", "", "kept", "made")
    assert (tmp_path / "member/wal" / in_place).exists()
    assert {path.name for path in tmp_path.rglob("wal/*")} == {"old", "empty", "new"}


@runs("attach/before_restore")
def test_stray_manifests_are_found_but_other_pods_are_no_strays(tmp_path):
    # A stray is a second manifest of etcd or of the API server, which the kubelet would start as well.
    strays = {"etcd.yaml.bak": "", "old.yaml": "  name: etcd\n", "api.json": '{"name":"kube-apiserver"}'}
    others = {"etcd.yaml": "name: etcd", ".etcd.yaml.swp": "", "vip.yaml": "name: etcd-certs"}
    others["api.yaml"] = "- --etcd-servers=https://127.0.0.1:23790"
    for name, text in (strays | others).items():
        (tmp_path / name).write_text(text)
    manifests = [tmp_path / name for name in ("etcd.yaml", "none", "api.yaml", "none")]
    # The arguments: data directory, user, unit, client port; the manifests of etcd and the API server,
    # each with its place while stopped; and etcd's process ID.
    facts = read_encoded_values(
        script_output("attach/before_restore", tmp_path, 0, "", 2379, *manifests, NO_PROCESS).splitlines()
    )
    assert set(facts["strays"].split()) == {str(tmp_path / name) for name in strays}
    assert facts["api_server"] == ""  # its manifest names another port than 2379


def test_the_open_database_proves_the_data_directory(tmp_path):
    def other_database(data):
        """Return the database that etcd, played by this process, has open, unless it is the one in `data`."""
        output = script_output(
            "attach/before_restore", data, 0, "", 2379, *[tmp_path / "none"] * 4, os.getpid()
        )
        return read_encoded_values(output.splitlines())["other_database"].strip()

    database = tmp_path / "member/snap/db"
    database.parent.mkdir(parents=True)
    with database.open("w"):
        assert other_database(tmp_path) == ""
        assert other_database(tmp_path / "elsewhere") == str(database)


@runs("attach/container")
def test_a_container_does_not_inherit_the_lock_and_a_failure_is_passed_on(tmp_path):
    engine = fake_program(tmp_path / "podman", "[ -e /proc/self/fd/9 ] || exit 3")
    with_lock = ("sh", "-c", '"$@" 9</dev/null', "sh")
    start = sh(scripts.load("attach/container"), engine, "start", "store")
    # Descriptor 9 is the lock. The fake engine exits with 3 only if it has not inherited it.
    assert subprocess.run([*with_lock, *start], check=False).returncode == 3


@runs("attach/stop_container_unit")
def test_the_unit_stops_before_its_container_which_may_be_gone(tmp_path):
    fake_program(tmp_path / "systemctl", f'echo "unit $1" >>{tmp_path}/calls')
    fake_program(tmp_path / "docker", f'echo "container $1" >>{tmp_path}/calls; exit 1')
    script_output("attach/stop_container_unit", "store.service", "docker", "store", programs=tmp_path)
    assert (tmp_path / "calls").read_text() == "unit stop\nunit reset-failed\ncontainer stop\n"


@runs("attach/stored_version")
def test_the_highest_version_in_a_database_counts(tmp_path):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(b"\xffclusterVersion3.5.0\0\0clusterVersion3.0.0\0")
    assert script_output("attach/stored_version", tmp_path) == "3.5\n"
