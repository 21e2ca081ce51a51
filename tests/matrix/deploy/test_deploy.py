"""A first deploy on real nodes: every minor version of etcd, two systems, and one, three and five nodes.

Each kind of cluster is deployed once. A test that asks for `cluster` runs on every kind, and one that asks for `largest`
only on the cluster of five.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization as ser

from etcdctl_remote.desired.host.identity import cluster_id, member_id
from etcdctl_remote.engine.session.task_policy import read_policy
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, Shape
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.tasks.runner.open_session import open_session
from tests.cluster import drive

pytestmark = pytest.mark.cluster

UNIT = "/etc/systemd/system/etcd.service"
NOT_WRITTEN_YET = ("failed to update storage version", "missing term information")
"""A new 3.6 member that has committed no entry to its disk yet logs these errors, and tries again 5 s later.

See `UnsafeDetectSchemaVersion` in server/storage/schema/schema.go.
"""
STATUS_KEYS = {"cluster", "cluster_id", "version", "leader", "tolerates", "members"}
MEMBER_KEYS = {
    "node",
    "id",
    "role",
    "version",
    "db_size",
    "db_in_use",
    "raft_term",
    "raft_index",
    "alarms",
    "cert_days",
}


@dataclass(frozen=True)
class Kind:
    """A cluster to deploy: its system, its version of etcd and its size."""

    os: str
    version: str
    nodes: int = 3

    def __str__(self) -> str:
        return f"{self.os}-{self.version}-{self.nodes}"


KINDS = (
    Kind("debian12", "3.6.18", nodes=5),
    Kind("debian13", "3.5.37"),
    Kind("debian12", "3.7.5"),
    Kind("debian13", "3.4.23", nodes=1),
)
"""Together these cover each release, each Debian and each size."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run each test on every kind of cluster, or only on the first kind if it uses the fixture `largest`."""
    kinds = KINDS[:1] if "largest" in metafunc.fixturenames else KINDS
    metafunc.parametrize("fresh_cluster", kinds, ids=str, indirect=True, scope="module")


@dataclass(frozen=True)
class Cluster:
    """A cluster that has just been deployed."""

    lab: Lab
    kind: Kind


@pytest.fixture(scope="module")
def fresh_cluster(request: pytest.FixtureRequest, lab_for_module: Callable[[Shape, str], Lab]) -> Cluster:
    """Deploy once for all read-only tests of this module."""
    kind: Kind = request.param
    lab = lab_for_module(Shape(kind.nodes, kind.os), kind.version)
    drive.deploy(lab)
    return Cluster(lab, kind)


@pytest.fixture
def cluster(fresh_cluster: Cluster, release: Callable[[str], Path]) -> Cluster:
    """Return the deployed cluster, and record that the test covers its version of etcd."""
    release(fresh_cluster.kind.version)
    return fresh_cluster


@pytest.fixture
def largest(cluster: Cluster) -> Cluster:
    """The cluster of five."""
    return cluster


def test_status_json_has_ids_one_leader_and_the_tolerance(cluster: Cluster) -> None:
    status = drive.document(cluster.lab, "status")
    assert status.keys() >= STATUS_KEYS
    assert status["version"] == cluster.kind.version
    assert status["tolerates"] == (cluster.kind.nodes - 1) // 2  # all but a majority
    assert re.fullmatch("[0-9a-f]{1,16}", status["cluster_id"])

    members = {member["node"]: member for member in status["members"]}
    assert list(members) == [node.name for node in cluster.lab.nodes]
    assert [name for name, row in members.items() if row["role"] == "leader"] == [status["leader"]]
    assert {row["role"] for row in members.values()} <= {"leader", "voter"}
    for member in members.values():
        assert member.keys() >= MEMBER_KEYS
        assert re.fullmatch("[0-9a-f]{1,16}", member["id"])
        assert member["version"] == cluster.kind.version
        assert 0 < member["db_in_use"] <= member["db_size"]
        assert member["raft_index"] > 0
        assert member["raft_term"] > 1
        assert member["alarms"] == []
        assert 360 <= member["cert_days"] <= 365


