"""What the preflight reports about the links, sandboxes and latency of realistic hosts."""

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.preflight import checks
from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from tests.cluster.connections import connect_to_lab
from tests.cluster.latency import delay_round_trips
from tests.cluster.sandbox_cases import SANDBOX_CASES

pytestmark = pytest.mark.cluster

# Creates the file $1/here, runs systemd-run with the other arguments, and prints "yes" if that succeeds.
TRY_IN_SANDBOX = """mkdir -p "$1"; echo 1 >"$1/here"; shift
systemd-run -q --wait "$@" >/dev/null 2>&1 && echo yes || echo no"""


def problems(
    lab: labs.Lab, changed_cluster: ClusterSpec | None = None, *, network: bool = False
) -> list[CheckResult]:
    """Return the preflight's warnings and failures."""
    with connect_to_lab(lab) as (cluster, generation, fleet):
        findings = checks.run(changed_cluster or cluster, generation, fleet, checks.Scope(network=network))
    return [finding for finding in findings if finding.result is not Grade.PASS]


def test_sandbox_model_matches_what_systemd_enforces(lab3: labs.Lab) -> None:
    """SANDBOX_CASES says whether a unit with some options sees a path and can write to it. Ask the real systemd."""

    def succeeds(path: str, options: dict[str, str], *words: str) -> bool:
        property_flags = [word for key, value in options.items() for word in ("-p", f"{key}={value}")]
        return execute(lab3.nodes[0], TRY_IN_SANDBOX, path, *property_flags, *words).strip() == "yes"

    for path, options, sees, writes in SANDBOX_CASES:
        readable = succeeds(path, options, "cat", f"{path}/here")
        writable = succeeds(path, options, "-p", f"ReadWritePaths={path}", "touch", f"{path}/here")
        assert (path, options, readable, writable) == (path, options, sees, writes)


def test_link_into_a_path_hidden_by_systemd_is_refused_with_the_reason(lab3: labs.Lab) -> None:
    n1, n2, n3 = lab3.nodes
    dropin = """d=/etc/systemd/system/etcd.service.d; mkdir -p $d; printf '[Service]\n%s\n' "$1" >$d/x.conf"""
    execute(n1, "mkdir -p /home/kv; ln -s /home/kv /var/lib/etcd")
    execute(n2, "mkdir -p /home/kv; ln -s /home/kv /var/lib/etcd")
    execute(n2, dropin, "ProtectHome=no")
    execute(n3, dropin, "InaccessiblePaths=/opt")

    # n2 has the same link as n1, but its drop-in lets etcd see /home.
    by_node = {finding.node: finding for finding in problems(lab3)}
    assert by_node.keys() == {"n1", "n3"}
    assert {(finding.check, finding.result) for finding in by_node.values()} == {("sandbox", Grade.FAIL)}
    assert all(value in by_node["n1"].message for value in ("/var/lib/etcd", "/home/kv", "ProtectHome"))
    assert all(value in by_node["n3"].message for value in ("InaccessiblePaths", "etcd.service.d"))


def test_high_latency_gets_suggested_heartbeat_and_election_settings(lab3: labs.Lab) -> None:
    """n1 is 150 ms from the others. The suggested settings fit that latency, and the warning ends once they are set."""
    with delay_round_trips(lab3.nodes[0], milliseconds=150):
        (finding,) = problems(lab3, network=True)
        assert (finding.check, finding.result) == ("latency", Grade.WARN)
        assert "n1" in f"{finding.node} {finding.message}"
        assert finding.lines == ("settings:", "  heartbeat-interval: 200", "  election-timeout: 2000")
        text = lab3.inventory.read_text(encoding="utf-8")
        lab3.inventory.write_text(text + "\n".join(finding.lines) + "\n", encoding="utf-8")
        assert problems(lab3, network=True) == []
