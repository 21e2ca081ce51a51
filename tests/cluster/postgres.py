"""Run PostgreSQL under Patroni on this machine, with a lab's cluster as its store and a client that keeps writing."""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.ports import free_port

PACKAGES = ("patroni[etcd3]==4.1.5", "psycopg[binary]==3.3.10")
USER = "postgres"
"""The user that Debian's package creates. PostgreSQL refuses to run as root."""
TTL = 20
"""Seconds until a leader that cannot reach etcd loses its lock. This is the lowest value that Patroni accepts."""
PACE = {"ttl": TTL, "loop_wait": 2, "retry_timeout": 8}

_LEADS = "I am (pg1), the leader with the lock"
_WRITER = """
import sys, time, psycopg
place, address = sys.argv[1:]
with open(place, "a", buffering=1) as seen:
    while True:
        try:
            with psycopg.connect(address, autocommit=True, connect_timeout=2) as opened:
                opened.execute("create table if not exists written (at timestamptz default now())")
                while True:
                    opened.execute("insert into written default values")
                    seen.write(f"{time.time()}\\n")
                    time.sleep(0.05)
        except psycopg.Error:
            time.sleep(0.05)
"""


def programs() -> Path | str:
    """Return the folder of the newest PostgreSQL on this machine, or the reason why there is none."""
    installed = Path("/usr/lib/postgresql").glob("*/bin/initdb")  # the * is the major version
    candidates = sorted(installed, key=lambda path: int(path.parents[1].name))
    if not candidates:
        return "there is no PostgreSQL here: `scripts/setup matrix` installs it"
    return candidates[-1].parent


def environment(place: Path) -> Path | str:
    """Install Patroni into a virtual environment. Return the folder of its programs, or the reason for a failure.

    This uses the distribution's Python, because PostgreSQL's user may have no access to the one that runs the tests.
    """
    python = [str(place / "bin" / "python"), "-m", "pip", "install", "-q", "--disable-pip-version-check"]
    for words in (["/usr/bin/python3", "-m", "venv", str(place)], [*python, *PACKAGES]):
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        if done.returncode:
            return f"Patroni cannot be installed: {(done.stdout + done.stderr)[-300:]}"
    return place / "bin"


@dataclass(frozen=True)
class Postgres:
    """One PostgreSQL server that Patroni manages."""

    place: Path
    programs: Path
    port: int
    processes: list[subprocess.Popen[bytes]] = field(default_factory=list)
    """The first is Patroni."""

    def restart_patroni(self, section: dict[str, Any]) -> None:
        """Give Patroni another section for etcd. It is killed, so that PostgreSQL keeps running."""
        file = self.place / "patroni.yaml"
        file.write_text(
            yaml.safe_dump({**yaml.safe_load(file.read_text("utf-8")), "etcd3": section}), "utf-8"
        )
        _give_files(section)
        self.processes[0].kill()
        self.processes[0].wait()
        leads = self.log.count(_LEADS)
        self.processes[0] = start(self.place, self.programs / "patroni", [str(file)], "patroni.log")
        until(lambda: self.log.count(_LEADS) > leads, seconds=60, log=lambda: self.log)

    @property
    def address(self) -> str:
        return f"host=127.0.0.1 port={self.port} user={USER} dbname=postgres"

    @property
    def log(self) -> str:
        return (self.place / "patroni.log").read_text("utf-8")

    @property
    def writes(self) -> list[float]:
        """The times of the acknowledged writes."""
        path = self.place / "written"
        return [float(line) for line in path.read_text("ascii").splitlines()] if path.exists() else []

    @property
    def longest_gap(self) -> float:
        """The longest time in seconds between two acknowledged writes, or since the last one."""
        return max(after - before for before, after in pairwise([*self.writes, time.time()]))

    def ask(self, query: str) -> str:
        """Run a query over a new connection, and return its first value."""
        code = "import sys, psycopg; print(psycopg.connect(sys.argv[1]).execute(sys.argv[2]).fetchone()[0])"
        words = [str(self.programs / "python"), "-c", code, self.address, query]
        return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


