"""Each host check passes a good host, and otherwise names the bad value or the fix.

A test changes the `Facts` of a good host, and reads the findings. `fresh_facts()` is a host before the first deploy, and
`deployed_facts()` one with a running member. The cluster's name is `pre`, and its certificates were issued at `NOW`.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import timedelta
from ipaddress import ip_address

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, PortsSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.preflight import host_checks
from etcdctl_remote.engine.preflight.facts import (
    DataDirOverride,
    Facts,
    FileSystem,
    Process,
)
from etcdctl_remote.engine.preflight.packages import Package
from etcdctl_remote.engine.preflight.storage import room_to_join
from etcdctl_remote.observed.connectivity.sockets import End, Socket
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.remote.sudo_log import parse_recording

from .host_facts import NOW, certificates, cluster, deployed_facts, fresh_facts

MIB = 1 << 20
DATA = "/var/lib/etcd"


def findings_by_check(facts: Facts, spec: ClusterSpec | None = None) -> dict[str, list[CheckResult]]:
    """Check one host beside two good ones, and return its findings by check."""
    good = {name: fresh_facts(name) for name in ("n1", "n2", "n3")}
    by_check: dict[str, list[CheckResult]] = {}
    for finding in host_checks.check_hosts(spec or cluster(), certificates(), {**good, facts.node: facts}):
        if finding.node == facts.node:
            by_check.setdefault(finding.check, []).append(finding)
    return by_check


def only_finding(facts: Facts, check: str, spec: ClusterSpec | None = None) -> CheckResult:
    (finding,) = findings_by_check(facts, spec)[check]
    return finding


def test_needrestart_matters_only_for_a_distributions_build():
    facts = replace(fresh_facts(), needrestart=True)
    spec = replace(cluster(), release=replace(cluster().release, from_distribution=True))
    assert "needrestart" not in findings_by_check(facts)
    assert "needrestart" not in findings_by_check(fresh_facts(), spec)
    assert only_finding(facts, "needrestart", spec).result is Grade.WARN


def test_another_bin_is_not_advised_if_the_whole_disk_is_read_only():
    places = {
        path: replace(each, options=frozenset({"ro"})) for path, each in fresh_facts().file_systems.items()
    }
    findings = findings_by_check(replace(fresh_facts(), file_systems=places))["mounts"]
    assert {"repair and remount it" in finding.message for finding in findings} == {True}


def test_a_fresh_host_passes_everything() -> None:
    findings = [finding for group in findings_by_check(fresh_facts()).values() for finding in group]
    assert {finding.result for finding in findings} == {Grade.PASS}
    assert {"ssh", "sudo", "clock", "ports", "data", "disk", "memory", "address"} <= {
        f.check for f in findings
    }


def test_a_deployed_host_passes_everything() -> None:
    facts = replace(deployed_facts(), clock=NOW.timestamp(), asked_at=NOW.timestamp())
    findings = [finding for group in findings_by_check(facts).values() for finding in group]
    assert [finding for finding in findings if finding.result is not Grade.PASS] == []
    assert only_finding(facts, "ports").message == "2379, 2380 in use by this member"


def test_etcd_package_gives_a_warning_unless_its_own_etcd_runs() -> None:
    packages = (Package("dpkg", "etcd-server", restarts=True),)
    for facts in (fresh_facts(), deployed_facts()):
        finding = only_finding(replace(facts, packages=packages), "package")
        assert finding.result == Grade.WARN
        assert "dpkg/info/etcd-server.p*" in finding.message
    running_unit = UnitState("active", pid=812, fragment="/lib/systemd/system/etcd.service")
    assert "package" not in findings_by_check(replace(fresh_facts(), packages=packages, unit=running_unit))


def test_sudo_input_logging_fails_and_output_logging_warns() -> None:
    # A line says what sudo records, whether it needs a password (`free` if not), and the login user.
    for output, result in (("input free ops", Grade.FAIL), ("output password ops", Grade.WARN)):
        finding = only_finding(replace(fresh_facts(), recorded=parse_recording([output])), "sudo log")
        assert finding.result is result
        assert ("NOPASSWD:" in finding.message) == ("free" in output)
        assert "NOLOG_INPUT: NOLOG_OUTPUT: /usr/bin/env" in finding.message


def test_new_port_of_a_running_member_is_reported_as_free() -> None:
    spec = replace(cluster(), ports=PortsSpec(peer=2390))
    assert only_finding(deployed_facts(), "ports", spec).message == "2379 in use by this member; 2390 free"


def test_member_without_local_certificates_fails_the_check() -> None:
    generation = replace(certificates(), new_authorities=True)  # as if the store were lost
    hosts = {"n1": deployed_facts("n1"), "n2": fresh_facts("n2")}
    findings = host_checks.check_hosts(cluster(), generation, hosts)
    (lost,) = (finding for finding in findings if finding.check == "certificates")
    assert (lost.node, lost.result) == ("n1", Grade.FAIL)
    assert "no certs/pre next to the inventory" in lost.message


def file_systems_with(path: str, **changes: object) -> Mapping[str, FileSystem]:
    """Return a host's file systems, with one of them changed."""
    places = fresh_facts().file_systems
    return {**places, path: replace(places[path], **changes)}  # type: ignore[arg-type]


