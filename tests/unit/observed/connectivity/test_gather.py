"""The scripts that gather evidence on connections, the parsers of their output, and proxies and routes.

`@runs` names the script that a test covers. In a script's output, a line such as `@@listeners` begins a section.
"""

import os
import socket
import subprocess
import time
from contextlib import contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.observed.connectivity import gather, host_facts, routes
from etcdctl_remote.observed.connectivity.attempt import Reach
from etcdctl_remote.observed.connectivity.setup import Port, Url
from etcdctl_remote.observed.connectivity.sockets import as_address
from etcdctl_remote.remote.fleet import Fleet
from tests.shells import runs
from tests.unit.observed.connectivity.evidence_builder import Cluster
from tests.unit.scripts.programs import Programs


@pytest.fixture
def host(tmp_path):
    """Run the real scripts on this machine. `host.add(name, shell_text)` replaces a program that they call."""
    return Programs(tmp_path)


def run_host_script(host, *files, pid, data_dir, unit=""):
    """Return the script's output, with this process's user as etcd's. The process ID 0 says that etcd is stopped."""
    former_data_dir = ""
    _, output, _ = host.run("connectivity/host", os.getuid(), pid, unit, data_dir, former_data_dir, *files)
    return output


@contextmanager
def process_between_pauses():
    """Start a process, with pauses so that its start time differs clearly from the times of files."""
    time.sleep(0.5)
    with subprocess.Popen(["/bin/cat"], stdin=subprocess.PIPE) as process:
        time.sleep(0.05)
        yield process


@runs("connectivity/host")
def test_host_script_shows_listeners_files_and_a_proxy_without_its_password(host, tmp_path):
    unit = tmp_path / "etcd.service"
    unit.write_text("[Service]\nLimitNOFILE=1024\nEnvironment=HTTPS_PROXY=x\n")
    host.add("systemctl", f"echo {unit}")  # names the unit's file
    paths = [str(unit), str(tmp_path / "gone")]
    environment = {"HTTPS_PROXY": "http://me:p@ss@proxy.test:3128", "TOKEN": "secret"}
    # The test holds one listener and one connection to it. `cat` poses as etcd, with a proxy in its environment.
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()),
        subprocess.Popen(
            ["/bin/cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment
        ) as process,
    ):
        port = server.getsockname()[1]
        output = run_host_script(host, *paths, pid=process.pid, data_dir=tmp_path, unit="etcd.service")

    facts = host_facts.parse(output, paths)
    assert facts.proxies == {"HTTPS_PROXY": "proxy.test:3128"}
    assert "secret" not in output
    assert facts.proxy_file == str(unit)
    assert facts.limits["LimitNOFILE"].file == str(unit)
    assert 0 < facts.open_files < facts.file_limit
    assert [file.access for file in facts.files.values()] == ["readable", "missing"]
    assert any(listener.takes(as_address("127.0.0.1"), port) for listener in facts.listeners)
    assert facts.connections[port] == {"127.0.0.1": 1}  # one connection from that address


# Each change gets the path `current/ca.pem`. `current` is a link to the folder `1`, and `2` has another ca.pem.
def rewrite(file):
    times = file.stat()
    file.write_text("other")
    os.utime(file, ns=(times.st_atime_ns, times.st_mtime_ns))


def point_link_elsewhere(file):
    file.parent.unlink()
    file.parent.symlink_to("2")


def swap_folders(file):
    file.parent.with_name("1").rename(file.parent.with_name("old"))
    file.parent.with_name("2").rename(file.parent.with_name("1"))


# Each change, and whether the file still counts as unchanged after it.
CHANGES = {
    "nothing": (lambda file: None, True),
    "another file beside it": (lambda file: file.with_name("other.pem").touch(), True),
    "content, with the old mtime": (rewrite, False),
    "mode": (lambda file: file.chmod(0o444), False),
    "link to its folder": (point_link_elsewhere, False),
    "folder behind that link": (swap_folders, False),
}


@runs()
@pytest.mark.slow
@pytest.mark.parametrize("what", CHANGES)
def test_host_script_tells_whether_a_file_is_unchanged_since_etcd_started(host, tmp_path, what):
    change, is_same = CHANGES[what]
    for folder in ("1", "2"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "ca.pem").write_text(folder)
    (tmp_path / "current").symlink_to("1")
    file = tmp_path / "current/ca.pem"
    with process_between_pauses() as process:
        change(file)
        output = run_host_script(host, file, pid=process.pid, data_dir=tmp_path)
    assert host_facts.parse(output, [str(file)]).files[str(file)].unchanged_since_start == is_same


@runs("connectivity/host")
def test_no_file_of_a_stopped_member_counts_as_unchanged_since_its_start(host, tmp_path):
    output = run_host_script(host, "/etc/passwd", pid=0, data_dir=tmp_path)
    assert not host_facts.parse(output, ["/etc/passwd"]).files["/etc/passwd"].unchanged_since_start


