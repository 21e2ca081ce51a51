"""`health` has a line for every endpoint, and says why one is unhealthy.

A `CannedHost` answers a command by the start of its description, such as "health", and lists its commands in `asked`.
A `LocalHost` really runs the scripts, on this computer.
"""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import ConnectionLost, LoginFailed, Problem, TimedOut, Unreachable
from etcdctl_remote.features.status.health import health
from etcdctl_remote.features.status.status import status
from etcdctl_remote.observed.health import EndpointHealth
from etcdctl_remote.remote.host import Result
from etcdctl_remote.values.codes import code_of
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, cluster_spec, command_result, fake_session

HEALTHY = command_result('[{"endpoint":"https://10.0.0.1:2379","health":true,"took":"1.383097ms"}]')
ALARMED = command_result(
    '[{"endpoint":"x","health":false,"took":"3.05ms","error":"Active Alarm(s): NOSPACE "}]',
    stderr='{"level":"warn","msg":"x"}\nError: unhealthy cluster\n',
    exit=1,
)
NO_ETCDCTL = command_result(
    stderr="etcdctl is not installed on this host: run `deploy` for a new cluster, or else `status`\n",
    exit=127,
)
NO_ROUTE = Unreachable("n3: no route to host", "is it up?")


def test_every_endpoint_has_a_line() -> None:
    spec = cluster_spec(size=4)
    hosts = [
        CannedHost(name, {"health": answer})
        for name, answer in (("n4", NO_ETCDCTL), ("n2", ALARMED), ("n1", HEALTHY))
    ]
    report = health(fake_session(*hosts, unreachable={"n3": NO_ROUTE}, spec=spec))
    assert [code_of(each.error) for each in report.endpoints] == [
        None,
        "unhealthy",
        "unreachable",
        "unhealthy",
    ]
    assert report.endpoints == (
        EndpointHealth(
            "n1",
            "https://10.0.0.1:2379",
            healthy=True,
            took_ms=1.383097,
            error="",
            asked_at="https://10.0.0.1:2379",
        ),
        EndpointHealth(
            "n2", "https://10.0.0.2:2379", healthy=False, took_ms=3.05, error="Active Alarm(s): NOSPACE "
        ),
        EndpointHealth(
            "n3", "https://10.0.0.3:2379", healthy=False, took_ms=None, error="no route to host", asked=False
        ),
        EndpointHealth(
            "n4",
            "https://10.0.0.4:2379",
            healthy=False,
            took_ms=None,
            error="etcdctl is not installed on this host: run `deploy` for a new cluster, or else `status`",
            asked=False,
        ),
    )
    assert not report.healthy


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (command_result("[]", stderr="Error: nobody\n", exit=1), "nobody"),
        (command_result("null"), "no answer"),
        (command_result('[{"health":'), "no answer"),
        (command_result("[{}]"), "no answer"),
        (command_result(stderr="{broken", exit=1), "no answer"),
        (command_result("\x00\xff[", stderr="Error: \x1b[31mred", exit=1), "[31mred"),
        (TimedOut("n1: health: nothing came in 15 s"), "health: nothing came in 15 s"),
        (ConnectionLost("n1: the link broke"), "the link broke"),
    ],
)
def test_invalid_health_answer_counts_as_unhealthy(answer: Result | Problem, error: str) -> None:
    report = health(
        fake_session(
            CannedHost("n1", {"health": answer}),
            CannedHost("n2", {"health": HEALTHY}),
            spec=cluster_spec(size=2),
        )
    )
    first, second = report.endpoints
    assert (first.healthy, first.took_ms, first.error) == (False, None, error)
    assert second.healthy


