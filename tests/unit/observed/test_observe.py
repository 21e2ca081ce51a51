"""Parse the observation of a host: answers of real hosts, and truncated or hostile ones.

An answer consists of sections, each after a line `@@NAME`. The files in `recorded/` are what the script printed on Debian
12 with etcd 3.6.14:

- `fresh`, `deployed` and `stopped`: before a deploy, after it, and with the member stopped.
- `no-quorum`: with the two other members stopped.
- `wiped`: the data was wiped, another file put there, a drop-in added and the unit touched.

`old-release` and `from-memory` are from etcd 3.4.23, the latter right after the two other members were killed. `denied`
is from 3.5.30 with auth on.
"""

import random
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.file_state import Marker, PathState
from etcdctl_remote.observed.host.unit_state import ClearedKey, UnitConfig, UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import Data, HostState
from tests.unit.observed.recorded_answers import ANSWERS, recorded_host

# The IDs and the unit's digest in the recorded answers.
CLUSTER_ID = 0x99820583F50C650A
N1 = 0x6AD76D62DA6A0E7E
N2 = 0xC15F70BB9A62D935
N3 = 0xAE3E67EB6E3CBEC7
DIGEST = "9a210587452da17ce324af6c8a6c59025fdfa56e9faadc889effb3b340714554"
EMPTY_MARKER = Marker(cluster="", cluster_id=0, member_id=0, name="")  # it exists, but names no member


def member(name: str, id: int, last_byte: int) -> Member:
    """Return a member of the recorded cluster."""
    base = f"https://10.212.158.{last_byte}"
    return Member(id, name, (f"{base}:2380",), (f"{base}:2379",))


def test_fresh_host_is_parsed_as_empty() -> None:
    host = recorded_host("fresh")
    assert replace(host, clock=0.0) == HostState("n1", arch="amd64", unit=UnitState(result="success"))
    assert host.clock == 1795242735.594963345


def test_deployed_member_is_parsed_completely() -> None:
    host = recorded_host("deployed")
    assert host.unit == UnitState(
        active="active",
        sub="running",
        enabled="enabled",
        fragment=Layout.UNIT,
        needs_reload=False,
        result="success",
        pid=445,
        job=0,
        age=None,
        digest=DIGEST,
        program="/opt/etcd/v3.6.14/etcd",
    )
    assert (host.arch, host.user_exists, host.releases) == ("amd64", True, frozenset({"3.6.14"}))
    assert (host.data, host.wal, host.dropins_hash) == (Data.MEMBER, Data.ABSENT, "")
    assert host.marker == Marker("obs", CLUSTER_ID, N1, "n1")
    assert host.endpoint == Endpoint(
        cluster_id=CLUSTER_ID,
        member_id=N1,
        version="3.6.14",
        leader=N1,
        raft_term=2,
        raft_index=8,
        raft_applied=8,
        db_size=20480,
        db_in_use=16384,
        learner=False,
        revision=1,
        storage="3.6.0",
    )
    assert host.members == (
        member("n1", N1, last_byte=11),
        member("n3", N3, last_byte=13),
        member("n2", N2, last_byte=12),
    )
    assert host.health.serves_reads
    assert (host.endpoint_error, host.members_error) == ("", "")


def test_process_flags_are_parsed_unless_a_drop_in_sets_the_command() -> None:
    line = "\n@@flags\n/usr/local/bin/etcd\n--name=n1\n--pre-vote=true\n"
    assert parse("n1", line).unit.flags == ("--name=n1", "--pre-vote=true")
    # `commanded` lists the drop-ins that set ExecStart.
    assert parse("n1", f"{line}\n@@commanded\n/etc/systemd/system/etcd.service.d/x.conf\n").unit.flags is None
    assert recorded_host("deployed").unit.flags is None  # that recording has no section `flags`

    # Under an emulator, the command line begins with the emulator's own words.
    program = "/opt/etcd/v3.6.14/etcd"
    for emulator in ("/usr/bin/qemu-aarch64-static", f"/usr/libexec/qemu-binfmt/aarch64-binfmt-P\n{program}"):
        emulated = f"\n@@flags\n{emulator}\n{program}\n--name=n1\n--wal-dir=/wal/etcd\n"
        assert parse("n1", emulated).unit.flags == ("--name=n1", "--wal-dir=/wal/etcd")


def test_drop_ins_keep_their_names() -> None:
    path = "/etc/systemd/system/etcd.service.d/my own.conf"
    # `dropins` has checksum and path. `emptied` has the lines by which a drop-in clears a setting of the unit.
    host = parse("n1", f"\n@@dropins\nabc  {path}\n@@emptied\n{path}:  ExecStartPost =\n@@missing\n/b/etcd\n")
    assert (host.dropins, host.cleared_keys, host.missing_files) == (
        (path,),
        (ClearedKey(path, "ExecStartPost"),),
        ("/b/etcd",),
    )


