"""Every answer of a host or member is validated or treated as unknown, so parsed values are safe to use.

Most tests damage a valid answer and parse it. `texts_in` yields all strings in the result, and `is_one_line` says whether
such a string is safe to print. A host's answer consists of sections, each after a line `@@NAME`.
"""

import json
import ssl
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, cast

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory import value_checks
from etcdctl_remote.etcd.api.gateway import Gateway
from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates import on_node
from etcdctl_remote.observed.certificates.on_node import File
from etcdctl_remote.observed.host.activity import with_activity
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member import answers, etcdctl
from etcdctl_remote.observed.member.member_state import Member, Served, Wire
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.values import untrusted
from tests.unit import untrusted_input
from tests.unit.observed.certificates.certificate_states import (
    healthy_certificates,
    issue_leaf,
    with_files,
    with_node,
)

DATA = Path(__file__).parent / "recorded"
RECORDED = {path.stem: path.read_text("utf-8") for path in sorted(DATA.glob("*.txt"))}
# Valid answers of `endpoint status`, `member list` and `endpoint health`.
STATUS = (
    '[{"Endpoint":"e","Status":{"header":{"cluster_id":1,"member_id":2,"revision":3},"version":"3.6.14","leader":2,'
    '"raftTerm":2,"errors":["etcdserver: no leader"],"downgradeInfo":{"enabled":true,"targetVersion":"3.5.0"}}}]'
)
LIST = (
    '{"header":{"cluster_id":1,"member_id":2},"members":[{"ID":2,"name":"n1","peerURLs":["https://10.0.0.1:2380"],'
    '"clientURLs":["https://10.0.0.1:2379"]},{"ID":3,"peerURLs":["https://10.0.0.2:2380"],"isLearner":true}]}'
)
HEALTH = '[{"endpoint":"e","health":false,"took":"2.5s","error":"context deadline exceeded"}]'
ANSWERS: Mapping[Callable[[str], Any], str] = {
    etcdctl.endpoint: STATUS,
    etcdctl.members: LIST,
    etcdctl.listed_by: LIST,
    etcdctl.health: HEALTH,
    etcdctl.healthy: HEALTH,
}


def is_safe_member(member: Member) -> bool:
    """Whether a member's name and URLs are safe to use anywhere."""
    name_is_safe = not member.name or bool(untrusted.MEMBER.fullmatch(member.name))
    urls = (*member.peer_urls, *member.client_urls)
    return name_is_safe and all(untrusted.URL.fullmatch(url) for url in urls)


@pytest.mark.parametrize("parser", ANSWERS, ids=lambda parser: parser.__name__)
@untrusted_input.few_examples
@given(st.data())
def test_damaged_etcdctl_json_gives_only_safe_values(
    parser: Callable[[str], Any], data: st.DataObject
) -> None:
    parsed = untrusted_input.parse_or_none(
        parser, data.draw(untrusted_input.damaged_json(ANSWERS[parser]) | untrusted_input.TEXT)
    )
    assert all(map(untrusted_input.is_one_line, untrusted_input.texts_in(parsed)))
    if parser is etcdctl.members:
        assert all(map(is_safe_member, parsed or ()))


@pytest.mark.parametrize("parser", ANSWERS, ids=lambda parser: parser.__name__)
@pytest.mark.parametrize("text", untrusted_input.DEEP, ids=lambda text: text[:5])
def test_oversized_or_too_deep_json_raises_value_error(parser: Callable[[str], Any], text: str) -> None:
    # The text alone, and in place of one part of a valid answer.
    for oversized in (text, LIST.replace("[", text, 1), STATUS.replace("3", text, 1)):
        with pytest.raises(ValueError, match="unexpected output from"):
            parser(oversized)


