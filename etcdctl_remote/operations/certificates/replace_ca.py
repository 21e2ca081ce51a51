"""Replace CAs without an outage: trust both, leaves from the new, trust the new only.

Each state is a desired state as any other: deploy's plan brings the cluster there (two rolling
restarts, and none for leaves), and the next one begins only when nothing is left to do for it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Literal

from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused, UsageError
from ...observed.state import ClusterState
from ...pki import rotation
from ...pki.generation import Generation, State, renewed
from ...pki.reasons import Change, Renewal
from ...pki.rotation import Which
from ...plan.may import Risk
from ...plan.permit import UNNAMED, risks, within
from ...plan.step import Plan, Step
from ...plan.steps.node import InstallUnit
from ..consent import Consent
from ..laptop_clock import refuse_wrong_clock
from ..rollout import planner, switch_certificates
from ..rollout.canary import watched
from ..rollout.check_certificates import refuse_misfit
from ..rollout.check_links import refuse_cutting_off
from ..rollout.desired_state import Wish
from ..rollout.lost_certificates import kept, refuse_lacking
from ..rollout.plan_notes import DIGEST, with_unsigned
from ..rollout.safety_checks import refuse_unsafe
from ..rollout.verify import prove, refuse_silent, seen
from ..session import Session, resolved
from .applications import Company
from .expired_ca import replace_at_once
from .rotate import cut_off

Pause = Literal["", "before-leaves", "before-drop"]
PAUSES: dict[State, Pause] = {State.TRUST_BOTH: "before-leaves", State.NEW_LEAVES: "before-drop"}


@dataclass(frozen=True)
class Task:
    """What is asked for."""

    which: Collection[Which] = rotation.BOTH
    pause: Pause = ""


def rotate_ca(session: Session, consent: Consent, task: Task) -> Plan:
    """Replace the CAs, or go on where a former run stopped; return all that was planned."""
    cluster, clock = resolved(session.cluster), datetime.now(UTC)
    held = kept(session)
    _refuse_which(cluster, held, task.which)
    if rotation.expired(held.authorities, clock):
        return replace_at_once(session, consent, held)
    refuse_lacking(cluster, held)
    present = Wish(cluster, session.prepare(replacing=True), {})
    now = seen(present, session)
    refuse_wrong_clock(now)
    if cut_off(present, now):
        return replace_at_once(session, consent, held)
    company = Company(cluster.name, session.store().root, clock, over=bool(consent.confirm))
    full = course(session, held, task.which, clock)
    way = up_to(task.pause, full)
    states = company.reach(way)
    _refuse_unready(Wish(cluster, states[0], {}), now)
    todo = whole(cluster, states, now)
    todo = with_unsigned(todo, Wish(cluster, states[0], {}), *states[1:])
    waits = len(states) < len(way)
    if todo:
        todo = replace(todo, notes=(*todo.notes, *company.notes(states, waits=waits)))
    elif waits:
        company.refuse_parting(way[len(states) - 1], way[len(states)])
    if todo and not consent.dry_run:
        refuse_cutting_off(session, present.generation, now, todo.hosts, leaves=False)
    agreed = consent.insisting(*company.parted(states))
    if (todo and not _given(agreed, todo, waits=waits)) or consent.dry_run:
        return todo
    with watched(session, todo, on=now.has_quorum):
        for number, state in enumerate(states):
            _bring(session, Wish(cluster, _next(session, company) if number else state, {}), risks(todo))
    if waits:
        _next(session, company)
    if waits or task.pause:
        session.ways.tell(_paused(company, full, len(states)))
    else:
        session.save(rotation.advanced(kept(session)))
        session.ways.tell(f"copy certs/{cluster.name} to a safe place again: older copies are of no use now")
    return todo


def _paused(company: Company, way: Sequence[Generation], done: int) -> str:
    """Say how it goes on: at once, or once applications have what they need."""
    try:
        if done < len(way):
            replace(company, over=False).refuse_parting(way[done - 1], way[done])
    except Refused as first:
        return f"{first.message}. {first.hint}"
    return f"paused after {rotation.reached(way[done - 1])}: `rotate-certs --ca` goes on"


def _given(consent: Consent, todo: Plan, *, waits: bool) -> bool:
    """Ask. Whoever has to give the cluster's name for a restart alone would leave applications behind by that."""
    try:
        return consent.given(todo)
    except UsageError as error:
        if not waits or not any(risk.named for risk in risks(todo)):
            raise
        line = f"`rotate-certs --ca --pause-before-leaves --confirm {consent.cluster}`"
        raise UsageError(error.message, f"to agree, and then bring applications along: {line}") from error


def up_to(pause: Pause, states: tuple[Generation, ...]) -> tuple[Generation, ...]:
    """Keep the states up to a pause; UsageError where that is past."""
    if not pause:
        return states
    for number, state in enumerate(states, 1):
        if PAUSES.get(rotation.of(state).state) == pause:
            return states[:number]
    raise UsageError(
        f"--pause-{pause}: the replacement is past that, at {rotation.reached(states[0])}", "leave it out"
    )


