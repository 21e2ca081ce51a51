"""A member's name is untrusted. It adds no line to other members' units, and the member can still be removed.

A name reaches a unit through the flag `--initial-cluster`. The second half of the file tests other text from members
and hosts.
Hypothesis draws hostile texts from `untrusted_input`. `result_or_refusal` returns a call's result and its error
message, of which one is missing. A `CannedHost` answers each command, named by its description, with a fixed result.
"""

import json
import re
from dataclasses import replace
from typing import cast

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.connect.interface_addresses import candidates
from etcdctl_remote.engine.rollout import membership, restore_state
from etcdctl_remote.engine.rollout.host_notes import stamp_of
from etcdctl_remote.errors import Failed, Problem, Refused
from etcdctl_remote.features.compare import hashes
from etcdctl_remote.features.members import initial_cluster, readdress_rolling
from etcdctl_remote.features.members.target import find
from etcdctl_remote.features.status import logs
from etcdctl_remote.features.upkeep import compact
from etcdctl_remote.observed.host.file_state import Marker, PathState
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.remote import fence
from etcdctl_remote.remote.host import Host
from etcdctl_remote.values import untrusted
from tests.simulation.builders import with_host
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session
from tests.unit import untrusted_input
from tests.unit.desired import systemd
from tests.unit.observed.recorded_answers import recorded_host

# A unit that was recorded on a real host, with its addresses changed to those of CLUSTER: 10.0.0.1 and so on.
UNIT = (recorded_host("deployed").paths[Layout.UNIT].text or "").replace("10.212.158.1", "10.0.0.")
CLUSTER = cluster_spec()
IDS = {"n1": 0xA1, "n2": 0xA2, "n3": 0xA3}
OUR_MEMBERS = [
    {"ID": id, "name": name, "peerURLs": [f"https://10.0.0.{name[1]}:2380"], "clientURLs": ["https://x:1"]}
    for name, id in IDS.items()
]
# The URLs of the hostile member: a valid one that is no node's, or any text.
URLS = st.lists(st.just("https://10.9.9.9:2380") | untrusted_input.TEXT, max_size=3)
UNIT_CONFIG = UnitConfig(
    data="/var/lib/etcd",
    wal="",
    config="/etc/etcd",
    etcdctl="/usr/local/bin/etcdctl",
    endpoint="https://10.0.0.1:2379",
    token="token",
)


def member_list(*extra: dict[str, object]) -> tuple[Member, ...]:
    """Parse a member list of our three members and the `extra` ones."""
    return etcdctl.members(json.dumps({"members": [*OUR_MEMBERS, *extra]}))


def serving_state(members: tuple[Member, ...], spec: ClusterSpec = CLUSTER) -> ClusterState:
    """Return a state in which all nodes serve and report this member list."""

    def host(name: str) -> HostState:
        endpoint = Endpoint(
            cluster_id=1,
            member_id=IDS[name],
            version="3.6.14",
            leader=IDS["n1"],
            raft_term=2,
            raft_index=9,
            raft_applied=9,
            db_size=1,
            db_in_use=1,
            learner=False,
            revision=5,
        )
        return HostState(
            name, unit=UnitState("active", "running", pid=1), installed=UNIT_CONFIG, data=Data.MEMBER, endpoint=endpoint,
            members=members, marker=Marker(spec.name, 1, IDS[name], name),
            paths={Layout.UNIT: PathState("file", text=UNIT)},
        )  # fmt: skip

    return ClusterState({node.name: host(node.name) for node in spec.nodes})


def command_and_other_lines(unit: str) -> tuple[list[str], list[tuple[str, str, str]]]:
    """Return the words of a unit's only `ExecStart`, and all its other lines."""
    lines = systemd.lines(unit)
    (words,) = (systemd.arguments(value) for _, key, value in lines if key == "ExecStart")
    return words, [(section, key, value) for section, key, value in lines if key != "ExecStart"]


