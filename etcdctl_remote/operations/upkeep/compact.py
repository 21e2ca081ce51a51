"""Discard the history of keys before a revision, on every member, and wait until it is gone.

Dangers, and what is done about them:

- Who watches or reads from an older revision has to begin anew: the plan says so. Where a kube-apiserver compacts
  the cluster, its own pace is what its clients are made for: it takes the cluster's name to go ahead of it.
- An age is no revision: what it means has to have been noted by somebody (`revision_times`).
- The file stays as big as it is: `defrag` gives the room back.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from statistics import median_high

from ... import scripts
from ...errors import CommandFailed, Failed, Refused, UsageError
from ...observed.state import ClusterState
from ...plan.events import AtRevision
from ...plan.step import Fact, Plan, Stage
from ...plan.steps.upkeep import Compact, asked
from ...remote.host import Command
from ..consent import Consent
from ..laptop_clock import denied, refuse_wrong_clock
from ..rollout import membership
from ..rollout.lost_certificates import require_certificates
from ..rollout.observe_members import observe_members
from ..session import Session
from . import revision_times

KUBERNETES = "compact_rev_key"
"""The key in which kube-apiservers agree on who compacts, and to what."""
REGISTRY = "/registry/"
"""Where kube-apiservers keep all objects, from their first second on; the key above comes minutes later."""
GONE = "required revision has been compacted"


@dataclass(frozen=True)
class CompactRequest:
    """How far: a revision, or an age."""

    revision: int = 0
    older_than: timedelta | None = None


def compact(session: Session, consent: Consent, wanted: CompactRequest) -> Plan:
    """Compact to a revision, or to what was current at an age; return what was planned."""
    held = require_certificates(session)
    now = observe_members(session, held)
    current, revision, by = _revision(session, now, wanted)
    todo = Plan(f"compact {session.cluster.name} to revision {revision}{by}")
    if compacted(session, now, revision):
        done = Fact(f"the history before revision {revision} is gone already")
        return replace(todo, notes=(done,))
    owner = apiserver(session, now)
    todo = replace(
        todo,
        stages=(stage(now, revision),),
        notes=(*filter(None, [owner]), lost(revision, current), *_absent(now)),
    )
    if consent.insisting(owner).given(todo):
        session.execute(todo)
        if not compacted(session, observe_members(session, held), revision):
            raise Failed(f"there is history before revision {revision} still", "run it again")
    return todo


def _revision(session: Session, now: ClusterState, wanted: CompactRequest) -> tuple[int, int, str]:
    """Say where the cluster is, how far to go, and by whom that is known; note the first for later runs."""
    current, cluster_id = reached(now)
    if wanted.older_than is not None:
        refuse_wrong_clock(now, "by it is told what is old enough; nothing was discarded")
    if not denied(now):
        session.announce(AtRevision(cluster_id, current))
    if wanted.older_than is not None:
        marks = revision_times.known(session.cluster, cluster_id, session.past(), current)
        mark = revision_times.before(marks, wanted.older_than, datetime.now(UTC))
        return current, mark.revision, f", current on {mark.at:%Y-%m-%d %H:%M} UTC by {mark.by}"
    if wanted.revision > current:
        raise UsageError(
            f"--revision {wanted.revision}: the cluster is at {current} only; nothing was discarded",
            "a revision is no index of raft's: `endpoint status -w json` has it in its `header`",
        )
    return current, wanted.revision, ""


def reached(now: ClusterState) -> tuple[int, int]:
    """Return at which revision a cluster is, by half of its members, and its id: one alone may say anything."""
    found = [host.endpoint for host in now.hosts.values() if host.endpoint and host.serving]
    if not found:
        raise Refused("no member tells at which revision it is; nothing was discarded", "`status`")
    return median_high(endpoint.revision for endpoint in found), found[0].cluster_id


def stage(now: ClusterState, revision: int) -> Stage:
    """Have every voter do it: the first one tells the cluster, and each says when its own database is done."""
    steps = tuple(
        Compact(name, host.told.argv, revision)
        for name, host in sorted(now.hosts.items())
        if host.serving and host.told
    )
    return Stage(f"Discard history before revision {revision}", steps)


def lost(revision: int, current: int) -> str:
    """Say what goes."""
    went = "" if revision == current else f"; what came since, up to {current}, stays"
    return (
        f"who watches or reads from before revision {revision} has to list anew (Kubernetes does that by itself){went}. "
        "Keys and their values stay; there is no way back but a backup"
    )


def _absent(now: ClusterState) -> Iterator[str]:
    """Name those whose databases nobody sees shrink; they hear of it when they are back."""
    away = [*now.unreachable, *(name for name, host in now.hosts.items() if not host.serving)]
    if away:
        yield f"{', '.join(sorted(away))} does not answer, or is a learner: it follows by itself"


# -- what members tell ---------------------------------------------------------------------------


def apiserver(session: Session, now: ClusterState) -> str:
    """Say that a kube-apiserver compacts this cluster, or will; empty where none has its keys there."""
    for key, *flags in ((KUBERNETES,), (REGISTRY, "--prefix", "--keys-only", "--limit=1")):
        if _read(session, now, key, *flags):
            return (
                f"a kube-apiserver uses this cluster ({key} is there): it compacts by itself, every five minutes "
                "unless told otherwise"
            )
    return ""


def compacted(session: Session, now: ClusterState, revision: int) -> bool:
    """Whether history before a revision is gone: then nobody can read at the one before."""
    if revision == 1:
        return True
    try:
        _read(session, now, KUBERNETES, f"--rev={revision - 1}")
    except CommandFailed as error:
        if GONE in error.stderr:
            return True
        raise
    return False


def _read(session: Session, now: ClusterState, key: str, *flags: str) -> list[object]:
    """Read a key, or what else the flags of `etcdctl get` ask for."""
    node, argv = membership.voter_to_ask(now)
    words = (*argv, "get", key, *flags, "-w", "json")
    result = asked(
        session.fleet.hosts[node],
        Command(scripts.load("etcdctl/read"), words, about=f"read {key}", writes=False),
    )
    try:
        return list(json.loads(result.text[result.text.index("{") :]).get("kvs") or ())
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise Failed(f"{node}: `etcdctl get` gave no answer: {result.text[:200]!r}") from error
