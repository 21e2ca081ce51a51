"""Back from a restore: what there was before it serves again.

Dangers, and what is done about them:

- Revisions that go back: whoever watches from one of the restored cluster would hear nothing, and API servers would go on
  serving from their caches what is gone. So the old data is not just put back: all that the furthest member had is taken out
  of it, and restored with revisions above those of the cluster that was restored.
- It cannot be restored, for want of room, or as etcd's auth gives us no snapshot: that is found out while the restored
  cluster serves on. Then it is put back by renames, and the plan for that says who has to restart.
- It is cut off: the next one begins again with what was kept; one that had reached all hosts only starts them.

Where what was there before never had a majority, or the release cannot raise revisions, it is put back by renames.
"""

from __future__ import annotations

import secrets
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.spool import refuse_full
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Problem, Refused
from ...observed.state import ClusterState, Data, quorum
from ...plan.step import Plan, Stage
from ...plan.steps.node import ASIDE
from ...plan.steps.recover import TakeOut, Unreadable
from ..consent import Consent
from ..deploy.start_stop import plan_start
from ..rollout.apply import archives
from ..rollout.desired_state import Wish
from ..rollout.plan_notes import with_unsigned
from ..rollout.restore_state import (
    Kept,
    Past,
    forgetting,
    is_back,
    marked_back,
    moved,
    noted,
    noting,
    stamp_of,
)
from ..rollout.safety_checks import refuse_unrestorable
from ..session import Session, resolved
from .before import as_kept, clearing_up, only, plan_undo, seen
from .other_members import refuse_outsiders
from .recover import chosen, taking
from .restore import Fresh, exchange, prove, tell_behind
from .revisions import RESTART, raises, raising, unbelieved
from .surviving_logs import RESTORED, Survivor, survivors


def undo(session: Session, consent: Consent, folder: Path) -> Plan:
    """Have serve what the last restore moved aside; what the restore made is moved aside in turn."""
    cluster = resolved(session.cluster)
    want = Wish(cluster, session.prepare(), {})
    now = seen(session, want)
    refuse_unrestorable(want, now)
    past = noted(cluster, now)
    if past and (is_back(past, now) or _was_used(session, past, now)):
        return _ended(session, consent, want, now, past)
    past = past and replace(past, undone=0)  # this one begins anew
    before = aside(cluster, now, past, moved(cluster, past, session.observe)) if past else None
    if past is None or before is None:
        return _renamed(session, consent, want, now)
    refuse_outsiders(session, cluster, now)
    found = survivors(session, before)
    _refuse_unread(cluster, before, found)
    want = replace(want, archives=archives(session, cluster.version, now, consent.dry_run))
    fresh, into = Fresh(cluster, secrets.token_hex(16)), folder / "undone.db"
    take, at = _taking(cluster, before, found, into), datetime.now(UTC)
    todo = with_unsigned(plan(want, now, past, take, fresh, at), want)
    if consent.dry_run or not consent.confirmed(todo, consent.confirm, cluster.name, _lost(cluster, past)):
        return todo
    refuse_full(folder, max(one.size for one in found.values()))
    want = replace(want, generation=session.issued(want.generation))
    taking_out, preparing, *others = plan(want, now, past, take, fresh, at).stages
    try:
        _take_out(session, replace(todo, stages=(taking_out,)), before, found, into)
        with clearing_up(session, cluster):
            session.execute(replace(todo, stages=(preparing,)))
    except (Failed, Refused) as problem:
        if isinstance(problem, Unreadable):
            raise
        return _renamed(session, consent, want, seen(session, want), problem)
    with _going_on():
        after = session.execute(replace(todo, stages=tuple(others)))
        prove(session, after or session.observe(), None, ())
    return todo


def _was_used(session: Session, past: Past, now: ClusterState) -> bool:
    """Whether what an undo has brought had a leader since: who has no data then has lost it, and nothing is put back."""
    return marked_back(past, now) and any(
        one.tail.term > RESTORED for one in survivors(session, now).values()
    )


def aside(
    cluster: ClusterSpec, now: ClusterState, past: Past, kept: Mapping[str, Kept]
) -> ClusterState | None:
    """See the members of the cluster from before with what they keep of it; None where they are no majority.

    Then nobody was served anything else since, or there is nothing that could serve. Nor where revisions cannot be raised.
    """
    theirs = Counter(one.cluster_id for one in kept.values() if one.member)
    id, count = theirs.most_common(1)[0] if theirs else (0, 0)
    if count < quorum(len(now.hosts)) or not raises(cluster.version):
        return None
    mine = {name: one for name, one in kept.items() if one.member and one.cluster_id == id}
    seen_ = as_kept(now, past, mine)
    return replace(now, hosts={name: seen_.hosts[name] for name in mine})