class CannedGateway:
    """A member's gateway that returns the given texts."""

    def __init__(self, status: str, members: str) -> None:
        self.responses = {"/v3/maintenance/status": status, "/v3/cluster/member/list": members}

    def ask(self, path: str, body: object) -> object:
        return json.loads(self.responses.get(path, "{}"))


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json(json.dumps(json.loads(STATUS)[0]["Status"])),
    untrusted_input.damaged_json(LIST),
)
def test_damaged_gateway_json_gives_only_safe_values(status: str, members: str) -> None:
    """etcd's JSON gateway writes numbers as strings."""
    try:
        answer = answers.ask_status_and_members(cast(Gateway, CannedGateway(status, members)))
    except answers.ERRORS:
        return
    assert all(map(untrusted_input.is_one_line, untrusted_input.texts_in(answer)))
    assert all(map(is_safe_member, answer.members))


def test_invalid_member_name_is_replaced_by_the_id() -> None:
    output = [
        (1, "x\nExecStartPre=+/bin/true", ["https://10.0.0.1:2380", 'https://a,b="c$d:2380']),
        (2, "1", ["https://10.0.0.2:2380"]),  # could be mistaken for the ID of member 1
        (3, "etcd-0.etcd", ["https://etcd-0.etcd:2380"]),
        (171, "$(id)", ["https://[::1]:99999"]),
    ]
    members = [{"ID": id, "name": name, "peerURLs": urls} for id, name, urls in output]
    parsed = etcdctl.members(json.dumps({"members": members}))
    # The last value says that a peer URL was invalid. "ab" is 171 in hex.
    assert [(each.name, each.peer_urls, each.has_invalid_peer_url) for each in parsed] == [
        ("1", ("https://10.0.0.1:2380",), True),
        ("2", ("https://10.0.0.2:2380",), False),
        ("etcd-0.etcd", ("https://etcd-0.etcd:2380",), False),
        ("ab", (), True),
    ]


@pytest.mark.parametrize(
    "name", ["infra0", "node_1", "etcd-0.etcd", "_x", "a" * 255, "default", "10.0.0.1:2380"]
)
def test_ordinary_member_names_are_kept(name: str) -> None:
    assert untrusted.member(name, 1) == name


@pytest.mark.parametrize("name", ["", None])
def test_a_member_that_never_started_has_no_name(name: str | None) -> None:
    assert untrusted.member(name, 1) == ""


# -- what a host says --------------------------------------------------------------------------

UNVALIDATED = {PathState: {"text", "content"}, UnitState: {"flags"}}
"""The fields that are not validated: file contents, which only go back to the same host, and a process's arguments."""


@untrusted_input.few_examples
@given(st.data())
def test_garbled_observation_gives_only_safe_values_and_paths(data: st.DataObject) -> None:
    recording = data.draw(st.sampled_from(sorted(RECORDED)))
    text = data.draw(untrusted_input.garbled_output(RECORDED[recording]))
    host = parse("n1", text)
    assert all(map(untrusted_input.is_one_line, untrusted_input.texts_in(host, UNVALIDATED)))
    assert not any(untrusted.CONTROL.search(word) for word in host.unit.flags or ())
    assert all(map(is_safe_member, host.members or ()))
    if host.installed:
        paths = host.installed.data, host.installed.wal, host.installed.config, host.installed.etcdctl
        assert all(path == value_checks.check_remote_path(path) for path in paths if path)
        assert all(word.isprintable() and " " not in word for word in host.installed.argv)


SECTIONS = sorted(
    {line[2:] for text in RECORDED.values() for line in text.split("\n") if line.startswith("@@")}
)


@pytest.mark.parametrize(
    "text", [*untrusted_input.DEEP, *untrusted_input.PIECES[:14], "9" * 20], ids=lambda text: repr(text)[:8]
)
def test_garbage_in_any_section_gives_only_one_line_values(text: str) -> None:
    for name in SECTIONS:
        # The garbage takes the shapes of real lines: alone, after an exit code, as a property, a file's state, a checksum.
        for line in (text, f"0\n{text}", f"MainPID={text}", f"{text}|{text}|700|{text}|{text}", f"a  {text}"):
            host = parse("n1", f"\n@@{name}\n{line}\n@@end\n")
            assert all(map(untrusted_input.is_one_line, untrusted_input.texts_in(host, UNVALIDATED)))


