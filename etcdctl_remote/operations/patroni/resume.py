"""End the pause that a rebuild has given Patroni (`patroni/pause.py`), once its primary leads again.

Dangers, and what is done about them:

- Without a leader, a replica that lags may win Patroni's race. So the pause ends only when the primary has the leader key.
- If etcd was down for long, the primary has demoted itself, and no member takes that key. It is asked to, once all
  members have reported and it is plain which one it is. Otherwise Patroni stays paused, and the task says so.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any

from ...errors import Failed
from ...etcd_api.gateway import MemberApi
from ...observed.clients import patroni
from ...observed.clients.patroni import CONFIG, FAILOVER, LEADER, STATUS, SYNC, PatroniScope
from ...observed.data import keys
from ...observed.data.keys import KeyValue, Selection
from ...plan.events import Waiting
from ...plan.step import Plan
from ...plan.steps.edit_snapshot import EditSnapshot
from ...plan.steps.keys import write_unchanged
from ...values import untrusted
from ...values.codes import Coded
from ..session.progress import StageReporter
from ..session.session import Session
from .patroni import ask

OUR_PAUSE = "on"
"""Patroni reads it as true. `patronictl` writes `true`, so an operator's pause is never taken for ours."""
RECORD = b"/etcdctl-remote/paused"
"""Followed by a scope's prefix, the key that lists its members until the pause has ended."""
BY_HAND = (
    "Check that `patronictl list` shows every member running; `patronictl restart SCOPE MEMBER` starts a stopped one. If "
    "none is the leader, run `patronictl failover --candidate MEMBER` for the last primary. Then run `patronictl resume`"
)
_PRIMARY = ("primary", "master")


def paused_by_us(scope: PatroniScope) -> bool:
    """Whether a rebuild has paused it."""
    return scope.config.get("pause") == OUR_PAUSE


def resume(session: Session, todo: Plan) -> Plan:
    """Wait for each paused scope, and resume it. Return notes on those that stay paused."""
    try:
        members = ask(session, _recorded)
    except Failed as problem:
        if not any(isinstance(step, EditSnapshot) for step in todo.steps):
            return Plan("")
        note = Coded(
            "patroni-paused",
            f"the data is restored, but {problem.what}, so a Patroni that uses this cluster may be STILL PAUSED. {BY_HAND}",
        )
        return Plan("", notes=(note,), left_out=("Patroni",), incomplete=True)
    if not members:
        return Plan("")
    try:
        with StageReporter(session, 1).stage("wait for Patroni's primary, then end the pause"):
            left = _wait(session, members)
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt(f"the data is restored, but Patroni is still paused. {BY_HAND}") from pressed
    if not left:
        with suppress(Failed):  # without our pause, a record has no effect
            ends = {"key": keys.text(RECORD + b"/"), "range_end": keys.text(RECORD + b"0")}
            ask(session, lambda etcd: etcd.ask("/v3/kv/deleterange", ends))
    notes = tuple(
        Coded(
            "patroni-paused",
            f"the data is restored, but {PatroniScope(prefix, {})} is STILL PAUSED: {why}. {BY_HAND}",
        )
        for prefix, why in left.items()
    )
    return Plan("", notes=notes, left_out=tuple(map(untrusted.key, left)), incomplete=bool(notes))


def still_paused(session: Session) -> Iterator[Coded]:
    """Report the scopes that a rebuild has left paused, because it was killed or their primary did not report."""
    with suppress(Failed):
        for scope in ask(session, lambda etcd: patroni.read(etcd, _recorded(etcd))).values():
            if paused_by_us(scope):
                said = f"{scope} is still paused after a restore, so it does not fail over"
                yield Coded("patroni-paused", f"{said}. {BY_HAND}")


def _recorded(etcd: MemberApi) -> dict[bytes, list[bytes]]:
    """Read the members of each scope that a rebuild has paused."""
    records = keys.read(etcd, Selection((RECORD + b"/",)))
    return {each.key.removeprefix(RECORD): each.value.splitlines() for each in records}


