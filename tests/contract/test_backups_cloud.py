"""Uploads to an object store are atomic, survive broken connections, and need little memory.

Google's API is close to Amazon's, so the same server answers both. It does not implement Google's preconditions.

The servers are local emulators: moto for `s3` and `gs`, and Azurite for `az`. A `Relay` is a TCP proxy in front of one,
which breaks the transfer after a given number of bytes. `PART` is the size of one part of a multipart upload.
"""

import hashlib
import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.backup_locations import parse
from etcdctl_remote.errors import Failed, Refused, Unreachable
from etcdctl_remote.features.backups.locations.cloud import PART, Bucket
from tests.waiting import PATIENCE

from .object_stores import KEYS, azurite, moto
from .relay import Relay
from .s3_server import LOCKED

pytestmark = pytest.mark.slow

NAME = "demo-20261220T101500Z.db"
SIZE = 5 * PART + 12_345
QUICK = timedelta(seconds=2)
PATIENT = timedelta(seconds=PATIENCE)
each_kind = pytest.mark.parametrize(
    "kind", ["s3", *(pytest.param(kind, marks=pytest.mark.long) for kind in ("gs", "az"))]
)
OpenBucket = Callable[..., Bucket]


def ignore_progress(count: int) -> None:
    pass


@pytest.fixture(scope="module")
def amazon() -> Iterator[int]:
    with moto() as port:
        yield port


@pytest.fixture(scope="module")
def azure() -> Iterator[int]:
    if not shutil.which("npm"):
        pytest.skip("npm is not installed: it fetches Azure's emulator")
    with azurite() as port:
        yield port


@pytest.fixture
def server(kind: str, request: pytest.FixtureRequest) -> int:
    """Return the port of the server for this kind of store."""
    port: int = request.getfixturevalue("azure" if kind == "az" else "amazon")
    return port


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("source") / "source"
    path.write_bytes(os.urandom(SIZE))
    return path


