"""Which rejected connections `status` warns of, and `diagnose` names."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from etcdctl_remote.observed.member.log_events import EventKind, Log, LogEvent
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.operations.diagnose.evidence import Evidence, MemberEvidence
from etcdctl_remote.operations.diagnose.rules import causes
from etcdctl_remote.operations.status.rejected_clients import rejected_clients
from tests.simulation.fake_hosts import cluster_spec, command_result, fake_session

NOW = 1000.0
EXPIRED = "certificate has expired or is not yet valid"


def rejected(*times, address="10.0.9.9", text="rejected connection on client endpoint", reason=EXPIRED):
    def event(at):
        error = f"tls: failed to verify certificate: x509: {reason}: current time {at}"
        return LogEvent(at, EventKind.REJECTED, text, {"remote-addr": f"{address}:{at}", "error": error})

    return Log(tuple(map(event, times)))


def warnings(last_task="", **logs):
    """Return the warnings, and how many commands they cost."""
    commands = []

    def run(command):
        commands.append(command)
        return command_result(last_task)

    session = fake_session(*(SimpleNamespace(name=name, run=run) for name in logs), spec=cluster_spec())
    state = ClusterState({name: HostState(name, clock=NOW) for name in logs})
    return rejected_clients(session, state, logs), len(commands)


def test_one_client_gets_one_line_for_all_members():
    (line,), _ = warnings(n1=rejected(950, 990), n2=rejected(960), n3=Log())
    assert line.code == "client-rejected"
    assert line.startswith(f"n1, n2 rejected the client at 10.0.9.9 at least 3 times: {EXPIRED};")


@pytest.mark.parametrize(
    "log",
    [
        Log(),
        rejected(999),
        rejected(945, 950),
        rejected(990, 999, address="10.0.0.2", text="rejected connection"),
        rejected(990, 999, address="`reboot`"),
        rejected(990, 999, address="127.0.0.1", reason="certificate specifies an incompatible key usage"),
    ],
    ids=["none", "once", "ended", "maybe a peer", "no address", "its own gateway"],
)
def test_other_logs_give_no_warning_and_cost_no_command(log):
    assert warnings(n1=log) == ([], 0)


def test_a_client_on_a_members_host_counts_where_etcd_names_the_port():
    assert warnings(n1=rejected(990, 999, address="10.0.0.2"))[0]


def test_rejections_until_the_end_of_our_last_task_are_left_out():
    assert warnings("985", n1=rejected(980, 988, 999))[0] == []


@pytest.mark.parametrize(("times", "at"), [((100, 200), 200), ((100, 999), None)])
def test_diagnose_also_names_a_client_that_has_given_up(times, at):
    member = MemberEvidence("n2", log=rejected(*times, address="[fd00::9]"))
    (cause,) = causes(Evidence(cluster_spec(), (member,), 0.0, NOW))
    assert (cause.rule.code, cause.node, cause.sign.at) == ("client-rejected", "n2", at)
    assert cause.sign.numbers == f"it rejected the client at fd00::9 at least 2 times: {EXPIRED}"