def _wait(session: Session, members: Mapping[bytes, Collection[bytes]]) -> dict[bytes, str]:
    """Return why some scopes are still paused at the deadline."""
    began, deadline = time.monotonic(), 30
    left = dict.fromkeys(members, "its keys cannot be read")

    def look(etcd: MemberApi) -> dict[bytes, str]:
        nonlocal deadline
        paused = [scope for scope in patroni.read(etcd, left).values() if paused_by_us(scope)]
        for scope in paused:
            deadline = max(deadline, 30 + 3 * _cycle(scope))
            if key := next_write(scope, members[scope.prefix], time.monotonic() - began):
                write_unchanged(etcd, [key])
        return {scope.prefix: _awaited(scope, members[scope.prefix]) for scope in paused}

    while True:
        with suppress(Failed):
            left = ask(session, look)
        if not left or time.monotonic() - began > deadline:
            return left
        session.announce(Waiting("; ".join(left.values())))
        time.sleep(1)


def _cycle(scope: PatroniScope) -> int:
    """Return the seconds within which each Patroni that reaches etcd has reported, also one that the old data lacks."""
    return scope.seconds("loop_wait") + scope.seconds("retry_timeout")


def next_write(scope: PatroniScope, members: Collection[bytes], waited: float) -> KeyValue | None:
    """Return what `patronictl resume` or `patronictl failover` would write, if the time for it has come."""
    if _leads(scope):
        config = {name: value for name, value in scope.config.items() if name != "pause"}
        return KeyValue(
            scope.prefix + CONFIG, json.dumps(config).encode(), modified=scope.keys[CONFIG].modified
        )
    all_known = members and waited > _cycle(scope) and scope.members.keys() >= {*members}
    if all_known and not scope.keys.keys() & {LEADER, FAILOVER} and (name := _last_primary(scope)):
        return KeyValue(
            scope.prefix + FAILOVER, json.dumps({"member": name.decode(errors="replace")}).encode()
        )
    return None


def _leads(scope: PatroniScope) -> bool:
    """Whether the leader, and no other member, has the leader's role. Otherwise a resume would change a role."""
    roles = ("standby_leader",) if scope.config.get("standby_cluster") else _PRIMARY
    return [name for name, said in scope.members.items() if said.get("role") in roles] == [
        scope.value(LEADER)
    ]


def _last_primary(scope: PatroniScope) -> bytes:
    """Name the one member that has all the WAL and gets it from no other; empty if that is not plain."""
    members = scope.members
    if scope.config.get("standby_cluster"):
        found = [name for name, said in members.items() if said.get("role") == "standby_leader"]
    elif all(said.get("role") == "replica" for said in members.values()) and _comparable(members.values()):
        furthest = max(map(_position, members.values()))
        sources = (name for name, said in members.items() if said.get("replication_state") != "streaming")
        found = [
            name for name in sources if _position(members[name]) == furthest and _may_have_led(scope, name)
        ]
    else:
        found = []
    return found[0] if len(found) == 1 else b""


def _comparable(reports: Collection[Mapping[str, Any]]) -> bool:
    """Whether all report their position. An only member needs no timeline: it may allow no replication to read it."""
    return all(wal and (timeline or len(reports) == 1) for timeline, wal in map(_position, reports))


def _may_have_led(scope: PatroniScope, name: bytes) -> bool:
    """Whether a member fits what the last leader recorded: its position, and in synchronous mode its name."""
    position = patroni.document(scope.value(STATUS)).get("optime")
    leader = patroni.document(scope.value(SYNC)).get("leader")
    behind = isinstance(position, int) and _position(scope.members[name])[1] < position
    return not behind and leader in (None, name.decode(errors="replace"))


def _position(said: Mapping[str, Any]) -> tuple[int, ...]:
    values = (said.get("timeline"), said.get("xlog_location"))
    return tuple(value if isinstance(value, int) else 0 for value in values)


def _awaited(scope: PatroniScope, members: Collection[bytes]) -> str:
    if _leads(scope):
        return f"{untrusted.key(scope.value(LEADER))} leads again, but the pause has not ended yet"
    if absent := ", ".join(untrusted.key(name) for name in members if name not in scope.members):
        return f"{absent} did not report to etcd (Patroni reads new endpoints only when it starts)"
    return "no member leads as the only primary"
