"""Fill a member's database quickly, and measure how long members do not answer."""

import base64
import http.client
import itertools
import json
import os
import ssl
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each

from . import drive

TXN_BYTES = 1_000_000
"""Bytes in one transaction. etcd's limit is 1.5 MiB."""
TXN_OPERATIONS = 100
"""Operations in one transaction. etcd's limit is 128."""


def tls_context(node: LabNode, folder: Path) -> ssl.SSLContext:
    """Return a TLS context with the certificates of a node's own etcdctl."""
    for name in ("ca.crt", "etcdctl.crt", "etcdctl.key"):
        (folder / name).write_text(execute(node, 'cat "$1"', f"{drive.PKI}/{name}"), "utf-8")
    context = ssl.create_default_context(cafile=str(folder / "ca.crt"))
    context.load_cert_chain(folder / "etcdctl.crt", folder / "etcdctl.key")
    return context


class GatewayClient:
    """A connection to a member's JSON gateway."""

    def __init__(self, node: LabNode, context: ssl.SSLContext, timeout: float = 60) -> None:
        self._connection = http.client.HTTPSConnection(node.address, 2379, context=context, timeout=timeout)

    def __call__(self, path: str, body: object) -> Any:
        """Send a request. Raises AssertionError with etcd's answer if it fails."""
        self._connection.request("POST", path, json.dumps(body))
        response = self._connection.getresponse()
        text = response.read()
        assert response.status == 200, text[:300]
        return json.loads(text)

    def close(self) -> None:
        self._connection.close()


def to_base64(raw: bytes) -> str:
    """Encode bytes in base64, as the gateway expects."""
    return base64.b64encode(raw).decode()


def fill(gateway: GatewayClient, megabytes: int, prefix: str = "fill") -> None:
    """Write this many megabytes, in values of ten kilobytes."""
    for number in range(megabytes):
        puts = [
            {
                "requestPut": {
                    "key": to_base64(f"{prefix}/{number:05}/{part:03}".encode()),
                    "value": to_base64(os.urandom(TXN_BYTES // TXN_OPERATIONS)),
                }
            }
            for part in range(TXN_OPERATIONS)
        ]
        gateway("/v3/kv/txn", {"success": puts})


def fill_with_text(gateway: GatewayClient, size: int) -> None:
    """Put JSON documents until the database has this many bytes. `gzip -1` leaves about 30 % of them."""
    for number in itertools.count():
        if int(gateway("/v3/maintenance/status", {})["dbSize"]) >= size:
            return
        puts = [
            {
                "requestPut": {
                    "key": to_base64(b"text/%05d/%03d" % (number, part)),
                    "value": to_base64(document()),
                }
            }
            for part in range(TXN_OPERATIONS)
        ]
        gateway("/v3/kv/txn", {"success": puts})


@contextmanager
def writing(gateway: GatewayClient) -> Iterator[None]:
    """Write one key up to 50 times a second during the block, for ten minutes at most."""
    ended = threading.Event()

    def write() -> None:
        for _ in range(30_000):
            gateway("/v3/kv/put", {"key": to_base64(b"busy"), "value": to_base64(b"value")})
            if ended.wait(0.02):
                return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            ended.set()
        writer.result()


def document() -> bytes:
    """Return a few kilobytes of JSON with random names."""
    items = [
        {"name": f"pod-{os.urandom(4).hex()}", "uid": os.urandom(6).hex(), "phase": "Running"}
        for _ in range(55)
    ]
    return json.dumps(items).encode()


def delete(gateway: GatewayClient, prefix: str, until: str = "") -> None:
    """Delete the keys below a prefix, or only those before `until`. Their history stays until a compaction."""
    end = f"{prefix}/{until}" if until else f"{prefix}0"  # "0" is the character after "/"
    gateway(
        "/v3/kv/deleterange", {"key": to_base64(f"{prefix}/".encode()), "range_end": to_base64(end.encode())}
    )


def sizes(lab: Lab) -> dict[str, tuple[int, int]]:
    """Return how big each member's database is, and how much of it is in use."""
    output = each(lab.nodes, lambda node: execute(node, "etcdctl.sh endpoint status -w json"))
    statuses = [json.loads(line)[0]["Status"] for line in output]
    return {
        node.name: (status["dbSize"], status["dbSizeInUse"])
        for node, status in zip(lab.nodes, statuses, strict=True)
    }


@contextmanager
def measuring_waits(lab: Lab, context: ssl.SSLContext) -> Iterator[dict[str, float]]:
    """Poll each member with serializable reads during the block. Yield each member's longest wait, in seconds."""
    longest = {node.name: 0.0 for node in lab.nodes}
    ended = threading.Event()

    def poll(node: LabNode) -> None:
        gateway = GatewayClient(node, context)
        while not ended.is_set():
            began = time.monotonic()
            with suppress(OSError, http.client.HTTPException):
                gateway("/v3/kv/range", {"key": to_base64(b"x"), "serializable": True})
            longest[node.name] = max(longest[node.name], time.monotonic() - began)
            ended.wait(0.02)
        gateway.close()

    threads = [threading.Thread(target=poll, args=(node,), daemon=True) for node in lab.nodes]
    for thread in threads:
        thread.start()
    try:
        yield longest
    finally:
        ended.set()
        for thread in threads:
            thread.join()