def make_folder() -> Path:
    """Make a folder that PostgreSQL's user can enter. Other users cannot enter pytest's temporary folders."""
    path = Path(tempfile.mkdtemp(prefix="patroni-", dir="/var/tmp"))
    path.chmod(0o755)
    return path


@contextmanager
def folder() -> Iterator[Path]:
    """Yield a folder with Patroni installed. Skip the test if Patroni or PostgreSQL is not available."""
    path = make_folder()
    try:
        bin_dir = programs()
        if isinstance(bin_dir, Path):
            bin_dir = environment(path / "environment")
        if isinstance(bin_dir, str):
            pytest.skip(bin_dir)
        yield path
    finally:
        shutil.rmtree(path)


@contextmanager
def serving(base: Path, section: dict[str, Any]) -> Iterator[Postgres]:
    """Run PostgreSQL under Patroni, and write to it all the time.

    `section` is Patroni's configuration for etcd, as `certs.issue --kind patroni` gives it. Its files are below `base`.
    """
    bin_dir = programs()
    assert isinstance(bin_dir, Path)
    server = Postgres(base, base / "environment" / "bin", free_port())
    (base / "patroni.yaml").write_text(yaml.safe_dump(configuration(server, bin_dir, section)), "utf-8")
    (base / "sockets").mkdir()
    for path in (base, base / "sockets"):
        shutil.chown(path, USER, USER)
    _give_files(section)
    processes = server.processes
    processes.append(start(base, server.programs / "patroni", [str(base / "patroni.yaml")], "patroni.log"))
    try:
        until(lambda: _LEADS in server.log, seconds=60, log=lambda: server.log)
        words = ["-c", _WRITER, str(base / "written"), server.address]
        processes.append(start(base, server.programs / "python", words, "writer.log"))
        until(
            lambda: len(server.writes) > 20, seconds=30, log=lambda: (base / "writer.log").read_text("utf-8")
        )
        yield server
    finally:
        for process in reversed(processes):
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(60)


def _give_files(section: dict[str, Any]) -> None:
    for key in section.keys() & {"cacert", "cert", "key"}:
        shutil.chown(section[key], USER, USER)


def until(condition: Callable[[], object], seconds: float, log: Callable[[], str]) -> None:
    """Wait for a condition, and fail with the end of the log at the deadline."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, log()[-4000:]
        time.sleep(0.2)


def start(base: Path, program: Path, words: Sequence[str], log: str) -> subprocess.Popen[bytes]:
    with (base / log).open("ab") as log_file:
        return subprocess.Popen(
            [str(program), *words],
            stdout=log_file,
            stderr=log_file,
            stdin=subprocess.DEVNULL,
            cwd=base,
            user=USER,
            group=USER,
            extra_groups=[],
            env={"PATH": os.environ["PATH"], "HOME": str(base), "LANG": "C.UTF-8"},
        )


def configuration(server: Postgres, bin_dir: Path, section: dict[str, Any]) -> dict[str, Any]:
    rest = f"127.0.0.1:{free_port()}"
    postgresql = {
        "listen": f"127.0.0.1:{server.port}",
        "connect_address": f"127.0.0.1:{server.port}",
        "data_dir": str(server.place / "data"),
        "bin_dir": str(bin_dir),
        "authentication": {"superuser": {"username": USER}, "replication": {"username": USER}},
        "parameters": {"unix_socket_directories": str(server.place / "sockets")},
        "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust"],
    }
    return {
        "scope": "sql",
        "name": "pg1",
        "restapi": {"listen": rest, "connect_address": rest},
        "etcd3": section,
        "bootstrap": {"dcs": PACE, "initdb": [{"encoding": "UTF8"}, "no-sync"]},
        "postgresql": postgresql,
    }


def summary(server: Postgres) -> str:
    """Describe the writes in one line, for the summary of the test run."""
    return json.dumps({"writes": len(server.writes), "longest gap": round(server.longest_gap, 2)})
