"""The preflight on real nodes: it finds what stands in the way, and leaves nothing behind.

Most tests call the checks directly. `connect_to_lab` gives them the inventory, a set of certificates (`generation`), and
the SSH connections (`fleet`).
"""

import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote.engine.preflight import checks
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.observed.connectivity import connections
from etcdctl_remote.observed.diagnosis.examine import read_failure
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.pki.store import Store
from tests import exit_codes
from tests.cluster import drive, saved_cluster
from tests.cluster.connections import connect_to_lab
from tests.lab import faults

pytestmark = pytest.mark.cluster

NO_FORWARDING = "echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/zz.conf; systemctl restart ssh"
LIST_FILES = """find /etc /home /root /opt /usr/local /var/lib /var/tmp /tmp /srv /mnt -xdev ! -path '*systemd*' \
    ! -path '/home/ops/.cache*' -type f -printf '%p %s %T@\\n' | sort"""


def run_checks(lab: labs.Lab) -> tuple[CheckResult, ...]:
    """Run the checks that can block a deploy."""
    with connect_to_lab(lab) as (cluster, generation, fleet):
        return checks.run(cluster, generation, fleet)


def problems(lab: labs.Lab) -> list[CheckResult]:
    """Return the warnings and failures."""
    return [finding for finding in run_checks(lab) if finding.result is not Grade.PASS]


def test_a_fresh_lab_passes_and_stays_as_it_was(lab3: labs.Lab) -> None:
    before = [execute(node, LIST_FILES) for node in lab3.nodes]
    findings = run_checks(lab3)
    assert [finding for finding in findings if finding.result is not Grade.PASS] == []
    reached = {finding.node: finding.message for finding in findings if finding.check == "network"}
    for node in lab3.nodes:
        assert node.address in reached[node.name]
    assert [execute(node, LIST_FILES) for node in lab3.nodes] == before
    for node in lab3.nodes:
        assert (
            execute(node, "ss -Hltn '( sport = :2379 or sport = :2380 )'; pgrep systemd-socket || true") == ""
        )


def test_the_disk_probe_leaves_nothing(lab3: labs.Lab) -> None:
    before = execute(lab3.node("n1"), LIST_FILES)
    with connect_to_lab(lab3, read_only=False) as (cluster, generation, fleet):
        scope = checks.Scope(network=False, disk=True, units=tuple(fleet.hosts))
        findings = checks.run(cluster, generation, fleet, scope)
    fsync = [finding for finding in findings if finding.check == "fsync"]
    assert [finding.node for finding in fsync] == ["n1", "n2", "n3"]
    assert all("/var/lib/etcd" in finding.message for finding in fsync)
    assert [finding.result for finding in findings if finding.check == "unit"] == [Grade.PASS] * 3
    assert execute(lab3.node("n1"), LIST_FILES) == before


@pytest.mark.parametrize("rule", ["DROP", "REJECT --reject-with icmp-host-prohibited"])
def test_a_firewall_is_found_and_the_port_named(lab3: labs.Lab, rule: str) -> None:
    execute(lab3.node("n2"), f"iptables -I INPUT -p tcp --dport 2380 -j {rule}")
    (finding,) = problems(lab3)
    assert (finding.node, finding.check, finding.result) == ("n2", "network", Grade.FAIL)
    assert "2380" in finding.message
    assert all(node.address in finding.message for node in lab3.nodes)
    assert ("no route to host" in finding.message) == ("REJECT" in rule)  # the kernel's words


# Two ways to make n1 connect to n2 from the address `new`.
SOURCES = {
    "route": "ip addr add {new}/24 dev eth0; ip route add {n2}/32 dev eth0 src {new}",
    "nat": "ip addr add {new}/24 dev eth0; iptables -t nat -A POSTROUTING -p tcp -d {n2} -j SNAT --to-source {new}",
}
RESTORE_ROUTES = "iptables -t nat -F; ip route del {n2}/32 2>/dev/null; ip addr del {new}/24 dev eth0"


