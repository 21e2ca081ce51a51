"""The debug log records how each login was made and how each request ended, but never a request's content.

The log has a line for the start of each piece of work, and one for its end. `ends` lists the latter, without their numbers
and times: `n1 | script lock/check: exit 0`.
"""

import io
import re
from contextlib import closing

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.errors import CommandFailed, TimedOut
from etcdctl_remote.etcd.api.gateway import STATUS, Denied, Gateway, Token
from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.observed.certificates.tls import HTTP1, HTTP2
from etcdctl_remote.remote.host import Command
from etcdctl_remote.values.secret import Login, Secret
from tests.debug_log import ends, watch_debug_log
from tests.lab.archives import FOR_TESTS
from tests.ports import free_port
from tests.waiting import PATIENCE

from .jump_hosts import jump_address, share_keys
from .sshd import USER, make_key
from .tls_member import running_member

SECRET = "hunter2"
LEAKY = Command('cat; echo "$1"; echo "$1" >&2; exit "$2"', (SECRET, "3"), about=SECRET, root=False)
"""A command with the secret in its arguments, its description and both outputs. It exits with 3."""


@pytest.fixture
def log(caplog):
    """Capture the debug log, and assert after the test that the secret is not in it."""
    watch_debug_log(caplog)
    yield caplog
    assert not [record for record in caplog.get_records("call") if SECRET in record.getMessage()]


def test_a_login_names_each_offered_key_and_the_jump_host(log, start, connect, ssh_config, tmp_path):
    bastion = start("bastion")
    server = start("target")
    share_keys(bastion, server)
    wrong = make_key(tmp_path / "wrong")
    ssh_config.write_text(f"IdentityFile {wrong}\nIdentityFile {server.key}\n")
    connect(server, key=None, jump=(jump_address(bastion),))
    lines = [re.sub(r"SHA256:\S+", "SHA256", line) for line in ends(log) if line.startswith("n1 ")]
    through = f"through {USER}@127.0.0.1:{bastion.port}"
    assert lines[:3] == [
        f"n1 | offer ssh-ed25519 SHA256 from {wrong}: refused",
        f"n1 | offer ssh-ed25519 SHA256 from {server.key}: ok",
        f"n1 | login as {USER}@127.0.0.1:{server.port} by paramiko, {through}: ok",
    ]


def test_the_fallback_to_ssh_shows_both_tries_but_not_the_proxy_command(log, start, connect, ssh_config):
    # paramiko lacks this cipher, so the login falls back to OpenSSH's client.
    server = start("hardened", "Ciphers chacha20-poly1305@openssh.com")
    # A relay to the host's port. `:` does nothing, and only puts the secret into the command.
    relay = f"bash -c ': {SECRET}; exec 3<>/dev/tcp/%h/%p 4<&0; cat <&4 >&3 & exec cat <&3'"
    ssh_config.write_text(f"ProxyCommand {relay}\n")
    connect(server)
    login = f"n1 | login as {USER}@127.0.0.1:{server.port}"
    assert ends(log)[:2] == [
        f"{login} by paramiko, through a ProxyCommand: NoCommonAlgorithm",
        f"{login} by ssh, through a ProxyCommand: ok",
    ]


def test_every_way_to_run_a_script_logs_only_its_result(host, log):
    host.run(LEAKY, SECRET.encode(), check=False)
    with pytest.raises(CommandFailed, match=SECRET):
        host.run(LEAKY, SECRET.encode())
    with pytest.raises(CommandFailed, match=SECRET):
        list(host.lines(LEAKY))
    host.stream(LEAKY, io.BytesIO(SECRET.encode()), lambda data: None, lambda data: None)
    host.hold(Command(f"echo {SECRET}; cat", root=False)).close()
    with pytest.raises(TimedOut, match=SECRET):
        host.run(Command(f"echo {SECRET} >&2; sleep 9", about=SECRET, root=False, timeout=0.5))

    # LEAKY ran four times. Then came the held command, and the one that timed out.
    results = ["exit 3"] * 4 + ["answered, and is held", "TimedOut"]
    assert ends(log) == [f"n1 | script unnamed: {result}" for result in results]


def test_a_script_is_logged_by_its_name_before_it_ends(host, log):
    early_messages = []
    # `sent` is called while the input is sent, so it sees the log of a script that still runs.
    command = Command(scripts.load("transfer/probe_up"), root=False)
    host.run(command, b"x", check=False, sent=lambda count: early_messages.extend(log.messages))
    assert re.fullmatch(r"n1 \| #\d+ start script transfer/probe_up", early_messages[0])
    # A script that is prefixed with another is logged by both names.
    assert command.after(scripts.load("lock/under")).log_name == "script lock/under+transfer/probe_up"


def test_connections_and_sftp_requests_are_logged(start, connect, log, tmp_path):
    host = connect(start("sftp", "Subsystem sftp internal-sftp")).hosts["n1"]
    log.clear()
    port = free_port()
    with pytest.raises(ConnectionRefusedError):
        host.dial("127.0.0.1", port, PATIENCE)
    with host.link.sftp() as server:
        server.size(str(tmp_path / SECRET))
    assert ends(log) == [
        f"n1 | connect to 127.0.0.1 port {port}: ConnectionRefusedError, Connection refused",
        "n1 | SFTP size: ok",
    ]


def test_requests_name_their_host_but_no_key_or_password(host, log, programs, tmp_path):
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0], "--bcrypt-cost=4") as etcd:
        observer = etcd.session([]).observer

        def dial():
            return host.dial("127.0.0.1", etcd.cluster.ports.client, PATIENCE)

        with closing(Gateway(dial(), observer.tls_context("n1", HTTP1), "127.0.0.1")) as gateway:
            gateway.ask(STATUS, {})
            gateway.get(f"/v2/keys/{SECRET}?value={SECRET}", "PUT")

        # A gRPC request with a wrong password.
        for words in ("user add root:other", "user grant-role root root", "auth enable"):
            assert etcd.etcdctl(*words.split())
        token = Token(Login("root", Secret(SECRET.encode())))
        context = observer.tls_context("n1", HTTP2)
        with closing(Grpc(dial(), context, "127.0.0.1", PATIENCE, token)) as member, pytest.raises(Denied):
            member.ask("/v3/auth/user/list", {})

    assert [line for line in ends(log) if "connect to" not in line] == [
        "n1 | TLS handshake: TLSv1.3",
        "n1 | POST /v3/maintenance/status: HTTP 200",
        "n1 | PUT /v2/keys: HTTP 404",
        "n1 | TLS handshake: TLSv1.3",
        "n1 | gRPC Auth/UserList: Denied",
        "n1 | gRPC Auth/Authenticate: Denied",
    ]
