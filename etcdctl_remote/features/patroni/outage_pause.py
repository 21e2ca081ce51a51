"""Pause each scope (one Patroni cluster) before a planned outage of etcd, so that its primary keeps taking writes.

To Patroni, the stop of one member of etcd 3.4 is an outage too. Such a member can answer a lease renewal with an error that
Patroni does not retry, and Patroni then demotes its primary (its issue 3118).

Dangers, and what is done about them:

- The outage may be an urgent repair, which must not be held up. So a failed pause only warns, and the wait is short.
- Patroni's configuration may be edited at the same time. The pause is set by compare-and-swap.
- A Patroni may have started since the plan was made. Its keys are looked for again just before the outage.
- A pause would stop a failover that is under way. A scope without a leading primary is left alone.
- A paused Patroni does not start PostgreSQL when its host boots. So there is no pause for a reboot, nor for a stop
  without a start.
- The run may be killed. A later run can tell our pause from the operator's, and end it: see `record.py`.
"""

import time
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from ...engine.session.progress import single_stage
from ...engine.session.session import Session
from ...errors import Failed
from ...etcd.api.gateway import MemberApi
from ...observed.clients import patroni
from ...observed.clients.patroni import PatroniScope, Scopes
from ...plan.events import Waiting
from ...plan.permit import Permit, intents_of
from ...plan.quorum_gate import TEMPORARY, Act, Risk
from ...plan.step import Note, Plan, Stage, Step
from ...plan.steps.keys import write_unchanged
from ...plan.traits import RebootsHost, TakesOverMember
from ...plan.unsafe_starts import hosts_to_start
from .last_primary import list_names
from .patroni import ask, require_scopes, serving_members
from .record import config_key, paused_by_us, write_record

MAX_WAIT_SECONDS = 30.0
"""How long to wait until Patroni's members confirm. A change of the configuration wakes them at once."""
INTERVAL = 0.3
_PAUSED = (
    "is paused before the first member stops, so its primary keeps taking writes, but it does not fail over until this "
    "task ends. If the task is interrupted, `start` ends the pause"
)
_NOT_PAUSED = (
    "may demote its primary. It is not paused, because it would then not start PostgreSQL on a rebooted host. If "
    "PostgreSQL runs on other hosts, run `patronictl pause --wait` before this task, and `patronictl resume` after it"
)


def begins_outage(stage: Stage) -> bool:
    """Whether a stage takes so many members out of service that there is no quorum."""
    accepted = isinstance(stage.gate, Permit) and Risk.OUTAGE in stage.gate.accepted
    return accepted and any(step.disturbs for step in stage.steps)


def has_temporary_outage(plan: Plan) -> bool:
    """Whether a plan takes the quorum away and later brings it back."""
    intents = intents_of(plan.steps)
    restores_quorum = bool(hosts_to_start(plan.steps)) or any(intent.act in TEMPORARY for intent in intents)
    return restores_quorum and any(map(begins_outage, plan.stages))


def _stops_3_4(session: Session, step: Step) -> bool:
    """Whether a step ends the process of a member that runs etcd 3.4."""
    if isinstance(step, TakesOverMember):  # it keeps its version
        return session.cluster.version.minor_version == "3.4"
    intent = step.disturbs
    if intent is None or intent.act not in (Act.RESTART, Act.STOP, Act.REMOVE):
        return False
    status = session.observer.last_seen.endpoints.get(intent.target)
    return status is not None and status.version.startswith("3.4.")


def _interrupts_patroni(session: Session, plan: Plan) -> bool:
    """Whether a plan can cost Patroni its primary, and leaves a cluster in which a pause can be ended."""
    if any(map(begins_outage, plan.stages)):
        return has_temporary_outage(plan)
    return any(_stops_3_4(session, step) for step in plan.steps)


@dataclass
class PlannedOutage:
    """Patroni's pause in one run."""

    session: Session
    notes: tuple[str | Note, ...] = ()
    may_have_paused: bool = False
    """Also true after a write that got no answer."""
    _pause_is_due: bool = False

    def forecast(self, plan: Plan) -> Plan:
        """Decide whether the plan needs a pause, and return the notes that say so."""
        adopts = any(isinstance(step, TakesOverMember) for step in plan.steps)
        is_up = serving_members(self.session) or adopts  # `adopt` is refused unless the members serve
        if not (is_up and _interrupts_patroni(self.session, plan)):
            return Plan("")
        names = ["a Patroni that uses this cluster"]
        with suppress(Failed):  # `adopt` has no certificates yet
            scopes = require_scopes(self.session, again=False)
            names = [str(scope) for scope in scopes.values() if _needs_pause(scope)]
        if any(isinstance(step, RebootsHost) for step in plan.steps):
            self.notes = tuple(Note.loss(f"{name} {_NOT_PAUSED}") for name in names)
        else:
            self.notes = tuple(Note.fact(f"{name} {_PAUSED}") for name in names)
            self._pause_is_due = True
        return Plan("", notes=self.notes)  # no title and no steps: it only adds notes to the task's plan

    def before_stage(self, stage: Stage) -> None:
        """Pause Patroni if the outage begins with this stage."""
        if not (self._pause_is_due and self._begins_with(stage)):
            return
        self._pause_is_due = False
        try:
            obstacle = self._pause()
        except Failed as problem:
            errors = "; ".join(f"{node}: {why}" for node, why in problem.hosts.items())
            obstacle = errors or "no member serves"
        if obstacle:
            self.session.ui.warn(
                f"Patroni, if you use it, may demote its primary, because its pause is not confirmed ({obstacle}). The "
                "task continues"
            )

    def _begins_with(self, stage: Stage) -> bool:
        return begins_outage(stage) or any(_stops_3_4(self.session, step) for step in stage.steps)

    def _pause(self) -> str:
        """Pause Patroni, and return which confirmations were still missing at the deadline."""
        scopes = require_scopes(self.session, again=False)
        if not any(
            _needs_pause(scope) or _unconfirmed_members(scope) or paused_by_us(scope)
            for scope in scopes.values()
        ):
            return ""
        deadline = time.monotonic() + min(MAX_WAIT_SECONDS, max(scope.cycle for scope in scopes.values()))
        with single_stage(self.session, "pause Patroni"):
            while True:
                missing = ask(self.session, partial(self._advance, scopes), again=False)
                if not missing or time.monotonic() > deadline:
                    return missing
                self.session.record_event(Waiting(missing))
                time.sleep(INTERVAL)

    def _advance(self, scopes: Scopes, etcd: MemberApi) -> str:
        """Pause each scope that is not paused yet, and say which members have not confirmed the pause."""
        awaited = []
        for scope in patroni.read(etcd, scopes).values():
            self.may_have_paused |= paused_by_us(scope)
            if _needs_pause(scope):
                write_record(etcd, scope)
                self.may_have_paused = True
                write_unchanged(etcd, [config_key(scope, paused=True)])
                awaited.append(f"{scope} is not paused yet")
            elif members := _unconfirmed_members(scope):
                awaited.append(f"{scope}: no answer from {list_names(members)}")
        return "; ".join(awaited)


def _needs_pause(scope: PatroniScope) -> bool:
    return scope.configured and scope.has_one_leader and not scope.paused


def _unconfirmed_members(scope: PatroniScope) -> list[bytes]:
    """Name the members of a paused scope that do not report the pause yet."""
    members = scope.members if scope.paused else {}
    return [name for name, report in members.items() if report.get("pause") is not True]
