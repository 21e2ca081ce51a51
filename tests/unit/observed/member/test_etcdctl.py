"""etcdctl's answers, as etcdctl 3.4.23, 3.5.33, 3.6.14 and 3.7.1 really gave them."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.observed.member.member_state import Endpoint, Member

# `endpoint status` of one member that has used up its quota of 1 MiB. 3.7 spaces the text of the alarm differently.
STATUS_WITH_ALARM = {
    "3.4": '[{"Endpoint":"http://127.0.0.1:23790","Status":{"header":{"cluster_id":2631374622657682990,'
    '"member_id":11525266799836537009,"revision":8,"raft_term":2},"version":"3.4.23","dbSize":1826816,'
    '"leader":11525266799836537009,"raftIndex":14,"raftTerm":2,"raftAppliedIndex":14,'
    '"errors":["memberID:11525266799836537009 alarm:NOSPACE "],"dbSizeInUse":1826816}}]',
    "3.5": '[{"Endpoint":"http://127.0.0.1:23800","Status":{"header":{"cluster_id":7520572625155070378,'
    '"member_id":16481994070185819801,"revision":7,"raft_term":2},"version":"3.5.33","dbSize":2228224,'
    '"leader":16481994070185819801,"raftIndex":15,"raftTerm":2,"raftAppliedIndex":15,'
    '"errors":["memberID:16481994070185819801 alarm:NOSPACE "],"dbSizeInUse":1830912}}]',
    "3.6": '[{"Endpoint":"http://127.0.0.1:23810","Status":{"header":{"cluster_id":15396102115517207231,'
    '"member_id":18345667825416254370,"revision":8,"raft_term":2},"version":"3.6.14","dbSize":1826816,'
    '"leader":18345667825416254370,"raftIndex":15,"raftTerm":2,"raftAppliedIndex":15,'
    '"errors":["memberID:18345667825416254370 alarm:NOSPACE "],"dbSizeInUse":1826816,'
    '"storageVersion":"3.6.0","dbSizeQuota":1048576,"downgradeInfo":{}}}]',
    "3.7": '[{"Endpoint":"http://127.0.0.1:23820","Status":{"header":{"cluster_id":17577281218704458792,'
    '"member_id":15077012241364510018,"revision":7,"raft_term":2},"version":"3.7.1","dbSize":1228800,'
    '"leader":15077012241364510018,"raftIndex":15,"raftTerm":2,"raftAppliedIndex":15,'
    '"errors":["memberID:15077012241364510018  alarm:NOSPACE"],"dbSizeInUse":1224704,'
    '"storageVersion":"3.7.0","dbSizeQuota":1048576,"downgradeInfo":{}}}]',
}
# What each of those answers is parsed to.
ENDPOINTS = {
    "3.4": Endpoint(
        cluster_id=2631374622657682990,
        member_id=11525266799836537009,
        version="3.4.23",
        leader=11525266799836537009,
        raft_term=2,
        raft_index=14,
        raft_applied=14,
        db_size=1826816,
        db_in_use=1826816,
        learner=False,
        revision=8,
        errors=("memberID:11525266799836537009 alarm:NOSPACE ",),
    ),
    "3.5": Endpoint(
        cluster_id=7520572625155070378,
        member_id=16481994070185819801,
        version="3.5.33",
        leader=16481994070185819801,
        raft_term=2,
        raft_index=15,
        raft_applied=15,
        db_size=2228224,
        db_in_use=1830912,
        learner=False,
        revision=7,
        errors=("memberID:16481994070185819801 alarm:NOSPACE ",),
    ),
    "3.6": Endpoint(
        cluster_id=15396102115517207231,
        member_id=18345667825416254370,
        version="3.6.14",
        leader=18345667825416254370,
        raft_term=2,
        raft_index=15,
        raft_applied=15,
        db_size=1826816,
        db_in_use=1826816,
        learner=False,
        revision=8,
        errors=("memberID:18345667825416254370 alarm:NOSPACE ",),
        storage="3.6.0",
    ),
    "3.7": Endpoint(
        cluster_id=17577281218704458792,
        member_id=15077012241364510018,
        version="3.7.1",
        leader=15077012241364510018,
        raft_term=2,
        raft_index=15,
        raft_applied=15,
        db_size=1228800,
        db_in_use=1224704,
        learner=False,
        revision=7,
        errors=("memberID:15077012241364510018  alarm:NOSPACE",),
        storage="3.7.0",
    ),
}

# The member itself, and a learner that was added but never started: no name, no client URLs.
LISTS = {
    "3.4": '{"header":{"cluster_id":2631374622657682990,"member_id":11525266799836537009,"raft_term":2},'
    '"members":[{"ID":11525266799836537009,"name":"n1","peerURLs":["http://127.0.0.1:23791"],'
    '"clientURLs":["http://127.0.0.1:23790"]},{"ID":13082596876723482640,"peerURLs":["http://127.0.0.1:1"],'
    '"isLearner":true}]}',
    "3.5": '{"header":{"cluster_id":7520572625155070378,"member_id":16481994070185819801,"raft_term":2},'
    '"members":[{"ID":11085259441337947737,"peerURLs":["http://127.0.0.1:1"],"isLearner":true},'
    '{"ID":16481994070185819801,"name":"n1","peerURLs":["http://127.0.0.1:23801"],'
    '"clientURLs":["http://127.0.0.1:23800"]}]}',
    "3.6": '{"header":{"cluster_id":15396102115517207231,"member_id":18345667825416254370,"raft_term":2},'
    '"members":[{"ID":13064239948058862472,"peerURLs":["http://127.0.0.1:1"],"isLearner":true},'
    '{"ID":18345667825416254370,"name":"n1","peerURLs":["http://127.0.0.1:23811"],'
    '"clientURLs":["http://127.0.0.1:23810"]}]}',
    "3.7": '{"header":{"cluster_id":17577281218704458792,"member_id":15077012241364510018,"raft_term":2},'
    '"members":[{"ID":12205187936605073962,"peerURLs":["http://127.0.0.1:1"],"isLearner":true},'
    '{"ID":15077012241364510018,"name":"n1","peerURLs":["http://127.0.0.1:23821"],'
    '"clientURLs":["http://127.0.0.1:23820"]}]}',
}

# Asked while nobody listened: 3.4 and 3.5 print an empty list, later ones null.
STATUS_OF_CLOSED_PORT = {"3.4": "[]", "3.5": "[]", "3.6": "null", "3.7": "null"}

MINOR_VERSIONS = list(STATUS_WITH_ALARM)


@pytest.mark.parametrize("minor", MINOR_VERSIONS)
def test_endpoint_status_is_parsed_for_every_release(minor: str) -> None:
    """The IDs must be exact, although they are too large for a float."""
    endpoint = etcdctl.endpoint(STATUS_WITH_ALARM[minor])
    assert endpoint == ENDPOINTS[minor]
    assert endpoint.member_id > 2**53


@pytest.mark.parametrize("minor", MINOR_VERSIONS)
def test_endpoint_that_does_not_answer_is_none(minor: str) -> None:
    assert etcdctl.endpoint(STATUS_OF_CLOSED_PORT[minor]) is None


def test_omitted_status_fields_are_read_as_zero() -> None:
    text = (
        '[{"Endpoint":"https://10.0.0.1:2379","Status":{"header":{"cluster_id":11061409699085444362,'
        '"member_id":7698742359351758462,"raft_term":2},"version":"3.6.14","raftIndex":8,"raftTerm":2,'
        '"errors":["etcdserver: no leader"]}}]'
    )
    assert etcdctl.endpoint(text) == Endpoint(
        cluster_id=11061409699085444362,
        member_id=7698742359351758462,
        version="3.6.14",
        leader=0,
        raft_term=2,
        raft_index=8,
        raft_applied=0,
        db_size=0,
        db_in_use=0,
        learner=False,
        revision=0,
        errors=("etcdserver: no leader",),
    )


def test_learner_flag_is_parsed() -> None:
    """`isLearner` is there only when it is true."""
    status = json.loads(STATUS_WITH_ALARM["3.6"])
    status[0]["Status"]["isLearner"] = True
    endpoint = etcdctl.endpoint(json.dumps(status))
    assert endpoint == replace(ENDPOINTS["3.6"], learner=True)


def test_downgrade_target_version_is_parsed() -> None:
    status = json.loads(STATUS_WITH_ALARM["3.7"])
    status[0]["Status"]["downgradeInfo"] = {"enabled": True, "targetVersion": "3.6.0"}
    endpoint = etcdctl.endpoint(json.dumps(status))
    assert endpoint == replace(ENDPOINTS["3.7"], downgrade="3.6.0")


@pytest.mark.parametrize("minor", MINOR_VERSIONS)
def test_member_list_is_parsed_and_sorted_by_id(minor: str) -> None:
    """Ordered by id; the learner that never started has neither a name nor client URLs."""
    members = etcdctl.members(LISTS[minor])
    assert [member.id for member in members] == sorted(member.id for member in members)
    (learner,) = [member for member in members if member.learner]
    (voter,) = [member for member in members if not member.learner]
    assert learner == Member(
        learner.id, name="", peer_urls=("http://127.0.0.1:1",), client_urls=(), learner=True
    )
    assert not learner.started
    assert voter.name == "n1"
    assert voter.started
    assert voter.id == ENDPOINTS[minor].member_id


@pytest.mark.parametrize(
    # `expected` is whether it is healthy, the milliseconds that it took, and the error.
    ("text", "expected"),
    [
        ('[{"endpoint":"http://127.0.0.1:1","health":true,"took":"1.383097ms"}]', (True, 1.383097, "")),
        (
            '[{"endpoint":"http://127.0.0.1:1","health":false,"took":"3.051666ms",'
            '"error":"Active Alarm(s): NOSPACE "}]',
            (False, 3.051666, "Active Alarm(s): NOSPACE "),
        ),
        (
            '[{"endpoint":"http://127.0.0.1:1","health":false,"took":"2.001384914s",'
            '"error":"context deadline exceeded"}]',
            (False, 2001.384914, "context deadline exceeded"),
        ),
        ('[{"health":true}]', (True, None, "")),
        ('[{"health":"true"}]', (False, None, "")),
    ],
)
def test_endpoint_health_is_parsed(text: str, expected: tuple[bool, float | None, str]) -> None:
    assert etcdctl.health(text) == expected


READERS = (etcdctl.endpoint, etcdctl.members, etcdctl.health)


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "etcdctl: not found",
        '"text"',
        "7",
        "[7]",
        "[[]]",
        '[{"Status":{}}]',
        '[{"Status":{"header":{"cluster_id":"12","member_id":1}}}]',
        '[{"Status":{"header":{"cluster_id":true,"member_id":1}}}]',
        '{"members":null}',
        '{"members":[{}]}',
        '{"members":[{"ID":1.5}]}',
        "[" * 100_000,
    ],
)
def test_unexpected_output_raises_value_error(reader: Any, text: str) -> None:
    with pytest.raises(ValueError, match="unexpected output from"):
        reader(text)


@pytest.mark.parametrize("text", [*STATUS_WITH_ALARM.values(), *LISTS.values()])
def test_truncated_output_raises_value_error(text: str) -> None:
    reader = etcdctl.endpoint if text.startswith("[") else etcdctl.members
    for cut in range(len(text) - 1):
        with pytest.raises(ValueError, match="unexpected output from"):
            reader(text[:cut])


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=5),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            st.sampled_from(["Status", "header", "members", "ID", "cluster_id", "member_id", "health"]),
            inner,
            max_size=4,
        )
    ),
    max_leaves=12,
)


@given(JSON)
@settings(deadline=None, max_examples=150)
def test_any_json_is_read_or_refused(value: object) -> None:
    for reader in READERS:
        try:
            reader(json.dumps(value))
        except ValueError as error:
            assert "unexpected output from" in str(error)  # noqa: PT017 (both ways are right)


def go_duration(nanoseconds: int) -> str:
    """Write a duration as Go's `time.Duration.String` does."""
    if nanoseconds == 0:
        return "0s"
    for unit, size in (("ns", 1), ("µs", 10**3), ("ms", 10**6)):
        if nanoseconds < size * 1000:
            return f"{decimal(nanoseconds, size)}{unit}"
    minutes, rest = divmod(nanoseconds, 60 * 10**9)
    hours, minutes = divmod(minutes, 60)
    text = f"{decimal(rest, 10**9)}s"
    if hours or minutes:
        text = f"{minutes}m{text}"
    return f"{hours}h{text}" if hours else text


