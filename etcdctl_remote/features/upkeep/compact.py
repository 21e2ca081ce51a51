"""Discard the history of keys before a revision, on every member, and wait until it is gone.

Dangers, and what is done about them:

- Clients that watch or read from an older revision must start over: the plan says so. The clients of a kube-apiserver
  expect its own pace of compaction, so compacting such a cluster needs its name typed.
- etcd cannot map an age to a revision: that needs an earlier record (`revision_times`).
- The file does not shrink: `defrag` frees the space.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from statistics import median_high

from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.session.consent import Consent
from ...engine.session.laptop_clock import disagreeing_clocks, refuse_wrong_clock
from ...engine.session.session import Session
from ...errors import CommandFailed, Failed, Refused, UsageError
from ...observed.state import ClusterState
from ...plan.events import AtRevision
from ...plan.requests.choice import member_api
from ...plan.requests.interface import COMPACTED, Requests
from ...plan.step import Note, Plan, Stage
from ...values.dangers import Circumstance, Danger
from . import revision_times
from .steps.upkeep import Compact

COMPACTION_KEY = "compact_rev_key"
"""The key through which kube-apiservers coordinate their compactions."""
REGISTRY = "/registry/"
"""The prefix of all Kubernetes objects. It is in use from the start; `compact_rev_key` appears minutes later."""


@dataclass(frozen=True)
class CompactRequest:
    """How far to compact: to a revision, or to an age."""

    revision: int = 0
    older_than: timedelta | None = None


def compact(session: Session, consent: Consent, request: CompactRequest) -> Plan:
    """Compact to a revision, or to what was current at an age; return what was planned."""
    state = observe_members(session)
    current, revision, source = _choose_revision(session, state, request)
    plan = Plan(f"compact {session.cluster.name} to revision {revision}{source}")
    if is_compacted(session, state, revision):
        return plan.with_notes([Note.fact(f"the history before revision {revision} is already compacted")])
    plan = replace(plan, stages=(stage(state, revision),)).with_dangers(find_apiserver(session, state))
    plan = plan.with_notes([describe_discarded(revision, current), *_unchecked_notes(state)])
    carried_out = bool(confirm_and_execute(session, consent, plan, state))
    if carried_out and not is_compacted(session, observe_members(session), revision):
        raise Failed(f"the history before revision {revision} still exists", "run the task again")
    return plan


def _choose_revision(session: Session, state: ClusterState, request: CompactRequest) -> tuple[int, int, str]:
    """Return the current revision, the target, and words on the target's origin. Record the current one for later runs."""
    current, cluster_id = require_revision(state)
    if request.older_than is not None:
        refuse_wrong_clock(state, "this clock decides which history is old enough; nothing was discarded")
    if not disagreeing_clocks(state):  # a record with a wrong time would mislead later runs
        session.record_event(AtRevision(cluster_id, current))
    if request.older_than is not None:
        marks = revision_times.read_marks(session.cluster, cluster_id, session.past_entries(), current)
        mark = revision_times.choose_mark(marks, request.older_than, datetime.now(UTC))
        return (
            current,
            mark.revision,
            f", reached by {mark.at:%Y-%m-%d %H:%M} UTC according to {mark.recorded_by}",
        )
    if request.revision > current:
        raise UsageError(
            f"--revision {request.revision}: the cluster is only at revision {current}; nothing was discarded",
            "a revision is not a raft index: `endpoint status -w json` shows the revision in its `header`",
        )
    return current, request.revision, ""


def require_revision(state: ClusterState) -> tuple[int, int]:
    """Return the cluster's revision and ID. The revision is the median, so that one faulty member cannot decide it."""
    endpoints = [host.endpoint for host in state.serving.values() if host.endpoint]
    if not endpoints:
        raise Refused("no member reports its revision; nothing was discarded", "see `status`")
    return median_high(endpoint.revision for endpoint in endpoints), endpoints[0].cluster_id


def stage(state: ClusterState, revision: int) -> Stage:
    """Plan a compaction through every voter. The first request starts it on all; each returns when its member is done."""
    steps = tuple(
        Compact(name, host.installed.client, revision)
        for name, host in sorted(state.serving.items())
        if host.installed
    )
    return Stage(f"Discard history before revision {revision}", steps)


def describe_discarded(revision: int, current: int) -> Note:
    later_history = "" if revision == current else f" The later history, up to revision {current}, is kept."
    return Note.loss(
        f"clients that watch or read from before revision {revision} must list their keys again (Kubernetes does that "
        f"by itself).{later_history} Current keys and values are kept. Only a backup can bring the discarded history back"
    )


def _unchecked_notes(state: ClusterState) -> Iterator[str]:
    """Name the members whose compaction cannot be verified. They catch up when they are back."""
    unchecked = [
        *state.unreachable,
        *(name for name, host in state.hosts.items() if not host.health.serves_reads),
    ]
    if unchecked:
        yield f"{', '.join(sorted(unchecked))}: not checked (no response, or a learner), but will compact automatically"


# -- questions to the members --------------------------------------------------------------------


def find_apiserver(session: Session, state: ClusterState) -> tuple[Danger, ...]:
    """Warn that a kube-apiserver compacts this cluster, or will; empty if there are no Kubernetes keys."""
    for key in (COMPACTION_KEY, REGISTRY):
        if _requests_to_voter(session, state, key).count(key, prefix=key == REGISTRY):
            warning = f"a kube-apiserver uses this cluster ({key} exists) and compacts it, by default every five minutes"
            return (Danger(Circumstance.APISERVER, warning),)
    return ()


def is_compacted(session: Session, state: ClusterState, revision: int) -> bool:
    """Whether the history before a revision is gone. A read of any key at the previous revision then fails."""
    if revision == 1:  # the first revision has no history before it
        return True
    try:
        _requests_to_voter(session, state, COMPACTION_KEY).count(COMPACTION_KEY, revision=revision - 1)
    except CommandFailed as error:
        if COMPACTED in error.stderr:
            return True
        raise
    return False


def _requests_to_voter(session: Session, state: ClusterState, key: str) -> Requests:
    node, _ = membership.choose_voter(state)
    return member_api(session.fleet.hosts[node], state.installed[node].client, f"read {key}")
