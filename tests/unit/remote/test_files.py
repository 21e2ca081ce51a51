"""What is sent for a set of files: names and sums in the command, contents only in the payload.

The payload is a tar. The host unpacks each file into a temporary directory `.etcdctl-remote.NONCE` beside its place, and
then renames it. A *generation* is a directory with one set of certificates, such as `pki/1`; `current` links to one.
"""

import hashlib
import io
import os
import subprocess
import tarfile
from pathlib import Path

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.spec import DirSpec, FileSpec, LinkSpec
from etcdctl_remote.remote import files
from etcdctl_remote.values.secret import Secret
from tests.shells import runs, sh

pytestmark = runs()

KEY = FileSpec("/etc/etcd/pki/1/peer.key", Secret(b"key"), 0o640, "root", "etcd")
UNIT = FileSpec("/etc/systemd/system/etcd.service", b"[Unit]\n")
LINK = LinkSpec("/etc/etcd/pki/current", "1")


def test_payload_is_a_tar_under_temporary_names() -> None:
    _, payload = files.build_write_command([KEY, UNIT], dirs=[], links=[LINK], nonce="77")
    with tarfile.open(fileobj=io.BytesIO(payload)) as tar:
        members = {member.name: member for member in tar.getmembers()}
    assert list(members) == [
        "etc/etcd/pki/1/.etcdctl-remote.77/peer.key",
        "etc/systemd/system/.etcdctl-remote.77/etcd.service",
        "etc/etcd/pki/.etcdctl-remote.77/current",
    ]
    key, _, link = members.values()
    assert (key.mode, key.uid, key.size) == (0o640, 0, 3)
    assert link.issym() is True
    assert link.linkname == "1"


def test_command_names_sum_directories_owners_and_places() -> None:
    command, _ = files.build_write_command(
        [KEY, UNIT], dirs=[DirSpec("/etc/etcd", 0o750, "root", "etcd")], links=[LINK], nonce="77"
    )
    assert command.args[0] == "sum=" + hashlib.sha256(b"key[Unit]\n").hexdigest()
    # args[1] is the room needed. `aside` is a temporary directory, `file` a file in one, and `path` its place.
    # `dir` gives the path, mode and owner of a directory. `root:etcd=` names a file that gets this owner.
    assert command.args[2:] == (
        "dir=/etc/etcd", "dir=00750", "dir=root:etcd",
        "aside=/etc/etcd/pki/1/.etcdctl-remote.77",
        "aside=/etc/systemd/system/.etcdctl-remote.77",
        "aside=/etc/etcd/pki/.etcdctl-remote.77",
        "owner=root:etcd",
        "file=/etc/etcd/pki/1/.etcdctl-remote.77/peer.key", "path=/etc/etcd/pki/1/peer.key",
        "root:etcd=/etc/etcd/pki/1/.etcdctl-remote.77/peer.key",
        "file=/etc/systemd/system/.etcdctl-remote.77/etcd.service", "path=/etc/systemd/system/etcd.service",
        "link=/etc/etcd/pki/.etcdctl-remote.77/current", "generations=/etc/etcd/pki",
    )  # fmt: skip
    assert command.writes
    assert command.root


def test_description_names_three_paths_and_counts_the_rest() -> None:
    command, _ = files.build_write_command([UNIT], dirs=[], links=[], nonce="1")
    assert command.about == "write /etc/systemd/system/etcd.service"
    many = [FileSpec(f"/f{number}", b"") for number in range(5)]
    assert (
        files.build_write_command(many, dirs=[], links=[], nonce="1")[0].about
        == "write /f0, /f1, /f2 and 2 more"
    )


def test_secret_is_shown_nowhere_but_in_the_payload() -> None:
    command, payload = files.build_write_command(
        [FileSpec("/k", Secret(b"hunter2"))], dirs=[], links=[], nonce="1"
    )
    assert b"hunter2" in payload
    assert "hunter2" not in repr(command)


def run(words: str, *args: str) -> None:
    """Run shell code that uses the functions of `lib/write`."""
    subprocess.run(sh(scripts.load("lib/write") + words, *args), check=True)


def test_keys_of_old_generations_do_not_stay(tmp_path: Path) -> None:
    names = [digit * 16 for digit in "1234"]
    # A generation's name has 16 hexadecimal digits. The current generation and the former one stay.
    for name in (*names, "a-directory-of-16", "0" * 15):
        (tmp_path / name).mkdir()
    (tmp_path / "current").symlink_to(names[3])

    # `retire` removes old generations. `$former` is the one that `current` named before the write.
    run('former=$2; retire "$1"', str(tmp_path), names[2])
    kept = {"current", names[2], names[3], "a-directory-of-16", "0" * 15}
    assert {path.name for path in tmp_path.iterdir()} == kept

    for former in ("", names[3]):  # the first write, and one that changes nothing
        run('former=$2; retire "$1"', str(tmp_path), former)
        assert {path.name for path in tmp_path.iterdir()} == kept


def test_leftovers_of_a_power_cut_are_swept(tmp_path: Path) -> None:
    """A leftover is removed only after an hour, because a newer one may belong to a running task."""
    for name in (".etcdctl-remote.0123456789ab", ".etcdctl-remote.ab0123456789", "other"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "peer.key").touch()
    for name in ("etcd.tar.gz.part-0123456789ab", "etcd.tar.gz.part-ab0123456789", "etcd.tar.gz"):
        (tmp_path / name).touch()
    young = {".etcdctl-remote.ab0123456789", "etcd.tar.gz.part-ab0123456789"}
    for path in tmp_path.iterdir():
        if path.name not in young:
            os.utime(path, (0, 0))
    run('sweep "$1"', str(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == young | {"other", "etcd.tar.gz"}