def decimal(value: int, size: int) -> str:
    """Write `value / size` exactly and without trailing zeros, for a power of ten: 1050 and 1000 give `1.05`."""
    whole, rest = divmod(value, size)
    places = len(str(size)) - 1
    digits = str(rest).rjust(places, "0").rstrip("0") if size > 1 else ""
    return f"{whole}.{digits}" if digits else str(whole)


@given(st.integers(0, 10**15))
@settings(deadline=None, max_examples=300)
def test_any_go_duration_is_parsed_to_milliseconds(nanoseconds: int) -> None:
    assert etcdctl.milliseconds(go_duration(nanoseconds)) == pytest.approx(
        nanoseconds / 1e6, abs=1e-6, rel=1e-12
    )


@pytest.mark.parametrize(
    ("took", "expected"),
    [
        ("812.4µs", 0.8124),
        ("812.4us", 0.8124),
        ("1m2.5s", 62500.0),
        ("1h0m0.000000001s", 3600000.000001),
        ("5m", 300000.0),
        ("5ms", 5.0),
        ("", None),
        ("soon", None),
    ],
)
def test_example_durations_are_parsed_to_milliseconds(took: str, expected: float | None) -> None:
    assert etcdctl.milliseconds(took) == expected


@given(st.text(alphabet='{}[]":,\nernol 1', max_size=60))
@settings(deadline=None, max_examples=200)
def test_error_line_never_fails(stderr: str) -> None:
    assert isinstance(etcdctl.error_line(stderr), str)


def test_argv_has_the_nodes_endpoint_and_certificates() -> None:
    node = NodeSpec("n1", "h1", address="fd00::1")
    cluster = ClusterSpec(
        "demo", Version(3, 6, 14), (node,), Path("i.yaml"), paths=Layout(bin="/opt/bin", config="/srv/etcd")
    )
    assert etcdctl.argv(cluster, node) == (
        "/opt/bin/etcdctl",
        "--endpoints=https://[fd00::1]:2379",
        "--cacert=/srv/etcd/pki/current/ca.crt",
        "--cert=/srv/etcd/pki/current/etcdctl.crt",
        "--key=/srv/etcd/pki/current/etcdctl.key",
    )
