"""The journals of all nodes: which stream is read, and what a line of it says.

A `CannedHost` prints its `journal` as the output of journalctl, and lists the commands that it got in `asked`.
"""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.errors import Unreachable, UsageError
from etcdctl_remote.features.status.logs import LogFilter, log_file_notes, streams
from tests.simulation.fake_hosts import CannedHost, cluster_spec, fake_session

NO_ROUTE = Unreachable("n3: no route to host", "is it up?")


def line(at: int, message: object) -> str:
    """Return a line of `journalctl -o json`. Its decoded entry is a tuple of the time, the node and the text."""
    return json.dumps({"__REALTIME_TIMESTAMP": str(at), "MESSAGE": message})


def test_each_node_has_its_own_stream_of_decoded_entries() -> None:
    """journalctl gives bytes that are no valid text as a list of numbers."""
    first = CannedHost("n1", journal=(line(1, "a"), line(2, [0xC3, 0xA9, 0xFF])))
    by_node = streams(fake_session(first, CannedHost("n2", journal=(line(3, None),))), LogFilter())
    assert {name: list(entries) for name, entries in by_node.items()} == {
        "n1": [(1, "n1", "a"), (2, "n1", "é\ufffd")],
        "n2": [(3, "n2", "")],
    }


@pytest.mark.parametrize(
    "broken",
    [
        "",
        "{",
        "null",
        "[]",
        "{}",
        pytest.param(line(1, [999]), id="999 is no byte"),
        pytest.param('{"__REALTIME_TIMESTAMP":"x","MESSAGE":"a"}', id="the time is no number"),
    ],
)
def test_broken_lines_are_left_out(broken: str) -> None:
    """journalctl's output may end in the middle of a line. The other lines are still shown."""
    by_node = streams(fake_session(CannedHost("n1", journal=(broken, line(1, "a")))), LogFilter())
    assert list(by_node["n1"]) == [(1, "n1", "a")]


def test_lines_and_follow_are_passed_to_journalctl() -> None:
    host = CannedHost("n1")
    for follow in (False, True):
        list(streams(fake_session(host), LogFilter(lines=7, follow=follow))["n1"])  # runs journalctl
    read, followed = host.asked
    flag_at = read.args.index("-n")
    assert read.args[flag_at : flag_at + 2] == ("-n", "7")
    assert "--follow" not in read.args
    assert "--follow" in followed.args
    assert followed.timeout > 86400 > read.timeout  # only `--follow` may last longer than a day
    assert not read.writes
    assert not followed.writes


def test_node_that_logs_only_to_a_file_is_reported_with_the_path() -> None:
    file = "/var/log/etcd/etcd.log"
    one, two, three = cluster_spec().nodes
    nodes = (
        replace(one, settings={"log-outputs": file}),
        replace(two, settings={"log-outputs": f"stderr,{file}"}),
    )
    session = fake_session(CannedHost("n1"), spec=replace(cluster_spec(), nodes=(*nodes, three)))
    (message,) = log_file_notes(session, ["n1", "n2", "n3"])
    assert message.startswith(f"n1: etcd logs to {file} on that host")


def test_node_option_selects_one_node_and_rejects_unknown_or_unreachable() -> None:
    session = fake_session(CannedHost("n1"), CannedHost("n2"), unreachable={"n3": NO_ROUTE})
    assert list(streams(session, LogFilter(), node="n2")) == ["n2"]
    with pytest.raises(UsageError, match="there is no node n9"):
        streams(session, LogFilter(), node="n9")
    with pytest.raises(Unreachable) as caught:
        streams(session, LogFilter(), node="n3")
    assert list(caught.value.by_host) == ["n3"]
    with pytest.raises(Unreachable):
        streams(fake_session(unreachable={"n3": NO_ROUTE}), LogFilter())
