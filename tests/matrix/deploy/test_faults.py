"""Faults before and during a first deploy. Each is reported, nothing is left half done, and a rerun completes.

`drive.assert_fails` runs a task, by default `deploy -y`, and asserts its exit code and phrases of its message.
`drive.assert_untouched` asserts that a block restarts no member, and changes no file on the nodes outside `but`. `thief` is
the temporary unit that takes a port or disk space away.
"""

import hashlib
import io
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, LabFactory, Release

pytestmark = pytest.mark.cluster

DATA = "/var/lib/etcd"
FOREIGN_UNIT = f"""[Service]
Type=notify
ExecStart=/srv/etcd/etcd --name=theirs --data-dir={DATA} --log-level=error
[Install]
WantedBy=multi-user.target
"""


# -- foreign files and installations ---------------------------------------------------------


def test_foreign_files_and_a_foreign_etcd_are_refused_and_left_alone(lab3: Lab, release: Release) -> None:
    foreign_host = lab3.node("n3")
    execute(lab3.node("n2"), 'mkdir -p "$1" && echo precious >"$1/notes.txt"', DATA)
    _install_foreign_etcd(foreign_host, release(NEWEST))
    execute(foreign_host, "systemctl enable --now etcd && /srv/etcd/etcdctl put theirs kept")

    # While the foreign etcd runs.
    with drive.assert_untouched(lab3, but=f"n3:{DATA}/"):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
    drive.assert_line(done, "n2:", DATA, "not etcd's")
    drive.assert_line(
        done, "n3:", f"etcd {NEWEST} from another installation is running here and has data", "/srv/etcd/etcd"
    )
    assert "kept" in execute(foreign_host, "/srv/etcd/etcdctl get theirs")

    # While it is stopped.
    execute(foreign_host, "systemctl disable --now etcd 2>/dev/null")
    with drive.assert_untouched(lab3):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
    drive.assert_line(done, "n3:", DATA, "from another installation is stopped here and has data")
    checked = drive.run(lab3, "check")
    assert list(drive.lines_with(checked.out, " owner ", " fail ", "n3", DATA)), "check tells the same"
    assert not (lab3.state / "certs").exists()


def _install_foreign_etcd(node: LabNode, archive: Path) -> None:
    write(node, "/srv/etcd.tar.gz", archive.read_bytes())
    execute(node, "mkdir /srv/etcd && tar -xzf /srv/etcd.tar.gz -C /srv/etcd --strip-components=1")
    write(node, "/etc/systemd/system/etcd.service", FOREIGN_UNIT.encode())
    execute(node, "systemctl daemon-reload")


# -- the archive -----------------------------------------------------------------------------


