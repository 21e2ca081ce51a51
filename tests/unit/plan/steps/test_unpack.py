"""The step that uploads and unpacks a release archive, in a real shell.

`stub_host` is this computer, with /opt below `tmp_path`. Its keywords replace programs with shell code.
"""

import errno
import hashlib
import io
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.plan.steps.install import InstallRelease
from tests.shells import runs
from tests.unit.plan.steps.stub_hosts import ignore_progress, stub_host

pytestmark = runs()


def step_with_archive(
    path: Path, *, etcd: str = "#!/bin/sh\necho etcd Version: 3.6.14\n", without: str = ""
) -> InstallRelease:
    """Write a release archive, laid out as the official ones are, and return the step that installs it.

    `etcd` is the content of that program, and `without` names a file to leave out.
    """
    files = {"etcd": etcd, "etcdctl": "#!/bin/sh\n", "Documentation/README.md": "read me"}
    with tarfile.open(path, "w:gz") as tar:
        for name, text in files.items():
            if name == without:
                continue
            member = tarfile.TarInfo(f"etcd-v3.6.14-linux-amd64/{name}")
            member.size = len(text)
            # The step must not keep this mode and owner.
            member.mode = 0o700
            member.uid = 1234
            tar.addfile(member, io.BytesIO(text.encode()))
    data = path.read_bytes()
    return InstallRelease("n1", "3.6.14", path, hashlib.sha256(data).hexdigest())


def test_installs_a_release(tmp_path: Path) -> None:
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    progress: list[tuple[int, int]] = []
    step.run(stub_host(tmp_path), lambda done, total: progress.append((done, total)))
    release = tmp_path / "opt/etcd/v3.6.14"
    assert (release / ".complete").exists()
    assert (release / "etcd").stat().st_mode & 0o777 == 0o755
    assert (release / "Documentation/README.md").read_text() == "read me"
    assert sorted(path.name for path in release.parent.iterdir()) == ["v3.6.14"]
    assert progress == [(step.archive.stat().st_size,) * 2]  # one report, with done == total
    assert str(step) == "install etcd 3.6.14 into /opt/etcd/v3.6.14"


def test_install_is_refused_if_only_reserved_disk_space_is_left(tmp_path: Path) -> None:
    """tar would fill the space reserved for root, and etcd would have no room for its log. Nothing is unpacked."""
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    output = (
        "Filesystem 1024-blocks Used Available Capacity Mounted on",
        "/dev/sda1 900000 830000 65000 93% /",
    )
    # This `df` prints those two lines. The step needs 64 MiB (65536 KiB) for etcd's log, and four times the archive.
    full = stub_host(tmp_path, df="printf '%s\\n' '" + "' '".join(output) + "'")
    with pytest.raises(CommandFailed, match=r"/ has 65000 KiB free, 655\d+ KiB are needed") as caught:
        step.run(full, ignore_progress)
    assert caught.value.exit_status == errno.ENOSPC
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_incomplete_release_directory_is_moved_aside(tmp_path: Path) -> None:
    """The directory is not deleted, because a process may be running from it."""
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    incomplete = tmp_path / "opt/etcd/v3.6.14"
    incomplete.mkdir(parents=True)
    (incomplete / "half").touch()
    (incomplete.parent / "v3.6.14.new.77").mkdir()  # left by a killed run; it is removed
    step.run(stub_host(tmp_path), ignore_progress)
    assert (incomplete / "etcd").exists()
    (broken,) = [path for path in incomplete.parent.iterdir() if path != incomplete]
    assert broken.name.startswith("v3.6.14.broken.")
    assert (broken / "half").exists()


@runs("files/upload", "install/unpack")
def test_a_binary_of_another_architecture_is_not_installed(tmp_path: Path) -> None:
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz", etcd="\x7fELFnot really")
    with pytest.raises(CommandFailed, match="does not run on this host") as caught:
        step.run(stub_host(tmp_path), ignore_progress)
    assert str(step.archive) in caught.value.hint
    assert not (tmp_path / "opt/etcd/v3.6.14").exists()
    assert not list((tmp_path / "opt/etcd").glob("v3.6.14.new.*"))


@pytest.mark.parametrize("denial", ["Operation not permitted", "Permission denied"])
def test_program_that_the_host_forbids_is_not_called_a_bad_archive(tmp_path, denial):
    """The fake etcd prints what a shell prints if fapolicyd or a mount option denies a program's start."""
    step = step_with_archive(
        tmp_path / "etcd.tar.gz", etcd=f'#!/bin/sh\necho "sh: 1: $0: {denial}" >&2; exit 126\n'
    )
    with pytest.raises(CommandFailed, match=f"does not allow etcd to run: .*{denial}") as caught:
        replace(step, releases="/opt/etcdctl-remote-restore").run(stub_host(tmp_path), ignore_progress)
    assert "archive" not in caught.value.hint
    # The hint has a rule for fapolicyd, and a command that shows the mount.
    assert "dir=/opt/etcd/,/opt/etcdctl-remote-restore/'" in caught.value.hint
    assert "`findmnt -T /opt/etcdctl-remote-restore`" in caught.value.hint
    assert list((tmp_path / "opt/etcdctl-remote-restore").iterdir()) == []


@pytest.mark.parametrize("missing", ["etcd", "etcdctl"])
def test_archive_without_etcd_binaries_is_not_installed(tmp_path: Path, missing: str) -> None:
    step = step_with_archive(tmp_path / "prometheus.tar.gz", without=missing)
    with pytest.raises(CommandFailed, match=f"has no {missing} in its top folder") as caught:
        step.run(stub_host(tmp_path), ignore_progress)
    assert str(tmp_path / "prometheus.tar.gz") in caught.value.hint
    assert "`release` in the inventory" in caught.value.hint
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_archive_with_a_wrong_checksum_is_not_unpacked(tmp_path: Path) -> None:
    step = replace(step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz"), sha256="0" * 64)
    with pytest.raises(CommandFailed, match="arrived with a wrong checksum"):
        step.run(stub_host(tmp_path), ignore_progress)
    assert list((tmp_path / "opt/etcd").iterdir()) == []


# A `df` that reports 1 KiB free.
FULL_DF = """echo Filesystem 1024-blocks Used Available Capacity Mounted on; echo /dev/vdb 90 89 1 99% /opt"""


def test_full_disk_while_unpacking_is_reported_and_cleaned_up(tmp_path: Path) -> None:
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    with pytest.raises(CommandFailed, match=r"/opt has 1 KiB free, \d+ KiB are needed") as caught:
        step.run(stub_host(tmp_path, tar="exit 2", df=FULL_DF), ignore_progress)
    assert "free some space" in caught.value.hint
    assert list((tmp_path / "opt/etcd").iterdir()) == []


def test_tar_error_is_passed_on_if_the_disk_is_not_full(tmp_path: Path) -> None:
    step = step_with_archive(tmp_path / "etcd-v3.6.14-linux-amd64.tar.gz")
    with pytest.raises(CommandFailed, match="Input/output error") as caught:
        step.run(stub_host(tmp_path, tar="echo tar: Input/output error >&2; exit 2"), ignore_progress)
    assert caught.value.exit_status == 1  # and not ENOSPC
