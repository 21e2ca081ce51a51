"""Over a slow line the safety check keeps its time limits, and large files cross it compressed or not at all.

`slow_line` relays all SSH connections. `round_trip` is in seconds; `down` and `up` are bits a second, so 1e9 is no real
limit. `line.down.counted` and `line.up.counted` have the bytes from and to each host since `line.clear()`.
"""

import socket
from contextlib import closing
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.verify import paths_to_observe
from etcdctl_remote.engine.session.task_policy import read_policy
from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.observed.state import AllLinks
from etcdctl_remote.plan.steps import snapshot
from etcdctl_remote.tasks.runner.open_session import open_session
from tests.cluster import drive, saved_cluster
from tests.cluster.database_load import GatewayClient, fill_with_text, tls_context
from tests.cluster.slow_line import slow_line
from tests.lab import archives
from tests.lab.downloads import lend, mirror_of
from tests.lab.fixture_types import LabFactory

pytestmark = pytest.mark.cluster

MAX_BYTES = 30_000
"""The most bytes that one observation may transfer from one host."""


@pytest.mark.alone  # after a slow answer, a member is asked again
@pytest.mark.preinstalled
@pytest.mark.parametrize("metrics", ["basic", "extensive"])
@pytest.mark.parametrize("version", archives.FOR_TESTS)
def test_an_observation_takes_at_most_30_kb_from_a_host(
    lab_factory: LabFactory, version: str, metrics: str
) -> None:
    lab = lab_factory(version=version)
    drive.edit(lab, settings=f"{{metrics: {metrics}}}")
    drive.deploy(lab)
    drive.must(lab, "backup.schedule", "--every", "6h", "-y")
    with (
        slow_line(lab, round_trip=0, down=1e9) as line,
        open_session(lab.inventory, read_policy("test")) as session,
    ):
        hosts = session.fleet.hosts
        session.observe()
        planned = paths_to_observe(DesiredState(session.cluster, session.certs.prepare()))
        # Three observations, each with the links between members: with the files that a plan compares, without files, and
        # with the certificates that the members show.
        for paths, links in (
            (planned, AllLinks(hosts)),
            ({}, AllLinks(hosts)),
            ({}, AllLinks(hosts, shown=hosts)),
        ):
            line.clear()
            state = session.observe(paths, links)
            print(line.down.counted)
            # Each host to both peers.
            assert [len(host.wire.links) for host in state.hosts.values()] == [2, 2, 2]
            assert line.down.counted.keys() == hosts.keys()
            assert max(line.down.counted.values()) <= MAX_BYTES, line.down.counted
    drive.must(lab, "backup.schedule", "--remove", "-y")


@pytest.mark.alone
@pytest.mark.preinstalled
def test_a_member_restarts_over_a_slow_line(lab3: Lab) -> None:
    """A mobile connection: 150 ms, and 2 Mbit/s for all hosts together. Only that member restarts, after the usual check."""
    saved_cluster.restore(lab3)
    before = drive.pids(lab3)
    with slow_line(lab3):
        drive.must(lab3, "restart", "--node", "n2", "--confirm", lab3.name)
    assert [name for name, pid in drive.pids(lab3).items() if pid != before[name]] == ["n2"]


def test_hosts_download_the_release_or_get_an_upload(lab3: Lab) -> None:
    """n1 has curl, n2 has wget, and n3 has neither. So the archive is uploaded only to n3."""
    version = archives.FOR_TESTS[0]
    lend(lab3.nodes[0], "curl")
    lend(lab3.nodes[1], "wget")
    with mirror_of(lab3, version) as mirror, slow_line(lab3, round_trip=0, down=1e9) as line:
        mirror.login = "ops:open-sesame"
        url = mirror.url.replace("://", f"://{mirror.login}@")
        drive.edit(lab3, release=f'{{archive: "{releases.pattern()}", url: "{url}", fetch: hosts}}')
        done = drive.deploy(lab3)
    assert len(mirror.asked) == 2  # by n1 and n2
    sent_bytes = line.up.counted
    assert [node.name for node in lab3.nodes if sent_bytes[node.name] >= 500_000] == ["n3"], sent_bytes
    assert mirror.url in done.err  # the address that n3 could not use
    assert "open-sesame" not in done.out + done.err + execute(lab3.nodes[0], "journalctl -q --no-pager")
    drive.assert_converged(lab3)


@pytest.mark.alone
@pytest.mark.preinstalled
def test_snapshots_travel_compressed_and_are_stored_plain(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    size = 12_000_000
    first = lab3.nodes[0]
    with closing(GatewayClient(first, tls_context(first, tmp_path))) as client:
        fill_with_text(client, size)
    # One of the keys that `fill_with_text` has written.
    before = drive.get(first, "text/00003/007")
    with slow_line(lab3, round_trip=0.02, down=20e6, up=40e6) as line:
        drive.must(lab3, "backup")
        assert line.down.counted.total() < size / 2  # less than half of the database
        drive.put(first, "text/00003/007", "later")
        line.clear()
        drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
        assert line.up.counted.total() < 3 * size / 2  # less than half for each of three hosts
    assert drive.get(first, "text/00003/007") == before
    assert min(snapshot.read(path).size for path in lab3.state.rglob("*.db")) >= size


def test_round_trips_of_an_earlier_connection_are_not_counted(lab3: Lab) -> None:
    """The benchmark clears the count while the last task's connections are still closing."""

    def connect(port: int) -> socket.socket:
        connection = socket.create_connection(("127.0.0.1", port), timeout=10)
        assert connection.recv(4096).startswith(b"SSH-2.0-")
        return connection

    def ask(connection: socket.socket) -> None:
        connection.sendall(b"SSH-2.0-test\r\n")
        assert connection.recv(4096)

    with slow_line(lab3, round_trip=0.02) as line, connect(line.ports["n1"]) as earlier:
        line.clear()
        ask(earlier)
        assert line.chain.round_trips == 0
        with connect(line.ports["n2"]) as later:
            ask(later)
            assert line.chain.round_trips == 1
