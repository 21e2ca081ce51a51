"""Known outages that other tools caused while they changed a running etcd. On real nodes, the gate prevents each.

`tests/unit/engine/rollout/test_known_outages.py` simulates the same ten incidents. Here, too, each is
tried twice. With the gate, the command is refused and applications go on writing. With the gate taken out of the program,
the same command does the harm. If the cause was a bug in the other tool, `injected_bugs.py` adds that bug to ours.

| row | incident | what prevents it | the harm without it |
|--|--|--|--|
| 1 | k0sctl#1148 | the gate: no member stops while another does not serve | writes stop |
| 2 | kubespray#11645 | the gate: members do not restart in one batch | writes stop |
| 3 | cluster-etcd-operator#1663 | the gate: a host that is shutting down counts as down | writes stop |
| 4 | cluster-etcd-operator#872 | the executor: no restart without a gate | writes stop |
| 5, 6 | k3s#11231, etcd#7134 | the gate: a voter that never started is counted | writes stop |
| 7 | kubeadm#3269 | the gate: a stopped learner is not promoted | writes stop |
| 8, 9, 10 | k3s#12908, rancher#11093, kubespray#6084 | the gate: a listed member is not wiped | a voter without data |
"""

import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, Shape, each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import clients, drive, invariants
from tests.cluster.killing import KILLED
from tests.cluster.matrix import AWAIT_WRITE
from tests.cluster.matrix_tasks import await_healthy, leave_learner
from tests.cluster.status_queries import member_ids
from tests.journals import read, runs
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release
from tests.reporting import SUMMARY_LINE, RecordProperty

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RESTART = ("restart", "--no-canary", "-y")
OUTAGE_SECONDS = 4.0
"""Seconds without a write that count as an outage. With `SLOW_START`, a lost quorum lasts 8 s. An election takes 1 s."""
DROPINS = "/etc/systemd/system/etcd.service.d"
SLOW_START = f"""mkdir {DROPINS}
printf '[Service]\\nExecStartPre=/bin/sleep 8\\n' >{DROPINS}/slow.conf
systemctl daemon-reload"""
"""Makes a member start slowly, as one with a large database does, so that an outage is long enough to see."""
WRITE_MANY = "for n in $(seq 100); do etcdctl.sh put many $n >/dev/null || exit; done"
"""Writes enough entries that one more does not make a learner count as behind."""
STOP_WHEN_CAUGHT_UP = (
    "until etcdctl.sh endpoint status >/dev/null 2>&1; do sleep 0.2; done; sleep 1; systemctl stop etcd"
)
"""Stops a learner once it has caught up."""
ADD_UNSTARTED_VOTER = """n=0; until etcdctl.sh member add ghost --peer-urls=https://192.0.2.9:2380
do n=$((n+1)); [ $n -lt 60 ] || exit 1; sleep 0.5; done"""
"""Retries, because etcd adds no member until all have been connected for five seconds."""


@contextmanager
def member_down(lab: Lab) -> Iterator[None]:
    """Row 1: the member that was restarted last does not serve yet, or never will."""
    drive.stop_members(lab.node("n3"))
    try:
        yield
    finally:
        execute(lab.node("n3"), "systemctl start etcd")


@contextmanager
def unstarted_voter(lab: Lab) -> Iterator[None]:
    """Rows 5 and 6: a member was added but never started, so the quorum is now three of four."""
    node = lab.node("n2")
    execute(node, ADD_UNSTARTED_VOTER)
    try:
        yield
    finally:
        members = invariants.ask_member(node, "member", "list")["members"]
        (ghost,) = (member for member in members if "name" not in member)
        execute(node, 'etcdctl.sh member remove "$1"', f"{ghost['ID']:x}")


@contextmanager
def reboot_scheduled(lab: Lab) -> Iterator[None]:
    """Row 3: somebody else is about to reboot another host."""
    execute(lab.node("n3"), "shutdown -r +30")
    try:
        yield
    finally:
        execute(lab.node("n3"), "shutdown -c")


def reboot_n3(lab: Lab) -> None:
    """Reboot the host whose shutdown was scheduled."""
    faults.reboot(lab.node("n3"))


@contextmanager
def no_fault(lab: Lab) -> Iterator[None]:
    """Rows 2 and 4: the cluster is healthy, and the tool itself causes the outage."""
    yield


@dataclass(frozen=True)
class Incident:
    """The cluster's fault, the code of the gate's refusal, and what happens during an ungated restart."""

    fault: Callable[[Lab], AbstractContextManager[None]]
    refusal: str
    meanwhile: Callable[[Lab], None] = lambda lab: None
    mistake: str = "nothing"
    """The bug to inject. `one_batch` (row 2) restarts all members at once, and `by_the_way` (row 4) also has no gate."""
    nodes: tuple[str, ...] = ("--node", "n1")
    """The flags that choose the members to restart. Without any, all are restarted."""

    def __str__(self) -> str:
        return self.fault.__name__ if self.mistake == "nothing" else self.mistake


INCIDENTS = (
    Incident(member_down, refusal="too-few-voters"),
    Incident(unstarted_voter, refusal="never-started"),
    Incident(reboot_scheduled, refusal="too-few-voters", meanwhile=reboot_n3),
    Incident(no_fault, refusal="outage", mistake="one_batch", nodes=()),
    Incident(no_fault, refusal="refused", mistake="by_the_way", nodes=()),
)