# A listener on the client port. The state 0A is LISTEN, and `owners` names its process by the inode.
LISTENER = Socket(local=End(ip_address("::"), 2379), remote=End(ip_address("::"), 0), state="0A", inode=7)
ON_ONE_ADDRESS = replace(LISTENER, local=End(ip_address("10.0.0.9"), 2379))

Change = Callable[[Facts], Facts]
# The check, a change to the facts of a good host, the expected grade, and a part of the message.
# Some fields of the facts:
# - `foreign`: files that we did not install, at paths that we would use.
# - `marker`: the name of the cluster whose member has run on the host.
# - `token`: the cluster token in the unit. Ours is "0123456789abcdef" * 2.
# - `misowned`: paths in the data directory that do not belong to etcd's user.
CASES: list[tuple[str, Change, Grade, str]] = [
    ("sudo", lambda f: replace(f, uid=1000), Grade.FAIL, "uid 1000"),
    ("architecture", lambda f: replace(f, machine="armv7l"), Grade.FAIL, "armv7l"),
    ("architecture", lambda f: replace(f, machine="aarch64"), Grade.PASS, "arm64"),
    ("systemd", lambda f: replace(f, init="init"), Grade.FAIL, "process 1 is init"),
    ("systemd", lambda f: replace(f, systemd=219), Grade.FAIL, "too old"),
    ("systemd", lambda f: replace(f, systemd=239), Grade.PASS, "systemd 239"),
    (
        "sandbox",
        lambda f: replace(f, real_paths={DATA: "/home/kv"}),
        Grade.FAIL,
        f"{DATA} resolves to /home/kv, and the systemd unit",
    ),
    (
        "sandbox",
        lambda f: replace(f, dropins=(("ReadOnlyPaths", DATA),)),
        Grade.FAIL,
        "in the drop-in in etcd.service.d",
    ),
    (
        "sandbox",
        lambda f: replace(f, real_paths={DATA: "/home/kv"}, dropins=(("ProtectHome", "no"),)),
        Grade.PASS,
        "lets etcd use",
    ),
    ("commands", lambda f: replace(f, missing_commands=("gzip",)), Grade.FAIL, "gzip"),
    ("clock", lambda f: replace(f, clock=f.clock + 3), Grade.WARN, "3.0 s ahead"),
    ("clock", lambda f: replace(f, clock=f.clock - 61), Grade.FAIL, "61.0 s behind"),
    ("clock", lambda f: replace(f, clock=f.clock - 3600), Grade.FAIL, "valid from"),
    ("clock", lambda f: replace(f, clock=f.clock + 4e7), Grade.FAIL, "valid from"),  # 15 months ahead
    ("clock", lambda f: replace(f, clock=f.clock + 0.6, clock_uncertainty=0.2), Grade.PASS, "0.6 s ahead"),
    ("address", lambda f: replace(f, addresses=(("eth0", "10.9.9.9/24"),)), Grade.FAIL, "eth0 10.9.9.9/24"),
    (
        "ports",
        lambda f: replace(f, listening=(LISTENER,), owners={7: Process(42, "nginx")}),
        Grade.FAIL,
        "port 2379 (client) is in use by nginx (pid 42) on all addresses: stop that process",
    ),
    (
        "ports",
        lambda f: replace(f, listening=(ON_ONE_ADDRESS,), owners={7: Process(42, "nginx")}),
        Grade.FAIL,
        "port 2379 (client) is in use by nginx (pid 42) on 10.0.0.9: stop that process",
    ),
    (
        "ports",
        # The preflight's own listener, systemd-socket-activate. Linux cuts the names of processes short.
        lambda f: replace(f, listening=(LISTENER,), owners={7: Process(42, "systemd-socket-")}),
        Grade.FAIL,
        "another check or deploy holds the port for a few seconds, so try again",
    ),
    (
        "service",
        lambda f: replace(f, unit=UnitState(pid=5, fragment="/lib/etcd")),
        Grade.FAIL,
        "/lib/etcd",
    ),
    (
        "service",
        lambda f: replace(f, unit=UnitState(fragment="/lib/etcd")),
        Grade.WARN,
        "/lib/etcd",
    ),
    (
        "service",
        lambda f: replace(f, foreign=("/etc/systemd/system/etcd.service",)),
        Grade.FAIL,
        "would overwrite it",
    ),
    (
        "programs",
        lambda f: replace(f, foreign=("/usr/local/bin/etcd", "/usr/local/bin/etcdctl")),
        Grade.FAIL,
        "would replace /usr/local/bin/etcd, /usr/local/bin/etcdctl with",
    ),
    (
        "programs",
        lambda f: replace(f, foreign=("/usr/local/bin/etcd",), marker="pre"),
        Grade.WARN,
        "deploy will replace",
    ),
    ("data", lambda f: replace(f, data=Data.OTHER), Grade.FAIL, "not etcd's"),
    ("data", lambda f: replace(f, data=Data.MEMBER), Grade.FAIL, "did not install"),
    ("data", lambda f: replace(f, data=Data.MEMBER, marker="prod"), Grade.FAIL, "of the cluster prod"),
    (
        "data",
        lambda f: replace(f, data=Data.MEMBER, token="0123456789abcdef" * 2),
        Grade.PASS,
        "holds the data of this member",
    ),
    ("data", lambda f: replace(f, data=Data.EMPTY, marker="pre"), Grade.FAIL, "mount its disk"),
    ("data", lambda f: replace(f, data=Data.EMPTY), Grade.PASS, "is empty"),
    (
        "data",
        lambda f: replace(
            f, data=Data.MEMBER, marker="pre", user_exists=True, misowned=("/var/lib/etcd/member/wal",)
        ),
        Grade.FAIL,
        "`sudo chown etcd: /var/lib/etcd/ && sudo chown -Rh etcd: /var/lib/etcd/member && sudo -u etcd chmod",
    ),
    (
        "disk",
        lambda f: replace(f, file_systems=file_systems_with("/opt/etcd", free=100 * MIB)),
        Grade.FAIL,
        "100 MiB free",
    ),
    (
        "disk",
        lambda f: replace(f, file_systems=file_systems_with("/var/lib/etcd", free=64 * MIB)),
        Grade.FAIL,
        "64 MiB free",
    ),
    (
        "disk",
        lambda f: replace(f, file_systems=file_systems_with("/var/lib/etcd", inodes=3)),
        Grade.FAIL,
        "3 inodes",
    ),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/opt/etcd", options=frozenset({"noexec"}))),
        Grade.FAIL,
        "noexec",
    ),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/usr/local/bin", options=frozenset({"noexec"}))),
        Grade.WARN,
        "bin",
    ),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/var/lib/etcd", type="tmpfs")),
        Grade.WARN,
        "reboot",
    ),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/var/lib/etcd", type="nfs4")),
        Grade.WARN,
        "nfs4",
    ),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/etc/etcd", options=frozenset({"ro"}))),
        Grade.FAIL,
        "read-only",
    ),
    (
        "memory",
        lambda f: replace(f, memory={"MemTotal": 1 << 30, "MemAvailable": 1 << 29}),
        Grade.WARN,
        "1 GiB",
    ),
    (
        "memory",
        lambda f: replace(f, memory={"MemTotal": 1 << 30, "MemAvailable": 1 << 26}),
        Grade.FAIL,
        "64 MiB",
    ),
    ("memory", lambda f: replace(f, memory={}), Grade.WARN, "cannot be determined"),
    ("limits", lambda f: replace(f, max_open_files=1024), Grade.WARN, "1024"),
    ("limits", lambda f: replace(f, max_open_files=128), Grade.FAIL, "128"),
    ("limits", lambda f: replace(f, max_open_files=1 << 20), Grade.PASS, "65536"),
    ("proxy", lambda f: replace(f, proxies=("HTTPS_PROXY",)), Grade.PASS, "HTTPS_PROXY"),
    (
        "fapolicyd",
        lambda f: replace(f, fapolicyd=True),
        Grade.WARN,
        "dir=/opt/etcd/,/opt/etcdctl-remote-restore/'",
    ),
    ("needrestart", lambda f: replace(f, needrestart=True, uses_libraries=True), Grade.WARN, "override_rc"),
    (
        "mounts",
        lambda f: replace(f, file_systems=file_systems_with("/usr/local/bin", options=frozenset({"ro"}))),
        Grade.FAIL,
        "`paths: {bin: /opt/bin}`",
    ),
    ("selinux", lambda f: replace(f, enforcing=True), Grade.PASS, "ausearch"),
    ("firewall", lambda f: replace(f, firewalls=frozenset({"ufw"})), Grade.PASS, "ufw is active"),
]