def test_computed_cluster_and_member_ids_match_those_of_etcd(largest: Cluster) -> None:
    """We compute the IDs for the marker file before etcd runs, so they must match etcd's own."""
    token = _unit_flag(largest.lab.nodes[0], "initial-cluster-token")
    computed_ids = {
        node.name: member_id([f"https://{node.address}:2380"], token) for node in largest.lab.nodes
    }

    listed = json.loads(execute(largest.lab.nodes[0], "etcdctl.sh member list -w json"))
    assert {member["name"]: member["ID"] for member in listed["members"]} == computed_ids
    assert listed["header"]["cluster_id"] == cluster_id(list(computed_ids.values()))

    status = drive.document(largest.lab, "status")
    assert status["cluster_id"] == f"{listed['header']['cluster_id']:x}"
    for node in largest.lab.nodes:
        marker = json.loads(execute(node, "cat /etc/etcd/member"))
        assert marker == {
            "cluster": largest.lab.name,
            "cluster_id": status["cluster_id"],
            "member_id": f"{computed_ids[node.name]:x}",
            "name": node.name,
        }


def test_unit_is_valid_enabled_and_runs_as_the_etcd_user(cluster: Cluster) -> None:
    for node in cluster.lab.nodes:
        # The variable overrides the flag with `new` at the first start, and is empty ever after.
        assert "--initial-cluster-state=existing $ETCDCTL_REMOTE_FIRST_START" in execute(
            node, 'cat "$1"', UNIT
        )
        assert execute(node, 'systemd-analyze verify --man=no "$1" 2>&1', UNIT) == ""
        assert execute(node, "systemctl is-enabled etcd").strip() == "enabled"
        assert execute(node, 'ps -o user= -p "$(systemctl show -P MainPID etcd)"').strip() == "etcd"
        assert execute(node, "systemctl show -P NeedDaemonReload etcd").strip() == "no"
        flags = re.findall(r"^  --([a-z0-9-]+)=", execute(node, 'cat "$1"', UNIT), re.MULTILINE)
        assert flags == sorted(set(flags))  # in order, and none twice


def test_etcd_logs_no_unknown_or_deprecated_settings(cluster: Cluster) -> None:
    for node in cluster.lab.nodes:
        journal = execute(node, "journalctl -q -u etcd -o cat --no-pager")
        assert "initial-cluster-state" in journal
        assert "unrecognized environment" not in journal.lower()
        assert "is deprecated" not in journal, journal
        # The log has the format that the search below expects.
        assert '"level":"info"' in journal, "the words below are how it says it"
        errors = re.findall(r'.*"level":"(?:error|dpanic|panic|fatal)".*', journal)
        assert [line for line in errors if not all(word in line for word in NOT_WRITTEN_YET)] == []


def test_keys_and_data_have_restrictive_permissions(largest: Cluster) -> None:
    expected = {
        "/etc/etcd": "750 root:etcd",
        "/etc/etcd/pki": "750 root:etcd",
        "/var/lib/etcd": "700 etcd:etcd",
        "/var/lib/etcd/member": "700 etcd:etcd",
        UNIT: "644 root:root",
        "/etc/etcd/etcdctl.env": "640 root:etcd",
        "/usr/local/bin/etcdctl.sh": "755 root:root",
        **{f"{drive.PKI}/{leaf}.key": "640 root:etcd" for leaf in drive.LEAVES},
        **{f"{drive.PKI}/{leaf}.crt": "644 root:root" for leaf in drive.LEAVES},
    }
    for node in largest.lab.nodes:
        listing = execute(node, 'stat -Lc "%n %a %U:%G" "$@"', *expected)
        assert dict(line.split(" ", 1) for line in listing.splitlines()) == expected
        # No key is accessible to other users.
        keys = execute(node, "find /etc /opt /var /usr/local -name '*.key' -path '*etcd*' -perm /007")
        assert keys == ""
        version = largest.kind.version
        assert execute(node, "readlink /usr/local/bin/etcd").strip() == f"/opt/etcd/v{version}/etcd"