def test_a_bad_archive_changes_nothing(lab3: Lab, release: Release, tmp_path: Path) -> None:
    good = release(NEWEST)
    content = good.read_bytes()
    archive = tmp_path / good.name
    drive.edit(lab3, release=f'{{archive: "{tmp_path}/etcd-v{{version}}-linux-{{arch}}.tar.gz"}}')
    sums = tmp_path / "SHA256SUMS"
    digest = hashlib.sha256(content).hexdigest()
    with drive.assert_untouched(lab3):
        # The archive is missing.
        drive.assert_fails(lab3, exit_codes.USAGE, f"{archive}: there is no such archive", "release.archive")
        checked = drive.run(lab3, "check", "-o", "json")
        (failure,) = (row for row in checked.json()["result"] if row["result"] == "fail")
        assert (checked.code, failure["node"], failure["check"]) == (exit_codes.FAILED, "laptop", "release")
        assert f"{archive}: there is no such archive" in failure["message"]

        # Its checksum is missing.
        archive.write_bytes(content)
        drive.assert_fails(lab3, exit_codes.USAGE, f"{archive}: no checksum", "SHA256SUMS")

        # Its checksum is wrong.
        sums.write_text(f"{'0' * 64}  {good.name}\n")
        drive.assert_fails(lab3, exit_codes.FAILED, f"expected {'0' * 64}", str(sums), f"seen     {digest}")

        # It is cut short.
        archive.write_bytes(content[: len(content) // 2])
        sums.write_text(f"{digest}  {good.name}\n")
        drive.assert_fails(
            lab3,
            exit_codes.FAILED,
            f"expected {digest}",
            f"({len(content) // 2} bytes)",
            "damaged or incomplete",
        )
    assert not (lab3.state / "certs").exists()


def test_archive_without_etcd_fails_and_a_good_archive_then_deploys(
    lab3: Lab, release: Release, tmp_path: Path
) -> None:
    good = release(NEWEST)
    wrong = tmp_path / good.name
    drive.edit(lab3, release=f'{{archive: "{tmp_path}/etcd-v{{version}}-linux-{{arch}}.tar.gz"}}')
    for content, expected in (
        (b"no gzip at all", "gzip"),
        (_archive_of(b"\x7fELF for another machine"), "run"),
    ):
        wrong.write_bytes(content)
        (tmp_path / "SHA256SUMS").write_text(f"{hashlib.sha256(content).hexdigest()}  {good.name}\n")
        done = drive.assert_fails(lab3, exit_codes.FAILED, "unpack", good.name, expected)
        for node in lab3.nodes:
            drive.assert_line(done, f"{node.name}:")
            assert execute(node, "find /opt/etcd -mindepth 1 -type d") == ""

    wrong.write_bytes(good.read_bytes())
    (tmp_path / "SHA256SUMS").write_bytes(good.with_name("SHA256SUMS").read_bytes())
    _deploy_and_verify(lab3)
    assert drive.leftovers(lab3) == []


def _archive_of(program: bytes) -> bytes:
    """Return a release archive in which all three programs have this content."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name in ("etcd", "etcdctl", "etcdutl"):
            entry = tarfile.TarInfo(f"etcd/{name}")
            entry.mode = 0o755
            entry.size = len(program)
            tar.addfile(entry, io.BytesIO(program))
    return packed.getvalue()


# -- ports -----------------------------------------------------------------------------------


def test_a_taken_port_is_refused_before_the_first_change(lab3: Lab) -> None:
    node = lab3.node("n2")
    # A second mistake, which the same refusal must report too.
    drive.edit(lab3, service="{MemoryMax: lots, Foo: 1}")
    with _port_taken(node, 2380):
        pid = execute(node, "systemctl show -P MainPID thief").strip()
        with drive.assert_untouched(lab3):
            done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
    drive.assert_line(done, "port 2380", f"pid {pid}", "systemd-socket")
    drive.assert_line(
        done, "unit", "MemoryMax=lots", "Invalid memory limit", "Foo=1", ": fix it under `service`"
    )
    assert drive.leftovers(lab3) == []
    assert "n2:" in done.err
    assert not (lab3.state / "certs").exists()


def test_a_port_taken_after_the_preflight_fails_the_start(lab3: Lab) -> None:
    node = lab3.node("n2")
    with _port_taken(node, 2380, when="[ -e /opt/etcd/v* ]"):  # once the release is unpacked
        done = drive.assert_fails(lab3, exit_codes.FAILED, "Start all members together", "ss -ltnp")
        address = f"{node.address}:2380"
        drive.assert_line(done, f"listen tcp {address}: bind: address already in use")
        drive.assert_line(done, "n2:", f"another process listens on {address}")
    _deploy_and_verify(lab3)
    assert drive.leftovers(lab3) == []


def test_a_start_that_systemd_cuts_short_is_explained(lab_factory: LabFactory) -> None:
    """The operator's own TimeoutStartSec is too short: etcd is ready only once a leader is elected."""
    lab = lab_factory(nodes=1)
    drive.edit(lab, service="{TimeoutStartSec: 30ms}")
    done = drive.assert_fails(lab, exit_codes.FAILED, "Start all members together")
    drive.assert_line(done, "n1:", "systemd gave up the start before etcd was ready")
    drive.assert_line(done, "operation timed out. Terminating.")
    drive.assert_line(done, "remove TimeoutStartSec from `service`")
    drive.edit(lab, service="{}")
    _deploy_and_verify(lab)


@contextmanager
def _port_taken(node: LabNode, port: int, when: str = "true") -> Iterator[None]:
    """Have another process listen on a node's port as soon as the shell condition `when` holds there."""
    listen = f"exec systemd-socket-activate -l {node.address}:{port} sleep 600"
    script = f"until {when}; do sleep 0.02; done; {listen}"
    execute(node, 'systemd-run -q --unit=thief sh -c "$1"', script)
    if when == "true":
        execute(node, f"until ss -Hltn 'sport = :{port}' | grep -q .; do sleep 0.02; done")
    try:
        yield
    finally:
        execute(node, "systemctl stop thief")


# -- disks -----------------------------------------------------------------------------------


@pytest.fixture
def small_disks(lab_factory: LabFactory) -> Lab:
    """Three nodes whose releases and data lie on small disks of their own."""
    lab = lab_factory(disks={"/opt": 320, "/mnt/disk": 320})  # in MiB
    drive.edit(lab, paths="{data: /mnt/disk/etcd}")
    return lab


def test_a_full_disk_is_refused_before_the_first_change(small_disks: Lab) -> None:
    faults.fill(small_disks.node("n2"), "/opt", leave_kb=40 << 10)  # leaves 40 MiB
    faults.fill(small_disks.node("n3"), "/mnt/disk", leave_kb=40 << 10)
    with drive.assert_untouched(small_disks):
        done = drive.assert_fails(small_disks, exit_codes.REFUSED, "nothing was changed")
    opt = "only 40 MiB free on /opt"
    data = "only 40 MiB free on /mnt/disk"
    drive.assert_line(done, "n2:", opt, "256 MiB are needed to install etcd")
    drive.assert_line(done, "n3:", data, "256 MiB are needed")
    assert not (small_disks.state / "certs").exists()


def test_disk_filling_up_during_deploy_is_reported_and_a_rerun_finishes(small_disks: Lab) -> None:
    second = small_disks.node("n2")
    third = small_disks.node("n3")

    # n2's disk for the programs fills up before they are unpacked.
    with _disk_filled(second, "/opt", when="id etcd"):  # deploy creates that user after its preflight
        done = drive.assert_fails(
            small_disks, exit_codes.FAILED, "/opt has", "KiB free", "KiB are needed", "free some space"
        )
    assert "n2" in done.err
    assert execute(second, "find /opt/etcd -mindepth 1 -type d") == "", done
    assert [path for path in drive.leftovers(small_disks) if path.startswith("n2:")] == []

    # n3's data disk fills up just before etcd starts. `-+` runs the command as root, and ignores its failure.
    fill_once = (
        "test -e /run/etcd-filled || { touch /run/etcd-filled; fallocate -l 318M /mnt/disk/lab-ballast; }"
    )
    write_drop_in(third, f"[Service]\nExecStartPre=-+/bin/sh -c '{fill_once}'\n")
    done = drive.assert_fails(
        small_disks,
        exit_codes.FAILED,
        "n3: the disk /mnt/disk on n3 is full",
        "free some space, then run `start`",
    )

    execute(third, "rm /etc/systemd/system/etcd.service.d/odd.conf")
    faults.free(third, "/mnt/disk")
    _deploy_and_verify(small_disks)
    assert drive.leftovers(small_disks) == []


@contextmanager
def _disk_filled(node: LabNode, folder: str, when: str) -> Iterator[None]:
    """Fill a node's disk until 10 MiB are free, as soon as the shell condition `when` holds. Free it after the block."""
    script = f"""until {when}; do sleep 0.01; done
        free=$(df -Pk {folder} | awk 'NR==2 {{print $4}}'); fallocate -l $((free - 10240))K {folder}/lab-ballast"""
    execute(node, 'systemd-run -q --unit=thief sh -c "$1"', script)
    try:
        yield
    finally:
        execute(node, "systemctl stop thief 2>/dev/null; true")
        faults.free(node, folder)


# -- a start that fails ----------------------------------------------------------------------


def write_drop_in(node: LabNode, text: str) -> None:
    """Write an operator's drop-in; deploy never touches it, and takes it into account."""
    execute(node, "mkdir -p /etc/systemd/system/etcd.service.d")
    write(node, "/etc/systemd/system/etcd.service.d/odd.conf", text.encode())


def test_a_failed_first_start_is_explained_node_by_node(lab3: Lab) -> None:
    bad_flag, bad_user, bad_key = lab3.nodes
    # The unit adds this variable to etcd's flags. The trial start, with which `deploy` tests the settings beforehand, does
    # not read this file.
    write(bad_flag, "/etc/odd.env", b"ETCDCTL_REMOTE_FIRST_START=--no-such-flag=1\n")
    write_drop_in(bad_flag, "[Service]\nEnvironmentFile=/etc/odd.env\n")
    write_drop_in(bad_user, "[Service]\nUser=nobody\n")
    # Mount another key over the peer key.
    write_drop_in(bad_key, f"[Service]\nBindReadOnlyPaths={drive.PKI}/etcdctl.key:{drive.PKI}/peer.key\n")

    # Two of the mistakes are found before any start.
    done = drive.assert_fails(lab3, exit_codes.REFUSED, "Install on all hosts failed on 2 hosts")
    drive.assert_line(done, "n2:", "the user nobody cannot write to /var/lib/etcd", "nothing was started")
    drive.assert_line(done, "n3:", "private key does not match public key", "nothing was started")

    # Only the real start finds the third.
    each([bad_user, bad_key], lambda node: execute(node, "rm /etc/systemd/system/etcd.service.d/odd.conf"))
    done = drive.assert_fails(lab3, exit_codes.FAILED, "Start all members together")
    drive.assert_line(done, "n1:", "does not support the flag --no-such-flag")
    drive.assert_line(done, "flag provided but not defined: -no-such-flag")
    drive.assert_line(done, "→", "remove `no-such-flag` from")

    each(lab3.nodes, lambda node: execute(node, "rm -f /etc/systemd/system/etcd.service.d/odd.conf"))
    _deploy_and_verify(lab3)
    assert drive.leftovers(lab3) == []


# -- the network -----------------------------------------------------------------------------


def test_blocked_link_between_two_nodes_is_refused_before_any_change(lab3: Lab) -> None:
    first, second, third = lab3.nodes
    faults.cut(first, second)
    with drive.assert_untouched(lab3):
        done = drive.assert_fails(lab3, exit_codes.REFUSED, "nothing was changed")
    for target, source in ((first, second), (second, first)):
        words = (f"port 2380 of {target.name} ({target.address})", f"from {source.name} ({source.address})")
        drive.assert_line(done, *words)
    assert f"of {third.name} " not in done.err

    faults.heal(first, second)
    assert drive.run(lab3, "check").code == 0


# -- helpers ---------------------------------------------------------------------------------


def _deploy_and_verify(lab: Lab) -> None:
    """Deploy, and assert that nothing is left to do and that every member reads a new key."""
    drive.deploy(lab)
    drive.assert_converged(lab)
    drive.put(lab.nodes[0], "deployed", "in the end")
    assert [drive.get(node, "deployed") for node in lab.nodes] == ["in the end"] * len(lab.nodes)
