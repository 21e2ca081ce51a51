"""Snapshots as other tools store them."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import io
import lzma
import shutil
import tarfile
import zipfile
from contextlib import suppress

import pytest

from etcdctl_remote.backups import packed
from etcdctl_remote.backups.folder import Folder
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.operations.backups.fetch import Fetcher
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.observed.bolt import database

SNAPSHOT = database() + hashlib.sha256(database()).digest()


def zipped(files, method=zipfile.ZIP_DEFLATED, flags=0):
    with zipfile.ZipFile(data := io.BytesIO(), "w", method) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
            archive.getinfo(name).flag_bits |= flags
    return data.getvalue()


def tarred(files):
    with tarfile.open(fileobj=(data := io.BytesIO()), mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
        link = tarfile.TarInfo("latest")
        link.type = tarfile.SYMTYPE
        link.linkname = name
        archive.addfile(link)
    return data.getvalue()


def fetched(folder, data):
    (folder / "stored").write_bytes(data)
    (folder / "spool").mkdir()
    return Fetcher(cluster_spec(), [Folder(folder)], folder / "spool").take("stored")


FORMS = {
    "gzip": gzip.compress(SNAPSHOT),
    "gzip in parts": gzip.compress(SNAPSHOT[:10]) + gzip.compress(SNAPSHOT[10:]),
    "k3s": zipped({"on-demand-n1-1643147887": SNAPSHOT}),
    "RKE": zipped({"/backup/2021-01-08T21:16:56Z_etcd": SNAPSHOT, "/etc/kubernetes/a.rkestate": b"{}"}),
    "macOS": zipped({"__MACOSX/": b"", "__MACOSX/._a.db": b"\0\5\x16\7", "a.db": SNAPSHOT}),
    "tar": tarred({"../a.db": SNAPSHOT}),
    "tar.gz": gzip.compress(tarred({"pki/ca.crt": b"text", "a.db": SNAPSHOT})),
    "data directory": gzip.compress(tarred({"member/snap/db": database(), "member/wal/0.wal": bytes(999)})),
}
REFUSED = {
    "packed with xz": lzma.compress(SNAPSHOT, preset=0),
    "packed with bzip2": bz2.compress(SNAPSHOT),
    "content is not a snapshot": gzip.compress(b"{}"),
    r"2 snapshots \(a, b\)": zipped({"a": SNAPSHOT, "b": SNAPSHOT}),
    "its files: a.gz": tarred({"a.gz": FORMS["gzip"]}),
    "its files: none": zipped({}),
    "with a password": zipped({"a": SNAPSHOT}, flags=1),
    "another method": zipped({"a": SNAPSHOT}, zipfile.ZIP_BZIP2),
    "cannot be unpacked": FORMS["gzip"][:-20],
    "not a complete snapshot": gzip.compress(SNAPSHOT[:-1]),
}


@pytest.mark.parametrize("form", FORMS)
def test_only_the_snapshot_is_unpacked_and_the_stored_file_stays(tmp_path, form):
    found = fetched(tmp_path, FORMS[form])
    assert (found.path.read_bytes(), found.raw) == (SNAPSHOT, form == "data directory")
    assert found.path.stat().st_mode & 0o777 == 0o600
    assert {each for each in tmp_path.rglob("*") if each.is_file()} == {tmp_path / "stored", found.path}
    assert (tmp_path / "stored").read_bytes() == FORMS[form]


@pytest.mark.parametrize("said", REFUSED)
def test_what_cannot_be_read_is_refused_with_its_cause(tmp_path, said):
    with pytest.raises(Refused, match=f"stored .*{said}.*nothing was changed"):
        fetched(tmp_path, REFUSED[said])
    assert list((tmp_path / "spool").iterdir()) == []


@pytest.mark.parametrize("form", ["RKE", "tar", "tar.gz"])
@pytest.mark.parametrize(("limit", "value"), [("MAX_UNPACKED_BYTES", len(SNAPSHOT) - 1), ("ENTRIES", 1)])
def test_an_archive_beyond_a_limit_is_refused(tmp_path, monkeypatch, form, limit, value):
    monkeypatch.setattr(packed, limit, value)
    with pytest.raises(Refused, match="more than"):
        fetched(tmp_path, FORMS[form])


def test_unpacking_stops_before_the_disk_is_full(tmp_path, monkeypatch):
    monkeypatch.setattr(packed, "SPARE", shutil.disk_usage(tmp_path).total + 1)
    with pytest.raises(Failed, match="are free"):
        fetched(tmp_path, FORMS["gzip"])


@pytest.mark.parametrize("form", ["RKE", "tar.gz"])
def test_a_wrong_byte_anywhere_is_refused_or_harmless(tmp_path, form):
    path = tmp_path / "stored"
    for at in range(4, len(FORMS[form])):
        data = bytearray(FORMS[form])
        data[at] ^= 0xFF
        path.write_bytes(data)
        with suppress(Refused):
            packed.unpack(path, lambda size: None)
            assert path.read_bytes() == SNAPSHOT