# The check, and a problem on the host of a running member.
RUNNING_MEMBER_PROBLEMS: list[tuple[str, Change]] = [
    ("disk", lambda f: replace(f, file_systems=file_systems_with("/var/lib/etcd", free=64 * MIB))),
    # `installed`: the wanted release is unpacked already, so it needs no room.
    ("disk", lambda f: replace(f, installed=True, file_systems=file_systems_with("/opt/etcd", free=MIB))),
    ("data", lambda f: replace(f, misowned=("/var/lib/etcd/member/x",))),
    ("memory", lambda f: replace(f, memory={"MemTotal": 1 << 30, "MemAvailable": 1 << 26})),
    # Without the unit's digest, the etcd that holds the ports counts as a foreign process.
    ("ports", lambda f: replace(f, unit=replace(f.unit, digest=None))),
    ("programs", lambda f: replace(f, foreign=("/usr/local/bin/etcd",))),
]


@pytest.mark.parametrize(("check", "change"), RUNNING_MEMBER_PROBLEMS)
def test_existing_problems_of_a_running_member_do_not_block_deploy(check: str, change: Change) -> None:
    """Each problem would fail a first deploy. For a running member, the deploy may be what fixes it."""
    facts = change(replace(deployed_facts(), clock=NOW.timestamp(), asked_at=NOW.timestamp()))
    by_check = findings_by_check(facts)
    assert by_check[check]
    assert [f for group in by_check.values() for f in group if f.result is Grade.FAIL] == []


