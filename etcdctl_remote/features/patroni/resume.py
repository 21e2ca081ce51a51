"""End a pause that a task has given a scope (one Patroni cluster), once its primary leads again.

Dangers, and what is done about them:

- Without a leader, a replica that lags may win Patroni's race. So the pause ends only when the primary has the leader key.
- A paused primary that has lost etcd keeps taking writes, and a resumed replica would become a second primary. So the
  pause ends only when the primary has renewed its lease.
- If etcd was down before the pause, the primary has demoted itself, and no member takes that key. The last primary is
  asked to take it, once all members have reported and there is no doubt which one it was. Otherwise Patroni stays paused,
  and the task says why.

The primary's keys alone prove nothing: they outlive a restart of etcd. A *cycle* is the time in which each Patroni reports.
"""

import json
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial

from ...engine.session.progress import single_stage
from ...engine.session.session import Session
from ...errors import Failed
from ...etcd.api.gateway import MemberApi
from ...observed.clients import patroni
from ...observed.clients.patroni import FAILOVER, LEADER, PatroniScope, Scopes
from ...observed.data import keys
from ...observed.data.keys import KeyValue
from ...plan.events import Waiting
from ...plan.step import Note, Plan
from ...plan.steps.keys import write_unchanged
from ...values import untrusted
from ...values.codes import Coded
from ...values.finding import Finding
from .last_primary import candidate, describe, describe_wait
from .patroni import ask
from .record import PauseRecord, config_key, delete_record, paused_by_us, read_records

PROMOTION_SECONDS = 30.0
"""Seconds that a promotion may take, beyond three of Patroni's cycles."""
INTERVAL = 0.5
MAY_BE_PAUSED = Coded(
    "patroni-paused",
    "a Patroni that uses this cluster may be STILL PAUSED, and then does not fail over. Run `start`, which ends the "
    "pause; or `patronictl resume`, once `patronictl list` shows the leader",
)
_IF_PAUSED = Note.fact(
    "if a task has left Patroni paused, this task then promotes its last primary where needed, and ends the pause"
)

Records = Mapping[bytes, PauseRecord]  # each scope's members and primary when it was paused, by prefix


def resume(session: Session) -> Plan:
    """Wait for each paused scope, and resume it. Return notes on those that stay paused; Failed if none can be read."""
    records, paused = ask(session, _read_pauses)
    remaining = _end_pauses(session, records, paused)
    _delete_records(session, records.keys() - remaining.keys())
    notes = tuple(
        describe(scope, records[prefix], f"{scope} is STILL PAUSED").sentence
        for prefix, scope in remaining.items()
    )
    return Plan("", notes=notes, left_out=tuple(map(untrusted.key, remaining)), incomplete=bool(remaining))


def with_resume_notes(session: Session, plan: Plan) -> Plan:
    """Add to a plan what `resume` would do."""
    try:
        records, paused = ask(session, _read_pauses, again=False)
    except Failed:
        declared = any(client.kind == "patroni" for client in session.cluster.clients)
        return plan.with_notes([_IF_PAUSED]) if declared or session.found_unfinished else plan
    if not paused:
        return plan
    notes = [_forecast(scope, records[prefix]) for prefix, scope in paused.items()]
    return replace(plan, if_empty="no host changes, but see the notes for Patroni").with_notes(notes)


def _forecast(scope: PatroniScope, record: PauseRecord) -> str:
    if scope.has_one_leader:
        return f"this task ends the pause of {scope}, whose primary is {untrusted.key(scope.value(LEADER))}"
    choice = candidate(scope, record)
    if choice.name:
        return f"this task promotes the last primary, {untrusted.key(choice.name)}, and ends the pause of {scope}"
    return f"this task cannot end the pause of {scope} as things are now: {choice.doubt}"


def resume_led(session: Session) -> None:
    """End the pauses that an earlier run has left, where the primary leads. Never fails."""
    with suppress(Failed):
        records, paused = ask(session, _read_pauses, again=False)
        with_leader = {prefix: scope for prefix, scope in paused.items() if scope.has_one_leader}
        remaining = _end_pauses(session, records, with_leader)
        _delete_records(session, with_leader.keys() - remaining.keys())


def still_paused(session: Session) -> Iterator[Finding]:
    """Report the scopes that a task has left paused. If there are none, this costs one request. Never fails."""
    with suppress(Failed):
        records, paused = ask(session, _read_pauses, again=False)
        for prefix, scope in paused.items():
            yield describe(
                scope, records[prefix], f"{scope} is still paused by a task, and does not fail over"
            )


