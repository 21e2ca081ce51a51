"""A host is observed by one read-only command, whose answer must be complete."""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PortsSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.observe import ETCDCTL_TIMEOUT, Question, command, observe
from etcdctl_remote.observed.state import MAX_ANSWER_AGE, HostState
from etcdctl_remote.remote.host import Command, Result
from tests.unit.observed.recorded_answers import ANSWERS, recorded_host

NODE = NodeSpec("n1", "h1", address="10.0.0.1")


def cluster(paths: Layout | None = None) -> ClusterSpec:
    return ClusterSpec(
        "demo",
        Version(3, 6, 14),
        (NODE,),
        Path("i.yaml"),
        paths=paths or Layout(),
        ports=PortsSpec(client=12379),
    )


class CannedHost:
    """A host with a fixed answer."""

    name = "n1"

    def __init__(self, stdout: str, stderr: str = "") -> None:
        self.result = Result(exit=0, stdout=stdout.encode(), stderr=stderr.encode())
        self.asked: list[Command] = []

    def run(self, command: Command, stdin: object = b"", **options: object) -> Result:
        self.asked.append(command)
        return self.result


def observe_canned(host: CannedHost) -> HostState:
    return observe(cluster(), Question(NODE, ("/etc/etcd",)), host)  # type: ignore[arg-type]


def test_observation_is_one_read_only_command() -> None:
    stdout, stderr = ANSWERS["deployed"].split("\n@@end\n")
    host = CannedHost(stdout + "\n@@end\n", stderr)
    observed = observe_canned(host)
    (sent,) = host.asked
    assert not sent.writes
    assert "https://10.0.0.1:12379" in sent.args
    assert sent.args[-1] == "/etc/etcd"
    assert "10.0.0.1" not in sent.script
    assert replace(observed, asked_at=0.0) == recorded_host("deployed")
    assert observed.asked_at > 0


def test_a_cut_off_answer_is_refused() -> None:
    stdout = ANSWERS["deployed"].split("\n@@end\n")[0]
    with pytest.raises(Failed, match="n1: observe: the output ended early, after"):
        observe_canned(CannedHost(stdout))


def test_a_hanging_member_does_not_spoil_the_observation() -> None:
    # The answers of the other members must still be fresh enough after a hanging member has timed out.
    assert MAX_ANSWER_AGE >= 2 * ETCDCTL_TIMEOUT
    assert f"{ETCDCTL_TIMEOUT:g}s" in command(cluster(), Question(NODE, ())).args
