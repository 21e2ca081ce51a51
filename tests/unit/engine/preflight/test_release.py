"""The check that the release is available gives one finding, for this computer."""

import hashlib
from dataclasses import replace
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.engine.preflight.release import check_archives
from etcdctl_remote.observed.host.findings import CheckResult, Grade

from .host_facts import cluster, fresh_facts


def check_release(tmp_path: Path, *facts: Facts) -> list[CheckResult]:
    """Run the check with an inventory that names local archives in `tmp_path`."""
    spec = replace(cluster(), release=ReleaseSpec(archive=f"{tmp_path}/etcd-{{arch}}.tar.gz"))
    return check_archives(spec, facts, tmp_path / "cache")


def host_without_release(machine: str = "x86_64") -> Facts:
    return replace(fresh_facts(), installed=False, machine=machine)


def test_missing_archive_passes_when_every_host_has_the_release(tmp_path: Path) -> None:
    (finding,) = check_release(tmp_path, replace(fresh_facts(), installed=True))
    assert (finding.node, finding.check, finding.result) == ("laptop", "release", Grade.PASS)
    assert finding.message == "every host has etcd 3.6.14"


def test_archive_is_checked_for_every_architecture_that_needs_it(tmp_path: Path) -> None:
    archive = tmp_path / "etcd-amd64.tar.gz"
    archive.write_bytes(b"archive")
    (tmp_path / "SHA256SUMS").write_text(f"{hashlib.sha256(b'archive').hexdigest()}  {archive.name}\n")
    (finding,) = check_release(tmp_path, host_without_release())
    assert (finding.result, finding.message) == (Grade.PASS, f"{archive} exists and has the right checksum")
    (finding,) = check_release(tmp_path, host_without_release(), host_without_release("aarch64"))
    assert finding.result is Grade.FAIL
    assert f"{archive} exists" in finding.message
    assert (
        f"{tmp_path}/etcd-arm64.tar.gz: there is no such archive (etcd 3.6.14, arm64): put" in finding.message
    )


def test_without_an_architecture_there_is_no_finding(tmp_path: Path) -> None:
    assert check_release(tmp_path) == []
    # We know no release for this machine.
    assert check_release(tmp_path, host_without_release("riscv64")) == []
