"""The operations that only read or pass a command on: health, status, etcdctl.

A `CannedHost` answers a command by the start of its description, such as "health", and lists its commands in `asked`.
A `LocalHost` really runs the scripts, on this computer. In a script's output, `@@NAME` begins a section, and `@@end` ends
the last one.
"""

from __future__ import annotations

import base64
import json
import shlex
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import ConnectionLost, LoginFailed, Problem, TimedOut, Unreachable, UsageError
from etcdctl_remote.observed.health import EndpointHealth
from etcdctl_remote.operations.status.etcdctl import choose, run_etcdctl, split, verb
from etcdctl_remote.operations.status.health import health
from etcdctl_remote.operations.status.status import status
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
NO_ETCDCTL = command_result(stderr="etcdctl is not installed on this host: run `deploy`\n", exit=127)
NO_ROUTE = Unreachable("n3: no route to host", "is it up?")


# -- health ----------------------------------------------------------------------------------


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
            error="etcdctl is not installed on this host: run `deploy`",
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


@runs("etcdctl/health")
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


# -- status ----------------------------------------------------------------------------------


def test_status_has_a_row_for_silent_and_unreachable_hosts() -> None:
    report = status(
        fake_session(
            CannedHost("n1", {"observe": command_result("nonsense\n@@end\n")}),
            CannedHost("n2", {"observe": TimedOut("late")}),
            unreachable={"n3": NO_ROUTE},
        )
    )
    assert [row.node for row in report.members] == ["n1", "n2", "n3"]
    assert report.members[2].error == "no route to host"
    assert report.tolerates is None, "n2 and n3 were not seen, and may have a quorum without n1"
    assert report.leader is None

    # Now two of the three hosts are seen, and have no member.
    blank = {"observe": command_result("\n@@end\n")}
    report = status(
        fake_session(CannedHost("n1", blank), CannedHost("n2", blank), unreachable={"n3": NO_ROUTE})
    )
    assert report.tolerates == -1  # there is no quorum


def test_a_broken_certificate_does_not_spoil_the_status() -> None:
    broken = certificates_answer("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    report = status(
        fake_session(
            CannedHost("n1", {"observe": command_result("\n@@end\n"), "read certificates": broken}),
            spec=cluster_spec(size=1),
        )
    )
    assert report.members[0].cert_days is None


def test_status_shows_days_until_the_first_certificate_expires() -> None:
    answers = {
        "observe": command_result("\n@@end\n"),
        "read certificates": certificates_answer(*(certificate(days) for days in (300, 20, 90))),
    }
    report = status(fake_session(CannedHost("n1", answers), spec=cluster_spec(size=1)))
    assert report.members[0].cert_days == 19  # 20 days, rounded down


def certificates_answer(*pems: str) -> Result:
    """Return the answer of a host that has these leaf certificates."""
    named = dict(zip(("server.crt", "peer.crt", "etcdctl.crt"), pems, strict=False))
    stat = "".join(f"{name}|644|root|root\n" for name in named)
    coded = "".join(f"{name}|{base64.b64encode(pem.encode()).decode()}\n" for name, pem in named.items())
    return command_result(f"\n@@stat\n{stat}\n@@certificates\n{coded}\n@@end\n")


def certificate(days: int) -> str:
    """Return a certificate that expires in this many days."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.oid.NameOID.COMMON_NAME, "n1")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), x509.random_serial_number(), now, now + timedelta(days)
    )
    signed = builder.sign(key, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


# -- etcdctl ---------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def echo_layout(tmp_path_factory: pytest.TempPathFactory) -> Layout:
    """Return a layout with a fake etcdctl. It prints each argument and a NUL, writes to stderr, and exits with 7."""
    folder = tmp_path_factory.mktemp("bin")
    program = folder / "etcdctl"
    program.write_text("#!/bin/sh\nprintf '%s\\0' \"$@\"\necho to-stderr >&2\nexit 7\n")
    program.chmod(0o755)
    return Layout(bin=str(folder))


OUR_FLAGS = ("--endpoints=https://10.0.0.1", "--cacert=/etc/etcd", "--cert=/etc/etcd", "--key=/etc/etcd")
"""The beginnings of the flags that the task adds to the user's arguments."""