@pytest.mark.parametrize("path", ["/etc" * 1000, "/a/../b", "/a b", "/proc/1", "relative", "/a;b", "/$(id)"])
def test_unit_with_an_invalid_path_is_ignored(path: str) -> None:
    output = "data=/d\nwal=\nconfig=/c\netcdctl=/b/etcdctl\nendpoint=https://10.0.0.1:2379\n"
    assert parse("n1", f"@@installed\n{output}").installed
    for line in ("data=/d", "wal=", "config=/c", "etcdctl=/b/etcdctl"):
        key, _, _ = line.partition("=")
        with_invalid_path = output.replace(line, f"{key}={path}")
        assert parse("n1", f"@@installed\n{with_invalid_path}").installed is None


def test_repeated_section_is_ignored() -> None:
    output = RECORDED["old-release"]
    forged = f"{output}\n@@installed\ndata=/etc\n@@data\nabsent\n"
    assert parse("n1", forged) == parse("n1", output)
    assert parse("n1", output).installed
    assert parse("n1", output).data is Data.MEMBER


@untrusted_input.few_examples
@given(
    st.lists(
        st.builds(
            "{}={}".format,
            st.sampled_from(["uptime", "stat", "scheduled", "lock", "pid", "job"]),
            untrusted_input.LINE,
        )
    )
)
def test_garbled_host_activity_gives_only_one_line_values(lines: list[str]) -> None:
    assert all(
        map(untrusted_input.is_one_line, untrusted_input.texts_in(with_activity(HostState("n1"), lines)))
    )


@untrusted_input.few_examples
@given(
    untrusted_input.garbled_output(
        "@@facts\nclock=1795242735.5\nconfig=/etc/etcd\nwanted=a\nMainPID=5\n@@stat\nca.crt|644|root|root\n@@end\n"
    )
)
def test_garbled_certificate_output_gives_no_absurd_clock_skew(text: str) -> None:
    certificates = on_node.parse("n1", text, asked_at=1795242735.0)
    assert certificates.clock_ahead is None or abs(certificates.clock_ahead.days) < 200_000


@untrusted_input.few_examples
@given(untrusted_input.TEXT)
def test_any_etcdctl_output_gives_a_one_line_error_and_a_sane_duration(text: str) -> None:
    assert untrusted_input.is_one_line(etcdctl.error_line(text))
    took = etcdctl.milliseconds(text)
    assert took is None or took < 1e30


ISSUED = ssl.PEM_cert_to_DER_cert(issue_leaf(Kind.PEER).certificate_pem.decode())
VERSION_OFFSET = ISSUED.index(bytes.fromhex("a003020102")) + 4  # the last of these bytes is the X.509 version


@pytest.mark.filterwarnings("ignore::cryptography.utils.CryptographyDeprecationWarning")
@untrusted_input.few_examples
@given(st.dictionaries(st.integers(0, len(ISSUED) - 1), st.integers(0, 255), max_size=3))
@example({VERSION_OFFSET: 9})
@example({ISSUED.index(bytes.fromhex("2a8648ce3d0201")) + 6: 9})  # an unknown type of key
def test_corrupt_certificate_does_not_affect_other_nodes_rows(changes: Mapping[int, int]) -> None:
    """`changes` maps offsets in n1's certificate to new bytes."""
    der = bytes(changes.get(at, byte) for at, byte in enumerate(ISSUED))
    pem = ssl.DER_cert_to_PEM_cert(der).encode()
    with_corrupt_n1 = with_files(healthy_certificates(), "n1", {"peer.crt": File(0o644, "root", "root", pem)})
    with_corrupt_n1 = with_node(with_corrupt_n1, "n1", wire=Wire(Served(pem), Served(pem, sent_chain=pem)))
    assert [row for row in judge(with_corrupt_n1) if row.node == "n2"] == [
        row for row in judge(healthy_certificates()) if row.node == "n2"
    ]
