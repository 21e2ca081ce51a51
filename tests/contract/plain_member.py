"""One real etcd member on loopback, without TLS."""

import http.client
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from tests.ports import free_port
from tests.waiting import PATIENCE

SECONDS = PATIENCE
SEGMENT = "member/wal/0000000000000000-0000000000000000.wal"


def member_environment() -> dict[str, str]:
    """Return the variables for an etcd: none of the tester's, which could be settings."""
    inherited = {name: os.environ[name] for name in ("PATH", "GOGC") if name in os.environ}
    return {**inherited, "ETCD_UNSUPPORTED_ARCH": "arm64"}


@contextmanager
def running_etcd(
    programs: Path, data: Path, *extra_flags: str
) -> Iterator[tuple[subprocess.Popen[bytes], str]]:
    """Start a new cluster of one, and kill its member after the block."""
    client, peer = (f"127.0.0.1:{free_port()}" for _ in range(2))
    flags = (
        "--name=n1",
        f"--data-dir={data}",
        f"--listen-client-urls=http://{client}",
        f"--advertise-client-urls=http://{client}",
        f"--listen-peer-urls=http://{peer}",
        "--initial-advertise-peer-urls=http://127.0.0.1:1",
        "--initial-cluster=n1=http://127.0.0.1:1",
        "--initial-cluster-token=t",
        "--heartbeat-interval=10",
        "--election-timeout=100",
        *extra_flags,
    )
    env = member_environment()
    with (data.parent / "log").open("wb") as log:
        process = subprocess.Popen([str(programs / "etcd"), *flags], stdout=log, stderr=log, env=env)
    try:
        yield process, client
    except AssertionError as failure:
        failure.add_note(f"the end of etcd's log:\n{(data.parent / 'log').read_text()[-3000:]}")
        raise
    finally:
        process.kill()
        process.wait()


def wait_for_leader(process: subprocess.Popen[bytes], client: str) -> bool:
    """Wait until a member has a leader. Return False if it exits, or takes too long."""
    end = time.monotonic() + SECONDS
    while time.monotonic() < end and process.poll() is None:
        connection = http.client.HTTPConnection(client, timeout=5)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", "/health")
            if b'"true"' in connection.getresponse().read():
                return True
        time.sleep(0.01)  # leave the processor to etcd
    return False