def test_health_exits_as_unreachable_if_no_host_allows_the_check() -> None:
    barred = {"health": LoginFailed("n1: sudo asks for a password", "allow NOPASSWD")}
    with pytest.raises(Unreachable, match="the health check could not run on any host") as caught:
        health(
            fake_session(CannedHost("n1", barred), unreachable={"n2": NO_ROUTE}, spec=cluster_spec(size=2))
        )
    assert caught.value.hosts["n1"] == "sudo asks for a password"
    assert caught.value.hint == "is it up?; allow NOPASSWD"

    # One host that allows the check is enough.
    first, second = health(
        fake_session(
            CannedHost("n1", barred), CannedHost("n2", {"health": HEALTHY}), spec=cluster_spec(size=2)
        )
    ).endpoints
    assert not first.asked
    assert first.error == "sudo asks for a password"
    assert second.healthy


def test_health_only_reads() -> None:
    host = CannedHost("n2", {"health": HEALTHY})
    health(fake_session(host, spec=cluster_spec(size=2), unreachable={"n1": NO_ROUTE}))
    (command,) = host.asked
    assert not command.writes
    assert "--endpoints=https://10.0.0.2:2379" in command.args
    assert command.args[-3:] == ("-w", "json", "endpoint")  # the script adds `health` or `status`


def answering_host(cluster_id: int, *errors: str, member: int = 1, name: str = "n1") -> CannedHost:
    """Return a host whose member answers a read and reports its status."""
    statuses = [
        {"Status": {"header": {"cluster_id": cluster_id, "member_id": member}, "errors": list(errors)}}
    ]
    return CannedHost(
        name, {"health": command_result(f"{HEALTHY.text}\n\n@@status\n{json.dumps(statuses)}\n")}
    )


def test_member_with_an_active_alarm_is_unhealthy() -> None:
    """A read succeeds although writes are refused, and etcdctl 3.4 calls that healthy."""
    report = health(fake_session(answering_host(7, "memberID:7  alarm:NOSPACE "), spec=cluster_spec(size=1)))
    assert not report.healthy
    assert report.endpoints[0].error == "active alarm: NOSPACE; see `status`"
    assert report.endpoints[0].error.code == "unhealthy"


def test_members_of_different_clusters_are_unhealthy() -> None:
    second = answering_host(cluster_id=0xB, name="n2")
    report = health(fake_session(answering_host(cluster_id=0xA), second, spec=cluster_spec(size=2)))
    assert [endpoint.healthy for endpoint in report.endpoints] == [False, False]
    assert report.endpoints[0].error == "the members are in different clusters (a: n1; b: n2)"

    # Two members of one cluster are healthy.
    assert health(
        fake_session(
            answering_host(cluster_id=0xA),
            answering_host(cluster_id=0xA, member=2, name="n2"),
            spec=cluster_spec(size=2),
        )
    ).healthy


def test_two_hosts_that_answer_as_one_member_are_unhealthy() -> None:
    report = health(
        fake_session(
            answering_host(cluster_id=0xA),
            answering_host(cluster_id=0xA, name="n2"),
            spec=cluster_spec(size=2),
        )
    )
    assert {each.error for each in report.endpoints} == {"n1 and n2 answer as the same member; see `status`"}


@runs("status/health")
def test_health_script_passes_with_a_good_read_and_an_empty_status(tmp_path: Path) -> None:
    program = tmp_path / "etcdctl"
    # The fake etcdctl is healthy if its last argument is `health`. To `endpoint status`, it answers `null`.
    program.write_text(
        f"#!/bin/sh\nfor last; do :; done\n[ $last = health ] && echo '{HEALTHY.text}' || echo null\n"
    )
    program.chmod(0o755)
    assert health(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=Layout(bin=str(tmp_path))))
    ).healthy


@pytest.mark.parametrize("operation", [health, status])
def test_all_hosts_unreachable_is_an_error_with_each_reason(operation: Callable[[Session], object]) -> None:
    with pytest.raises(Unreachable) as caught:
        operation(fake_session(unreachable={"n1": NO_ROUTE, "n2": Unreachable("refused")}))
    assert caught.value.hosts == {"n1": "n3: no route to host", "n2": "refused"}
    assert caught.value.hint == "is it up?"