def test_paths_are_parsed_with_kind_rights_and_checksum() -> None:
    paths = recorded_host("deployed").paths
    assert paths["/var/lib/etcd"] == PathState("directory", 0o700, "etcd", "etcd")
    assert paths["/etc/etcd/pki/current"] == PathState(
        "link", 0o777, "root", "root", target="37a866c19eae721e"
    )

    unit = paths[Layout.UNIT]
    assert (unit.kind, unit.mode, unit.owner, unit.group) == ("file", 0o644, "root", "root")
    assert unit.sha256 == "d4db6ad853b32987ac836784abf7c4d07e2e587d00b8e9b10bf6282505a74855"
    assert unit.text
    assert "--initial-cluster-state=existing" in unit.text

    pki_files = {path: state for path, state in paths.items() if path.endswith((".key", ".crt"))}
    assert len(pki_files) == 8
    assert all(state.sha256 and state.text is None for state in pki_files.values())
    assert {state.mode for path, state in pki_files.items() if path.endswith(".key")} == {0o640}


def test_installed_units_configuration_is_parsed() -> None:
    lines = (
        "data=/d",
        "wal=",
        "config=/etc/etcd",
        "etcdctl=/b/etcdctl",
        "endpoint=https://[::1]:1",
        "token=ab",
        "members=n1=https://[::1]:2380,n2=https://10.0.0.2:2380",
    )
    config = parse("n1", "\n@@installed\n" + "\n".join(lines)).installed
    assert config == UnitConfig(
        data="/d",
        wal="",
        config="/etc/etcd",
        etcdctl="/b/etcdctl",
        endpoint="https://[::1]:1",
        token="ab",
        initial_cluster=("n1=https://[::1]:2380", "n2=https://10.0.0.2:2380"),
    )
    assert parse("n1", "\n@@unit\n").installed is None


def test_member_without_a_quorum_is_not_serving() -> None:
    host = recorded_host("no-quorum")
    assert host.endpoint
    assert (host.endpoint.leader, host.endpoint.errors) == (0, ("etcdserver: no leader",))
    assert host.members is None
    assert host.members_error == "context deadline exceeded"
    assert not host.health.serves_reads
    assert host.unit.running


def test_etcd_3_4_without_a_quorum_is_not_serving_despite_its_list() -> None:
    """Without a quorum, 3.4 still names a leader and returns the member list. Only a read shows the loss."""
    host = recorded_host("from-memory")
    assert host.endpoint
    assert host.endpoint.leader not in (0, host.endpoint.member_id)
    assert '"members":[{"ID"' in ANSWERS["from-memory"]
    assert (host.members, host.members_error) == (None, "context deadline exceeded")
    assert not host.health.serves_reads
    assert recorded_host("old-release").health.serves_reads


@pytest.mark.parametrize(
    ("original", "changed"),
    [
        pytest.param("\n@@read\n", "\n@@other\n", id="no read"),
        # A section's first line is etcdctl's exit code.
        pytest.param("\n@@read\n0\n", "\n@@read\n1\n", id="read failed"),
        pytest.param('"health":true', '"health":false', id="read unhealthy"),
    ],
)
def test_etcd_3_4_member_list_is_ignored_without_a_successful_read(original: str, changed: str) -> None:
    text = ANSWERS["old-release"]
    assert text.count(original) == 1
    host = parse("n1", text.replace(original, changed))
    assert (host.members, host.health.serves_reads) == (None, False)
    assert host.members_error


def test_member_list_of_an_unknown_version_is_not_trusted() -> None:
    """3.4 lists the members even without a quorum, so a list proves a quorum only for a known later version.

    If the status is denied, only the path of our release directory shows the version.
    """
    assert recorded_host("denied").health.serves_reads
    for program in ("/opt/etcd/v3.4.45/etcd", "/usr/bin/etcd", ""):
        host = parse("n1", ANSWERS["denied"].replace("/opt/etcd/v3.5.30/etcd", program))
        assert (host.members, host.health.serves_reads) == (None, False)


def test_stopped_member_has_data_and_a_marker_but_no_endpoint() -> None:
    host = recorded_host("stopped")
    assert not host.unit.running
    assert host.unit.digest is None
    assert (host.endpoint, host.members, host.endpoint_error) == (None, None, "")
    assert (host.data, host.marker) == (Data.MEMBER, Marker("obs", CLUSTER_ID, N2, "n2"))


def test_wiped_member_has_a_marker_and_foreign_files() -> None:
    host = recorded_host("wiped")
    assert (host.data, host.marker) == (Data.OTHER, Marker("obs", CLUSTER_ID, N3, "n3"))
    assert host.unit.needs_reload
    assert len(host.dropins_hash) == 64


# -- torn and hostile ------------------------------------------------------------------------


def test_empty_answer_means_unknown_data_not_absent_data() -> None:
    host = parse("n1", "")
    assert host.data is Data.UNKNOWN
    assert (host.endpoint, host.members, host.marker) == (None, None, None)
    assert not host.health.serves_reads


