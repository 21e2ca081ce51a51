"""The default logger of etcd 3.4. The lines are those of 3.4.23, with delayed syncs and a paused member.

These lines are plain text. They must give the same events and fields as the JSON log of later versions.
"""

import pytest

from etcdctl_remote.features.diagnose.evidence import Evidence, MemberEvidence
from etcdctl_remote.features.diagnose.rules import causes
from etcdctl_remote.features.status import log_events
from etcdctl_remote.features.status.log_events import EventKind
from tests.simulation.fake_hosts import LocalHost, cluster_spec
from tests.unit.scripts.programs import Programs

SYNC = "sync duration of 1.501762422s, expected less than 1s"
HEARTBEAT = (
    "failed to send out heartbeat on time (exceeded the 100ms timeout for 1.368351728s, to f0e5a83dceedda29)"
)
APPLY = (
    r'read-only range request "key:\"a\" range_end:\"b\" " with result "range_response_count:1 size:20" '
    "took too long (3.034067543s) to execute"
)
LOST = "failed to read b3e62c0ac8be21aa on stream MsgApp v2 (read tcp 127.0.0.1:49604->127.0.0.1:15617: i/o timeout)"
ELECTED = (
    "raft2027/01/01 10:32:04 INFO: raft.node: f0e5a83dceedda29 elected leader b3e62c0ac8be21aa at term 2"
)


def read_log(folder, *messages):
    """Put the messages into a fake journal, and read it with the real script."""
    host = Programs(folder)
    lines = [f"{100 + number}.000000 n1 etcd[7]: {text}\n" for number, text in enumerate(messages)]
    (folder / "journal").write_text("".join(reversed(lines)))  # the newest line first
    host.add("journalctl", f"cat {folder}/journal")
    return log_events.read(LocalHost("n1", host.path), 3600)  # the last hour


@pytest.mark.parametrize(
    "prefix", ["", "2027-01-01 10:32:08.568592 W | etcdserver: "], ids=["journal", "stderr"]
)
def test_slow_work_and_lost_peers_have_their_later_fields(tmp_path, prefix):
    messages = (SYNC, HEARTBEAT, APPLY, LOST, "peer b3e62c0ac8be21aa became active")
    events = read_log(tmp_path, *(prefix + text for text in messages), ELECTED).events
    assert [(event.kind, round(event.seconds, 1)) for event in events] == [
        (EventKind.SLOW_SYNC, 1.5),
        (EventKind.LATE_HEARTBEAT, 1.4),
        (EventKind.SLOW_APPLY, 3.0),
        (EventKind.PEER_LOST, 0),
        (EventKind.PEER_BACK, 0),
        (EventKind.ELECTED, 0),
    ]
    _, _, request, lost, back, _ = events
    assert request.get("request").startswith('key:"a" range_end:"b"')
    assert lost.get("peer-id") == back.get("peer-id") == "b3e62c0ac8be21aa"
    assert lost.get("error").endswith("i/o timeout")


def test_a_key_cannot_pose_as_a_slow_sync(tmp_path):
    """A client chooses its keys, and etcd quotes them in the log."""
    log = read_log(tmp_path, APPLY.replace(r"\"a\"", SYNC))
    assert [event.kind for event in log.events] == [EventKind.SLOW_APPLY]


def test_a_stalled_disk_is_named(tmp_path):
    member = MemberEvidence("n1", log=read_log(tmp_path, SYNC.replace("1.5", "30.0")))
    (cause,) = causes(Evidence(cluster_spec(), (member,), since=0.0, now=1000.0))
    assert cause.finding.code == "slow-disk"
    assert "up to 30" in cause.finding.description
