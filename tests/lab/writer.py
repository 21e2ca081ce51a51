"""Clients that keep writing over TLS, and record every request.

`python tests/lab/writer.py FOLDER fresh|kept PAUSE WAIT URL…` writes until FOLDER/stop appears, and then saves its
results in FOLDER/MODE.json. `fresh` opens a new TLS connection for every write, and `kept` keeps one to each member. It
prints a line after the first acknowledged write.

WAIT is the timeout in seconds of each phase of a request. If FOLDER/retry exists, a failed write is recorded and retried
on the next member for up to 15 times WAIT, with a pause after each round, as client libraries do. When
FOLDER/{ca.crt,client.pem} change, the next connection uses the new files.
"""

import base64
import http.client
import json
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import cycle, pairwise
from pathlib import Path
from select import select
from typing import Any, Literal
from urllib.parse import urlsplit

from etcdctl_remote.features.lab.model import Lab

TIMEOUT = 0.2
"""The timeout in seconds of each phase of a request: connection, handshake and answer."""
MOST_TIMEOUTS = 15
"""A write that is retried counts as failed after this many timeouts."""
FIRST_WRITE_TIMEOUT = 120.0
"""Seconds until a test gives up on a client. On a busy machine, the first writes may all take longer than `TIMEOUT`."""
PAUSE = 0.02
"""The default number of seconds between two writes."""
MODES: tuple[Literal["fresh", "kept"], ...] = ("fresh", "kept")


@dataclass
class WriteLog:
    """The results of one client."""

    acked: list[tuple[int, float]] = field(default_factory=list)
    """The number and the time of each acknowledged write."""
    failed: list[tuple[int, str]] = field(default_factory=list)
    retried: list[tuple[int, str]] = field(default_factory=list)
    connections: int = 0
    began: int = field(default_factory=time.time_ns)
    """Part of each value, to tell this client's writes from an earlier client's writes to the same keys."""

    def value(self, number: int) -> str:
        """Return the value of the write with this number."""
        return f"{number}@{self.began}"

    @property
    def longest_gap(self) -> float:
        """The longest time between two acknowledged writes, in seconds."""
        return max((later - earlier for (_, earlier), (_, later) in pairwise(self.acked)), default=0.0)


class Client:
    """A client that keeps writing to the members in turn."""

    def __init__(
        self, folder: Path, mode: str, urls: list[str], pause: float = PAUSE, wait: float = TIMEOUT
    ) -> None:
        self.folder = folder
        self.mode = mode
        self.urls = urls
        self.pause = pause
        self.wait = wait
        self.kept: dict[str, http.client.HTTPConnection] = {}
        self.log = WriteLog()
        self.context = ssl.create_default_context()
        self.loaded_mtimes: tuple[int, ...] = ()
        """Identifies the certificate files in `context`. They are cached, because loading takes as long as a connection."""

    def run(self) -> None:
        """Write until told to stop."""
        turn = cycle(self.urls)
        number = 0
        while not (self.folder / "stop").exists():
            number += 1
            self.write(number, turn)
            if self.log.acked and self.log.acked[0][0] == number:
                print("writing", flush=True)
            time.sleep(self.pause)
        result = {"acked": self.log.acked, "failed": self.log.failed, "retried": self.log.retried}
        result |= {"connections": self.log.connections, "began": self.log.began}
        (self.folder / f"{self.mode}.json").write_text(json.dumps(result), encoding="utf-8")

    def write(self, number: int, turn: Iterator[str]) -> None:
        end = time.monotonic() + MOST_TIMEOUTS * self.wait
        while True:
            url = next(turn)
            try:
                self.put(url, f"{self.mode}/{number}", self.log.value(number))
            except (OSError, http.client.HTTPException) as error:
                message = f"{url}: {type(error).__name__}: {error}"
                if not (self.folder / "retry").exists() or time.monotonic() > end:
                    self.log.failed.append((number, message))
                    return
                self.log.retried.append((number, message))
                if url == self.urls[-1]:
                    time.sleep(self.pause)
            else:
                self.log.acked.append((number, time.time()))
                return

    def put(self, url: str, key: str, value: str) -> None:
        connection = self.kept.pop(url, None) or self.connect(url)
        body = {"key": to_base64(key), "value": to_base64(value)}
        try:
            connection.request("POST", "/v3/kv/put", json.dumps(body))
            answer = connection.getresponse()
            text = answer.read()
        except BaseException:
            connection.close()
            raise
        if self.mode == "kept":
            connection.auto_open = 0  # a closed connection must fail, and not reconnect unnoticed
            self.kept[url] = connection
        else:
            connection.close()
        if answer.status != 200:
            raise http.client.HTTPException(f"{answer.status} {text.decode()[:200]}")

    def connect(self, url: str) -> http.client.HTTPConnection:
        if url.startswith("http://"):
            self.log.connections += 1
            return http.client.HTTPConnection(urlsplit(url).netloc, timeout=self.wait)
        authorities = self.folder / "ca.crt"
        credential = self.folder / "client.pem"
        mtimes = tuple(path.stat().st_mtime_ns for path in (authorities, credential))
        if mtimes != self.loaded_mtimes:
            self.context = ssl.create_default_context(cafile=str(authorities))
            self.context.verify_flags &= (
                ~ssl.VERIFY_X509_STRICT
            )  # as in Go: other tools' certificates lack extensions
            self.context.load_cert_chain(credential)
            self.loaded_mtimes = mtimes
        parts = urlsplit(url)
        self.log.connections += 1
        return http.client.HTTPSConnection(
            parts.hostname or "", parts.port, timeout=self.wait, context=self.context
        )


