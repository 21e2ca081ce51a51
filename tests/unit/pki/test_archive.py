"""A backup's tar archive of the certificate store is untrusted. `unpack` gives a store of the expected shape, or an error.

All entries must be below a folder with the cluster's name, here `demo`. The only link allowed is `current`, to one of the
`generations` of certificates. "x.age" is the archive's name in messages.
"""

import io
import struct
import tarfile
from collections.abc import Iterable
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.errors import UsageError
from etcdctl_remote.pki import archive
from etcdctl_remote.pki.archive import StoreArchive, pack, unpack, write
from etcdctl_remote.values.secret import Secret

STORE = StoreArchive(
    "demo",
    {"ca/0001/ca.crt": b"crt", "generations/0003/generation.json": b"{}", "current": "generations/0003"},
)


def tar(entries: Iterable[tuple[str, bytes | str]]) -> Secret:
    """Build a tar archive. Bytes become a file, and a string becomes a symlink to that target."""
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as file:
        for name, content in entries:
            entry = tarfile.TarInfo(name)
            if isinstance(content, str):
                entry.type = tarfile.SYMTYPE
                entry.linkname = content
                file.addfile(entry)
            else:
                entry.size = len(content)
                file.addfile(entry, io.BytesIO(content))
    return Secret(stream.getvalue())


@pytest.mark.parametrize("target", ["generations/0003", "/home/you/certs/demo/generations/0003"])
def test_current_link_is_rewritten_to_point_into_the_store(target: str, tmp_path: Path) -> None:
    unpacked = unpack(tar([("demo/generations/0003/n1/x", b"x"), ("demo/current", target)]), "x.age")
    write(unpacked, tmp_path / "demo")
    assert (tmp_path / "demo" / "current").resolve() == tmp_path / "demo" / "generations" / "0003"


@pytest.mark.parametrize(
    "entries",
    [
        [("demo/current", "/etc")],
        [("demo/current", "..")],
        [("demo/current", "")],
        [("demo/current", "generations/../..")],
        [("demo/current", "generations/0001"), ("demo/current/planted", b"x")],
        [("demo/current/planted", b"x")],
        [("demo/ca", "generations/0001")],
        [("demo/../../planted", b"x")],
        [("/demo/planted", b"x")],
        [("planted", b"x")],
    ],
)
def test_entries_outside_the_store_are_refused(entries: list[tuple[str, bytes | str]]) -> None:
    with pytest.raises(UsageError, match=r"x\.age is not a backup of certificates.*; nothing was changed"):
        unpack(tar(entries), "x.age")


def test_ds_store_files_in_an_older_archive_are_left_out() -> None:
    """Otherwise the archive would never equal the store that was restored from it."""
    entries = [("demo/.DS_Store", b"Bud1"), ("demo/ca/.DS_Store", b"Bud1"), ("demo/ca/0001/ca.crt", b"crt")]
    assert unpack(tar(entries), "x.age").tree == {"ca/0001/ca.crt": b"crt"}


def sparse_tar(size: int) -> Secret:
    """Return a tiny archive with a GNU sparse file that claims this size."""
    head = bytearray(tarfile.TarInfo("demo/ca/0001/ca.crt").tobuf(tarfile.GNU_FORMAT))
    head[156:157] = tarfile.GNUTYPE_SPARSE  # the entry's type
    head[257:265] = b"ustar  \0"  # GNU's magic
    head[386:398] = b"00000000000\0"  # the offset of the only piece of data
    head[398:410] = b"00000000000\0"  # its length
    head[483:495] = b"\x80" + size.to_bytes(11)  # the claimed size, in base 256
    head[148:156] = b" " * 8  # the checksum is computed with spaces in its own place
    head[148:156] = b"%06o\0 " % sum(head)
    return Secret(bytes(head) + bytes(1024))  # two empty blocks end a tar archive


def test_sparse_file_is_refused() -> None:
    with tarfile.open(fileobj=io.BytesIO(sparse_tar(1 << 50).reveal)) as file:
        assert file.getmembers()[0].size == 1 << 50
    with pytest.raises(UsageError, match="is not a regular file or the link"):
        unpack(sparse_tar(1 << 50), "x.age")


def test_archive_with_too_many_files_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archive, "MAX_FILES", 9)
    assert len(unpack(tar((f"demo/{number}", b"") for number in range(9)), "x.age").tree) == 9
    with pytest.raises(UsageError, match="more than 9 files"):
        unpack(tar((f"demo/{number}", b"") for number in range(10)), "x.age")


def long_name_headers(count: int) -> bytes:
    """Return this many consecutive GNU long-name headers. tarfile recurses once for each."""
    entry = tarfile.TarInfo("././@LongLink")
    entry.type = tarfile.GNUTYPE_LONGNAME
    return entry.tobuf(tarfile.GNU_FORMAT) * count


INTACT = pack(STORE).reveal


@settings(deadline=None)
@given(at=st.integers(0, len(INTACT)), piece=st.binary(max_size=12), removed=st.integers(0, 9))
@example(at=0, piece=long_name_headers(5000), removed=0)
# A header has the file's size at byte 124. The first of these sizes is huge, and the second is negative.
@example(at=124, piece=b"\x80" + struct.pack(">QHB", 1 << 60, 0, 0), removed=0)
@example(at=124, piece=b"\xff" * 12, removed=0)
def test_damaged_archive_unpacks_or_is_refused_without_a_crash(at: int, piece: bytes, removed: int) -> None:
    """`piece` overwrites the bytes from `at` on, and the next `removed` bytes are cut out."""
    try:
        unpacked = unpack(Secret(INTACT[:at] + piece + INTACT[at + len(piece) + removed :]), "x.age")
    except UsageError:
        return
    assert all(isinstance(content, bytes) or name == "current" for name, content in unpacked.tree.items())
