"""A member's gateway gives the same answers as `etcdctl`. If the gateway cannot be used, there is no answer.

The gateway is etcd's JSON API. `MemberConnections` asks it for a member's status and member list, and keeps the connection
for the next question. It uses gRPC where the gateway is off or auth is on. `LoopbackHost` connects directly, without SSH.
"""

import os
import signal
import time
from contextlib import closing
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.local.background import result_within, start_in_background
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.observed.member.answers import SECONDS, Answers, MemberConnections
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.contract.tls_member import LoopbackHost, TlsMember, running_member
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.waiting import PATIENCE, until

pytestmark = [pytest.mark.contract, pytest.mark.slow]

ADDRESS = "127.0.0.1"


class CountingHost(LoopbackHost):
    """A loopback host that counts its connections."""

    dialled = 0

    def dial(self, address: str, port: int, timeout: float) -> SshTunnel:
        self.dialled += 1
        return super().dial(address, port, timeout)


def new_connections(etcd: TlsMember) -> MemberConnections:
    return MemberConnections(etcd.session([]).observer.tls_context)


def etcdctl_answers(etcd: TlsMember) -> Answers:
    """Return a member's status and member list according to `etcdctl`."""
    listed = etcd.etcdctl("member", "list", "-w", "json")
    endpoint = etcdctl.endpoint(etcd.etcdctl("endpoint", "status", "-w", "json"))
    assert endpoint
    return Answers(endpoint, etcdctl.members(listed), etcdctl.listed_by(listed))


@pytest.mark.usefixtures("long_timeouts")
@pytest.mark.parametrize("version", FOR_TESTS)
def test_gateway_status_matches_etcdctl_and_reuses_the_connection(
    version: str, programs: Release, tmp_path: Path
) -> None:
    with running_member(programs(version), tmp_path, version) as etcd:
        etcd.etcdctl("put", "a", "b")
        host = CountingHost()
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        assert etcdctl_answers(etcd).endpoint.revision == 2  # an empty etcd is at revision 1

        def answers_match() -> bool:
            before = etcdctl_answers(etcd)
            return [connections.ask(host, ADDRESS, port) for _ in range(3)] == [before] * 3  # type: ignore[arg-type]

        until(answers_match)  # the size changes once the write is on the disk
        assert host.dialled == 1

        # A frozen member gives no answer, and answers again once it continues.
        etcd.process.send_signal(signal.SIGSTOP)
        # Wait until all its threads have stopped, or one might still answer.
        os.waitpid(etcd.process.pid, os.WUNTRACED)
        for _ in range(2):  # on the connection that was kept, and on a new one
            began = time.monotonic()
            # An observation waits `SECONDS` for the answer, as here, and then does without it.
            assert result_within(SECONDS, start_in_background(connections.ask, host, ADDRESS, port)) is None
            assert SECONDS <= time.monotonic() - began < PATIENCE / 2, (
                "it waits a moment, and not for the member"
            )
        etcd.process.send_signal(signal.SIGCONT)
        until(lambda: connections.ask(host, ADDRESS, port) == etcdctl_answers(etcd))  # type: ignore[arg-type]


@pytest.mark.usefixtures("long_timeouts")
@pytest.mark.parametrize("version", FOR_TESTS)
def test_without_the_gateway_grpc_gives_the_same_answers(
    version: str, programs: Release, tmp_path: Path
) -> None:
    with running_member(programs(version), tmp_path, version, "--enable-grpc-gateway=false") as etcd:
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        until(lambda: connections.ask(LoopbackHost(), ADDRESS, port) == etcdctl_answers(etcd))  # type: ignore[arg-type]
        assert not connections.auth_seen