@pytest.fixture(scope="module")
def deployed(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """One cluster for all incidents."""
    lab = lab_for_module(Shape(nodes=3), NEWEST)
    drive.deploy(lab)
    each(lab.nodes, lambda node: execute(node, SLOW_START))
    return lab


@pytest.fixture
def lab(deployed: Lab, release: Release, tmp_path: Path) -> Iterator[Lab]:
    """Yield the cluster, with certificates for the clients. Every member serves before and after a test."""
    release(NEWEST)  # records that the test covers this version
    clients.equip(deployed, tmp_path)
    yield deployed
    await_healthy(deployed)


def with_bug(gate: str, mistake: str = "nothing") -> tuple[str, ...]:
    """Return the program with an injected bug, `gated` or `ungated`, and with a high priority."""
    # HIGH_PRIORITY is `nice -n -15 python -c CODE`, and `[:-2]` drops `-c CODE`.
    return *drive.HIGH_PRIORITY[:-2], "-m", "tests.cluster.injected_bugs", gate, mistake


@pytest.mark.parametrize("incident", INCIDENTS, ids=str)
def test_gate_refuses_a_restart_that_would_stop_writes(
    lab: Lab, tmp_path: Path, incident: Incident, record_property: RecordProperty
) -> None:
    before = drive.start_counts(lab)
    with incident.fault(lab):
        with clients.writing(lab, tmp_path, retry=True) as gated:
            program = with_bug("gated", incident.mistake)
            refused = drive.ends(lab, exit_codes.REFUSED, *RESTART, *incident.nodes, program=program)
        assert refused.json()["error_code"] == incident.refusal, refused
        assert max(client.longest_gap for client in gated.values()) < OUTAGE_SECONDS, clients.summary(gated)
        assert drive.start_counts(lab)["n1"] == before["n1"]

        with clients.writing(lab, tmp_path, retry=True) as ungated:
            ungated_run = restart_ungated(lab, incident)
            execute(lab.node("n2"), AWAIT_WRITE)
        assert min(client.longest_gap for client in ungated.values()) > OUTAGE_SECONDS, (
            f"{clients.summary(ungated)}\n{ungated_run}"
        )
    record_property(
        SUMMARY_LINE, f"with the gate: {clients.summary(gated)}; without: {clients.summary(ungated)}"
    )
    await_healthy(lab)
    assert clients.lost_writes(lab, ungated) == []


def restart_ungated(lab: Lab, incident: Incident) -> drive.Done:
    """Run the restart without the gate. The incident's `meanwhile` happens once the restart has begun."""
    # Count the runs in the journal, so that `await_event` looks only at the next one.
    earlier_runs = len(runs(read(journal_path(lab.inventory))))
    process = drive.start(lab, *RESTART, *incident.nodes, program=with_bug("ungated", incident.mistake))
    drive.await_event(lab, process, "step", "restart etcd", runs=earlier_runs)
    incident.meanwhile(lab)
    return drive.finish(process)


def test_host_is_not_wiped_while_its_member_is_still_listed(lab: Lab) -> None:
    """Rows 8 to 10: the bug `missed_removal` skips the removal from the member list, and still wipes the host."""
    words = ("remove-node", "--name", "n3", "--no-canary", "-y", "--confirm", lab.name)
    host = lab.node("n3")
    before = drive.pids(lab)
    refused = drive.ends(lab, exit_codes.REFUSED, *words, program=with_bug("gated", "missed_removal"))
    assert member_ids(lab)["n3"] in refused.json()["error"]
    assert drive.pids(lab) == before

    ungated_run = drive.run(lab, *words, program=with_bug("ungated", "missed_removal"))
    assert ungated_run.code == exit_codes.FAILED, ungated_run
    assert "n3" in invariants.member_list(lab.node("n1"))
    assert execute(host, "ls -d /var/lib/etcd 2>/dev/null; true") == ""
    drive.must(lab, "replace-node", "-y", "--name", "n3")


def test_stopped_learner_is_not_promoted(
    lab_for_module: Callable[[Shape, str], Lab], release: Release
) -> None:
    """Row 7: etcd promotes a learner whose log is current, even if it has stopped.

    With the gate, n2 stays a learner. Without the gate, one of two voters is dead.
    """
    release(NEWEST)
    pair = lab_for_module(Shape(nodes=2), NEWEST)
    alone = replace(pair, nodes=pair.nodes[:1])
    # Deploy n1 alone. Then add n2 as a learner, and stop it.
    text = pair.inventory.read_text(encoding="utf-8")
    pair.inventory.write_text(re.sub(r"^  n2: .*\n", "", text, flags=re.MULTILINE), encoding="utf-8")
    drive.deploy(alone)
    execute(alone.nodes[0], WRITE_MANY)
    leave_learner(pair, "n2")
    execute(pair.node("n2"), STOP_WHEN_CAUGHT_UP)
    words = ("promote", "--name", "n2", "--no-canary", "-y", "--confirm", pair.name)

    drive.ends(pair, exit_codes.REFUSED, *words, codes="no-response", program=with_bug("gated"))
    drive.put(alone.nodes[0], "meanwhile", "it")

    process = drive.start(pair, *words, program=with_bug("ungated"))
    drive.await_event(pair, process, "done", "promote n2")
    process.kill()  # it would wait for n2
    assert drive.finish(process).code == KILLED
    with pytest.raises(Failed, match=r"deadline exceeded|timed out|no leader"):
        drive.put(alone.nodes[0], "after", "it")
