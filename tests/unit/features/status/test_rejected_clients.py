"""Which rejected connections `status` warns of, and which `diagnose` reports.

`status` warns of a client that was rejected repeatedly and is still trying. `diagnose` also names one that has given up.
The members n1 to n3 have the addresses 10.0.0.1 to 10.0.0.3.
"""

from types import SimpleNamespace

import pytest

from etcdctl_remote.features.diagnose.evidence import Evidence, MemberEvidence
from etcdctl_remote.features.diagnose.rules import causes
from etcdctl_remote.features.status.log_events import EventKind, Log, LogEvent
from etcdctl_remote.features.status.rejections import group_by_client, rejected_clients, rejections
from etcdctl_remote.observed.connectivity.setup import MemberSetup
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.values.quantities import seconds
from tests.simulation.fake_hosts import cluster_spec, command_result, fake_session

NOW = 1000.0  # all times in this file are seconds on this clock
EXPIRED = "certificate has expired or is not yet valid"


def rejection_log(*times, address="10.0.9.9", text="rejected connection on client endpoint", reason=EXPIRED):
    """Return a member's log with one rejected TLS connection at each time. The time also serves as the client's port."""

    def event(at):
        error = f"tls: failed to verify certificate: x509: {reason}: current time {at}"
        return LogEvent(at, EventKind.REJECTED, text, {"remote-addr": f"{address}:{at}", "error": error})

    return Log(tuple(map(event, times)))


def event_log(kind, *times, **fields):
    """Return a member's log with one event of this kind at each time."""
    return Log(tuple(LogEvent(at, kind, "on client endpoint", fields) for at in times))


WRONG_USAGE = "certificate specifies an incompatible key usage"
OWN_HOST = rejection_log(990, 999, address="127.0.0.1", reason=WRONG_USAGE)
"""Rejections from the member's own host: those of a client there, or of etcd's own JSON gateway."""
# With `client-cert-allowed-hostname`, the gateway wants that name in etcd's own certificate.
BAD_SERVER_CERTIFICATE = event_log(
    EventKind.REJECTED,
    990,
    999,
    **{"remote-addr": "10.0.0.1:1", "error": "remote error: tls: bad certificate"},
)
BAD_OWN_KEY = event_log(
    EventKind.REJECTED,
    990,
    999,
    **{
        "remote-addr": "10.0.9.9:1",
        "error": "tls: found a certificate rather than a key in the PEM for the private key",
    },
)


def warnings_and_cost(last_task="", **logs):
    """Return the warnings about each node's log, and how many commands ran on the hosts.

    The only command asks for the time of our last task. Every host answers `last_task`.
    """
    commands = []

    def run(command):
        commands.append(command)
        return command_result(last_task)

    session = fake_session(*(SimpleNamespace(name=name, run=run) for name in logs), spec=cluster_spec())
    state = ClusterState({name: HostState(name, clock=NOW) for name in logs})
    return [finding.sentence for finding in rejected_clients(session, state, logs)], len(commands)


def warnings(last_task="", **logs):
    lines, _ = warnings_and_cost(last_task, **logs)
    return lines


def test_one_client_gets_one_line_for_all_members():
    (line,) = warnings(n1=rejection_log(950, 990), n2=rejection_log(960), n3=Log())
    assert line.code == "client-rejected"
    assert line.startswith(
        f"n1, n2 rejected the client at 10.0.9.9 at least 3 times, last 10 s ago: {EXPIRED};"
    )
    assert line.endswith("`check --from 10.0.9.9`, which tests that host")


@pytest.mark.parametrize(
    ("log", "words"),
    [
        (BAD_SERVER_CERTIFICATE, "rejects etcd's certificate /ssl/server.pem:"),
        (BAD_OWN_KEY, "etcd cannot load its own certificate /ssl/server.pem with its key"),
        (rejection_log(990, 999), "a CA that the members trust by --trusted-ca-file in the unit"),
    ],
)
def test_the_fix_names_the_members_own_file_or_setting(log, words):
    setup = MemberSetup("n2", {"cert-file": "/ssl/server.pem"}, place=lambda flag: f"--{flag} in the unit")
    (client,) = group_by_client(rejections(cluster_spec(), "n2", log))
    assert words in str(client.fix(setup))