@pytest.mark.usefixtures("long_timeouts")
@pytest.mark.parametrize("version", ["3.4.23"])  # 3.6 gives its status to any certificate
def test_with_auth_on_the_certificate_names_the_user(version: str, programs: Release, tmp_path: Path) -> None:
    """The certificate's name is etcdctl-n1. If etcd has no such user, there is no answer."""
    with running_member(programs(version), tmp_path, version) as etcd:
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        for words in ("user add root:x", "user grant-role root root", "auth enable"):
            assert etcd.etcdctl(*words.split())

        # Opening a connection is enough to notice auth.
        ahead = new_connections(etcd)
        host = LoopbackHost()
        ahead.open_ahead(etcd.cluster, {host.name: host})
        ahead.reaches(host, ADDRESS, port)  # waits for that connection
        assert ahead.auth_seen

        # No user has the certificate's name yet.
        assert (connections.ask(LoopbackHost(), ADDRESS, port), connections.auth_seen) == (None, True)  # type: ignore[arg-type]

        for words in ("add etcdctl-n1 --no-password", "grant-role etcdctl-n1 root"):
            assert etcd.etcdctl("--user=root:x", "user", *words.split())
        until(lambda: connections.ask(LoopbackHost(), ADDRESS, port) == etcdctl_answers(etcd))  # type: ignore[arg-type]


@pytest.mark.usefixtures("long_timeouts")
def test_a_connection_that_was_opened_ahead_serves_the_first_observation(
    programs: Release, tmp_path: Path
) -> None:
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0]) as etcd:
        host = CountingHost()
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        connections.open_ahead(etcd.cluster, {host.name: host})
        assert (connections.reaches(host, ADDRESS, port), connections.auth_seen) == (True, False)
        # etcd commits its database just after its start, which changes the size between two readings.
        until(lambda: etcdctl_answers(etcd) == etcdctl_answers(etcd), "steady answers")
        before = etcdctl_answers(etcd)
        assert connections.ask(host, ADDRESS, port) in (before, etcdctl_answers(etcd))
        assert host.dialled == 1


@pytest.mark.usefixtures("long_timeouts")
def test_metrics_come_over_one_connection_also_with_auth_on(programs, tmp_path):
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0]) as etcd:
        for words in ("user add root:x", "user grant-role root root", "auth enable"):
            assert etcd.etcdctl(*words.split())
        host = CountingHost()
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        assert all("etcd_server_id" in connections.metrics(host, ADDRESS, port) for _ in range(3))
        assert host.dialled == 1
    assert connections.metrics(host, ADDRESS, port) is None  # the member has ended


def test_missing_certificates_give_no_status() -> None:
    def no_certificates(node: str, speaks: str) -> None:
        raise Failed(f"there are no certificates for {node} here")

    assert MemberConnections(no_certificates).ask(LoopbackHost(), ADDRESS, free_port()) is None  # type: ignore[arg-type]


@pytest.mark.parametrize("version", ["3.5.37"])
def test_an_unused_grpc_connection_does_not_hold_up_a_stop_for_ever(version, programs, tmp_path):
    """Without TLS, a stopping etcd waits for a connection's first bytes until systemd kills it."""
    with running_etcd(programs(version), tmp_path) as (process, client):
        assert wait_for_leader(process, client)
        tunnel = LoopbackHost().dial(ADDRESS, int(client.rpartition(":")[2]), PATIENCE)
        with closing(Grpc(tunnel, None, ADDRESS, PATIENCE)):
            process.terminate()
            process.wait(PATIENCE)


class NonForwardingHost(LoopbackHost):
    """A loopback host whose sshd does not forward ports. It records each *relay*: a command that carries a connection."""

    def __init__(self):
        self.relays = []

    def dial(self, address, port, timeout):
        raise PermissionError

    def relay(self, address, port):
        self.relays.append(super().dial(address, port, PATIENCE))
        return self.relays[-1]


@pytest.mark.usefixtures("long_timeouts")
def test_without_forwarding_a_member_is_asked_through_relays_that_do_not_stay(programs, tmp_path):
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0]) as etcd:
        host = NonForwardingHost()
        connections = new_connections(etcd)
        port = etcd.cluster.ports.client
        until(lambda: connections.ask(host, ADDRESS, port) == etcdctl_answers(etcd))
        assert "etcd_server_has_leader 1" in connections.metrics(host, ADDRESS, port)
        assert {relay.channel.fileno() for relay in host.relays} == {-1}  # all are closed
        with pytest.raises(PermissionError):
            connections.connect(host, ADDRESS, port, may_relay=False)