def passed_arguments(result: Result) -> list[str]:
    """Return the arguments that etcdctl got, without our own flags."""
    return [word for word in result.stdout.decode().split("\0")[:-1] if not word.startswith(OUR_FLAGS)]


def etcdctl(session: Session, arguments: str, node: str = "") -> Result:
    """Run etcdctl, and collect its output."""
    out = bytearray()
    err = bytearray()
    code = run_etcdctl(session, split(arguments), node, out=out.extend, err=err.extend)
    return Result(code, bytes(out), bytes(err))


@runs("etcdctl/run")
def test_output_and_exit_code_are_passed_on(echo_layout: Layout) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=echo_layout)), "get /a --prefix"
    )
    assert (result.exit, result.stderr) == (7, b"to-stderr\n")
    assert passed_arguments(result) == ["get", "/a", "--prefix"]


# Any word of characters that are special to a shell, but no flag.
ARGUMENT = st.text(
    alphabet=st.sampled_from("ab $`'\"\\;|&<>(){}*?!#~\n\té-="), min_size=0, max_size=12
).filter(lambda text: not text.startswith("-"))


@given(arguments=st.lists(ARGUMENT, min_size=1, max_size=4))
@settings(deadline=None, max_examples=40)
def test_no_shell_reads_the_arguments(echo_layout: Layout, arguments: list[str]) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=echo_layout)), shlex.join(arguments)
    )
    assert passed_arguments(result) == arguments


def test_arguments_are_never_pasted_into_the_script() -> None:
    host = CannedHost("n1")
    etcdctl(fake_session(host, spec=cluster_spec(size=1)), "put k '$(reboot)'")
    (command,) = host.asked
    assert command.script == scripts.load("etcdctl/run")
    assert command.args[-3:] == ("put", "k", "$(reboot)")


@pytest.mark.parametrize(
    ("arguments", "dropped"),
    [
        ("--endpoints=https://a:1 get k", "--endpoints"),
        ("--endpoints https://a:1 get k", "--endpoints"),
        ("get k --cert /tmp/c --key=/tmp/k", "--cert --key"),
        ("put --cacert=/x k v", "--cacert"),
        ("put k -- --key=v", ""),
        ("get k", ""),
    ],
)
def test_the_users_flags_replace_ours(arguments: str, dropped: str) -> None:
    """etcdctl would use the last one anyway, or refuse both. Words after `--` are no flags."""
    host = CannedHost("n1")
    etcdctl(fake_session(host, spec=cluster_spec(size=1)), arguments)
    # The script gets two arguments of its own, then our flags, then the user's words.
    our_flags = host.asked[0].args[2 : -len(shlex.split(arguments))]
    all_of_ours = {"--endpoints", "--cacert", "--cert", "--key"}
    assert {flag.split("=")[0] for flag in our_flags} == all_of_ours - set(dropped.split())


@pytest.mark.parametrize(
    ("arguments", "why"), [("", "no etcdctl arguments"), ("  ", "no etcdctl"), ("get 'k", "cannot be split")]
)
def test_invalid_etcdctl_arguments_are_a_usage_error(arguments: str, why: str) -> None:
    host = CannedHost("n1")
    with pytest.raises(UsageError, match=why):
        etcdctl(fake_session(host), arguments)
    assert not host.asked


@pytest.mark.parametrize(
    ("arguments", "subcommand", "task"),
    [
        ("member remove 8e9e05c52164694d", "member remove", "remove-node --name NODE"),
        ("--command-timeout 5s member remove 1", "member remove", "remove-node --name NODE"),
        ("-w json member remove 1", "member remove", "remove-node --name NODE"),
        # Flags, their values and empty words do not hide the subcommand. Nor does an abbreviation.
        ("--hex -w=json member --debug remove 1", "member remove", "remove-node --name NODE"),
        ("--password -- member '' remove 1", "member remove", "remove-node --name NODE"),
        ("mem rem 1", "member remove", "remove-node --name NODE"),
        ("member add n4 --peer-urls=https://10.0.0.4:2380", "member add", "add-node"),
        ("member promote 1", "member promote", "promote --name NODE"),
        ("member update 1 --peer-urls=https://10.0.0.4:2380", "member update", "readdress"),
        ("--user root:hunter2 move-leader 1", "move-leader", "move-leader"),
        ("defrag", "defrag", "defrag"),
        ("--command-timeout=60s defrag --cluster", "defrag", "defrag"),
    ],
)
def test_etcdctl_commands_that_bypass_the_safety_check_are_refused(
    arguments: str, subcommand: str, task: str
) -> None:
    host = CannedHost("n1")
    with pytest.raises(
        UsageError, match=f"`{subcommand}` would bypass the safety check and the lock"
    ) as caught:
        etcdctl(fake_session(host), arguments)
    assert caught.value.hint.startswith(f"use the task `{task}` instead")
    assert f"`sudo /usr/local/bin/etcdctl.sh {subcommand} …`" in caught.value.hint
    assert "hunter2" not in f"{caught.value} {caught.value.hint}"
    assert not host.asked


