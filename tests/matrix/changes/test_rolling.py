"""Rolling changes restart one member at a time, the leader last, and lose no write.

The *canary* is the task's own test client: it writes during the change, and reports lost writes and gaps. `traffic` is an
independent client of the tests. `drive.assert_untouched` asserts that a block restarts no member, and changes no file on
the nodes outside `but`.
"""

import json
import time
from dataclasses import dataclass
from itertools import pairwise

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import canaries, drive, invariants, saved_cluster
from tests.cluster.elections import elections
from tests.cluster.killing import last_plan, restarts_in
from tests.cluster.traffic import traffic
from tests.journals import read, runs
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROPIN = "/etc/systemd/system/etcd.service.d/10-op.conf"


@dataclass(frozen=True, order=True)
class Outage:
    """A period in which a member was down, in microseconds. All nodes share one clock."""

    stopped_at: int
    ready_at: int
    node: str


def outages(lab: Lab, since: float) -> list[Outage]:
    """Read from each node's journal when systemd stopped etcd and when it was ready again."""
    periods = []
    for node in lab.nodes:
        text = execute(node, "journalctl --sync; journalctl -q -u etcd.service _PID=1 -o json --no-pager")
        entries = [json.loads(line) for line in text.splitlines()]
        events = [(int(entry["__REALTIME_TIMESTAMP"]), entry["MESSAGE"].split()[0]) for entry in entries]
        stops = [moment for moment, word in events if word == "Stopping" and moment > since * 1e6]
        starts = [moment for moment, word in events if word == "Started" and moment > since * 1e6]
        assert len(stops) == len(starts) == 1, events
        periods.append(Outage(stops[0], starts[0], node.name))
    return sorted(periods)


def planned_restarts(lab: Lab, diff_line: str) -> list[str]:
    """Return the order in which the plan restarts members, and assert that each one's diff has this line."""
    plan = drive.ends(lab, exit_codes.CHANGES, "plan")
    steps = [step for stage in plan.json()["stages"] for step in stage["steps"]]
    restarts = restarts_in(plan.json()["stages"])
    for host in restarts:
        diffs = [step["diff"] for step in steps if step["host"] == host]
        assert any(diff_line in diff.splitlines() for diff in diffs), diffs
    return restarts


def core_limit(node: LabNode) -> str:
    """Return the core file limit of the running etcd."""
    limits = execute(node, 'grep "core file" "/proc/$(systemctl show -P MainPID etcd)/limits"')
    return limits.split()[4]  # the soft limit


def assert_restarted_one_by_one(lab: Lab, since: float) -> None:
    """Assert that the last plan's restarts happened in its order, no two members down at once."""
    periods = outages(lab, since)
    assert [outage.node for outage in periods] == restarts_in(last_plan(lab))
    for earlier, later in pairwise(periods):
        assert earlier.ready_at <= later.stopped_at, "two members were down at once"


def assert_bad_unit_options_are_refused(lab: Lab) -> None:
    """Every option that systemd would ignore is reported for every node, and nothing changes."""
    drive.edit(lab, service="{MemoryMax: lots, Foo: 1}")
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        done = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y")
    for node in lab.nodes:
        assert all(value in done.hosts[node.name] for value in ("'lots'", "'Foo'")), done


