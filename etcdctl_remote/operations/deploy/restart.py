"""Restart members one by one: the leader last, after handing leadership over.

A run that was cut off leaves some restarted and some not. The next one, if it comes within minutes,
leaves those alone whose process is younger than that run: when it began stands in the journal, by a
clock that nobody sets; how old a process is says its host.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from ...errors import Failed, Refused
from ...observed.data_loss import gone
from ...observed.state import ClusterState, Data, HostState, clock, quorum
from ...plan import gates
from ...plan.entries import Entry
from ...plan.journal import boot
from ...plan.permit import refuse_hopeless
from ...plan.step import Gate, Plan
from ..consent import Consent
from ..rollout.canary import watched
from ..rollout.check_links import refuse_cutting_off
from ..rollout.desired_state import Wish
from ..rollout.lost_certificates import kept
from ..rollout.planner import data_stayed
from ..rollout.restart_member import RESTART_DEADLINE, order, turn
from ..rollout.safety_checks import MASKED, refuse_strange
from ..rollout.stability import awaited
from ..rollout.verify import seen
from ..session import Session, resolved

RECENT = 900.0
"""Seconds within which a run that was cut off is gone on with."""


def restart(session: Session, consent: Consent, nodes: Sequence[str], *, again: bool = False) -> Plan:
    """Restart all members, or those named; return the plan that was carried out."""
    want = Wish(resolved(session.cluster), kept(session), {})
    now = seen(want, session, links=True)
    began = None if again else _cut_off(session, nodes)
    if began and not consent.dry_run:
        looked = clock()
        now = come_back(session, want, now, nodes, began)
        began += clock() - looked
    todo = plan(want, now, nodes, began)
    refuse_hopeless(todo)
    if todo and not consent.dry_run:
        refuse_cutting_off(session, want.generation, now, todo.hosts)
    if not todo or not consent.given(todo):
        return todo
    with watched(session, todo, on=now.has_quorum):
        last = session.execute(todo, now)
    _prove(todo, now, last or session.observe())
    return todo


def come_back(
    session: Session, want: Wish, now: ClusterState, nodes: Sequence[str], began: float
) -> ClusterState:
    """Wait for those that the run before restarted: they are not restarted again, nor called done while they are silent."""
    mine = [name for name in _wanted(want, nodes) if name in now.hosts and _younger(now.hosts[name], began)]
    late = [name for name in mine if not now.hosts[name].well]
    if not late:
        return now
    session.ways.tell(f"{', '.join(late)}: restarted {began:.0f} s ago at most, and does not serve yet")

    def look() -> ClusterState:
        found = seen(want, session, links=True)
        _refuse_unfit(want, found, [name for name in late if name in found.hosts])
        return found

    restarted = f"the run before this one restarted {', '.join(late)}"
    return awaited(look, gates.caught_up(late), RESTART_DEADLINE, restarted)


def _wanted(want: Wish, nodes: Sequence[str]) -> list[str]:
    return [node.name for node in want.cluster.nodes if not nodes or node.name in nodes]


def plan(want: Wish, now: ClusterState, nodes: Sequence[str], began: float | None = None) -> Plan:
    """Plan a turn for each; `began` is how many seconds ago a run that was cut off did."""
    refuse_strange(want, now)
    wanted = _wanted(want, nodes)
    there = [name for name in wanted if name in now.hosts]
    _refuse_unfit(want, now, there)
    _refuse_too_few(want, now)
    done = [name for name in there if began and _younger(now.hosts[name], began)]
    todo = order((name for name in there if name not in done), now)
    stages = [
        stage
        for name in todo
        for stage in turn(name, now, (), data_stayed(want, now, [name]), another(now.hosts[name]), todo)
    ]
    lost = [name for name in wanted if name not in now.hosts]
    return Plan(
        f"restart {', '.join(todo) or 'nobody'} of {want.cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_notes(now, done, began), *(f"{name} is left out: {now.unreachable[name]}" for name in lost)),
        left_out=tuple(lost),
        incomplete=bool(lost),
    )


def another(before: HostState) -> Gate:
    """Another process runs than before, serves, and has caught up."""
    return gates.restarted(before.node, lambda unit: unit.pid == before.unit.pid)


def _notes(now: ClusterState, done: Collection[str], began: float | None) -> Iterable[str]:
    if done and began:
        yield (
            f"{', '.join(done)}: restarted already by a run that did not end well and began {began:.0f} s ago; "
            "--again restarts them too"
        )
    waiting = [name for name, host in now.hosts.items() if host.unit.running and host.unit.needs_reload]
    if waiting:
        yield f"{', '.join(waiting)}: systemd has not read its unit since it was changed; `plan` shows what is to come"


def _refuse_unfit(want: Wish, now: ClusterState, nodes: Collection[str]) -> None:
    """Refuse members that do not run, or would not come back."""
    wrong = {name: why for name in nodes if (why := _unfit(want, now.hosts[name]))}
    if wrong:
        raise Refused(
            "not every member can be restarted; nothing was changed", "each line names what to do", wrong
        )


def _refuse_too_few(want: Wish, now: ClusterState) -> None:
    """Refuse where so many are stopped that nobody can serve: who restarts would be waited for in vain."""
    voters = now.size(len(want.cluster.nodes))
    stopped = [name for name, host in sorted(now.hosts.items()) if not host.unit.running]
    if not now.has_quorum and voters - len(stopped) < quorum(voters):
        raise Refused(
            f"{want.cluster.name} has no quorum, and {', '.join(stopped)} must run for one; nothing was changed",
            "`start` brings back who is stopped",
        )


def _unfit(want: Wish, host: HostState) -> str:
    if host.unit.enabled == "masked":
        return MASKED
    if host.data is not Data.MEMBER or gone(want.cluster, host):
        return (
            f"{gone(want.cluster, host) or 'its data cannot be seen'}: it would not come back: see `status`"
        )
    if host.missing:
        return f"{', '.join(host.missing)} is missing there: it would not come back; `deploy` puts it back"
    return "" if host.unit.running else "etcd does not run there: `start`"


def _younger(host: HostState, began: float) -> bool:
    """Whether its process was started after that, by the host's own measure of its age."""
    return host.unit.running and host.unit.age is not None and host.unit.age < began