def test_no_ca_key_ever_reaches_a_node(largest: Cluster) -> None:
    keys = sorted(largest.lab.state.glob("certs/*/ca/*/*.key"))
    assert len(keys) == 2, "a CA for servers and clients, another for peers"
    assert all(key.stat().st_mode & 0o077 == 0 for key in keys)
    fragments = "\n".join(fragment for key in keys for fragment in _key_fragments(key))
    script = 'grep -rlF -e "$1" /etc /opt /var /usr/local /run /tmp /root /home 2>/dev/null; true'
    node_key_line = execute(largest.lab.nodes[0], 'sed -n 2p "$1"', f"{drive.PKI}/server.key").strip()
    assert execute(largest.lab.nodes[0], script, node_key_line), "the search finds what is there"
    for node in largest.lab.nodes:
        assert execute(node, script, fragments) == ""


def test_etcdctl_wrapper_works_for_root_and_advises_others_to_use_sudo(largest: Cluster) -> None:
    node = largest.lab.nodes[-1]
    assert "is healthy" in execute(node, "etcdctl.sh endpoint health 2>&1")
    assert "is healthy" in execute(
        node, "runuser -u ops -- sudo /usr/local/bin/etcdctl.sh endpoint health 2>&1"
    )
    output = execute(node, "runuser -u ops -- /usr/local/bin/etcdctl.sh endpoint health 2>&1 || true")
    assert "sudo" in output


def test_uptime_package_updates_and_pending_shutdown_are_observed(cluster: Cluster) -> None:
    """The node's boot time, a running dpkg and a scheduled shutdown are observed, and the last two only while they last.

    In the last five minutes before a shutdown, the host lets only root log in.
    """
    node = cluster.lab.nodes[-1]
    before = _observe_host(cluster, node)
    started = datetime.fromisoformat(node.handle().attrs["State"]["StartedAt"][:19]).replace(tzinfo=UTC)
    assert before.booted is not None
    assert abs(before.booted - (datetime.now(UTC) - started).total_seconds()) < 10
    # `booted` is the uptime in seconds, `halting` a scheduled shutdown, and `packaging` who holds a package manager's lock.
    assert (before.halting, before.packaging) == ("", "")

    # Schedule a reboot, and let dpkg hold its locks while it waits for input.
    execute(node, "shutdown -r +30 2>/dev/null")
    execute(node, "mkfifo /run/slow && systemd-run -q --unit=thief sh -c 'dpkg --set-selections <>/run/slow'")
    execute(node, "until grep -q 'POSIX.*WRITE' /proc/locks; do sleep 0.02; done")
    try:
        during = _observe_host(cluster, node)
        due = re.search(r"\d{4}-\d\d-\d\dT\S+", during.halting)
        assert due, during.halting
        seconds_left = (datetime.fromisoformat(due[0]) - datetime.now(UTC)).total_seconds()
        assert 29 * 60 < seconds_left <= 30 * 60
        assert "/var/lib/dpkg/lock-frontend" in during.packaging
    finally:
        execute(node, "systemctl stop thief; rm /run/slow; shutdown -c 2>/dev/null")

    after = _observe_host(cluster, node)
    assert (after.halting, after.packaging) == ("", "")


def _observe_host(cluster: Cluster, node: LabNode) -> HostState:
    with open_session(cluster.lab.inventory, read_policy("look")) as session:
        return session.observe().hosts[node.name]


def test_nothing_is_left_to_do_and_nothing_temporary_remains(cluster: Cluster) -> None:
    drive.assert_converged(cluster.lab)
    assert drive.leftovers(cluster.lab) == []


def _unit_flag(node: LabNode, name: str) -> str:
    match = re.search(rf"--{name}=(\S+)", execute(node, 'cat "$1"', UNIT))
    assert match, name
    return match[1]


def _key_fragments(key: Path) -> list[str]:
    """Return pieces of a private key's base64 lines to search for."""
    text = key.read_text(encoding="ascii")
    lines = [line for line in text.splitlines() if line and not line.startswith("-----")]
    assert ser.load_pem_private_key(text.encode(), None) is not None
    return [line[-40:] for line in lines]
