"""Decide which server of a paused scope (one Patroni cluster) was the last primary, or say why that is in doubt. Pure.

A *member* here is a PostgreSQL server, and its *report* is its key in etcd. The `record` was made when the pause began.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ...observed.clients.patroni import LEADER, STATUS, SYNC, PatroniScope, document, position
from ...values import untrusted
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, on_host, run, steps, when
from .record import PauseRecord


@dataclass(frozen=True)
class Promotion:
    """The member that can be promoted without a loss of commits (`name`), or else why none is promoted (`doubt`)."""

    name: bytes = b""
    doubt: str = ""
    awaits_member: bool = False
    """Whether the doubt may end once all members run."""


def list_names(members: Iterable[bytes]) -> str:
    return ", ".join(map(untrusted.key, sorted(members)))


def candidate(scope: PatroniScope, record: PauseRecord) -> Promotion:
    """Find the member that should get the leader key. None is chosen until all members have reported."""
    if absent := list_names(set(record.members) - scope.members.keys()):
        return Promotion(
            doubt=f"{absent} did not report to etcd (Patroni reads new endpoints only when it starts)",
            awaits_member=True,
        )
    if len(scope.primaries) > 1:
        return Promotion(doubt=f"{list_names(scope.primaries)} all run as primaries")
    if not record.members:
        return Promotion(doubt="the restored data lists no members, so the primary may be absent")
    if scope.config.get("standby_cluster"):  # its leader is itself a replica of another cluster
        return Promotion(scope.primaries[0]) if scope.primaries else Promotion(doubt="no standby leader runs")
    if scope.primaries:
        return Promotion(
            doubt=f"{list_names(scope.primaries)} runs as the primary, but has not taken the leader key",
            awaits_member=True,
        )
    if silent := list_names(name for name in scope.members if not _reports_position(scope, name)):
        return Promotion(
            doubt=f"PostgreSQL on {silent} reports no WAL position, and may be stopped", awaits_member=True
        )
    return _among_replicas(scope, record)


def _reports_position(scope: PatroniScope, name: bytes) -> bool:
    """Whether a member is a replica that reports its WAL position and its timeline.

    The only member of a scope needs no timeline: Patroni reads it over a replication connection, which may be forbidden.
    """
    report = scope.members[name]
    progress = position(report)
    return bool(
        report.get("role") == "replica" and progress.wal and (progress.timeline or len(scope.members) == 1)
    )


def _among_replicas(scope: PatroniScope, record: PauseRecord) -> Promotion:
    """Choose the one member that has all the WAL and streams from no other member."""
    members = scope.members
    newest = max(map(position, members.values()))  # by timeline first, then by WAL position
    furthest = [name for name, report in members.items() if position(report) == newest]
    recorded_wal = document(scope.value(STATUS)).get("optime")  # the last leader's WAL position
    if isinstance(recorded_wal, int) and newest.wal < recorded_wal:
        return Promotion(
            doubt=f"every member lacks at least {recorded_wal - newest.wal} bytes of the last leader's WAL"
        )
    possible_leaders = [name for name in furthest if _may_have_led(scope, name)]
    if not possible_leaders:
        return Promotion(doubt=f"the newest WAL is on {list_names(furthest)}, but came from another server")
    if len(possible_leaders) == 1:
        return Promotion(possible_leaders[0])
    # Patroni 3.0.2 does not report who streams, so a replica that has caught up looks like the server it follows.
    if record.primary in possible_leaders and record.timeline == newest.timeline:
        return Promotion(record.primary)
    return Promotion(
        doubt=f"{list_names(possible_leaders)} have the same WAL position, and nothing shows which of them led"
    )


def _may_have_led(scope: PatroniScope, name: bytes) -> bool:
    """Whether a member streams from no other, and in synchronous mode is the recorded leader."""
    leader = document(scope.value(SYNC)).get("leader")  # None unless replication is synchronous
    streams = scope.members[name].get("replication_state") == "streaming"
    return not streams and leader in (None, name.decode(errors="replace"))


def describe(scope: PatroniScope, record: PauseRecord, problem: str) -> Finding:
    """Name the last primary, say what keeps it from leading, and give the commands that end the pause."""
    if scope.has_one_leader:
        fix = run("start").which("ends the pause as soon as that server's Patroni reaches etcd")
        return Finding(
            "patroni-paused", f"{problem}: {untrusted.key(scope.value(LEADER))} is the primary", fix
        )
    choice = candidate(scope, record)
    if name := untrusted.key(choice.name):
        problem += f": the last primary, {name}, does not lead, so PostgreSQL takes no writes"
        fix = run("start").which("promotes it and ends the pause").or_else(_fail_over(name))
        return Finding("patroni-paused", problem, fix)
    resume = when("once `patronictl list` shows every member running", run("start").which("ends the pause"))
    fix = steps(
        *_remedies(scope, choice),
        resume if choice.awaits_member else NO_FIX,
        when("to choose the primary yourself, and lose any commits that it lacks", _fail_over("MEMBER")),
    )
    problem += f": {choice.doubt}, so no member is promoted"
    return Finding("patroni-paused", problem, fix, (_last_known(scope, record),))


def _fail_over(member: str) -> Fix:
    return on_host("", f"patronictl failover --candidate {member}").then(on_host("", "patronictl resume"))


def describe_wait(scope: PatroniScope, record: PauseRecord) -> str:
    """Say what the end of the pause waits for, and what the operator can do meanwhile."""
    if scope.has_one_leader:
        leader = untrusted.key(scope.value(LEADER))
        return f"{leader} has not renewed its lease yet. If Patroni is stopped there, start it"
    choice = candidate(scope, record)
    if choice.name:
        return f"{untrusted.key(choice.name)} is not promoted yet"
    return str(steps(choice.doubt, *_remedies(scope, choice)))


def _remedies(scope: PatroniScope, choice: Promotion) -> Iterator[str]:
    if len(scope.primaries) > 1:
        yield "first stop PostgreSQL on all but one, because each of them takes writes"
    if choice.awaits_member:
        yield "if Patroni is stopped there, start it; `patronictl restart SCOPE MEMBER` starts a stopped PostgreSQL"


def _last_known(scope: PatroniScope, record: PauseRecord) -> str:
    """Name the recorded primary, unless a later promotion shows that the record is from an old backup."""
    if not record.primary:
        return "The data in etcd does not name the last primary: see Patroni's logs"
    name = untrusted.key(record.primary)
    timeline = max((position(report).timeline for report in scope.members.values()), default=0)
    if 0 < record.timeline < timeline:
        return (
            f"{name} led on timeline {record.timeline}, but the last primary is the server that began timeline "
            f"{timeline}: see Patroni's logs"
        )
    return f"The last primary that etcd's data names is {name}"