def _refuse_which(cluster: ClusterSpec, held: Generation, which: Collection[Which]) -> None:
    """Refuse a choice where there is none, or where another was made that is under way still."""
    refuse_shared(cluster, which)
    begun = rotation.under_way(held)
    if begun and set(which) not in (rotation.BOTH, begun):
        raise Refused(
            f"--ca-only {' '.join(sorted(which))}: a replacement of {' and '.join(sorted(begun))} CA is under way; "
            "nothing was changed",
            "`rotate-certs --ca` finishes that one first",
        )


def refuse_shared(cluster: ClusterSpec, which: Collection[Which]) -> None:
    """Refuse to choose one of two CAs where there is one."""
    if cluster.pki.peer_ca == "same" and set(which) != rotation.BOTH:
        raise UsageError("--ca-only: clients and peers share one CA (`pki.peer_ca: same`)", "leave it out")


def _refuse_unready(want: Wish, now: ClusterState) -> None:
    """Refuse where a release is missing: that is deploy's to bring."""
    lacking = {
        name: f"etcd {want.cluster.version} is not installed there"
        for name, host in now.hosts.items()
        if str(want.cluster.version) not in host.releases
    }
    if lacking:
        raise Refused("a CA is replaced on hosts that are as the inventory says", "`deploy` first", lacking)


def course(
    session: Session, held: Generation, which: Collection[Which], clock: datetime
) -> tuple[Generation, ...]:
    """List the states from here to the end."""
    cluster = session.cluster
    current = session.prepare(replacing=True)
    if held.rotation is None:
        current = rotation.trust_both(current, cluster, clock, which)
    states = [current]
    while rotation.of(states[-1]).state is not State.TRUST_NEW:
        states.append(renewed(rotation.advanced(replace(states[-1], issued=())), cluster, clock))
    return tuple(states)


def _next(session: Session, company: Company) -> Generation:
    """Advance what is in the store, the state before being done there, unless an application would be left behind."""
    here = kept(session)
    then = rotation.advanced(here)
    company.refuse_parting(here, then)
    return renewed(then, session.cluster, company.now)


def whole(cluster: ClusterSpec, states: tuple[Generation, ...], now: ClusterState) -> Plan:
    """Plan all states: the first from what is seen, each further one as if those before were done."""
    stages = []
    for state in states:
        want, named = Wish(cluster, state, {}), rotation.reached(state).capitalize()
        for stage in _plan(want, now).stages:
            steps = tuple(map(_said_shortly, stage.steps))
            stages.append(replace(stage, title=f"{named}: {stage.title}", steps=steps))
        now = planner.imagined(want, now)
    end = (
        "" if rotation.of(states[-1]).state is State.TRUST_NEW else f", up to {rotation.reached(states[-1])}"
    )
    return Plan(f"replace the CA of {cluster.name}{end}", tuple(stages), (*cluster.warnings, *notes(states)))


def _said_shortly(step: Step) -> Step:
    """Leave out the diff of a unit in which only the digest changes: its CAs are what it is a digest of."""
    if not isinstance(step, InstallUnit):
        return step
    lines = [line for line in step.diff.splitlines() if line[:1] in "+-" and line[:3] not in ("+++", "---")]
    return replace(step, diff="") if all(DIGEST in line for line in lines) else step


def notes(states: tuple[Generation, ...]) -> Iterator[str]:
    """Say what is issued, and what is decided later."""
    for state in states:
        yield from _folded(state.issued)
    yield "who leads, and so restarts last, is looked at anew in each state"


def _folded(changes: Iterable[Change]) -> Iterator[str]:
    """Tell in one line of leaves that are issued for one reason, where each of those nodes gets each of them."""
    found: dict[str, list[Renewal]] = {}
    for change in changes:
        if isinstance(change, Renewal):
            found.setdefault(change.why, []).append(change)
        else:
            yield str(change)
    for why, same in found.items():
        kinds, nodes = dict.fromkeys(one.kind.value for one in same), dict.fromkeys(one.node for one in same)
        if len(same) == len(kinds) * len(nodes):
            yield f"{' and '.join(kinds)} certificates for {', '.join(nodes)} ({why})"
        else:
            yield from map(str, same)


def _plan(want: Wish, now: ClusterState) -> Plan:
    refuse_unsafe(want, now)
    switch_certificates.refuse_unlisted(want, now)
    if not now.has_quorum:
        raise Refused(
            f"{want.cluster.name} has no quorum: a CA is replaced under a cluster that serves",
            "`health` and `logs` say why; where leaves have expired, `rotate-certs` comes first",
        )
    return planner.plan(want, now)


def _bring(session: Session, want: Wish, agreed: Collection[Risk]) -> None:
    """Save a state that fits, bring the cluster there, and prove it: nothing left to do, nothing old shown."""
    want = replace(want, generation=session.signed(want.generation))
    now = seen(want, session)
    todo = _plan(want, now)
    refuse_misfit(session, want, now, switch_certificates.turning(todo), switch_certificates.restarting(todo))
    session.save(want.generation)
    if todo:
        session.execute(within(todo, (*agreed, *UNNAMED)))
    refuse_silent(prove(want, session, agreed))
    shown = session.observe(dials=tuple(session.fleet.hosts))
    wrong = {
        name: reason for name in shown.hosts if (reason := switch_certificates.not_shown(want, shown, name))
    }
    if wrong:
        raise Failed("not every member shows what it was given", "`certs`; then run it again", wrong)
