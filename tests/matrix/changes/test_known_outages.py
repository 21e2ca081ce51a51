"""Known outages that other tools caused while they changed a running etcd. On real nodes, the gate prevents each.

`tests/unit/engine/rollout/test_known_outages.py` simulates the same ten incidents. Here, too, each is
tried twice: as it is, where it is refused and applications go on writing; and with the gate taken out of the
program, where the same command does the harm. Where the mistake was the tool's own, `injected_bugs.py` makes it.

| row | incident | what stands in the way | the harm without it |
|--|--|--|--|
| 1 | k0sctl#1148 | the gate: nobody goes while another does not serve | writes stop |
| 2 | kubespray#11645 | the gate: not all in one batch | writes stop |
| 3 | cluster-etcd-operator#1663 | the gate: a host that goes down is not counted on | writes stop |
| 4 | cluster-etcd-operator#872 | the executor: no restart without a gate | writes stop |
| 5, 6 | k3s#11231, etcd#7134 | the gate: a voter that nobody runs counts | writes stop |
| 7 | kubeadm#3269 | the gate: who does not run is not promoted | writes stop |
| 8, 9, 10 | k3s#12908, rancher#11093, kubespray#6084 | the gate: who is listed is not cleared | a voter without data |
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, Shape, each
from etcdctl_remote.plan.journal_entries import beside
from tests.cluster import clients, drive, invariants
from tests.cluster.killing import KILLED
from tests.cluster.matrix import SERVES
from tests.cluster.matrix_tasks import healthy, learner
from tests.journals import read, runs
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release
from tests.reporting import SUMMARY_LINE, RecordProperty

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RESTART = ("restart", "--again", "--no-canary", "-y")
STOPPED = 4.0
"""Seconds without a write that count as an outage. A lost quorum lasts eight with `SLOW` members, and an election one."""
DROPINS = "/etc/systemd/system/etcd.service.d"
SLOW = f"""mkdir {DROPINS}
printf '[Service]\\nExecStartPre=/bin/sleep 8\\n' >{DROPINS}/slow.conf
systemctl daemon-reload"""
"""Makes a member start slowly, as one with a large database does, so that an outage is long enough to see."""
MANY = "for n in $(seq 100); do etcdctl.sh put many $n >/dev/null || exit; done"
"""Writes enough entries that one more does not make a learner count as behind."""
CAUGHT_UP = (
    "until etcdctl.sh endpoint status >/dev/null 2>&1; do sleep 0.2; done; sleep 1; systemctl stop etcd"
)
"""Stops a learner once it has caught up."""
GHOST = """n=0; until etcdctl.sh member add ghost --peer-urls=https://192.0.2.9:2380
do n=$((n+1)); [ $n -lt 60 ] || exit 1; sleep 0.5; done"""
"""Retries, because etcd adds no member until all have been connected for five seconds."""


@contextmanager
def one_is_down(lab: Lab) -> Iterator[None]:
    """Row 1: the member that was restarted last does not serve yet, or never will."""
    execute(lab.node("n3"), "systemctl stop etcd")
    try:
        yield
    finally:
        execute(lab.node("n3"), "systemctl start etcd")


@contextmanager
def one_is_a_ghost(lab: Lab) -> Iterator[None]:
    """Rows 5 and 6: a member was added but never started, so the quorum is now three of four."""
    node = lab.node("n2")
    execute(node, GHOST)
    try:
        yield
    finally:
        (ghost,) = (m for m in invariants.ask_member(node, "member", "list")["members"] if "name" not in m)
        execute(node, 'etcdctl.sh member remove "$1"', f"{ghost['ID']:x}")


@contextmanager
def one_goes_down(lab: Lab) -> Iterator[None]:
    """Row 3: somebody else is about to reboot another host."""
    execute(lab.node("n3"), "shutdown -r +30")
    try:
        yield
    finally:
        execute(lab.node("n3"), "shutdown -c")


def reboots(lab: Lab) -> None:
    """Reboot the host whose shutdown was scheduled."""
    faults.reboot(lab.node("n3"))


@contextmanager
def all_is_well(lab: Lab) -> Iterator[None]:
    """Rows 2 and 4: the cluster is healthy, and the tool itself causes the outage."""
    yield


@dataclass(frozen=True)
class Story:
    """An incident: the cluster's fault, the text of the gate's refusal, and what happens during an ungated restart."""

    wrong: Callable[[Lab], AbstractContextManager[None]]
    said: str
    meanwhile: Callable[[Lab], None] = lambda lab: None
    mistake: str = "nothing"
    """The bug to inject: see `injected_bugs.py`."""
    nodes: tuple[str, ...] = ("--node", "n1")

    def __str__(self) -> str:
        return self.wrong.__name__ if self.mistake == "nothing" else self.mistake


STORIES = (
    Story(one_is_down, "n3 does not respond"),
    Story(one_is_a_ghost, "is a voter that never started: run `remove-node --name"),
    Story(one_goes_down, "n3 is shutting down", reboots),
    Story(all_is_well, "the cluster will be unavailable", mistake="one_batch", nodes=()),
    Story(all_is_well, "the plan has no safety check for 'restart n", mistake="by_the_way", nodes=()),
)


@pytest.fixture(scope="module")
def deployed(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """One cluster for all stories."""
    lab = lab_for_module(Shape(3), NEWEST)
    drive.deploy(lab)
    each(lab.nodes, lambda node: execute(node, SLOW))
    return lab


@pytest.fixture
def lab(deployed: Lab, release: Release, tmp_path: Path) -> Iterator[Lab]:
    """Yield the cluster, with certificates for the clients. Every member serves before and after a story."""
    release(NEWEST)
    clients.equip(deployed, tmp_path)
    yield deployed
    healthy(deployed)


def with_bug(gate: str, mistake: str = "nothing") -> tuple[str, ...]:
    """Return the program with an injected bug, `gated` or `ungated`, and with a high priority."""
    return *drive.FIRST[:-2], "-m", "tests.cluster.injected_bugs", gate, mistake


@pytest.mark.parametrize("story", STORIES, ids=str)
def test_gate_refuses_a_restart_that_would_stop_writes(
    lab: Lab, tmp_path: Path, story: Story, record_property: RecordProperty
) -> None:
    before = drive.started(lab)
    with story.wrong(lab):
        with clients.writing(lab, tmp_path, retry=True) as found:
            done = drive.run(lab, *RESTART, *story.nodes, program=with_bug("gated", story.mistake))
        assert done.code == 4, done
        assert story.said in done.err, done
        assert max(seen.longest_gap for seen in found.values()) < STOPPED, clients.summary(found)
        assert drive.started(lab)["n1"] == before["n1"]

        with clients.writing(lab, tmp_path, retry=True) as lost:
            done = ungated(lab, story)
            execute(lab.node("n2"), SERVES)
        assert min(seen.longest_gap for seen in lost.values()) > STOPPED, f"{clients.summary(lost)}\n{done}"
    record_property(
        SUMMARY_LINE, f"with the gate: {clients.summary(found)}; without: {clients.summary(lost)}"
    )
    healthy(lab)
    assert clients.lost(lab, lost) == []


def ungated(lab: Lab, story: Story) -> drive.Done:
    """Run the restart without the gate. The story's `meanwhile` happens once the restart has begun."""
    before = len(runs(read(beside(lab.inventory))))
    begun = drive.start(lab, *RESTART, *story.nodes, program=with_bug("ungated", story.mistake))
    drive.await_event(lab, begun, "step", "restart etcd", runs=before)
    story.meanwhile(lab)
    return drive.finish(begun)