@pytest.mark.parametrize(
    "log",
    [
        pytest.param(Log(), id="none"),
        pytest.param(rejection_log(999), id="once"),
        pytest.param(rejection_log(945, 950), id="ended"),
        # etcd 3.4 does not say which port rejected the connection, and this address is n2's.
        pytest.param(
            rejection_log(990, 999, address="10.0.0.2", text="rejected connection"), id="maybe a peer"
        ),
        pytest.param(rejection_log(990, 999, address="`reboot`"), id="no address"),
        pytest.param(
            rejection_log(990, 999, address="127.0.0.1", reason=WRONG_USAGE, text="rejected connection"),
            id="maybe the gateway of 3.4",
        ),
        pytest.param(
            event_log(
                EventKind.REJECTED, 990, 999, **{"remote-addr": "10.0.9.9:1", "server-name": "etcdctl-remote"}
            ),
            id="our probe",
        ),
        pytest.param(
            event_log(EventKind.LOGIN_FAILED, 990, 999, user="etcdctl-remote-probe"), id="our login"
        ),
    ],
)
def test_other_logs_give_no_warning_and_cost_no_command(log):
    lines, command_count = warnings_and_cost(n1=log)
    assert lines == []
    assert command_count == 0


def test_a_client_on_a_members_host_counts_where_etcd_names_the_port():
    assert warnings(n1=rejection_log(990, 999, address="10.0.0.2"))


def test_a_client_on_the_members_own_host_is_named_with_that_host():
    (line,) = warnings(n1=OWN_HOST)
    assert "the client at 127.0.0.1 (on n1)" in line
    assert "`check --from 10.0.0.1`" in line


@pytest.mark.parametrize(("gateway_failures", "is_named"), [((990.01, 999.01), False), ((900,), True)])
@pytest.mark.parametrize("rejected", [OWN_HOST, BAD_SERVER_CERTIFICATE], ids=["by etcd", "by the gateway"])
def test_a_rejection_is_the_gateways_only_if_that_failed_at_the_same_time(
    rejected, gateway_failures, is_named
):
    failed = event_log(EventKind.GATEWAY_FAILED, *gateway_failures)
    assert bool(warnings(n1=Log((*rejected.events, *failed.events)))) == is_named


def test_a_reason_that_we_do_not_know_is_shown_as_etcd_gives_it():
    log = event_log(
        EventKind.REJECTED, 990, 999, **{"remote-addr": "10.0.9.9:1", "error": "tls: something `new`"}
    )
    (line,) = warnings(n1=log)
    assert "last 1.0 s ago: tls: something 'new'; see `check`, which says what a client needs" in line


def test_the_five_most_frequent_clients_are_named():
    # Seven clients: 10.0.9.2 was rejected twice, 10.0.9.3 three times, and so on.
    logs = (rejection_log(*range(999 - count, 999), address=f"10.0.9.{count}") for count in range(2, 9))
    lines = warnings(n1=Log(tuple(event for log in logs for event in log.events)))
    addresses = [line.split()[5] for line in lines]  # as in "n1 rejected the client at ADDRESS"
    assert addresses == [f"10.0.9.{count}" for count in (8, 7, 6, 5, 4)]


def test_a_client_that_crashes_every_five_minutes_is_named_between_its_starts():
    # The last rejection is 249 s old. That is less than this client's earlier pause, so it may try again.
    assert warnings(n1=rejection_log(450, 451, 750, 751))


def test_a_denied_write_that_every_member_logs_counts_once():
    log = event_log(EventKind.WRITE_DENIED, 990, 999, error="auth: user name is empty", request="put:<>")
    (line,) = warnings(n1=log, n2=log, n3=log)
    assert line.startswith("n1, n2, n3 rejected a client at least 2 times")
    assert "give that client a login" in line


def test_rejections_until_the_end_of_our_last_task_are_left_out():
    # Rejections up to 5 s after the task do not count. That leaves the one at 999, and one is no warning.
    assert warnings(last_task="985", n1=rejection_log(980, 988, 999)) == []


@pytest.mark.parametrize(
    ("times", "ended_at"),
    [pytest.param((100, 200), 200, id="has given up"), pytest.param((100, 999), None, id="still tries")],
)
def test_diagnose_also_names_a_client_that_has_given_up(times, ended_at):
    member = MemberEvidence("n2", log=rejection_log(*times, address="[fd00::9]"))
    (cause,) = causes(Evidence(cluster_spec(), (member,), since=0.0, now=NOW))
    assert (cause.finding.code, cause.finding.node, cause.ended_at) == ("client-rejected", "n2", ended_at)
    ago = seconds(NOW - times[-1])
    assert (
        cause.finding.description
        == f"it rejected the client at fd00::9 at least 2 times, last {ago} ago: {EXPIRED}"
    )
