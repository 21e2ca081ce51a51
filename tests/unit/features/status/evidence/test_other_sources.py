"""Evidence that is not in the member's own log: the leader's log, and the alarms in its database."""

import io
import json
import subprocess
from dataclasses import replace

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.etcd.files import bbolt
from etcdctl_remote.features.backups.salvage.bbolt_writer import _write_leaf, _write_tree
from etcdctl_remote.features.status.evidence import gather
from etcdctl_remote.features.status.evidence.causes import stored_alarms
from etcdctl_remote.features.status.evidence.excerpt import about_peer
from etcdctl_remote.features.status.evidence.gather import HostEvidence
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.observed.bolt import PAGE
from tests.unit.observed.host_states import serving_host
from tests.waiting import until

NOW = 1000
PEER = 0xABCDEF0123456789
RUNNING = HostState("n3", unit=UnitState("activating", pid=7, age=20))
# The keys of two alarms of the member 7.
NOSPACE = b"\x08\x07\x10\x01"
CORRUPT = b"\x08\x07\x10\x02"


def logged(seconds_ago, level, message, peer=PEER):
    line = json.dumps({"level": level, "msg": message, "to": f"{peer:x}"})
    return json.dumps({"MESSAGE": line, "__REALTIME_TIMESTAMP": str((NOW - seconds_ago) * 10**6)})


def test_the_leader_is_quoted_on_this_member_since_its_start_and_first_on_its_snapshot():
    journal = [
        *[logged(30, "warn", "it is down")] * 4,
        *[logged(9, "warn", "another one is slow", peer=1)] * 3,
        *[logged(8, "warn", "dropped a message")] * 2,
        logged(7, "warn", "failed to send database snapshot"),
        logged(6, "info", "sending database snapshot"),
    ]
    failure = '"warn: failed to send database snapshot" (1 time)'
    assert about_peer(journal, PEER, RUNNING, NOW) == [failure, '"warn: dropped a message" (2 times)']
    assert about_peer(journal, PEER, HostState("n3"), NOW) == [failure]


def test_a_snapshot_that_hangs_without_an_error_is_shown():
    journal = [logged(6, "info", "sending database snapshot")]
    assert about_peer(journal, PEER, RUNNING, NOW) == ["info: sending database snapshot"]


def database(older_alarm, newer_alarm, other_buckets):
    """Return a file with two states. Like etcd's, its small buckets lie inside the root's pages."""
    file = io.BytesIO()
    metas = []
    file.seek(2 * PAGE)
    for transaction, alarm in enumerate((older_alarm, newer_alarm)):
        leaf = io.BytesIO()
        _write_leaf(leaf, [(alarm, b"")], flags=0)
        small = bbolt.BUCKET_HEAD.pack(0) + leaf.getvalue()[:100]
        buckets = [(b"alarm", small), *((b"other%03d" % number, small) for number in range(other_buckets))]
        root = _write_tree(file, buckets, flags=bbolt.BUCKET)
        metas.append(bbolt.DatabaseState(transaction, PAGE, root, pages=99).meta_pages())
    return metas[0][:PAGE] + metas[1][PAGE:] + file.getvalue()[2 * PAGE :]


@runs("status/evidence")
@pytest.mark.parametrize(
    ("content", "has_nospace"),
    [
        pytest.param(database(CORRUPT, NOSPACE, other_buckets=2), True, id="raised"),
        pytest.param(database(CORRUPT, NOSPACE, other_buckets=50), True, id="below a branch"),
        pytest.param(database(NOSPACE, CORRUPT, other_buckets=2), False, id="disarmed"),
        pytest.param(b"\xff" * 3 * PAGE, False, id="overwritten"),
        pytest.param(b"", False, id="empty"),
    ],
)
def test_the_host_tells_whether_its_database_has_nospace(tmp_path, content, has_nospace):
    (tmp_path / "member/snap").mkdir(parents=True)
    (tmp_path / "member/snap/db").write_bytes(content)
    answer = LocalHost("n1").run(
        Command(scripts.load("status/evidence"), ("", "", str(tmp_path), "", "0"), "read")
    )
    assert gather.parse(HostEvidence(HostState("n1"), setup=None), answer.text).has_nospace == has_nospace


def test_a_stored_alarm_is_named_only_while_no_quorum_knows_better():
    stopped = HostEvidence(HostState("n3"), setup=None, has_nospace=True)
    (finding,) = stored_alarms(ClusterState({}), [stopped])
    assert finding.problem.startswith("the database of n3 has the alarm NOSPACE")
    assert finding.fix.has_task("alarms.resolve")
    assert not list(stored_alarms(ClusterState({}), [replace(stopped, has_nospace=False)]))
    assert not list(stored_alarms(ClusterState({"n1": serving_host("n1")}), [stopped]))


@runs("status/evidence")
def test_a_process_whose_output_is_not_read_waits_for_that_pipe(tmp_path):
    def waits(process):
        read = Command(scripts.load("status/evidence"), ("", "", str(tmp_path), "", str(process.pid)), "read")
        return gather.parse(HostEvidence(HostState("n1"), setup=None), LocalHost("n1").run(read).text).waits

    with subprocess.Popen(["yes"], stdout=subprocess.PIPE) as writer:
        until(lambda: waits(writer))
        ((function, file),) = waits(writer)
    assert ("pipe" in function, file.startswith("pipe:")) == (True, True)
