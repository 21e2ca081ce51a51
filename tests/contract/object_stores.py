"""Object stores on loopback: moto, which emulates Amazon's and Google's API, and Azure's own emulator."""

import base64
import hmac
import os
import shutil
import subprocess
import sys
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.request import Request

from etcdctl_remote.features.lab.releases import cache
from tests.ports import free_port
from tests.waiting import PATIENCE, until

from .s3_server import LOCKED

SECRET = "dGVzdA=="
KEYS = {
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test",
    "GOOGLE_BEARER_TOKEN": "test",
    "AZURE_STORAGE_ACCOUNT_NAME": "test",
    "AZURE_STORAGE_ACCOUNT_KEY": SECRET,
}
RETENTION = (
    b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    b"<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)
AZURITE = "3.35.0"
CACHE = cache()
"""The real user's cache. It is looked up at import, because some tests change `HOME`."""


@contextmanager
def moto() -> Iterator[int]:
    """Run moto's server with the buckets `backups` and `locked`, and yield its port."""
    port = free_port()
    words = (sys.executable, "-m", "tests.contract.s3_server", str(port))
    bucket = Request(f"http://127.0.0.1:{port}/backups", method="PUT")
    with _serving(words, lambda: bucket):
        _create_locked_bucket(f"http://127.0.0.1:{port}/{LOCKED}")
        yield port


def _create_locked_bucket(url: str) -> None:
    """Create a bucket with object lock and a default retention."""
    lock = {"x-amz-bucket-object-lock-enabled": "true"}
    xml = {"Content-Type": "application/xml"}
    create = Request(url, method="PUT", headers=lock)  # noqa: S310 (our own)
    set_retention = Request(f"{url}?object-lock", RETENTION, xml, method="PUT")  # noqa: S310
    for request in (create, set_retention):
        urllib.request.urlopen(request).close()  # noqa: S310


@contextmanager
def azurite() -> Iterator[int]:
    """Run Azure's emulator with the container `backups`, and yield its port. npm downloads it once."""
    port = free_port()
    program = _install_azurite() / "node_modules/azurite/dist/src/blob/main.js"
    flags = ("--inMemoryPersistence", "--skipApiVersionCheck", "--disableTelemetry")
    words = ("node", str(program), "--blobHost=127.0.0.1", f"--blobPort={port}", *flags)
    with _serving(words, lambda: _container_request(port), {"AZURITE_ACCOUNTS": f"test:{SECRET}"}):
        yield port


def _install_azurite() -> Path:
    """Install the emulator unless it is cached, and return its folder. The folder appears only when it is complete."""
    place = CACHE / f"azurite-{AZURITE}"
    if not place.exists():
        part = place.with_name(f"{place.name}.part")
        shutil.rmtree(part, ignore_errors=True)
        part.mkdir(parents=True)
        words = ("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", str(part))
        subprocess.run([*words, f"azurite@{AZURITE}"], check=True, capture_output=True)
        part.rename(place)
    return place


def _container_request(port: int) -> Request:
    """Build the request that creates the container. Azure's signature has a line for each header, and most are empty."""
    headers = {"x-ms-date": f"{datetime.now(UTC):%a, %d %b %Y %H:%M:%S} GMT", "x-ms-version": "2021-08-06"}
    header_lines = "\n".join(f"{name}:{value}" for name, value in headers.items())
    signed = "PUT" + "\n" * 12 + f"{header_lines}\n/test/test/backups\nrestype:container"
    signature = hmac.digest(base64.b64decode(SECRET), signed.encode(), "sha256")
    headers["Authorization"] = f"SharedKey test:{base64.b64encode(signature).decode()}"
    url = f"http://127.0.0.1:{port}/test/backups?restype=container"
    return Request(url, method="PUT", headers=headers)


@contextmanager
def _serving(
    words: Sequence[str], make_request: Callable[[], Request], variables: Mapping[str, str] = {}
) -> Iterator[None]:
    """Run a server, and wait until it has accepted a request."""
    environment = os.environ | variables
    process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=environment)

    def accepts_request() -> bool:
        assert process.poll() is None
        with suppress(OSError):
            urllib.request.urlopen(make_request()).close()  # noqa: S310 (our own)
            return True
        return False

    try:
        until(accepts_request)
        yield
    finally:
        process.terminate()
        process.wait(PATIENCE)