def _cut_off(session: Session, nodes: Sequence[str]) -> float | None:
    """Tell how many seconds ago the run began that this one goes on with: the first of those with no good end."""
    if session.journal is None:
        return None
    return cut_off(session.past(), session.journal.run, nodes, Now(clock(), boot()))


@dataclass(frozen=True)
class Now:
    """This laptop's clock that nobody sets, and the boot within which it counts."""

    clock: float
    boot: str


def cut_off(past: Iterable[Entry], mine: str, nodes: Sequence[str], now: Now) -> float | None:
    """Find it in the journal: the same task on the same nodes, in this boot of the laptop, not ended well since."""
    began: dict[str, float] = {}
    stepped: set[str] = set()
    for entry in past:
        run, event = entry["run"], entry["event"]
        if event == "start" and run != mine and entry.get("task") == "restart":
            asked = entry.get("arguments") or {}
            same = list(asked.get("node") or ()) == list(nodes) and not asked.get("dry_run")
            if same and now.boot and entry.get("boot") == now.boot:
                began[run] = now.clock - float(entry["clock"])
        elif event == "step":
            stepped.add(run)
        elif event == "end" and run in began and entry.get("exit") == 0:
            began.clear()
    return max((ago for run, ago in began.items() if run in stepped and 0 < ago < RECENT), default=None)


def _prove(todo: Plan, before: ClusterState, now: ClusterState) -> None:
    """Hold what was seen after the last restart against what was before: everybody has another process, and serves."""
    serve = gates.every(*(another(before.hosts[name]) for name in todo.hosts))
    if reason := serve(now):
        raise Failed(f"the restarts ran, but {reason}", "`health` and `logs` say more; then run it again")
