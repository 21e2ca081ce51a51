"""Which checks can forbid a deploy, and which of them look at the network."""

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import pytest

from etcdctl_remote.engine.preflight import checks
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.observed.host.findings import Grade
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Result
from tests.waiting import PATIENCE

from .host_facts import NOW, OUTPUT, certificates, cluster


@dataclass
class RecordedHost:
    """A host that prints the recorded output of a running member of ours. Any other command is an error."""

    text: str
    name: str = "n1"
    asked: list[str] = field(default_factory=list)

    def run(self, command: Command) -> Result:
        self.asked.append(command.about)
        return Result(exit=0, stdout=self.text.encode(), stderr=b"")


def member_output() -> str:
    """Return the recorded output, with its clock set to the time of the certificates."""
    text = OUTPUT.read_text(encoding="utf-8")
    return re.sub(r"(?<=@@clock\n)[0-9.]+", str(NOW.timestamp()), text)


def refuse_failing(host: Any) -> None:
    checks.refuse_failing(cluster(1), certificates(), Fleet({"n1": host}), checks.Scope(network=False))


def test_without_network_checks_a_running_member_is_only_inspected() -> None:
    host = RecordedHost(member_output())
    findings = checks.run(cluster(1), certificates(), Fleet({"n1": host}), checks.Scope(network=False))
    assert host.asked == ["inspect the host"]
    assert "network" not in {finding.check for finding in findings}
    assert Grade.FAIL not in {finding.result for finding in findings}


def test_every_failure_is_in_the_refusal() -> None:
    # `@@NAME` begins a section of the output. Here gzip is missing, and process 1 is not systemd.
    text = member_output().replace("@@missing\n", "@@missing\ngzip\n").replace("\nsystemd\n", "\ninit\n")
    host = RecordedHost(text)
    with pytest.raises(Refused) as caught:
        refuse_failing(host)
    assert "commands: missing: gzip" in caught.value.hosts["n1"]
    assert "systemd: process 1 is init" in caught.value.hosts["n1"]


def test_progress_counts_each_host_once() -> None:
    progress: dict[str, list[int]] = {}

    @contextmanager
    def record_progress(what: str, size: int) -> Iterator[checks.Sent]:
        """Stand in for a progress bar of `size` hosts: yield the function that advances it."""
        progress[what] = [size]
        yield progress[what].append

    hosts: Any = {name: RecordedHost(member_output(), name) for name in ("n1", "n2", "n3")}
    hosts["n3"] = None  # its inspection fails, so its unit is not verified
    scope = checks.Scope(network=False, units=("n1", "n2", "n3"), part=record_progress)
    checks.run(cluster(3), certificates(), Fleet(hosts), scope)
    # Each list has the total, and then a 1 for each finished host.
    assert progress == {"inspect the hosts": [3, 1, 1, 1], "verify the systemd unit": [2, 1, 1]}


def test_all_hosts_are_asked_at_once() -> None:
    # No host answers until all twelve were asked. One at a time, the barrier would time out instead.
    meeting = threading.Barrier(12, timeout=PATIENCE)

    class Waiting(RecordedHost):
        def run(self, command: Command) -> Result:
            meeting.wait()
            raise Unreachable("gone")

    hosts: Any = {f"n{number}": Waiting("", f"n{number}") for number in range(1, 13)}
    findings = checks.run(cluster(12), certificates(), Fleet(hosts))
    assert [finding.message for finding in findings] == ["gone"] * 12