def to_base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def equip(lab: Lab, folder: Path, node: str = "n1") -> None:
    """Give the clients the store's current CA bundle, and a node's client certificate with its key."""
    give_ca_bundle(lab, folder)
    paths = (_store(lab) / node / f"etcdctl.{suffix}" for suffix in ("crt", "key"))
    _replace(folder / "client.pem", b"".join(path.read_bytes() for path in paths))


def give_ca_bundle(lab: Lab, folder: Path) -> None:
    """Give the clients the store's current CA bundle, but no new certificate."""
    folder.mkdir(exist_ok=True)
    _replace(folder / "ca.crt", (_store(lab) / "ca.crt").read_bytes())


def _store(lab: Lab) -> Path:
    return lab.inventory.parent / "certs" / lab.name / "current"


def _replace(path: Path, content: bytes) -> None:
    partial = path.with_name(f".{path.name}")
    partial.touch(0o600)
    partial.write_bytes(content)
    partial.replace(path)


@contextmanager
def writing(
    lab: Lab,
    folder: Path,
    *,
    retry: bool = False,
    pause: float = PAUSE,
    wait: float = TIMEOUT,
    scheme: str = "https",
) -> Iterator[dict[str, WriteLog]]:
    """Have both clients write during the block. Each has an acknowledged write before it, and its results after it.

    `folder` has their certificates; see `equip`.
    """
    for name in ("stop", "retry", *(f"{mode}.json" for mode in MODES)):
        (folder / name).unlink(missing_ok=True)
    urls = [f"{scheme}://{node.address}:2379" for node in lab.nodes]
    if retry:
        (folder / "retry").touch()
    run = ("nice", "-n", "-15", sys.executable, __file__, str(folder))
    commands = [[*run, mode, str(pause), str(wait), *urls] for mode in MODES]
    processes = [subprocess.Popen(words, stdout=subprocess.PIPE) for words in commands]
    logs: dict[str, WriteLog] = {}
    try:
        for mode, process in zip(MODES, processes, strict=True):
            has_spoken, _, _ = select([process.stdout], [], [], FIRST_WRITE_TIMEOUT)
            assert has_spoken, f"no write of the client `{mode}` was acknowledged"
        yield logs
    finally:
        (folder / "stop").touch()
        for process in processes:
            process.communicate(timeout=30)
    for mode in MODES:
        document: dict[str, Any] = json.loads((folder / f"{mode}.json").read_text(encoding="utf-8"))
        logs[mode] = WriteLog(**document)


if __name__ == "__main__":
    _, place, kind, pause, wait, *members = sys.argv
    Client(Path(place), kind, members, float(pause), float(wait)).run()