def _read_pauses(etcd: MemberApi) -> tuple[Records, Scopes]:
    records = read_records(etcd)
    return records, _paused_scopes(etcd, records)


def _paused_scopes(etcd: MemberApi, prefixes: Iterable[bytes]) -> Scopes:
    return {prefix: scope for prefix, scope in patroni.read(etcd, prefixes).items() if paused_by_us(scope)}


def _delete_records(session: Session, prefixes: Iterable[bytes]) -> None:
    with suppress(Failed):
        for prefix in prefixes:
            ask(session, partial(delete_record, prefix=prefix))


def _end_pauses(session: Session, records: Records, paused: Scopes) -> Scopes:
    """Resume each scope once its primary leads. Return the scopes that are still paused at the deadline."""
    if not paused:
        return {}
    seconds = PROMOTION_SECONDS + 3 * max(scope.cycle for scope in paused.values())
    title = f"wait up to {seconds:.0f} s for Patroni's primary, then end the pause"
    try:
        with single_stage(session, title):
            return _wait(session, records, paused, seconds)
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt(f"etcd serves, but {MAY_BE_PAUSED}") from pressed


def _wait(session: Session, records: Records, paused: Scopes, seconds: float) -> Scopes:
    began = time.monotonic()
    deadline = began + seconds
    leases = LeaderLeases()

    def advance(etcd: MemberApi) -> Scopes:  # one attempt; returns the scopes that stay paused
        remaining = {}
        for prefix, scope in _paused_scopes(etcd, paused).items():
            primary_leads = scope.has_one_leader and leases.renewed(etcd, scope)
            if primary_leads and write_unchanged(etcd, [config_key(scope, paused=False)]):
                primary = untrusted.key(scope.value(LEADER))
                session.ui.tell(f"{scope} is resumed, and {primary} is the primary")
                continue
            if request := failover_request(scope, records[prefix], time.monotonic() - began):
                write_unchanged(etcd, [request])
            remaining[prefix] = scope
        return remaining

    while True:
        with suppress(Failed):
            paused = ask(session, advance)  # if no member answers, try again until the deadline
        if not paused or time.monotonic() > deadline:
            return paused
        reasons = (describe_wait(scope, records[prefix]) for prefix, scope in paused.items())
        session.record_event(Waiting("; ".join(reasons)))
        time.sleep(INTERVAL)


def failover_request(scope: PatroniScope, record: PauseRecord, waited: float) -> KeyValue | None:
    """Return the key that `patronictl failover` would write; None if no failover is due.

    It is due only after one cycle of Patroni, so that even a member that the record lacks has had time to report.
    """
    name = candidate(scope, record).name
    if not name or waited <= scope.cycle or LEADER in scope.keys or FAILOVER in scope.keys:
        return None
    return KeyValue(scope.prefix + FAILOVER, json.dumps({"member": name.decode(errors="replace")}).encode())


@dataclass
class LeaderLeases:
    """Remembers when each lease would expire if nobody renewed it. A later expiry then proves a renewal."""

    clock: Callable[[], float] = time.monotonic
    _expiries: dict[tuple[int, int], float] = field(default_factory=dict)
    """The latest time at which each lease would expire, by lease and raft term: an election extends all leases."""

    def renewed(self, etcd: MemberApi, scope: PatroniScope) -> bool:
        """Whether the lease of the leader key was renewed since the first call. Raises `gateway.ERRORS`."""
        leaders = etcd.ask("/v3/kv/range", {"key": keys.to_base64(scope.prefix + LEADER)}).get("kvs")
        if not leaders:
            return False
        lease = leaders[0].get("lease", 0)
        asked_at = self.clock()
        answer = etcd.ask("/v3/lease/timetolive", {"ID": lease})
        seconds: int = answer.get("TTL", 0)
        if not 0 < seconds <= answer.get("grantedTTL", 0):  # expired, or extended by an election
            return False
        term = answer.get("header", {}).get("raft_term", 0)
        latest_expiry = self.clock() + seconds + 1  # etcd rounds down
        # The lease was renewed if its earliest possible expiry is now after the latest possible one of the first call.
        first_latest_expiry = self._expiries.setdefault((lease, term), latest_expiry)
        return asked_at + seconds > first_latest_expiry
