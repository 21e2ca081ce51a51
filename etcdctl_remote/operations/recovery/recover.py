"""A cluster out of what one member still holds, where a majority of the data is lost for good.

Dangers, and what is done about them:

- The quorum is not lost, or not for good: then this is the wrong task, and it says which is the right one.
- The survivor that knows least is taken: where each log ends is read from the disks, and shown; the furthest is taken, by
  the rule by which raft elects a leader.
- What the survivor has is damaged by the attempt: only a copy of it is started, and the original is moved aside at the end.
- Writes that were acknowledged, and which the survivor had not heard to be committed yet, are dropped (`--force-new-cluster`
  does that): the copy is told that all of its log is committed.
- Those that are lost come back and go on without it: the new cluster has another id, and takes nobody in. If a majority
  of the old one only was out of reach, it would serve on beside this one: so that is asked about.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.spool import refuse_full
from ...desired.host.hostspec import release_dir
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.data_loss import INSTEAD, scattered, way_back
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import gates
from ...plan.step import Plan, Stage
from ...plan.steps.recover import TakeOut, Unreadable
from ..consent import Consent
from ..deploy.start_stop import start
from ..rollout.apply import archives
from ..rollout.desired_state import Wish
from ..rollout.plan_notes import with_unsigned
from ..rollout.release_checks import version_of
from ..rollout.restore_state import unfinished
from ..rollout.safety_checks import refuse_beyond_quota, refuse_unrestorable
from ..session import Session, resolved
from .before import clearing_up, original, outlived, seen
from .other_members import noted, refuse_outsiders
from .restore import Fresh, going_back, prove, tell_behind, way
from .revisions import raising, restoring, unbelieved
from .surviving_logs import RESTORED, Survivor, akin, refuse_mixed, refuse_unread, survivors

MOVE = "readdress"
"""The task that does the same where nothing is lost but the members' addresses."""


def recover(
    session: Session, consent: Consent, folder: Path, node: str = "", *, task: str = "recover"
) -> Plan:
    """Show what is left, take the best of it out of a copy, and restore the whole inventory from that."""
    want = Wish(resolved(session.cluster), session.prepare(), {})
    in_place = seen(session, want)
    if in_place.has_quorum and (begun := unfinished(want.cluster, in_place)):
        session.ways.tell(f"{begun} was cut off, and {want.cluster.name} serves: this run ends it")
        return start(session, replace(consent, yes=consent.yes or consent.confirm == want.cluster.name))
    in_place = outlived(session, in_place)
    now = unless_used(session, in_place, original(want.cluster, in_place, session.observe))
    if task != MOVE or now.has_quorum or now.uncertain:
        refuse_alive(want, now, node)
    if consent.dry_run and now.unreachable:
        return _left(session, want, now)
    refuse_unrestorable(want, in_place)
    refuse_outsiders(session, want.cluster, now)
    found = survivors(session, now)
    if not node:
        refuse_unread(now, found)
        refuse_mixed(want.cluster, found)
    best = chosen(found, node)
    if task == MOVE:
        refuse_fewer(want.cluster, now, best)
    refuse_beyond_quota(want.cluster, best.node, best.size)
    want = Wish(want.cluster, want.generation, archives(session, want.cluster.version, now, consent.dry_run))
    fresh = Fresh(want.cluster, secrets.token_hex(16), task)
    into, at = folder / "recovered.db", datetime.now(UTC)
    todo = with_unsigned(plan(want, now, found, best, fresh, into, at), want)
    cost = "its members are made anew at other addresses" if task == MOVE else lost(want, now, found, best)
    if consent.dry_run or not consent.confirmed(todo, consent.confirm, want.cluster.name, cost):
        return todo
    refuse_full(folder, best.size)
    want = replace(want, generation=session.issued(want.generation))
    keeping, *others = plan(want, now, found, best, fresh, into, at).stages
    session.execute(replace(todo, stages=(keeping,)))
    with or_else(want.cluster, found, best), going_back(want.cluster), clearing_up(session, want.cluster):
        after = session.execute(replace(todo, stages=tuple(others)))
        prove(session, after or session.observe(), None, ())
    tell_behind(session)
    return todo


@contextmanager
def or_else(cluster: ClusterSpec, found: Mapping[str, Survivor], best: Survivor) -> Iterator[None]:
    """Have data that is damaged say whose to take instead: the same again would end the same."""
    try:
        yield
    except Unreadable as problem:
        others = {name: one for name, one in akin(found, best).items() if name != best.node}
        problem.hint = f"`restore --from latest --confirm {cluster.name}`"
        if others:
            next_ = chosen(others, "")
            problem.hint = (
                f"`recover --node {next_.node} --confirm {cluster.name}` takes what {next_.node} has, up to entry "
                f"{next_.tail.index}; or {problem.hint}"
            )
        raise


def _left(session: Session, want: Wish, now: ClusterState) -> Plan:
    """Show what is left where not every host can be reached: for a look only."""
    found = survivors(session, now)
    notes = [f"{name}: {_has(host, found.get(name))}" for name, host in now.hosts.items()]
    notes += [f"{name} cannot be reached; if it is lost for good, {INSTEAD}" for name in now.unreachable]
    title = f"recover {want.cluster.name}"
    return Plan(title, notes=tuple(notes), left_out=tuple(now.unreachable), incomplete=True)


def _has(host: HostState, left: Survivor | None) -> str:
    if left:
        return str(left)
    return "its log could not be read" if host.data is Data.MEMBER else f"no data ({host.data})"


