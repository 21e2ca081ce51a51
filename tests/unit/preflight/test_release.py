"""Whether the wanted release is available is one finding, for this computer."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.observed.host.findings import Finding, Grade
from etcdctl_remote.preflight.facts import Facts
from etcdctl_remote.preflight.release import check_archives

from .host_facts import cluster, fresh_facts


def found(tmp_path: Path, *facts: Facts) -> list[Finding]:
    """Look for an archive of the inventory's in a folder."""
    wish = replace(cluster(), release=ReleaseSpec(archive=f"{tmp_path}/etcd-{{arch}}.tar.gz"))
    return check_archives(wish, facts, tmp_path / "cache")


def lacking(machine: str = "x86_64") -> Facts:
    return replace(fresh_facts(), installed=False, machine=machine)


def test_missing_archive_passes_when_every_host_has_the_release(tmp_path: Path) -> None:
    (one,) = found(tmp_path, replace(fresh_facts(), installed=True))
    assert (one.node, one.check, one.result) == ("laptop", "release", Grade.PASS)
    assert one.message == "every host has etcd 3.6.14"


def test_archive_is_checked_for_every_architecture_that_needs_it(tmp_path: Path) -> None:
    here = tmp_path / "etcd-amd64.tar.gz"
    here.write_bytes(b"archive")
    (tmp_path / "SHA256SUMS").write_text(f"{hashlib.sha256(b'archive').hexdigest()}  {here.name}\n")
    (one,) = found(tmp_path, lacking())
    assert (one.result, one.message) == (Grade.PASS, f"{here} exists and has the right checksum")
    (one,) = found(tmp_path, lacking(), lacking("aarch64"))
    assert one.result is Grade.FAIL
    assert f"{here} exists" in one.message
    assert f"{tmp_path}/etcd-arm64.tar.gz: there is no such archive (etcd 3.6.14, arm64) → put" in one.message


def test_without_an_architecture_there_is_no_finding(tmp_path: Path) -> None:
    assert found(tmp_path) == []
    assert found(tmp_path, lacking("riscv64")) == []
