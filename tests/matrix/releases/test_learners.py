"""Members that joined as learners on an old 3.5 are still voters on 3.6. Real etcd on loopback; no nodes.

3.5.16 does not store a learner's promotion in its database. 3.6 reads the member list from there, and exits if it has too
many learners. The step `RewriteMembers` makes etcd store the list again.
"""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.releases.steps.release import RewriteMembers
from etcdctl_remote.plan.steps.membership import BEHIND, UNHEALTHY
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.simulation.fake_hosts import LocalHost

pytestmark = pytest.mark.contract

TOO_MANY = "too many learner members in cluster"
NAMES = ("n1", "n2", "n3")
SECONDS = 30.0


@dataclass
class Trio:
    """Three members on loopback, each with a release of its own."""

    place: Path
    programs: Release  # returns the folder with a version's programs
    peers: dict[str, str] = field(default_factory=dict)  # each node's peer URL
    clients: dict[str, str] = field(default_factory=dict)  # each node's client URL
    running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def etcdctl(self, node: str) -> tuple[str, ...]:
        return f"{self.programs('3.5.37')}/etcdctl", f"--endpoints={self.clients[node]}"

    def ask(self, *words: str, node: str = "n1") -> str:
        done = subprocess.run([*self.etcdctl(node), *words], capture_output=True, text=True, check=False)
        if done.returncode:
            raise CommandFailed(node, " ".join(words), done.returncode, done.stderr)
        return done.stdout

    def ask_with_retries(self, *words: str) -> str:
        """Retry etcdctl until it succeeds. New connections and learners need some seconds."""
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                return self.ask(*words)
            except CommandFailed as error:
                if time.monotonic() > deadline or not any(why in error.stderr for why in (UNHEALTHY, BEHIND)):
                    raise
            time.sleep(0.3)

    def start(self, node: str, version: str) -> None:
        """Start a member on its data, or as a new member if it has none."""
        client = self.clients.setdefault(node, f"http://127.0.0.1:{free_port()}")
        peer = self.peers.setdefault(node, f"http://127.0.0.1:{free_port()}")
        words = [
            f"{self.programs(version)}/etcd",
            f"--name={node}",
            f"--data-dir={self.place / node}",
            *(f"--{kind}-client-urls={client}" for kind in ("listen", "advertise")),
            *(f"--{kind}-peer-urls={peer}" for kind in ("listen", "initial-advertise")),
            f"--initial-cluster={','.join(f'{name}={url}' for name, url in self.peers.items())}",
            f"--initial-cluster-state={'new' if len(self.peers) == 1 else 'existing'}",
        ]
        with self.log(node).open("ab") as log:
            self.running[node] = subprocess.Popen(
                words, stdout=log, stderr=log, env={"PATH": os.environ["PATH"]}
            )

    def log(self, node: str) -> Path:
        return self.place / f"{node}.log"

    def serves(self, node: str) -> bool:
        """Wait until a member serves or exits, and return whether it serves."""
        deadline = time.monotonic() + SECONDS
        while self.running[node].poll() is None and time.monotonic() < deadline:
            try:
                self.ask("get", "any", node=node)
            except CommandFailed:
                time.sleep(0.1)
            else:
                return True
        return False

    def stop(self, node: str) -> None:
        self.running[node].terminate()
        self.running[node].wait(SECONDS)

    def join(self, node: str, version: str) -> None:
        """Add a member as `add-node` does."""
        self.peers[node] = f"http://127.0.0.1:{free_port()}"
        self.ask_with_retries("member", "add", node, "--learner", f"--peer-urls={self.peers[node]}")
        self.start(node, version)
        (member_id,) = [member["ID"] for member in self.members() if self.peers[node] in member["peerURLs"]]
        self.ask_with_retries("member", "promote", f"{member_id:x}")

    def members(self, node: str = "n1") -> list[dict[str, object]]:
        return list(json.loads(self.ask("member", "list", "-w", "json", node=node))["members"])


@pytest.fixture
def trio(tmp_path: Path, programs: Release) -> Iterator[Trio]:
    """Yield three members of which two joined on 3.5.16. All were upgraded to 3.5.37, the founder last."""
    trio = Trio(tmp_path, programs)
    try:
        trio.start("n1", "3.5.16")
        assert trio.serves("n1")
        for node in ("n2", "n3"):
            trio.join(node, "3.5.16")
        for node in ("n2", "n3", "n1"):
            trio.stop(node)
            trio.start(node, "3.5.37")
            assert trio.serves(node), trio.log(node).read_text()[-2000:]
        yield trio
    finally:
        for process in trio.running.values():
            process.kill()
            process.wait(SECONDS)


def test_3_6_starts_only_after_the_member_list_is_rewritten(trio: Trio) -> None:
    """Without the rewrite, 3.6 exits on the database of n1, which left 3.5.16 last. `member list` shows no sign of it."""
    trio.stop("n1")
    trio.start("n1", "3.6.18")
    assert not trio.serves("n1")
    assert TOO_MANY in trio.log("n1").read_text(encoding="utf-8")

    trio.start("n1", "3.5.37")
    assert trio.serves("n1")
    before = trio.members()
    assert not any(member.get("isLearner") for member in before)

    RewriteMembers("n2", trio.etcdctl("n2")).run(LocalHost("n2"), lambda done, total: None)  # type: ignore[arg-type]
    for node in NAMES:
        assert trio.members(node) == before
        trio.stop(node)
        trio.start(node, "3.6.18")
        assert trio.serves(node), trio.log(node).read_text()[-2000:]
        assert trio.members(node) == before
