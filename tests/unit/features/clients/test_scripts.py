"""The scripts for the hosts of clients, and the one that lists the connections to etcd.

A client's certificate, key and password are a *set*, which has a directory of its own. The link `current` names the newest
set, and `loaded` the one that the client uses.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import hashlib
import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.desired.host.spec import DirSpec, FileSpec, LinkSpec
from etcdctl_remote.features.clients import delivered
from etcdctl_remote.features.clients.steps import NOT_READY
from etcdctl_remote.observed.clients.connections import own_ends, read_connections
from etcdctl_remote.remote import files
from etcdctl_remote.scripts import sections
from tests.shells import runs
from tests.unit.scripts.programs import SILENT_SUCCESS

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs a directory that only root can change")


@pytest.fixture
def roots_folder():
    """Yield a folder that only root can write to, which rules out /tmp."""
    folder = Path(tempfile.mkdtemp(dir="/run"))
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def observe_client(host, folder, group="root"):
    code, out, _ = host.run("clients/observe", folder, group)
    assert code == 0
    return out, sections(out)


@as_root
@runs("clients/observe")
def test_a_clients_files_are_listed_and_its_secrets_only_hashed(host, roots_folder):
    (roots_folder / "abc").mkdir()
    for name in ("ca.crt", "client.key", "password"):
        (roots_folder / "abc" / name).write_text(f"text of {name}")
    (roots_folder / "abc/client.key").chmod(0o640)
    (roots_folder / "current").symlink_to("abc")
    (roots_folder / "loaded").symlink_to("older")

    out, answer = observe_client(host, roots_folder)
    delivery = delivered.read(answer)
    assert delivery.current == "abc"
    assert delivery.loaded == "older"
    assert delivery.texts["ca.crt"] == b"text of ca.crt"

    key = delivery.files["client.key"]
    assert key.mode == 0o640
    assert key.owner == "root"
    assert key.sha256 == hashlib.sha256(b"text of client.key").hexdigest()
    assert [text for text in delivery.texts.values() if text] == [b"text of ca.crt"]
    assert "text of" not in out


@as_root
@runs("clients/observe")
def test_nothing_is_read_below_a_directory_that_others_can_change(host, roots_folder):
    (roots_folder / "app/current").mkdir(parents=True)
    roots_folder.chmod(0o777)
    _, answer = observe_client(host, roots_folder / "app", "no-such-group")
    assert "".join(answer["open"]) == f"{roots_folder}/"  # the directory that others can change
    assert answer["group"] == []
    assert "current" not in answer


def deliver(host, folder, number, *extra_files):
    """Write a set of a client's files, as a delivery does. Each file contains `number`.

    The script looks for the set's name in all mounts of this machine, so no other test may use the same name.
    """
    name = hashlib.sha256(f"{folder} {number}".encode()).hexdigest()[:16]
    specs = [
        FileSpec(f"{folder}/{name}/{file}", b"%d" % number, 0o640, "root", "daemon")
        for file in ("client.key", *extra_files)
    ]
    dirs = [DirSpec(f"{folder}/{name}", 0o755)]
    links = [LinkSpec(f"{folder}/current", name)]
    command, payload = files.build_write_command(specs, dirs, links, nonce="0123456789ab")
    assert host.run("clients/write", folder, *command.args, given=payload) == SILENT_SUCCESS


@contextmanager
def container(folder):
    """Play a container: mount `current` in a namespace of its own, and yield the path of that mount.

    The mount stays on the set that `current` names now, wherever the link points later.
    """
    (folder / "inside").mkdir()
    words = ["unshare", "--mount", "sh", "-c", "mount --bind current inside && echo && exec cat"]
    with subprocess.Popen(words, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        if not process.stdout.readline():
            pytest.skip("this machine allows no mount namespace")
        yield Path(f"/proc/{process.pid}/root{folder}/inside")


def texts(folder):
    return {path.name: path.read_text() for path in folder.iterdir()}


@pytest.mark.slow
@as_root
@runs("clients/write")
def test_a_container_gets_each_new_set_until_it_ends(host, roots_folder):
    deliver(host, roots_folder, 1)
    with container(roots_folder) as inside:
        # A set with one more file, then the mounted set itself again, then two new ones.
        for number, *extra_files in ((2, "password"), (1,), (3,), (4,)):
            deliver(host, roots_folder, number, *extra_files)
            expected = dict.fromkeys(("client.key", *extra_files), str(number))
            assert texts(inside) == texts(roots_folder / "current") == expected
        key = inside / "client.key"
        assert (key.stat().st_mode & 0o777, key.group()) == (0o640, "daemon")
    deliver(host, roots_folder, 5)
    # The last two sets stay.
    assert {key.read_text() for key in roots_folder.glob("*/client.key")} == {"4", "5"}
    assert list(roots_folder.glob("mounted.*")) == []


@pytest.mark.slow
@as_root
@runs()
def test_outdated_mounts_are_seen_and_those_of_other_users_get_no_key(host, roots_folder):
    def mount_flags():
        _, answer = observe_client(host, roots_folder)
        delivery = delivered.read(answer)
        return {"outdated": delivery.outdated_mount, "deleted": delivery.deleted_mount}

    deliver(host, roots_folder, 11)
    with container(roots_folder) as inside:
        deliver(host, roots_folder, 12)
        assert mount_flags() == {"outdated": False, "deleted": False}

        # The container has the old key again.
        (inside / "client.key").write_text("11")
        assert mount_flags() == {"outdated": True, "deleted": False}

        # A mounted set that another user owns is deleted instead of updated.
        shutil.chown(inside, "nobody")
        deliver(host, roots_folder, 13)
        assert mount_flags() == {"outdated": False, "deleted": True}
        assert not (inside / "client.key").exists()


NO_WAIT = 0  # seconds
MANIFEST = """metadata:
  annotations:
    theirs: kept
