"""Why a member takes no writes although it runs, and what helps. Pure.

A database records the last log entry that it contains, and etcd skips all entries up to that one without answering.
So if the log was cut, or the database was copied from elsewhere, new writes are skipped while reads still work.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from ...desired.inventory.model import ClusterSpec
from ...local.installed import page
from ...observed.diagnosis.log_patterns import Topic
from ...observed.diagnosis.remedies import RESTORE, wording_of
from ...observed.host.disk import full
from ...observed.state import ClusterState, HostState, quorum
from ...values.finding import Finding, Layer
from ...values.fix import Fix, by_hand, run, see, steps, when

WAIT = 5
"""Seconds for a test write, as etcdctl gives it by default. etcd itself gives up a little later."""
_SALVAGE = f"to keep the writes that only a .wal.broken has, see {page('docs/salvage.md')} first"
_CUT = "etcd has cut a damaged log, and kept the original as"


@dataclass(frozen=True)
class WriteTimeouts:
    """What was seen around the test writes that got no answer."""

    before: ClusterState
    during: ClusterState
    """The state some time after the test writes were sent."""
    waiting: Collection[str]
    """The nodes whose test write still waited when the observation `during` ended."""
    cut_logs: Mapping[str, str]
    """For each node whose write got no answer: its `.wal.broken`, which etcd leaves when it cuts a log; or empty."""


def explain(cluster: ClusterSpec, timeouts: WriteTimeouts) -> list[Finding]:
    """Give a cause and a remedy for each timeout."""
    skipping = [name for name in timeouts.cut_logs if _skips_entries(timeouts, name)]
    faults = []
    for name, cut_log in timeouts.cut_logs.items():
        if name in skipping:
            fix = _advise_repair(cluster, timeouts.before, name, skipping)
            faults.append(_skipping_fault(name, cut_log, fix))
        else:
            faults.append(_unanswered_fault(name))
    return faults


def waits_for_own_write(host: HostState) -> bool:
    """Whether the sole member of a cluster is silent for no other visible reason than a skipped write.

    A member that still loads its data does not count: it logs no timeout.
    """
    if host.unit.frozen or host.missing_files or full(host) or host.health.lacks_leader:
        return False
    if host.failure:
        return host.failure.kind is Topic.PEERS  # it has no peers, so a logged timeout is about its own write
    return host.unit.active == "active"


def silent_fault(node: str, cut_log: str) -> Finding:
    """Describe a sole member that cannot be asked: skipped writes also block password logins, and etcd 3.6's start."""
    cause = "If the trouble began at that file's date, etcd skips new log entries, and logins or its start cannot finish"
    fix = steps(
        run("backup").which("saves the database file and calls it unconfirmed"),
        when("if its test restore passes", run("restore", from_="NAME").remark("with that backup's name")),
        _SALVAGE,
    )
    return _no_writes(node, "it runs, but does not answer us", fix, f"{_CUT} {cut_log}", cause)


def _no_writes(node: str, symptom: str, fix: Fix, *details: str) -> Finding:
    return Finding("no-writes", f"takes no writes: {symptom}", fix, details, layer=Layer.WRITES).of(node)


def _skips_entries(timeouts: WriteTimeouts, name: str) -> bool:
    """Whether a member advanced in its log although its revision stayed the same and our write got no answer.

    A slow disk looks different while the write waits: the member applies nothing, or its reads wait too. After the
    timeout, a slow member may have caught up. So a later observation counts only if etcd has also cut its log.
    """
    before = timeouts.before.endpoints.get(name)
    during = timeouts.during.endpoints.get(name)
    if not (before and during and name in timeouts.during.serving):
        return False
    if name not in timeouts.waiting and not timeouts.cut_logs[name]:
        return False
    advanced = during.raft_applied > before.raft_index
    return advanced and during.raft_term == before.raft_term and during.revision == before.revision


def _unanswered_fault(node: str) -> Finding:
    fix = steps(
        "check the members' disks and the links between them", see("logs", node=node).also(see("diagnose"))
    )
    return _no_writes(node, f"it answered a read, but not a test write within {WAIT} s", fix)


def _skipping_fault(node: str, cut_log: str, fix: Fix) -> Finding:
    """Describe a member that skips the log. It lacks the writes that the others have applied since."""
    symptom = "it answers reads, but skips new log entries, because its database is ahead of its log"
    cause = (
        f"{_CUT} {cut_log}"
        if cut_log
        else "That happens when log files are lost, or the database file is replaced"
    )
    return replace(_no_writes(node, symptom, fix, cause), layer=Layer.DATA)


def _advise_repair(cluster: ClusterSpec, state: ClusterState, node: str, skipping: Collection[str]) -> Fix:
    """Replace a member if a majority is sound. Rebuild the cluster only if every voter skips entries."""
    if len(skipping) >= len(state.voters):
        return steps(run("backup"), when("if that succeeds", RESTORE), _SALVAGE)
    if len(state.serving.keys() - set(skipping)) < quorum(len(state.voters)):
        return by_hand("start any stopped member").then(
            run("compare").remark("because the others may have writes that it lacks")
        )
    return wording_of(cluster, state).replace(node)