def refuse_alive(want: Wish, now: ClusterState, node: str) -> None:
    """Refuse where a quorum is there, may be there, or could be: and name the task for that."""
    name, size = want.cluster.name, now.size(len(want.cluster.nodes))
    if now.has_quorum:
        raise Refused(
            f"{name} has its quorum: nothing is lost; nothing was changed",
            "a member that is lost: `replace-node`; back to a backup: `restore`",
        )
    if now.uncertain:
        raise Refused(
            f"{', '.join(now.uncertain)} runs, and does not tell whether {name} has a quorum; nothing was changed",
            "`health` and `logs` say more",
        )
    alive = [host for host, state in now.hosts.items() if state.data is Data.MEMBER]
    if len(alive) >= quorum(size) and not node:
        raise Refused(
            f"{len(alive)} of {size} members of {name} have their data: that is a quorum, and nothing is lost; nothing was "
            "changed",
            way_back(want.cluster, now)
            if scattered(want.cluster, now)
            else "`start`. If they do not come up (`logs` says why), `recover --node N` takes the data of one",
        )
    if not (alive or now.unreachable):
        raise Refused(f"no host has data of {name} any more; nothing was changed", "`restore --from latest`")


def refuse_fewer(cluster: ClusterSpec, now: ClusterState, best: Survivor) -> None:
    """Refuse where less than a majority of the data is there: then something may be lost, and that is another task's.

    A unit that was out of reach while members joined names too few: the longest list counts.
    """
    having = [host for host in now.hosts.values() if host.data is Data.MEMBER]
    size = max((len(host.told.listed) for host in having if host.told), default=0) or len(cluster.nodes)
    if len(having) < quorum(size):
        raise Refused(
            f"only {len(having)} of {size} members of {cluster.name} have their data; nothing was changed",
            f"`recover --node {best.node} --confirm {cluster.name}`: it takes what {best.node} has, which goes furthest",
        )


def unless_used(session: Session, now: ClusterState, then: ClusterState) -> ClusterState:
    """Go by what was there `then`, unless what a run that was cut off has made instead has had a leader since.

    Where there is no unit yet that could have started it, it has had none.
    """
    made = {name: host for name, host in now.hosts.items() if host.told and host != then.hosts[name]}
    found = survivors(session, replace(now, hosts=made)) if made else {}
    refuse_unread(replace(now, hosts=made), found)
    return now if any(one.tail.term > RESTORED for one in found.values()) else then


def chosen(found: Mapping[str, Survivor], node: str) -> Survivor:
    """Take the one that was named, or whose log goes furthest."""
    if node and node not in found:
        raise Refused(
            f"{node} has no data that could be read; nothing was changed", "`status`, and look there"
        )
    if not found:
        raise Refused("no log could be read; nothing was changed", "`restore --from latest`")
    return found[node] if node else max(found.values(), key=lambda one: (*one.rank, one.node))


def plan(
    want: Wish,
    now: ClusterState,
    found: Mapping[str, Survivor],
    best: Survivor,
    fresh: Fresh,
    into: Path,
    at: datetime,
) -> Plan:
    """Stop what runs without a quorum, take out what there is, and restore."""
    cluster, take = want.cluster, taking(want.cluster, now, best, into)
    same = fresh.task == MOVE
    words = restoring(cluster.version) if same else raising(cluster, now, None, at)
    steps = way(want, now, into, fresh, words, at)
    first, *stop = steps.stop
    stages = (
        replace(first, gate=gates.no_quorum),
        *stop,
        Stage(f"Take out what {best.node} holds", (take,)),
        steps.prepare,
        *steps.change,
    )
    title = f"{fresh.task} {cluster.name} from {best.node}"
    notes = (*_notes(want, now, found, best, same=same), *unbelieved(now, at), steps.back)
    return Plan(title, stages, notes, named=True)


KEPT = (
    "a majority of the members' data is there, so all that was ever acknowledged is in it, and revisions go on; the members "
    "get new ids"
)


def taking(cluster: ClusterSpec, now: ClusterState, best: Survivor, into: Path) -> TakeOut:
    """Make the step that brings all that a member holds into a file here."""
    host = now.hosts[best.node]
    version = version_of(f"{cluster.paths.bin}/etcd", host) or cluster.version
    if host.told is None:
        raise Refused(f"{best.node} does not tell how its etcd was started; nothing was changed", "`status`")
    places, pki = (host.told.data, host.told.wal), f"{host.told.config}/pki/current"
    return TakeOut(best.node, *places, release_dir(version), pki, best.last, best.tail, into)


def lost(want: Wish, now: ClusterState, found: Mapping[str, Survivor], best: Survivor) -> str:
    """Say what is lost, or may be, for the question."""
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    found = akin(found, best)
    last = chosen(found, "")
    if last.rank > best.rank:
        having = " or ".join(sorted(name for name, one in found.items() if one.rank == last.rank))
        more = last.tail.index - best.tail.index
        many = f"log entries: {more}" if more > 0 else f"log entries of the later term {last.rank[0]}"
        return f"what {having} still has {after} is lost ({many}); `recover --node {last.node}` keeps it"
    size = now.size(len(want.cluster.nodes))
    return f"what the other {size - 1} members acknowledged {after} is lost, if there was anything"


def _notes(
    want: Wish, now: ClusterState, found: Mapping[str, Survivor], best: Survivor, *, same: bool
) -> Iterator[str]:
    for name, host in now.hosts.items():
        yield f"{name}: {_has(host, found.get(name))}{', taken' * (name == best.node)}"
    yield KEPT if same else lost(want, now, found, best)
    yield from noted(want.cluster, now)