command:
- --etcd-certfile={}/client.crt
- --etcd-servers=https://old:2379
"""


@runs("clients/static_pod")
def test_each_reload_changes_the_manifest_and_fails_while_the_old_process_runs(host, tmp_path):
    manifest = tmp_path / "pod.yaml"
    stamps = set()
    manifest.write_text(MANIFEST.format(tmp_path))
    manifest.chmod(0o600)
    (tmp_path / "endpoints").write_text("https://a:1,https://[::1]:2\n")

    # The old process, which the script knows by this flag, keeps running until its input is closed.
    with subprocess.Popen(
        ["sh", "-c", "read _", f"--etcd-certfile={tmp_path}/client.crt"], stdin=subprocess.PIPE
    ):
        for _ in range(2):
            code, _, stderr = host.run("clients/static_pod", tmp_path, manifest, NO_WAIT)
            assert code == 1
            assert "kubelet has not replaced" in stderr
            pod = yaml.safe_load(manifest.read_text())
            stamps.add(pod["metadata"]["annotations"].pop("etcdctl-remote/reloaded"))

    # Each of the two reloads wrote another stamp.
    assert (len(stamps), pod["metadata"]["annotations"]) == (2, {"theirs": "kept"})
    assert pod["command"][1] == "--etcd-servers=https://a:1,https://[::1]:2"
    assert manifest.stat().st_mode & 0o777 == 0o600


@runs("clients/static_pod")
@pytest.mark.parametrize(
    ("text", "endpoints", "why"),
    [
        (MANIFEST.format("/other"), "https://a:1", "lacks --etcd-certfile"),
        (MANIFEST.replace("annotations", "labels"), "https://a:1", "has no line"),
        (MANIFEST, "https://a|b", "no list of URLs"),
    ],
    ids=["other files", "other form", "bad endpoint"],
)
def test_a_manifest_stays_if_it_cannot_be_updated(host, tmp_path, text, endpoints, why):
    manifest = tmp_path / "pod.yaml"
    manifest.write_text(text.format(tmp_path))
    (tmp_path / "endpoints").write_text(endpoints)
    code, _, stderr = host.run("clients/static_pod", tmp_path, manifest, NO_WAIT)
    assert code == 1
    assert why in stderr
    assert manifest.read_text() == text.format(tmp_path)


@runs("clients/reload")
@pytest.mark.parametrize(
    # The client's two shell commands from the inventory, the script's exit code, and the fakes that were called.
    ("reload", "ready", "code", "calls"),
    [
        ("restart app", "ready", 0, ["restart app", "ready "]),
        ("restart app; false", "ready", 1, ["restart app"]),
        ("", "ready; false", NOT_READY, ["ready "]),
    ],
)
def test_a_reload_is_recorded_only_once_the_client_is_ready(host, tmp_path, reload, ready, code, calls):
    host.add("restart")
    host.add("ready")
    link = tmp_path / "loaded"
    link.symlink_to("old")
    assert host.run("clients/reload", link, "new", reload, ready, NO_WAIT).code == code
    assert (host.calls, str(link.readlink())) == (calls, "old" if code else "new")


@runs("patroni/patroni")
def test_patroni_is_asked_for_its_version_without_roots_rights(host):
    host.add("sed")  # a Patroni that runs on this machine is not found
    host.add("patroni", "echo patroni 4.0.7")
    # This fake skips its options, and runs the command after `--`. 65534 is `nobody`.
    host.add("setpriv", 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"')
    assert host.run("patroni/patroni")[:2] == (0, "patroni 4.0.7\n")
    assert any(call.startswith("setpriv --reuid=65534") for call in host.calls) == (os.geteuid() == 0)


@runs("observe/connections")
def test_connections_of_etcd_and_of_sshd_are_no_clients(host):
    lines = """
0 0 10.0.0.1:2379 10.0.0.9:1000 users:(("etcd",pid=7,fd=1))
0 0 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.1]:1001 users:(("etcd",pid=7,fd=2))
0 0 10.0.0.1:1001 10.0.0.1:2379 users:(("sshd",pid=70,fd=3))
0 0 127.0.0.1:1002 127.0.0.1:2379 users:(("etcd",pid=7,fd=4))
0 0 127.0.0.1:1003 127.0.0.1:2379 users:(("app",pid=77,fd=4))
0 0 $(reboot):1 10.0.0.1:2379
"""
    host.add("ss", f"cat <<'END'{lines}END")
    connections = read_connections(host.run("observe/connections", 2379).stdout.splitlines())
    # An end is an address and a port. Those of etcd itself (pid 7) and of sshd are our own.
    calling_ends = {end for ends in connections for end in ends if end[1] != "2379"}
    clients = calling_ends - own_ends(connections, pid=7)
    assert clients == {("10.0.0.9", "1000"), ("127.0.0.1", "1003")}