@pytest.fixture(autouse=True)
def keys(no_cloud_credentials: None, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in KEYS.items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def kind() -> str:
    """The default kind of store, for tests that are not parametrized with `each_kind`."""
    return "s3"


@pytest.fixture
def bucket(kind: str, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> OpenBucket:
    """Return a function that opens a store through a given port. Each test has a prefix of its own.

    `within` names the bucket, `below` extends the prefix, and `patience` is how long a failing request is retried.
    """

    def open_bucket(
        port: int, below: str = "", within: str = "backups", patience: timedelta = PATIENT
    ) -> Bucket:
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{port}")
        monkeypatch.setenv("GOOGLE_BASE_URL", f"http://127.0.0.1:{port}")
        monkeypatch.setenv("AZURE_STORAGE_ENDPOINT", f"http://127.0.0.1:{port}/test")
        url = f"{kind}://{within}/{kind}/{request.node.originalname}{below}"
        return Bucket(url, parse(url), patience=patience)

    return open_bucket


@each_kind
def test_large_small_and_empty_objects_round_trip(
    server: int, bucket: OpenBucket, source: Path, tmp_path: Path
) -> None:
    store = bucket(server)
    assert store.sizes() == {}
    small = tmp_path / "small"
    empty = tmp_path / "empty"
    small.write_bytes(b"small")
    empty.touch()
    files = {NAME: source, f"{NAME}.json": small, "empty": empty}

    for name, path in files.items():
        sent: list[int] = []
        store.put(name, path, sent.append)
        assert sum(sent) == path.stat().st_size
        sent.clear()
        store.get(name, tmp_path / "back", sent.append)
        assert sum(sent) == path.stat().st_size
        assert (tmp_path / "back").read_bytes() == path.read_bytes()
        assert store.checksum(name) == hashlib.sha256(path.read_bytes()).hexdigest()
        (tmp_path / "back").unlink()

    # An object below a deeper prefix is not listed.
    bucket(server, below="/deeper").put("other", small, ignore_progress)
    assert store.sizes() == {name: path.stat().st_size for name, path in sorted(files.items())}

    for _ in range(2):  # removing it twice is no error
        store.remove(NAME)
    assert NAME not in store.sizes()
    with pytest.raises(Failed, match=f"{NAME} was not found"):
        store.get(NAME, tmp_path / "back", ignore_progress)


@each_kind
def test_upload_refuses_to_overwrite_a_different_object(
    server: int, bucket: OpenBucket, source: Path, tmp_path: Path
) -> None:
    store = bucket(server)
    same_size = tmp_path / "other"
    same_size.write_bytes(os.urandom(SIZE))
    store.put(NAME, source, ignore_progress)
    store.put(NAME, source, ignore_progress)  # the same content again is no error
    with pytest.raises(Refused, match=f"a different file named {NAME} already exists"):
        store.put(NAME, same_size, ignore_progress)
    store.get(NAME, tmp_path / "back", ignore_progress)
    assert (tmp_path / "back").read_bytes() == source.read_bytes()


@pytest.mark.parametrize("large", [True, False])
def test_upload_works_on_a_bucket_with_object_lock(
    server: int, bucket: OpenBucket, source: Path, tmp_path: Path, *, large: bool
) -> None:
    """With object lock, Amazon demands a checksum for each object and each part. The progress counts each byte once."""
    small = tmp_path / "small"
    small.write_bytes(b"small")
    path = source if large else small
    sent = list[int]()
    store = bucket(server, below=f"/{path.name}", within=LOCKED)
    store.put("one", path, sent.append)
    assert sum(sent) == path.stat().st_size
    store.put("two", small, ignore_progress)
    store.get("one", tmp_path / "back", ignore_progress)
    assert (tmp_path / "back").read_bytes() == path.read_bytes()
    with pytest.raises(Refused, match="a different file named two already exists"):
        store.put("two", source, ignore_progress)


@each_kind
def test_transfers_survive_dropped_connections(
    server: int, bucket: OpenBucket, source: Path, tmp_path: Path
) -> None:
    upload = Relay(server, resets_at=[PART // 2, 2 * PART, 4 * PART])
    bucket(upload.port).put(NAME, source, ignore_progress)
    download = Relay(server, resets_at=[PART // 2, 2 * PART, 4 * PART], counts_received=True)
    bucket(download.port).get(NAME, tmp_path / "back", ignore_progress)
    assert (upload.resets_at, download.resets_at) == ([], [])  # every cut has happened
    assert (tmp_path / "back").read_bytes() == source.read_bytes()


@pytest.mark.long
@each_kind
def test_store_outage_leaves_no_partial_file_and_a_retry_succeeds(
    server: int, bucket: OpenBucket, source: Path, tmp_path: Path
) -> None:
    upload = Relay(server, dies_at=2 * PART)
    with pytest.raises(Unreachable, match=r"cannot be .*: Connection refused"):
        bucket(upload.port, patience=QUICK).put(NAME, source, ignore_progress)
    store = bucket(server)
    assert store.sizes() == {}
    store.put(NAME, source, ignore_progress)

    download = Relay(server, dies_at=2 * PART, counts_received=True)
    with pytest.raises(Unreachable):
        bucket(download.port, patience=QUICK).get(NAME, tmp_path / "back", ignore_progress)
    assert sorted(path.name for path in tmp_path.glob("*back*")) == []


def test_upload_corrupted_in_transit_fails_and_leaves_no_object(
    server: int, bucket: OpenBucket, source: Path
) -> None:
    """This server does not verify the upload's signature, so our own comparison must find the damage."""
    store = bucket(Relay(server, corrupts_at=3 * PART).port)
    with pytest.raises(Failed, match=f"the stored copy of {NAME} differs from the uploaded file"):
        store.put(NAME, source, ignore_progress)
    assert store.sizes() == {}


ROUND_TRIP = """
import sys
from pathlib import Path
from etcdctl_remote.features.backups.locations.cloud import Bucket
from etcdctl_remote.desired.inventory.backup_locations import parse
store = Bucket(sys.argv[1], parse(sys.argv[1]))
store.put("large", Path(sys.argv[2]), lambda count: None)
store.get("large", Path(sys.argv[2] + ".back"), lambda count: None)
print(next(line.split()[1] for line in open("/proc/self/status") if line.startswith("VmHWM")))
"""
"""A program that uploads a file and downloads it again. It takes the URL and the file, and prints its peak memory in KiB."""


@pytest.mark.long
def test_transfer_of_200_mib_uses_less_than_150_mib_of_memory(
    server: int, bucket: OpenBucket, tmp_path: Path
) -> None:
    large = tmp_path / "large"
    with large.open("wb") as file:
        file.truncate(200 << 20)
    words = [sys.executable, "-c", ROUND_TRIP, bucket(server).url, str(large)]
    done = subprocess.run(words, check=True, capture_output=True, text=True)
    assert int(done.stdout) < 150 << 10  # KiB


def test_ctrl_c_interrupts_a_request_to_a_silent_store(source: Path) -> None:
    """The store never answers, and the library would wait for an hour."""
    long_timeout = (
        "from datetime import timedelta\nfrom etcdctl_remote.features.backups.locations import cloud\n"
    )
    long_timeout += "cloud.QUICK_TIMEOUT = timedelta(hours=1)\n"
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"s3://backups/x?endpoint=http://127.0.0.1:{silent.getsockname()[1]}"
        words = [sys.executable, "-c", long_timeout + ROUND_TRIP, url, str(source)]
        process = subprocess.Popen(words, stderr=subprocess.PIPE, text=True)
        silent.accept()  # the program has begun its request
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate(timeout=PATIENCE)
    assert errors.strip().endswith("KeyboardInterrupt")