@pytest.fixture
def change_source_address(lab3: labs.Lab) -> Iterator[Callable[[str], str]]:
    """Yield a function that makes n1 connect to n2 from a new address, and returns the address. Then restore the routes."""
    new_address = lab3.node("n1").address.rpartition(".")[0] + ".77"
    values = {"new": new_address, "n2": lab3.node("n2").address}

    def change(how: str) -> str:
        execute(lab3.node("n1"), SOURCES[how].format(**values))
        return new_address

    yield change
    execute(lab3.node("n1"), RESTORE_ROUTES.format(**values))


@pytest.mark.parametrize("how", ["route", "nat"])
def test_source_address_missing_from_the_certificate_is_reported(
    lab3: labs.Lab, change_source_address: Callable[[str], str], how: str
) -> None:
    """n2 sees another source address for n1, so etcd would reject it. Adding the address to `names` fixes that."""
    new_address = change_source_address(how)
    (finding,) = problems(lab3)
    assert (finding.node, finding.result) == ("n1", Grade.FAIL)
    assert new_address in finding.message

    with connect_to_lab(lab3) as (cluster, _, fleet):
        n1, *others = cluster.nodes
        repaired = replace(cluster, nodes=(replace(n1, names=(new_address,)), *others))
        generation = Store.beside(repaired).prepare(repaired, datetime.now(UTC))
        findings = checks.run(repaired, generation, fleet)
    assert {finding.result for finding in findings} == {Grade.PASS}


AWAIT_LISTENER = "until ss -Hltn 'sport = :2379' | grep -q .; do sleep 0.02; done"
AWAIT_STARTING_ETCD = (
    'until [ "$(systemctl show -P SubState etcd)" = start ]; do sleep 0.1; done\n' + AWAIT_LISTENER
)


def test_a_foreign_listener_is_named(lab3: labs.Lab) -> None:
    execute(
        lab3.node("n2"),
        "systemd-run -q --unit=squatter systemd-socket-activate -l 0.0.0.0:2379 sleep 600\n" + AWAIT_LISTENER,
    )
    try:
        by_check = {finding.check: finding for finding in problems(lab3)}
    finally:
        execute(lab3.node("n2"), "systemctl stop squatter")
    assert by_check["ports"].result is Grade.FAIL
    assert all(value in by_check["ports"].message for value in ("2379", "systemd-socket"))
    # The network cannot be tested on a port that is taken.
    assert by_check["network"].result is Grade.WARN