@pytest.mark.parametrize(
    "arguments",
    [
        "member list -w table",
        "-w json member list",
        "member",
        "get member remove",
        "del defrag",
        "put move-leader 1",
        "--user member get remove",
        "make-mirror remove",
        "-- member remove 1",
        "-w",
    ],
)
def test_other_etcdctl_commands_are_passed_on(arguments: str) -> None:
    host = CannedHost("n1")
    etcdctl(fake_session(host), arguments)
    assert host.asked[0].args[-len(arguments.split()) :] == tuple(arguments.split())


def test_a_password_on_the_line_is_not_in_an_error() -> None:
    """Errors quote `about`, the command's description. So it must not repeat the arguments."""
    host = CannedHost("n1")
    etcdctl(fake_session(host), "--user root:hunter2 member list")
    assert "hunter2" not in host.asked[0].about


@pytest.mark.parametrize(
    ("arguments", "noted"),
    [
        ("put k hunter2", "put"),
        ("--user=root:hunter2 get k", ""),
        ("alarm disarm", "alarm"),
        ("'", ""),
        ("", ""),
    ],
)
def test_the_journal_gets_the_first_word_only(arguments: str, noted: str) -> None:
    """What follows may be a secret, and so may the value of a flag."""
    assert verb(arguments) == noted


@pytest.mark.parametrize(
    ("arguments", "hint"),
    [
        ("get k", b"etcd on n1 does not respond (connection refused); try --node n2\n"),
        ("--endpoints=https://10.0.0.9:2379 get k", b""),
        ("endpoint health --cluster", b""),
    ],
)
def test_refused_connection_suggests_another_node_without_retrying(arguments: str, hint: bytes) -> None:
    dial_error = b"dial tcp 10.0.0.1:2379: connect: connection refused\n"
    down = CannedHost("n1", {"etcdctl": command_result(stderr=dial_error.decode(), exit=1)})
    other = CannedHost("n2")
    result = etcdctl(fake_session(down, other), arguments)
    assert (result.exit, result.stderr) == (1, dial_error + hint)
    assert not other.asked


def test_missing_etcdctl_exits_127_with_advice_to_deploy(tmp_path: Path) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=Layout(bin=str(tmp_path)))), "get k"
    )
    assert (result.exit, result.stderr) == (127, b"etcdctl is not installed on this host: run `deploy`\n")


def test_etcdctl_runs_on_the_named_or_first_reachable_node(tmp_path: Path) -> None:
    session = fake_session(CannedHost("n3"), CannedHost("n2"), unreachable={"n1": NO_ROUTE})
    assert choose(session, "") == "n2"
    assert choose(session, "n3") == "n3"
    with pytest.raises(Unreachable) as caught:
        choose(session, "n1")
    assert caught.value is NO_ROUTE
    with pytest.raises(UsageError, match=r"there is no node n9 in inventory\.yaml") as wrong:
        choose(session, "n9")
    assert wrong.value.hint == "choose one of n1, n2, n3"


@pytest.mark.parametrize("node", ["", "n1"])
def test_etcdctl_fails_as_unreachable_without_a_reachable_node(node: str) -> None:
    with pytest.raises(Unreachable):
        etcdctl(fake_session(unreachable={"n1": NO_ROUTE}), "member list", node)


def test_leading_word_etcdctl_is_accepted_in_the_arguments() -> None:
    assert split("etcdctl member list -w table") == ("member", "list", "-w", "table")
    assert verb("etcdctl member list") == "member"
    with pytest.raises(UsageError, match="bypass the safety check"):
        split("etcdctl member remove 1")