@untrusted_input.few_examples
@given(untrusted_input.TEXT, URLS)
def test_hostile_member_name_cannot_inject_lines_into_units(name: str, urls: list[str]) -> None:
    members = member_list({"ID": 0xBAD, "name": name, "peerURLs": urls, "clientURLs": urls})
    flag_value = initial_cluster.format_members(CLUSTER, members)
    old_words, old_other_lines = command_and_other_lines(UNIT)
    new_words, new_other_lines = command_and_other_lines(initial_cluster.in_unit(UNIT, flag_value))

    # At most one word of the unit is new.
    assert new_other_lines == old_other_lines
    added_words = [word for word in new_words if word not in old_words]
    is_unchanged = flag_value in str(old_words)
    assert added_words == ([] if is_unchanged else [f"--initial-cluster={flag_value}"])

    # That word lists all our nodes under distinct names, and only valid URLs.
    pairs = [pair.partition("=") for pair in flag_value.split(",")]  # each pair is NAME=URL
    assert {(who, url) for who, _, url in pairs} >= {
        (node.name, CLUSTER.peer_url(node)) for node in CLUSTER.nodes
    }
    assert len({who for who, _, url in pairs if "10.9.9.9" not in url}) == len(CLUSTER.nodes)
    assert all(untrusted.url(url) for _, _, url in pairs)


@untrusted_input.few_examples
@given(untrusted_input.TEXT, URLS)
def test_member_with_a_hostile_name_can_be_selected_for_removal(name: str, urls: list[str]) -> None:
    state = serving_state(member_list({"ID": 0xBAD, "name": name, "peerURLs": urls, "clientURLs": urls}))
    (hostile,) = (member for member in state.members if member.id == 0xBAD)
    # It is found both by the name that our safety checks give it, and by its ID.
    for called in (membership.member_label(state, hostile), "bad"):  # "bad" is its ID in hex
        member = find(CLUSTER, state, called).member
        assert member
        assert member.id == 0xBAD
    # Our own nodes are still found, unless the hostile member has taken that very name.
    for node in CLUSTER.nodes:
        if name != node.name:
            target = find(CLUSTER, state, node.name)
            assert target.member
            assert target.member.id == IDS[node.name]


def test_duplicate_member_name_is_replaced_by_the_id_in_initial_cluster() -> None:
    """etcd merges two entries with the same name into one member, so a joining member would not start."""
    members = member_list({"ID": 0xBAD, "name": "n3", "peerURLs": ["https://10.9.9.9:2380"]})
    assert "bad=https://10.9.9.9:2380" in initial_cluster.format_members(CLUSTER, members).split(",")


def test_member_id_wins_over_another_members_identical_name() -> None:
    """Each of the two members has the other's ID, in hex, as its name."""
    state = serving_state(member_list({"ID": 0xBAD, "name": "bae"}, {"ID": 0xBAE, "name": "bad"}))
    for id in (0xBAD, 0xBAE):
        member = find(CLUSTER, state, f"{id:x}").member
        assert member
        assert member.id == id


# -- other answers of members ------------------------------------------------------------------


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json(
        '[{"Endpoint":"e","HashKV":{"header":{"revision":5},"hash":7,"compact_revision":1}}]'
    )
    | untrusted_input.TEXT
)
def test_any_hashkv_output_gives_valid_numbers_or_an_error(text: str) -> None:
    host = cast(
        Host, CannedHost("n1", {"compute the hash": command_result(text.encode("utf-8", "replace").decode())})
    )
    member_hash, why = untrusted_input.result_or_refusal(
        lambda: hashes.ask_for_hash(host, UNIT_CONFIG, revision=0), Failed
    )
    if member_hash is None:
        assert "unexpected output from `etcdctl endpoint hashkv`" in why
        return
    assert all(
        type(number) is int and 0 <= number < 1 << 64
        for number in (member_hash.revision, member_hash.compacted, member_hash.value)
    )


# `before` is what etcdctl prints before its JSON.
@pytest.mark.parametrize("before", ["", '{"level":"warn","msg":"unrecognized environment variable"}\n'])
def test_hash_of_a_never_compacted_member_is_parsed(before: str) -> None:
    """This is the answer of etcd 3.6.14. 3.4.23, 3.5.33 and 3.7.1 also report the compact revision as -1."""
    text = (
        '[{"Endpoint":"unix://localhost:0","HashKV":{"header":{"cluster_id":8986172062007614940,"member_id":'
        '1904773793635818400,"revision":3,"raft_term":2},"hash":3628877040,"compact_revision":-1,"hash_revision":2}}]\n'
    )
    host = cast(Host, CannedHost("n1", {"compute the hash": command_result(before + text)}))
    assert hashes.ask_for_hash(host, UNIT_CONFIG, revision=2) == hashes.Hash(
        revision=2, compacted=0, value=3628877040
    )
    assert hashes.ask_for_hash(host, UNIT_CONFIG, hashes.CURRENT_REVISION) == hashes.Hash(
        revision=3, compacted=0, value=3628877040
    )


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json('{"header":{"revision":5},"kvs":[{"key":"eA==","value":"NDI="}]}')
    | untrusted_input.TEXT
)
def test_value_of_compact_rev_key_never_appears_in_messages(text: str) -> None:
    """kube-apiservers use this key to agree on who compacts."""
    answer = command_result(text.encode("utf-8", "replace").decode())
    session = fake_session(
        *(CannedHost(node.name, {"read compact_rev_key": answer}) for node in CLUSTER.nodes)
    )
    dangers, why = untrusted_input.result_or_refusal(
        lambda: compact.find_apiserver(session, serving_state(member_list())), Failed
    )
    if dangers is None:
        assert "unexpected output from `etcdctl get`" in why
        return
    for danger in dangers:
        assert re.fullmatch(r"a kube-apiserver uses this cluster \(compact_rev_key exists\) [a-z ,]+", danger)


