"""Snapshots as other tools store them, in gzip, zip or tar: each is unpacked, or refused with the cause."""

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

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups.fetch import Fetcher
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored import packed
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.observed.bolt import database

SNAPSHOT = database() + hashlib.sha256(database()).digest()  # etcd appends the database's SHA-256


def make_zip(files, method=zipfile.ZIP_DEFLATED, flags=0):
    with zipfile.ZipFile(data := io.BytesIO(), "w", method) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
            archive.getinfo(name).flag_bits |= flags
    return data.getvalue()


def make_tar(files):
    """Return a tar archive of these files, and of a link `latest` to the last one."""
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


def fetch_backup(folder, data):
    """Store the data as the file `stored`, and fetch it as a restore would, into the temporary folder `spool`."""
    (folder / "stored").write_bytes(data)
    (folder / "spool").mkdir()
    return Fetcher(cluster_spec(), [Folder(folder)], folder / "spool").take("stored")


FORMS = {
    "gzip": gzip.compress(SNAPSHOT),
    "gzip in parts": gzip.compress(SNAPSHOT[:10]) + gzip.compress(SNAPSHOT[10:]),
    "k3s": make_zip({"on-demand-n1-1643147887": SNAPSHOT}),
    "RKE": make_zip({"/backup/2021-01-08T21:16:56Z_etcd": SNAPSHOT, "/etc/kubernetes/a.rkestate": b"{}"}),
    "macOS": make_zip({"__MACOSX/": b"", "__MACOSX/._a.db": b"\0\5\x16\7", "a.db": SNAPSHOT}),
    "tar": make_tar({"../a.db": SNAPSHOT}),
    "tar.gz": gzip.compress(make_tar({"pki/ca.crt": b"text", "a.db": SNAPSHOT})),
    "data directory": gzip.compress(make_tar({"member/snap/db": database(), "member/wal/0.wal": bytes(999)})),
}
# Each key is a pattern that the refusal must match.
REFUSED = {
    "packed with xz": lzma.compress(SNAPSHOT, preset=0),
    "packed with bzip2": bz2.compress(SNAPSHOT),
    "content is not a snapshot": gzip.compress(b"{}"),
    r"2 snapshots \(a, b\)": make_zip({"a": SNAPSHOT, "b": SNAPSHOT}),
    "its files: a.gz": make_tar({"a.gz": FORMS["gzip"]}),
    "its files: none": make_zip({}),
    "with a password": make_zip({"a": SNAPSHOT}, flags=1),  # this flag marks an entry as encrypted
    "another method": make_zip({"a": SNAPSHOT}, zipfile.ZIP_BZIP2),
    "cannot be unpacked": FORMS["gzip"][:-20],
    "not a complete snapshot": gzip.compress(SNAPSHOT[:-1]),
}


@pytest.mark.parametrize("form", FORMS)
def test_only_the_snapshot_is_unpacked_and_the_stored_file_stays(tmp_path, form):
    backup = fetch_backup(tmp_path, FORMS[form])
    # `raw`: the backup is a member's database file, and not a snapshot.
    assert (backup.path.read_bytes(), backup.raw) == (SNAPSHOT, form == "data directory")
    assert backup.path.stat().st_mode & 0o777 == 0o600
    assert {each for each in tmp_path.rglob("*") if each.is_file()} == {tmp_path / "stored", backup.path}
    assert (tmp_path / "stored").read_bytes() == FORMS[form]


@pytest.mark.parametrize("cause", REFUSED)
def test_what_cannot_be_read_is_refused_with_its_cause(tmp_path, cause):
    with pytest.raises(Refused, match=f"stored .*{cause}.*nothing was changed"):
        fetch_backup(tmp_path, REFUSED[cause])
    assert list((tmp_path / "spool").iterdir()) == []


# Each of these archives has more than one entry.
@pytest.mark.parametrize("form", ["RKE", "tar", "tar.gz"])
@pytest.mark.parametrize(("limit", "value"), [("MAX_UNPACKED_BYTES", len(SNAPSHOT) - 1), ("ENTRIES", 1)])
def test_an_archive_beyond_a_limit_is_refused(tmp_path, monkeypatch, form, limit, value):
    monkeypatch.setattr(packed, limit, value)
    with pytest.raises(Refused, match="more than"):
        fetch_backup(tmp_path, FORMS[form])


def test_unpacking_stops_before_the_disk_is_full(tmp_path, monkeypatch):
    # SPARE is the space that must stay free. Demand more than the whole disk.
    monkeypatch.setattr(packed, "SPARE", shutil.disk_usage(tmp_path).total + 1)
    with pytest.raises(Failed, match="are free"):
        fetch_backup(tmp_path, FORMS["gzip"])


@pytest.mark.parametrize("form", ["RKE", "tar.gz"])
def test_a_wrong_byte_anywhere_is_refused_or_harmless(tmp_path, form):
    path = tmp_path / "stored"
    for at in range(4, len(FORMS[form])):  # the first bytes tell the format
        data = bytearray(FORMS[form])
        data[at] ^= 0xFF
        path.write_bytes(data)
        with suppress(Refused):
            packed.unpack(path, lambda size: None)
            assert path.read_bytes() == SNAPSHOT
