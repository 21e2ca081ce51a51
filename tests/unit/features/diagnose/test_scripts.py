"""The scripts of `diagnose`, with their readers.

The scripts run on this machine. `host.add(name, code)` puts a fake program into `host.path`. The journal is read with its
newest line first, and a log's `complete_since` is the time before which events may be missing.
"""

import json
import os
import time

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.diagnose.evidence import Samples
from etcdctl_remote.features.status import log_events
from etcdctl_remote.features.status.log_events import EventKind
from etcdctl_remote.observed.data import wal_size
from etcdctl_remote.remote.host import Command
from etcdctl_remote.values.untrusted import unpack_text
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost


def journal_line(at, message, **fields):
    """Return a warning of etcd as journalctl prints it. `at` is its Unix time."""
    return f"{at:.6f} n1 etcd[7]: {json.dumps({'level': 'warn', 'msg': message, 'ts': 0, **fields})}"


def read_log(host, lines, then=""):
    """Read the events from a journalctl that prints these lines, and then runs the shell code `then`."""
    (journal := host.folder / "journal").write_text("\n".join(lines) + "\n")
    host.add("journalctl", f"cat {journal}; {then}")
    return log_events.read(LocalHost("n1", host.path), since=3600)


@runs("status/diagnose/log")
def test_a_flood_is_thinned_and_hides_no_rare_event(host):
    # Ten lines a second, from the time 9000 back to 8500.
    flood = [
        journal_line(9000 - number / 10, EventKind.SLOW_APPLY.value, took="1.5s") for number in range(5000)
    ]
    rare = [
        journal_line(20, "slow fdatasync", took="1m2s"),
        "10.000000 n1 systemd[1]: Starting etcd.service...",
    ]
    log = read_log(host, [*flood, *rare])
    assert [(event.kind, event.seconds) for event in log.events[:3]] == [
        (EventKind.STARTING, 0),
        (EventKind.SLOW_SYNC, 62),
        (EventKind.SLOW_APPLY, 1.5),
    ]
    # The script keeps three lines of each second, and 1000 in all. These reach back about 333 s from 9000.
    assert len(log.of(EventKind.SLOW_APPLY)) == 1000
    assert 8600 < log.complete_since < 8700


@runs("status/diagnose/log")
def test_a_key_cannot_pose_as_an_event_and_a_journal_that_ends_early_says_so(host):
    lines = [
        # An event's words in a key, and a message that only begins like an event.
        journal_line(9, "trace", key="slow fdatasync"),
        journal_line(8, "Starting over"),
        journal_line(7, "a short cut"),
    ]
    assert read_log(host, lines) == log_events.Log()
    assert read_log(host, lines, then="exit 124") == log_events.Log(complete_since=7)  # 124: it timed out
    assert read_log(host, [], then="exit 1").complete_since == float("inf")  # nothing could be read


@runs("diagnose/sample")
def test_counters_of_this_process_are_read_twice(host):
    host.add("systemctl", f"echo {os.getpid()}")  # this process plays etcd
    # `ss` shows one peer connection: its two ends, and then its counters.
    ends = "[::ffff:10.0.0.1]:2380,[fd00::2]:9"
    host.add(
        "ss", f"echo 0 0 {ends.replace(',', ' ')}; printf '\\t cubic rtt:1.5/9 retrans:1/7 minrtt:0.2\\n'"
    )
    output = LocalHost("n1", host.path).run(
        # The seconds between the two readings, the peer port and the client port.
        Command(scripts.load("diagnose/sample"), ("0.05", "2380", "2379"))
    )
    samples = Samples.parse(unpack_text(output.stdout))
    # `rise` is the growth between the readings. `samples[name]` is the second reading, or 0 if it is missing.
    assert samples.rise("uptime") > 0
    assert min(samples[name] for name in ("ticks", "MemTotal:", "MemAvailable:")) > 0
    assert samples.second["stopped"] == 0
    assert [samples[f"peer.{name}:{ends}"] for name in ("rtt", "retrans", "minrtt")] == [1.5, 7, 0.2]
    assert any(samples.items("ticks"))


@runs("diagnose/wal_size")
def test_log_is_measured_with_its_prepared_file_and_a_missing_one_is_not_empty(host):
    paths = Layout(wal=str(host.folder))
    local = LocalHost("n1", host.path)
    with pytest.raises(Failed, match="no log was found"):
        wal_size.measure(paths.wal_dir, local)
    (log := host.folder / "wal").mkdir()
    for name in ("0-0.wal", "1-9.wal", "0.tmp"):
        (log / name).write_bytes(bytes(100))
    os.utime(log / "0-0.wal", (0, time.time() - 5000))
    measured = wal_size.measure(paths.wal_dir, local)
    assert (measured.size, measured.age // 1000) == (300, 5)  # the oldest file is about 5000 s old


@runs("status/diagnose/log")
def test_lines_of_the_last_minute_that_may_be_unknown_warnings_are_counted(host):
    now = time.time()
    recent = [journal_line(now, "odd"), journal_line(now, "slow fdatasync")]
    routine = f'{now:.6f} n1 etcd[7]: {{"level":"info","msg":"compacted"}}'
    assert read_log(host, [*recent, routine, journal_line(now - 600, "odd")]).other_lines == 1