@runs("connectivity/dial_as_etcd")
def test_dial_script_exits_with_0_only_if_the_port_is_open(host):
    def dial(port):
        seconds = 5
        code, _, _ = host.run(
            "connectivity/dial_as_etcd", os.getuid(), os.getpid(), "localhost", port, seconds
        )
        return code

    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert dial(port) == 0
    assert dial(port) == 1  # the port is closed by now


@pytest.mark.parametrize(("opens", "outcome"), [(True, Reach.OK), (False, Reach.REFUSED)])
def test_a_blocked_connection_to_a_peer_is_repeated_as_etcd(monkeypatch, opens, outcome):
    """A firewall may admit only etcd's user to a peer port. `opens` says whether the connection of that user works."""
    cluster = Cluster()
    cluster.replies |= {("n1", "n2", side): Reach.REFUSED for side in Port}
    evidence = cluster.evidence()
    monkeypatch.setattr(gather, "opens_for_etcd", lambda *_: opens)
    # The fleet needs no real host, because `opens_for_etcd` is replaced.
    attempts = [
        gather._repeat_if_blocked(Fleet({"n1": None}), evidence, attempt) for attempt in evidence.attempts
    ]
    tried = {
        attempt.path.side: attempt.outcome
        for attempt in attempts
        if (attempt.path.source, attempt.path.target) == ("n1", "n2")
    }
    assert tried == {Port.PEER: outcome, Port.CLIENT: Reach.REFUSED}


@pytest.mark.parametrize(
    "local", ["*:2380", "0.0.0.0:2380", "[::]:2380", "[::ffff:10.0.0.1]:2380", "10.0.0.1%eth0:2380"]
)
def test_every_spelling_of_a_listener_is_read(local):
    output = f'@@listeners\nLISTEN 0 4096 {local} *:* users:(("etcd",pid=7,fd=3))\n'
    (listener,) = host_facts.parse(output, ()).listeners
    assert listener.is_etcd
    assert listener.takes(as_address("10.0.0.1"), 2380)


@runs("connectivity/routes")
def test_routes_script_shows_addresses_sources_and_missing_routes(host):
    # `getent ahosts -- NAME` knows only known.test. `ip -o route get ADDRESS` has a route only to 10.0.0.2.
    host.add("getent", '[ "$3" = known.test ] || exit 2; printf "10.0.0.2 STREAM\\n10.0.0.2 DGRAM\\n"')
    host.add(
        "ip",
        '[ "$4" = 10.0.0.2 ] && echo "$4 dev eth0 src 10.0.0.1 uid 0" || echo "RTNETLINK answers: no" >&2',
    )
    names = ["known.test", "unknown.test", "10.9.0.1"]
    no_process = 0
    _, output, _ = host.run("connectivity/routes", os.getuid(), no_process, *names)
    assert routes.parse(output, names) == {
        "known.test": (routes.IpRoute(as_address("10.0.0.2"), as_address("10.0.0.1")),),
        "unknown.test": (),
        "10.9.0.1": (routes.IpRoute(as_address("10.9.0.1"), exists=False),),
    }


@pytest.mark.parametrize(
    ("host_name", "exceptions", "is_direct"),
    [
        pytest.param("a.corp.test", "corp.test", True, id="subdomain"),
        pytest.param("a.corp.test", "x, .corp.test", True, id="subdomain, leading dot in a list"),
        pytest.param("corp.test", ".corp.test", False, id="leading dot omits the domain itself"),
        pytest.param("acorp.test", "corp.test", False, id="no whole label"),
        pytest.param("10.0.0.1", "10.0.0.1:2380", True, id="address with port"),
        pytest.param("10.0.0.1", "10.0.0.*", False, id="no partial wildcard"),
        pytest.param("10.0.0.1", "*", True, id="wildcard"),
        pytest.param("127.0.0.1", "", True, id="loopback"),
    ],
)
def test_no_proxy_is_read_as_go_reads_it(host_name, exceptions, is_direct):
    environment = {"HTTPS_PROXY": "proxy.test", "no_proxy": exceptions}
    variable = routes.proxy_variable(environment, Url("https", host_name, 2380))
    assert variable == ("" if is_direct else "HTTPS_PROXY")


@pytest.mark.parametrize(("pid_afterwards", "outcome"), [(7, Reach.REFUSED), (8, Reach.UNTRIED)])
def test_a_refusal_counts_only_while_the_same_process_listens(monkeypatch, pid_afterwards, outcome):
    """etcd listened as process 7 before the attempt. Another ID afterwards means that its exit caused the refusal."""

    def listening(pid):
        line = f'LISTEN 0 4096 10.0.0.12:2380 0.0.0.0:* users:(("etcd",pid={pid},fd=3))'
        return host_facts.parse(f"@@listeners\n{line}\n", ())

    cluster = Cluster()
    cluster.replies["n1", "n2", Port.PEER] = Reach.REFUSED
    evidence = cluster.evidence()
    evidence = replace(evidence, members={"n2": replace(evidence.members["n2"], host=listening(pid=7))})
    monkeypatch.setattr(host_facts, "ask", lambda *_: listening(pid_afterwards))
    attempts = gather._without_exited(Fleet({"n2": None}), evidence, evidence.attempts)
    assert [attempt.outcome for attempt in attempts if not attempt.works] == [outcome]
