"""Which cause of slowness `diagnose` names, in cases that local test clusters cannot produce, or that look alike.

A node's evidence has `host` (the kernel's counters), `metrics` (etcd's counters) and `log` (etcd's log). Among the
kernel's counters, `ticks` is CPU time (100 a second are one core), `ticks:NAME` that of another program, and `steal` the
part that the hypervisor took. `faults` are major page faults. A pressure is the microseconds spent waiting.
`nr_throttled` counts those of the `nr_periods` in which etcd hit its CPU quota.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.diagnose.evidence import Evidence, MemberEvidence, Samples
from etcdctl_remote.features.diagnose.rules import causes
from etcdctl_remote.features.diagnose.timeline import timeline
from etcdctl_remote.features.status.log_events import EventKind, Log, LogEvent
from etcdctl_remote.observed.data.wal_size import FILE_BYTES, WalSize
from tests.simulation.fake_hosts import cluster_spec

NOW = 1000.0


def samples(**counters):
    """Return samples of counters that were 0 one second ago."""
    return Samples(first={}, second={"uptime": 1, **counters})


def log_of(*events):
    """Return a log of events, each given as its time in seconds, its kind, and optionally its fields."""
    return Log(tuple(LogEvent(at, kind, "", dict(*fields)) for at, kind, *fields in events))


def evidence(**nodes):
    """Return the evidence of n1 to n3, whose IDs are a1 to a3. `nodes` has fields of `MemberEvidence` by node."""
    members = (MemberEvidence(f"n{n}", id=f"a{n}", **nodes.get(f"n{n}", {})) for n in (1, 2, 3))
    return Evidence(cluster_spec(), tuple(members), since=0.0, now=NOW)


def cause_codes(**nodes):
    return [(cause.finding.code, cause.finding.node) for cause in causes(evidence(**nodes))]


SLOW_SYNCS = samples(syncs=5, sync_seconds=1)  # 200 ms each
QUOTA = {"cpu.cfs_quota_us": 1000, "cpu.cfs_period_us": 100_000}  # 1 % of one core
# The log of a peer that has lost n1, whose ID is a1, for 15 s.
MISSES_N1 = log_of(
    (105, EventKind.PEER_LOST, {"peer-id": "a1", "error": "i/o timeout"}),
    (120, EventKind.PEER_BACK, {"peer-id": "a1"}),
)


@pytest.mark.parametrize(
    ("host", "code"),
    [
        pytest.param(samples(steal=30, ticks=100), "busy-neighbour", id="30 percent stolen"),
        pytest.param(
            samples(faults=500, **{"MemTotal:": 1000, "MemAvailable:": 10}),
            "memory-limit",
            id="the host is out of memory",
        ),
        pytest.param(
            samples(**{"memory.high": 100, "memory.current": 99, "pressure:memory.pressure": 5e5}),
            "memory-limit",
            id="the cgroup is at its memory limit",
        ),
        pytest.param(
            samples(nr_throttled=9, nr_periods=10, **QUOTA), "cpu-limit", id="throttled in 9 of 10 periods"
        ),
    ],
)
def test_a_starved_member_is_not_blamed_on_its_disk(host, code):
    assert cause_codes(n2={"host": host, "metrics": SLOW_SYNCS}) == [(code, "n2")]


@pytest.mark.parametrize(
    "member",
    [
        pytest.param(
            {"host": samples(**{"memory.max": 100, "memory.current": 100})}, id="cache fills the limit"
        ),
        pytest.param({"host": samples(nr_throttled=1, nr_periods=40, **QUOTA)}, id="unreached quota"),
        pytest.param({"host": samples(**{"ticks:make": 400})}, id="harmless neighbour"),
        pytest.param(
            {
                "log": log_of(
                    *((at, EventKind.LATE_HEARTBEAT, {"exceeded-duration": "90ms"}) for at in range(88))
                )
            },
            id="only a symptom",
        ),
    ],
)
def test_weak_evidence_gives_no_cause(member):
    assert cause_codes(n1=member) == []


def test_an_idle_member_that_was_throttled_while_it_was_slow_is_found_afterwards():
    counters = {"nr_throttled": 450, "nr_periods": 900, **QUOTA}
    # The counters are high, but have not risen between the two samples.
    host = Samples(first=counters, second={**counters, "uptime": 1})
    assert cause_codes(n1={"host": host, "log": log_of((5, EventKind.LATE_HEARTBEAT))}) == [
        ("cpu-limit", "n1")
    ]
    assert cause_codes(n1={"host": host}) == []


def test_a_kill_for_memory_is_found_afterwards():
    assert cause_codes(n3={"log": log_of((5, EventKind.OUT_OF_MEMORY))}) == [("memory-limit", "n3")]


@pytest.mark.parametrize(
    ("own_log", "codes"),
    [
        pytest.param(log_of((120, EventKind.PEER_LOST)), [("paused", "n1")], id="silent"),
        pytest.param(log_of((102, EventKind.CAMPAIGN)), [("bad-link", "n1")], id="campaigning"),
        pytest.param(log_of((119.5, EventKind.STARTING)), [], id="lost power"),
        pytest.param(Log(complete_since=500), [], id="log cut short"),
        pytest.param(Log(complete_since=float("inf")), [], id="log unread"),
    ],
)
def test_an_absence_is_explained_by_the_members_own_log(own_log, codes):
    """n2 and n3 miss n1 from second 105 to 120. A log with `complete_since` may lack the events before that time."""
    assert cause_codes(n1={"log": own_log}, n2={"log": MISSES_N1}, n3={"log": MISSES_N1}) == codes


def test_a_stalled_sync_is_no_pause_and_an_earlier_one_is_not_hidden():
    """A heartbeat that is late because of a sync shows only a slow disk. A real pause later does not hide that finding."""
    stall = [
        (50, EventKind.SLOW_SYNC, {"took": "3s"}),
        (50, EventKind.LATE_HEARTBEAT, {"exceeded-duration": "3s"}),
    ]
    assert cause_codes(n1={"log": log_of(*stall)}) == [("slow-disk", "n1")]
    pause = (900, EventKind.LATE_HEARTBEAT, {"exceeded-duration": "1m3s"})
    assert cause_codes(n1={"log": log_of(*stall, pause)}) == [("paused", "n1"), ("slow-disk", "n1")]


@pytest.mark.parametrize("managed", [True, False])
def test_check_is_advised_for_a_slow_disk_only_where_it_measures_one(managed):
    cluster = replace(cluster_spec(), managed=managed)
    (cause,) = causes(replace(evidence(n1={"metrics": SLOW_SYNCS}), cluster=cluster))
    assert ("`check` measures a disk" in str(cause.finding.fix)) == managed


def lossy_link(to):
    """Return evidence that a node sends a fifth of its segments again, on its link to the node with this number."""
    ends = f"10.0.0.9:1,10.0.0.{to}:2380"  # the local and the remote end of the connection
    counters = {"rtt": 1, "minrtt": 1, "data_segs_out": 100, "retrans": 20}
    return {"host": samples(**{f"peer.{name}:{ends}": value for name, value in counters.items()})}


def test_the_node_that_all_bad_links_share_is_named_and_a_single_link_once():
    assert cause_codes(n1=lossy_link(to=3), n2=lossy_link(to=3)) == [("bad-link", "n3")]
    assert cause_codes(n2=lossy_link(to=3), n3=lossy_link(to=2)) == [("bad-link", "n3")]


def test_the_timeline_has_each_election_once_and_groups_slow_requests_into_periods():
    elected = [
        LogEvent(at, EventKind.ELECTED, "raft.node: a1 elected leader a2 at term 3") for at in (10, 11)
    ]
    # The first three form one period. The last is alone, which is normal and is left out.
    slow = log_of(*((at, EventKind.SLOW_APPLY, {"took": "200ms"}) for at in (20, 30, 40, 500)))
    moments = timeline(evidence(n1={"log": Log((*elected, *slow.events))}))
    assert [(each.node, each.what) for each in moments] == [
        ("n2", "is elected leader (term 3)"),
        ("n1", "slow for 20 s: at least 3 slow requests; up to 0.2 s"),
    ]


@pytest.mark.parametrize(
    ("wal_files", "age", "database_bytes", "is_large"),
    [
        pytest.param(6, 60, 20_480, True, id="just filled"),
        pytest.param(9, 10**6, 20_480, True, id="never deleted"),
        pytest.param(6, 10**6, 20_480, False, id="old cluster"),
        pytest.param(2, 60, 20_480, False, id="new cluster"),
        pytest.param(9, 60, 1 << 30, False, id="large database"),
        pytest.param(9, 60, 0, False, id="database not seen"),
    ],
)
def test_only_an_unusual_log_is_a_finding(wal_files, age, database_bytes, is_large):
    """The log here is the write-ahead log (WAL). `age` is the seconds since its oldest file was last written."""
    # `FILE_BYTES` is the size of one WAL file; etcd keeps five of them, and prepares a sixth.
    member = {"wal": WalSize(wal_files * FILE_BYTES, age), "metrics": samples(database=database_bytes)}
    assert cause_codes(n1=member) == ([("large-log", "n1")] if is_large else [])


def test_ordinary_logins_and_watches_are_no_finding():
    assert cause_codes(n1={"metrics": samples(logins=1, watches=900, streams=300)}) == []