def test_misrouted_address_is_detected_in_a_large_cluster(
    lab3: labs.Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In a large cluster most pairs are tested without TLS. That must still detect that the wrong machine answers."""
    monkeypatch.setattr(connections, "MAX_HOSTS_FOR_ALL_PAIRS", 2)
    monkeypatch.setattr(connections, "WITNESSES", 1)  # how many other hosts test each host over TLS
    n1, n2, n3 = lab3.nodes
    assert problems(lab3) == []

    # What n1 sends to n3 now arrives at n2.
    redirect = "iptables -t nat -I OUTPUT -p tcp -d $1 --dport 2379:2380 -j DNAT --to-destination $2"
    execute(n1, redirect, n3.address, n2.address)
    try:
        findings = problems(lab3)
    finally:
        execute(n1, "iptables -t nat -F OUTPUT")
    assert [(finding.node, finding.result) for finding in findings] == [("n1", Grade.FAIL)] * 2, findings
    for finding, port in zip(findings, (2379, 2380), strict=True):
        assert finding.tls  # the connection opened, and the certificate was wrong
        assert all(value in finding.message for value in (n3.address, str(port)))


@pytest.fixture
def no_forwarding(lab3: labs.Lab) -> labs.Lab:
    """Return a lab whose sshd forbids forwarding, as hardening guides recommend."""
    for node in lab3.nodes:
        execute(node, NO_FORWARDING)
    return lab3


def test_forbidden_forwarding_is_a_warning_and_tcp_is_still_tried(no_forwarding: labs.Lab) -> None:
    """TLS cannot be tested without forwarding. Reachability and the source address are tested with the node's own bash."""
    findings = problems(no_forwarding)
    assert {(finding.check, finding.result) for finding in findings} == {("network", Grade.WARN)}
    assert all("forwarding" in finding.message.lower() for finding in findings)

    execute(no_forwarding.node("n3"), "iptables -I INPUT -p tcp --dport 2379 -j REJECT")
    fails = [finding for finding in problems(no_forwarding) if finding.result is Grade.FAIL]
    assert [finding.node for finding in fails] == ["n3"]
    assert "2379" in fails[0].message


def test_every_failure_is_listed_at_once_and_nothing_is_changed(lab3: labs.Lab) -> None:
    execute(lab3.node("n1"), "mkdir -p /var/lib/etcd; echo mine >/var/lib/etcd/file")
    execute(lab3.node("n2"), "iptables -I INPUT -p tcp --dport 2380 -j DROP")
    execute(lab3.node("n3"), "touch /usr/local/bin/etcd")
    with connect_to_lab(lab3) as (cluster, generation, fleet), pytest.raises(Refused) as caught:
        checks.refuse_failing(cluster, generation, fleet)
    assert "/var/lib/etcd" in caught.value.hosts["n1"]
    assert "2380" in caught.value.hosts["n2"]
    assert "/usr/local/bin/etcd" in caught.value.hosts["n3"]


def test_check_fails_a_shared_directory_for_which_deploy_refuses(lab3: labs.Lab) -> None:
    execute(lab3.node("n2"), "mkdir -p -m 755 /etc/etcd; touch /etc/etcd/theirs.pem")
    execute(lab3.node("n3"), "mkdir -p -m 700 /etc/etcd; touch /etc/etcd/theirs.pem")
    results = drive.ends(lab3, exit_codes.FAILED, "check").json()["result"]
    config = {row["node"]: row for row in results if row["check"] == "config"}
    assert {name: row["result"] for name, row in config.items()} == {"n1": "pass", "n2": "pass", "n3": "fail"}
    assert "theirs.pem" in config["n3"]["message"]
    refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y")
    assert refused.hosts["n3"].startswith(config["n3"]["message"])


@pytest.mark.preinstalled
def test_a_running_cluster_passes_its_own_check(lab3: labs.Lab) -> None:
    saved_cluster.restore(lab3)
    rows = drive.document(lab3, "check")["result"]
    for check in ("ports", "network"):
        assert {row["result"] for row in rows if row["check"] == check} == {"pass"}

    drive.stop_members(*lab3.nodes[:2])
    execute(lab3.node("n3"), f"systemctl restart --no-block etcd\n{AWAIT_STARTING_ETCD}")
    # Members without a quorum cause warnings, and no failure.
    assert {finding.result for finding in problems(lab3)} == {Grade.WARN}


@pytest.mark.preinstalled
def test_members_cut_off_from_each_other_are_explained(lab3: labs.Lab) -> None:
    saved_cluster.restore(lab3)
    faults.isolate(lab3, lab3.node("n1"))
    faults.kill(lab3.node("n1"))

    # Wait until the diagnosis of n1 names both of its peers.
    deadline = time.monotonic() + 90
    symptom = ""
    with connect_to_lab(lab3) as (_, _, fleet):
        while (
            not all(f"{node.address}:2380" in symptom for node in lab3.nodes[1:])
            and time.monotonic() < deadline
        ):
            time.sleep(1)
            if failure := read_failure(HostState("n1"), fleet.hosts["n1"]):
                symptom = failure.finding.description
                fix = str(failure.fix)

    assert all(f"{node.address}:2380" in symptom for node in lab3.nodes[1:])
    assert "`check`" in fix