@pytest.mark.parametrize(
    ("check", "change"),
    [(check, change) for check, change in RUNNING_MEMBER_PROBLEMS if check in ("disk", "memory")],
)
def test_existing_problems_of_a_stopped_member_do_not_block_deploy(check: str, change: Change) -> None:
    """The member ran under these conditions before. They must not block its start, because the cluster may need it."""
    down = replace(deployed_facts(), unit=UnitState(), clock=NOW.timestamp(), asked_at=NOW.timestamp())
    assert Grade.FAIL not in {finding.result for finding in findings_by_check(change(down))[check]}


@pytest.mark.parametrize(
    # `data` is the content of the inventory's directory. `holds` is whether the unit's directory has a member's data.
    ("data", "holds", "result", "expected"),
    [
        (
            Data.MEMBER,
            False,
            Grade.WARN,
            "points etcd to /srv/etcd, but its data is in /var/lib/etcd: run `deploy`",
        ),
        (Data.MEMBER, True, Grade.WARN, "the data in /srv/etcd, but /var/lib/etcd holds data too"),
        (Data.EMPTY, True, Grade.FAIL, "the inventory says /var/lib/etcd: change `paths.data` back"),
        (
            Data.EMPTY,
            False,
            Grade.FAIL,
            "this host had a member: mount its disk, or run `replace-node --name n1`",
        ),
    ],
)
def test_unit_with_another_data_directory_is_reported(
    data: Data, holds: bool, result: Grade, expected: str
) -> None:
    overrides = (DataDirOverride("/etc/systemd/system/etcd.service", "/srv/etcd", holds),)
    finding = only_finding(replace(deployed_facts(), data=data, data_dir_overrides=overrides), "data")
    assert finding.result == result, finding
    assert expected in finding.message, finding