def test_one_members_implausible_revision_is_ignored_for_compaction() -> None:
    state = serving_state(member_list())
    endpoint = state.hosts["n3"].endpoint
    assert endpoint
    implausible = replace(state.hosts["n3"], endpoint=replace(endpoint, revision=1 << 63))
    assert (
        compact.require_revision(state)
        == compact.require_revision(with_host(state, "n3", implausible))
        == (5, 1)  # the revision and the cluster ID
    )


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json('{"__REALTIME_TIMESTAMP":"1795242735594963","MESSAGE":"started"}')
    | untrusted_input.LINE
)
def test_any_journal_line_gives_a_valid_timestamp_or_is_skipped(text: str) -> None:
    host = cast(Host, CannedHost("n1", journal=(text, *untrusted_input.DEEP)))
    for at, node, _ in logs.entries(host, logs.LogFilter(lines=1)):
        assert node == "n1"
        assert 0 <= at < 10**16  # microseconds since 1970


@untrusted_input.few_examples
# Any text, or something like a note: a stamp with a year of four or five digits, and some words.
@given(untrusted_input.TEXT | st.from_regex(r"\d{4,5}\d{4}T\d{6}( \w+)*", fullmatch=True))
@example("20270103T094000 n2")
def test_any_restore_note_is_well_formed_or_ignored(text: str) -> None:
    """Its stamp becomes part of a path, so a note with any other format is ignored."""
    state = serving_state(member_list())
    host = state.hosts["n2"]
    paths = {**host.paths, CLUSTER.paths.restore_note: PathState("file", text=text)}
    note = restore_state.read_note(CLUSTER, with_host(state, "n2", replace(host, paths=paths)))
    if note:
        assert note.stamp == stamp_of(note.began)
        assert note.hosts == ("n2",)
        assert note.task in restore_state.TASKS


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json('{"who": "ann", "task": "deploy", "since": "now"}') | untrusted_input.TEXT,
    untrusted_input.TEXT,
    untrusted_input.TEXT,
)
def test_any_lock_holder_text_gives_a_safe_one_line_message(holder: str, process: str, number: str) -> None:
    for problem in (
        fence.lock_error("n1", f"{holder}\n{process}\n{number}\n"),
        fence.busy_error("n1", f"{holder} {process}"),
    ):
        assert isinstance(problem, Problem)
        assert untrusted_input.is_one_line(problem.message)
        assert untrusted_input.is_one_line(problem.hint)
    # The lock file has the holder as JSON, and then its process ID. Only digits may follow `sudo kill` in the advice.
    hint = fence.lock_error("n1", f"{{}}\n{process}\n{number}\n").hint
    assert "sudo kill" not in hint or process.strip().split("\n")[0].isdigit()


@untrusted_input.few_examples
@given(
    untrusted_input.garbled_output(
        "2: eth0    inet 10.8.0.11/24 brd 10.8.0.255 scope global eth0\\       valid_lft forever\n3: eth0 inet6 fd00::1/64\n"
    )
)
def test_any_interface_output_gives_only_valid_addresses(text: str) -> None:
    """These addresses go into certificates and into other members' units."""
    for address in candidates(text):
        assert untrusted.url(f"https://[{address}]:1" if ":" in address else f"https://{address}:1")


def test_host_claiming_another_members_id_cannot_move_that_member() -> None:
    state = serving_state(member_list())
    endpoint = state.hosts["n2"].endpoint
    assert endpoint
    forged = replace(state.hosts["n1"], endpoint=replace(endpoint, member_id=IDS["n2"]))
    with pytest.raises(Refused, match="not certain which member n1 is"):
        readdress_rolling.refuse_taken(CLUSTER, with_host(state, "n1", forged), ["n1"])