def test_torn_answers_are_never_wrong() -> None:
    whole = recorded_host("deployed")
    text = ANSWERS["deployed"]
    for cut in range(0, len(text), 29):
        host = parse("n1", text[:cut])
        assert host.data in (Data.UNKNOWN, whole.data)
        assert host.endpoint in (None, whole.endpoint)
        assert host.members in (None, whole.members)
        assert host.releases <= whole.releases


def test_a_torn_marker_is_still_a_marker() -> None:
    text = ANSWERS["deployed"]
    cut = text.index('"cluster_id"')
    assert parse("n1", text[:cut]).marker == EMPTY_MARKER


@pytest.mark.parametrize(
    "content", ["{}", "[]", "7", "null", '{"cluster":"c","cluster_id":"zz","member_id":"1","name":"n"}']
)
def test_unreadable_marker_is_parsed_as_an_empty_marker(content: str) -> None:
    assert parse("n1", f"@@marker\n{content}\n").marker == EMPTY_MARKER


@pytest.mark.parametrize(
    "section",
    [
        "@@data\nsoon",
        "@@unit\nMainPID=many\nActiveState",
        "@@unit\nMainPID=" + "9" * 5000,
        "@@host\nx86_64\nyesterday",
        "@@host\nx86_64\nnan",
        "@@releases\nx\n/opt/etcd/v3.6.14\n/opt/etcd/v/.complete",
        "@@stat\n/etc|directory\n/x|directory|999|root|root\n|||||",
        "@@stat\n/x|regular file|644|root|root\n@@texts\n/x|not base64!\n/y",
        "@@links\nno bar",
        "@@sums\nno gap",
        "@@status\n0",
        "@@status\n0\n[7]",
        '@@status\n0\n{"header":1}',
        "@@members\n0\n[]",
        '@@members\n0\n{"header":{},"members":null}',
        "@@members\nboom",
        '@@members\n1\n{"broken\nError: x\x00y',
    ],
)
def test_garbage_in_a_section_is_parsed_as_unknown(section: str) -> None:
    host = parse("n1", section + "\n")
    assert not host.health.serves_reads
    assert host.data is Data.UNKNOWN
    assert (host.clock, host.unit.pid) == (0.0, 0)
    assert host.releases == frozenset()


def test_unfinished_or_broken_directories_are_not_listed_as_releases() -> None:
    """A power cut came before a directory was renamed, or a release was found broken and moved aside."""
    names = ("3.6.14", "3.6.14.new.4711", "3.6.13.broken.20260101T000000", "3.7.0-rc.1", "3.7")
    lines = "\n".join(f"/opt/etcd/v{name}/.complete" for name in names)
    assert parse("n1", f"@@releases\n{lines}\n").releases == frozenset({"3.6.14"})


SECTION_NAMES = [
    "unit",
    "host",
    "user",
    "releases",
    "data",
    "process",
    "marker",
    "dropins",
    "emptied",
    "commanded",
    "flags",
    "stat",
    "links",
    "sums",
    "texts",
    "status",
    "members",
    "end",
    "other",
]
FRAGMENTS = st.sampled_from(
    [line for text in ANSWERS.values() for line in text.splitlines() if line and len(line) < 400]
)
LINE = FRAGMENTS | st.text(max_size=30) | st.sampled_from(["0", "1", "[]", "null", "{}", "[[", '{"header"'])


@given(st.lists(st.tuples(st.sampled_from(SECTION_NAMES), st.lists(LINE, max_size=4)), max_size=8))
@settings(deadline=None, max_examples=150)
def test_parse_never_fails(sections: list[tuple[str, list[str]]]) -> None:
    text = "".join(f"\n@@{name}\n" + "".join(f"{line}\n" for line in lines) for name, lines in sections)
    host = parse("n1", text)
    assert host.node == "n1"
    assert isinstance(host.data, Data)


@given(st.randoms(use_true_random=False), st.sampled_from(sorted(ANSWERS)))
@settings(deadline=None, max_examples=100)
def test_shuffled_or_mutated_answers_do_not_crash_the_parser(chance: random.Random, name: str) -> None:
    lines = ANSWERS[name].splitlines()
    for _ in range(chance.randint(1, 8)):
        at = chance.randrange(len(lines))
        change = chance.choice(["drop", "double", "swap", "scratch"])
        if change == "drop" and len(lines) > 1:
            del lines[at]
        elif change == "double":
            lines.insert(at, lines[at])
        elif change == "swap":
            other = chance.randrange(len(lines))
            lines[at], lines[other] = lines[other], lines[at]
        elif lines[at]:  # "scratch": overwrite one character
            hit = chance.randrange(len(lines[at]))
            lines[at] = lines[at][:hit] + chance.choice('{}[]"|@\x00é0') + lines[at][hit + 1 :]
    assert parse("n1", "\n".join(lines)).node == "n1"