def test_a_full_disk_forbids_the_next_release_on_a_running_member() -> None:
    """Otherwise the rolling change would fail halfway."""
    facts = replace(deployed_facts(), file_systems=file_systems_with("/opt/etcd", free=MIB))
    assert only_finding(facts, "disk").result is Grade.FAIL


@pytest.mark.parametrize(("check", "change", "result", "expected"), CASES)
def test_each_finding_names_the_bad_value_or_the_fix(
    check: str, change: Change, result: Grade, expected: str
) -> None:
    finding = only_finding(change(fresh_facts()), check)
    assert finding.result is result
    assert expected in finding.message


def test_free_space_below_the_quota_is_a_warning() -> None:
    facts = replace(fresh_facts(), file_systems=file_systems_with("/var/lib/etcd", free=1 << 30))
    finding = findings_by_check(facts)["disk"][0]
    assert finding.result is Grade.WARN
    # etcd's default quota for its database.
    assert "2 GiB" in finding.message


# In MiB: 1024 for the database, and 256 for the log.
@pytest.mark.parametrize(("free", "fails"), [(1279, True), (1280, False)])
def test_a_new_member_needs_room_for_the_database_and_its_log(free: int, fails: bool) -> None:
    facts = replace(fresh_facts(), file_systems=file_systems_with("/var/lib/etcd", free=free * MIB))
    grades = [finding.result for finding in room_to_join(cluster(), facts, database=1 << 30)]
    assert grades == ([Grade.FAIL] if fails else [])


def test_the_wal_directory_is_judged_like_the_data() -> None:
    spec = replace(cluster(), paths=Layout(wal="/wal"))
    findings = findings_by_check(replace(fresh_facts(), wal=Data.OTHER), spec)["data"]
    assert [(f.result, f.message.split()[0]) for f in findings] == [
        (Grade.PASS, "/var/lib/etcd"),
        (Grade.FAIL, "/wal"),
    ]


def test_one_wrong_clock_does_not_spoil_the_others() -> None:
    """Offsets are measured against the median, so only the wrong one of three clocks is named."""
    hosts = {name: fresh_facts(name) for name in ("n1", "n2", "n3")}
    hosts["n2"] = replace(hosts["n2"], clock=hosts["n2"].clock + 10)
    clocks = {
        f.node: f.result
        for f in host_checks.check_hosts(cluster(), certificates(), hosts)
        if f.check == "clock"
    }
    assert clocks == {"n1": Grade.PASS, "n2": Grade.WARN, "n3": Grade.PASS}


def test_small_clock_offset_of_the_local_computer_passes() -> None:
    hosts = {
        name: replace(fresh_facts(name), clock=(NOW - timedelta(minutes=4)).timestamp())
        for name in ("n1", "n2", "n3")
    }
    assert {
        f.result for f in host_checks.check_hosts(cluster(), certificates(), hosts) if f.check == "clock"
    } == {Grade.PASS}


def test_large_clock_offset_names_the_clock_to_fix() -> None:
    ago = (NOW - timedelta(hours=2)).timestamp()
    # n1 is two hours behind this computer. If the other hosts agree with n1, it is this computer that is wrong.
    for others_clock, expected in (
        (ago, "fix this computer's clock (`sudo timedatectl"),
        (NOW.timestamp(), "synchronize the host's clock with NTP"),
    ):
        hosts = {name: replace(fresh_facts(name), clock=others_clock) for name in ("n2", "n3")}
        hosts["n1"] = replace(fresh_facts("n1"), clock=ago)
        (finding,) = findings_of(hosts, "n1", "clock")
        assert finding.result == Grade.FAIL, finding
        assert expected in finding.message, finding


def findings_of(hosts: Mapping[str, Facts], node: str, check: str) -> list[CheckResult]:
    """Check these hosts, and return one check's findings for one node."""
    findings = host_checks.check_hosts(cluster(), certificates(), hosts)
    return [each for each in findings if (each.node, each.check) == (node, check)]
