"""The scripts for the hosts of clients, and the login of etcdctl."""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from pathlib import Path

import pytest

from etcdctl_remote.observed import delivered
from etcdctl_remote.observed.connections import own_ends, read_connections
from etcdctl_remote.observed.host_answer import sections
from etcdctl_remote.plan.steps.clients import NOT_READY
from tests.shells import runs

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs a directory that only root can change")


@pytest.fixture
def roots_folder():
    """Not below /tmp, where everyone can write."""
    folder = Path(tempfile.mkdtemp(dir="/run"))
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def observed(host, folder, group="root"):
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
    out, said = observed(host, roots_folder)
    found = delivered.read(said)
    assert (found.current, found.loaded, found.texts["ca.crt"]) == ("abc", "older", b"text of ca.crt")
    key = found.files["client.key"]
    assert (key.mode, key.owner, key.sha256) == (
        0o640,
        "root",
        hashlib.sha256(b"text of client.key").hexdigest(),
    )
    assert [text for text in found.texts.values() if text] == [b"text of ca.crt"]
    assert "text of" not in out


@as_root
@runs("clients/observe")
def test_nothing_is_read_below_a_directory_that_others_can_change(host, roots_folder):
    (roots_folder / "app/current").mkdir(parents=True)
    roots_folder.chmod(0o777)
    _, said = observed(host, roots_folder / "app", "no-such-group")
    assert ("".join(said["open"]), said["group"], "current" in said) == (f"{roots_folder}/", [], False)


@runs("clients/reload")
@pytest.mark.parametrize(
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
    assert host.run("clients/reload", link, "new", reload, ready, 0)[0] == code
    assert (host.calls, str(link.readlink())) == (calls, "old" if code else "new")


@runs("clients/patroni")
def test_patroni_is_asked_for_its_version_without_roots_rights(host):
    host.add("sed")  # a Patroni that runs on this machine is not found
    host.add("patroni", "echo patroni 4.0.7")
    host.add("setpriv", 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"')
    assert host.run("clients/patroni")[:2] == (0, "patroni 4.0.7\n")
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
    found = read_connections(host.run("observe/connections", 2379)[1].splitlines())
    clients = {end for ends in found for end in ends if end[1] != "2379"} - own_ends(found, 7)
    assert clients == {("10.0.0.9", "1000"), ("127.0.0.1", "1003")}