def plan(want: Wish, now: ClusterState, past: Past, take: TakeOut, fresh: Fresh, at: datetime) -> Plan:
    """Take out what was kept, and make it ready beside what serves; then stop all, swap, and start all."""
    cluster, made = want.cluster, f"{stamp_of(at)}-undone"
    words = raising(cluster, now, None, at)
    prepare, stop, swap, start = exchange(want, now, take.into, fresh, words, (past.stamp, made))
    mine = replace(past, hosts=tuple(now.hosts), done=False, undone=fresh.id)
    notes = (
        f"every client of {cluster.name} waits while it is down: seconds, as all is prepared before",
        f"{_lost(cluster, past)}: it is moved aside to {cluster.paths.data}/{ASIDE}.{made}",
        "revisions go on above all that were seen: whoever watches lists anew",
        *unbelieved(now, at),
    )
    return Plan(
        f"undo {past} in {cluster.name}",
        (
            Stage(f"Take out what {take.host} keeps from before", (take,)),
            prepare,
            noting(cluster, mine, "Note that it is being undone"),
            *stop,
            swap,
            start,
            forgetting(cluster, mine, f"Forget {past}"),
        ),
        notes,
        named=True,
    )


def _lost(cluster: ClusterSpec, past: Past) -> str:
    return f"all that was written to {cluster.name} since {past} is lost to it"


def _taking(cluster: ClusterSpec, before: ClusterState, found: Mapping[str, Survivor], into: Path) -> TakeOut:
    return taking(cluster, before, chosen(found, ""), into)


def _take_out(
    session: Session, todo: Plan, before: ClusterState, found: Mapping[str, Survivor], into: Path
) -> None:
    """Take it out of the furthest; where that is damaged, of the next: a majority has all that was acknowledged."""
    try:
        session.execute(todo)
    except Unreadable as problem:
        damaged = {step.host for stage in todo.stages for step in stage.steps}
        others = {name: one for name, one in found.items() if name not in damaged}
        if len(others) < quorum(len(session.cluster.nodes)):
            problem.hint = "`restore` a backup of that time: `backup.list`"
            raise
        take = _taking(session.cluster, before, others, into)
        session.ways.tell(f"{problem.message}; that of {take.host} is taken")
        stage = replace(todo.stages[0], title=f"Take out what {take.host} keeps from before", steps=(take,))
        _take_out(session, replace(todo, stages=(stage,)), before, others, into)


def _refuse_unread(cluster: ClusterSpec, before: ClusterState, found: Mapping[str, Survivor]) -> None:
    """Refuse to choose unless a majority of all could be read: fewer may lack what others had acknowledged."""
    unread = {name: host.told.data for name, host in before.hosts.items() if name not in found and host.told}
    if len(found) >= quorum(len(cluster.nodes)):
        return
    raise Refused(
        "where the logs from before end could not be read on a majority; nothing was changed",
        "see why, above; where permission is denied, `sudo chown -R --reference=DIR DIR` there",
        unread,
    )


@contextmanager
def _going_on() -> Iterator[None]:
    """Have whatever goes wrong, or Ctrl-C, say how one goes on."""
    way = "run the same again: it goes on from here"
    try:
        yield
    except Problem as problem:
        problem.hint, problem.rerun = problem.with_rerun(way), True
        raise
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt(way) from pressed


def _ended(session: Session, consent: Consent, want: Wish, now: ClusterState, past: Past) -> Plan:
    """Do what is left of one that had reached every host."""
    todo = ending(want, now, past)
    if replace(consent, yes=consent.yes or consent.confirm == want.cluster.name).given(todo):
        session.execute(todo)
    return todo


def ending(want: Wish, now: ClusterState, past: Past) -> Plan:
    """Plan the end of an undo that had reached every host when it was cut off: start who is down, and forget."""
    past = replace(past, undone=0)
    start = plan_start(want.cluster, now, want.generation)
    forget = forgetting(want.cluster, replace(past, hosts=tuple(now.hosts)), f"Forget {past}")
    note = f"what was there before {past} is in place already: nothing is put back again"
    return replace(start, stages=(*start.stages, forget), notes=(note, *start.notes))


def _renamed(
    session: Session, consent: Consent, want: Wish, now: ClusterState, why: Problem | None = None
) -> Plan:
    """Put back the directories themselves, and start who has data; `why`: what kept them from being made anew."""
    cluster = want.cluster
    todo = plan_undo(cluster, now, session.observe, datetime.now(UTC))
    cost = f"all that was written to {cluster.name} since that restore is lost to it"
    watching = f"revisions go back: {RESTART}" if why else ""
    if why:
        seen_ = "; ".join(f"{name}: {what}" for name, what in why.by_host.items()) or why.message
        notes = (*todo.notes, f"what was kept is put back as it is, not made anew: {seen_}", watching)
        todo, cost = replace(todo, title=f"{todo.title} by renames", notes=notes), f"{cost}; {watching}"
    if consent.dry_run or not consent.confirmed(todo, consent.confirm, cluster.name, cost):
        return todo
    *back, forget = todo.stages
    if back:
        session.execute(replace(todo, stages=tuple(back)))
    now = seen(session, want)
    members = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    if serves := len(members) >= quorum(len(now.hosts)):
        session.execute(plan_start(cluster, now, want.generation))
    session.execute(replace(todo, stages=(forget,)))
    if back:
        tell_behind(session)
        if watching:
            session.ways.tell(watching)
    if not serves:
        raise Failed(
            f"all is as it was before the restore: {only(members)} data of {cluster.name}, and nobody was started",
            "`recover` makes a cluster of what is left, `restore` of a backup",
        )
    return todo