def test_host_is_not_wiped_while_its_member_is_still_listed(lab: Lab) -> None:
    words = ("remove-node", "--name", "n3", "--no-canary", "-y", "--confirm", lab.name)
    host = lab.node("n3")
    before = drive.pids(lab)
    done = drive.run(lab, *words, program=with_bug("gated", "missed_removal"))
    assert done.code == 4, done
    drive.assert_line(done, "Stop n3", "is still in the member list")
    assert drive.pids(lab) == before

    done = drive.run(lab, *words, program=with_bug("ungated", "missed_removal"))
    assert done.code == 1, done
    assert "n3" in invariants.member_list(lab.node("n1"))
    assert execute(host, "ls -d /var/lib/etcd 2>/dev/null; true") == ""
    drive.must(lab, "replace-node", "-y", "--name", "n3")


def test_stopped_learner_is_not_promoted(
    lab_for_module: Callable[[Shape, str], Lab], release: Release
) -> None:
    """Row 7: etcd checks only the learner's log. With the gate it stays a learner; without it, one of two voters is dead."""
    release(NEWEST)
    pair = lab_for_module(Shape(2), NEWEST)
    alone = replace(pair, nodes=pair.nodes[:1])
    text = pair.inventory.read_text(encoding="utf-8")
    pair.inventory.write_text(re.sub(r"^  n2: .*\n", "", text, flags=re.MULTILINE), encoding="utf-8")
    drive.deploy(alone)
    execute(alone.nodes[0], MANY)
    learner(pair, "n2")
    execute(pair.node("n2"), CAUGHT_UP)
    words = ("promote", "--name", "n2", "--no-canary", "-y", "--confirm", pair.name)

    done = drive.run(pair, *words, program=with_bug("gated"))
    assert done.code == 4, done
    drive.assert_line(done, "n2 does not respond: start it first")
    drive.put(alone.nodes[0], "meanwhile", "it")

    begun = drive.start(pair, *words, program=with_bug("ungated"))
    drive.await_event(pair, begun, "done", "promote n2")
    begun.kill()  # it would wait for n2
    assert drive.finish(begun).code == KILLED
    with pytest.raises(Failed, match=r"deadline exceeded|timed out|no leader"):
        drive.put(alone.nodes[0], "after", "it")