def test_a_setting_is_changed_one_member_at_a_time(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    n2 = lab3.nodes[1]
    drive.edit(lab3, settings="{heartbeat-interval: 150}", service="{LimitCORE: 4096}")
    drive.edit_node(lab3, "n2", f"{{address: {n2.address}, settings: {{snapshot-count: 7777}}}}")

    # The plan restarts the leader last. `in_one_term` repeats the call until no election has interrupted it.
    diff_line = "+  --heartbeat-interval=150 \\"
    leader, restarts = drive.in_one_term(lab3, lambda: planned_restarts(lab3, diff_line))
    assert sorted(restarts) == ["n1", "n2", "n3"]
    assert restarts[-1] == leader

    # Each member restarts once, and no write is lost.
    before = drive.pids(lab3)
    starts = drive.start_counts(lab3)
    since = time.time()
    with traffic(lab3, lab3.nodes[0]) as client:
        drive.deploy(lab3)
    after = drive.pids(lab3)
    assert all(after[name] not in (0, before[name]) for name in before)
    assert drive.start_counts(lab3) == {name: count + 1 for name, count in starts.items()}
    assert_restarted_one_by_one(lab3, since)
    assert client.acknowledged > 10
    assert client.longest_gap < 10  # seconds
    assert canaries.last_report(lab3)["lost"] == 0
    canaries.assert_cleaned_up(lab3)

    # The new settings are in force.
    for node in lab3.nodes:
        line = execute(node, 'tr "\\0" "\\n" </proc/$(systemctl show -P MainPID etcd)/cmdline')
        assert "--heartbeat-interval=150" in line.splitlines()
        assert ("--snapshot-count=7777" in line.splitlines()) == (node == n2)
        assert core_limit(node) == "4096"
    drive.assert_converged(lab3)

    assert_bad_unit_options_are_refused(lab3)
    assert_foreign_log_is_refused(lab3)
    assert drive.pids(lab3) == after


def assert_foreign_log_is_refused(lab: Lab) -> None:
    """A trial start beside the running members rejects a log file that etcd does not own."""
    log = "/var/log/etcd/theirs.log"
    execute(lab.nodes[2], 'install -d -o etcd -g etcd -m 750 /var/log/etcd; touch "$1"', log)
    with drive.assert_untouched(lab, but="/var/lib/etcd"):
        drive.edit(lab, settings=f"{{log-outputs: [stderr, {log}]}}", service="{LimitCORE: 4096}")
        done = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y")
    assert done.hosts.keys() == {"n3"}
    assert log in done.hosts["n3"]


def test_flags_that_were_edited_by_hand_are_undone_one_member_at_a_time(lab3: Lab) -> None:
    """The unit gives etcd a digest of its settings, by which `deploy` recognises a restarted process.

    An edit by hand leaves that digest as it is. So the old process has it too, and must not be mistaken for the new one.
    """
    saved_cluster.restore(lab3)
    for node in lab3.nodes:
        execute(node, "sed -i s/--pre-vote=true/--pre-vote=false/ /etc/systemd/system/etcd.service")
        execute(node, "systemctl daemon-reload; systemctl restart etcd")
    drive.must(lab3, "health")
    since = time.time()
    with traffic(lab3, lab3.nodes[0]) as client:
        drive.deploy(lab3)
    assert_restarted_one_by_one(lab3, since)
    assert client.acknowledged > 10
    drive.assert_converged(lab3)


def drop_in_files(lab: Lab) -> dict[str, str]:
    return {path: line for path, line in drive.all_files(lab).items() if path.endswith(DROPIN)}


def test_an_operators_drop_in_is_left_alone_and_takes_effect(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    content = "# mine, with  odd\tblanks\n[Service]\nEnvironment=FOO=1\nLimitCORE=4096\n\n"
    # Writes the text $2 to the file $1, with an unusual mode that must stay too.
    script = 'mkdir -p "${1%/*}" && printf %s "$2" >"$1" && chmod 0604 "$1" && systemctl daemon-reload'
    for node in lab3.nodes[:2]:
        execute(node, script, DROPIN, content)
    drop_ins = drop_in_files(lab3)
    assert len(drop_ins) == 2

    before = drive.pids(lab3)
    with traffic(lab3, lab3.nodes[2]):
        notes = drive.document(lab3, "deploy", "-y")["notes"]
    assert len([note for note in notes if DROPIN in note]) == 2
    after = drive.pids(lab3)
    assert after["n1"] != before["n1"]
    assert after["n2"] != before["n2"]
    assert after["n3"] == before["n3"], "a member without the drop-in was restarted"
    assert drop_in_files(lab3) == drop_ins
    assert core_limit(lab3.nodes[0]) == "4096"
    drive.assert_converged(lab3)

    # Removing the drop-in restarts only that member.
    execute(lab3.nodes[0], 'rm -r "${1%/*}"; systemctl daemon-reload', DROPIN)
    drive.deploy(lab3)
    assert drive.pids(lab3)["n1"] != after["n1"], "a drop-in that was taken away still works"
    assert drive.pids(lab3)["n2"] == after["n2"]
    drive.assert_converged(lab3)

    # A drop-in that clears our `ExecStartPost` is refused.
    execute(lab3.nodes[0], script, DROPIN, "[Service]\nExecStartPost=\n")
    assert execute(lab3.nodes[0], "systemctl show -P ExecStartPost etcd").strip() == ""
    done = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", naming=[f"{DROPIN}:ExecStartPost="])
    assert done.host_codes == {"n1": "start-unguarded"}


def test_canary_reports_a_lossless_restart_and_detects_a_fault(lab3: Lab) -> None:
    """A rolling restart loses no write and causes no long gap, and the canary reports a real fault correctly.

    The best of three runs must meet the target for the gap, because a stall of this machine also causes one. The report's
    stops are compared with systemd's journal, and its leader changes with etcd's log.
    """
    saved_cluster.restore(lab3)
    since = time.time()
    done = drive.must(lab3, "restart", "-y", "-o", "json")
    report = canaries.last_report(lab3)
    downtimes = {period.node: (period.ready_at - period.stopped_at) / 1e6 for period in outages(lab3, since)}
    # No write was lost, and no read was stale. `why` would say why the canary could not check that.
    assert (report["lost"], report["stale"], report["why"]) == (0, 0, "")
    assert report["acknowledged"] > 20
    history = elections(lab3, since)
    # `followers` has the members that were followers when they stopped.
    assert history.followers == ("n1", "n2", "n3"), "nobody restarts while it leads"
    assert report["leader_changes"] == len(history.terms), history
    # There was exactly one leadership transfer, unless a busy machine has caused an election.
    assert len(history.transferred) == 1 or history.without_transfer, history
    for name, seconds in downtimes.items():
        assert seconds - canaries.DETECTION_DELAY < report["stops"][name] < seconds + 2, (report, downtimes)
    assert done.json()["canary"]["longest_gap"] == report["longest_gap"]
    canaries.assert_cleaned_up(lab3)

    # Restart up to twice more, until the longest gap is within two election timeouts.
    gaps = [report["longest_gap"]]
    while gaps[-1] > 2 * report["election_timeout"]:
        assert len(gaps) < 3, gaps
        drive.must(lab3, "restart", "-y")
        gaps.append(canaries.last_report(lab3)["longest_gap"])

    leader = drive.document(lab3, "status")["leader"]
    follower = next(node for node in lab3.nodes if node.name != leader)
    # Count the runs in the journal, so that `await_event` looks only at the next one.
    earlier_runs = len(runs(read(journal_path(lab3.inventory))))
    process = drive.start(lab3, "restart", "-y", "--node", follower.name)
    drive.await_event(lab3, process, "step", "restart etcd", runs=earlier_runs)
    # The real fault: freeze the leader for 2.5 s while the follower restarts.
    execute(
        lab3.node(leader),
        "systemctl kill -s STOP etcd; sleep 2.5; systemctl kill -s CONT etcd",
    )
    ended = drive.finish(process)
    assert ended.code == 0, ended
    fault_report = canaries.last_report(lab3)
    assert fault_report["lost"] == 0
    assert fault_report["longest_gap"] > 1
    assert fault_report["stops"][leader] > 2
    assert f"{fault_report['longest_gap']:.2f} s" in ended.out
    canaries.assert_cleaned_up(lab3)


def test_ports_and_the_place_of_the_log_are_changed_one_member_at_a_time(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "a", "b")
    drive.edit(
        lab3,
        ports="{client: 12379, peer: 12380, metrics: 12381}",
        settings="{log-outputs: [stderr, /var/log/etcd/etcd.log], enable-log-rotation: true}",
    )

    # The change is refused while the new peer port is closed.
    faults.close(lab3.nodes[1], port=12380)
    with drive.assert_untouched(lab3, but="/var/lib/etcd"):
        assert "12380" in drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y").hosts["n2"]
    faults.rejoin(lab3)

    since = time.time()
    drive.deploy(lab3)
    assert_restarted_one_by_one(lab3, since)
    assert (canaries.last_report(lab3)["lost"], canaries.last_report(lab3)["why"]) == (0, "")
    assert drive.must(lab3, "health").out.count(":12379 ") == 3
    assert {url.rpartition(":")[2] for url in invariants.member_list(lab3.nodes[0]).values()} == {"12380"}
    for node in lab3.nodes:
        assert drive.get(node, "a") == "b"
        assert drive.served_certificate(node, port=12379) == drive.served_certificate(node, port=12381)
        assert execute(node, "stat -c '%a %U:%G' /var/log/etcd").strip() == "750 etcd:etcd"
        for read_log in ("cat /var/log/etcd/etcd.log", "journalctl -u etcd -n 100 -o cat"):
            assert "ready to serve client requests" in execute(node, read_log)  # etcd's words
    drive.assert_converged(lab3)
