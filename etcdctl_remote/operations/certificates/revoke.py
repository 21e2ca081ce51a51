"""Revoke certificates: every member refuses them from then on, which is seen before it is said.

What is revoked stands in the generation, and the list goes to the nodes with the certificates. etcd
learns at its start that there is a list, so the first one of a port restarts every member, one at a
time; from then on it reads the list at each connection. Dangers, and what is done about them:

- etcd refuses everybody while the list is missing or unreadable: it is read back before it is
  shipped, it is there before the flag is, and nodes get it one by one.
- A member whose own certificate is revoked is cut off: refused.
- A connection that is open stays open: said.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.host.hostspec import LISTS
from ...errors import Refused
from ...observed.state import ClusterState
from ...pki import crl
from ...pki.crl import Revocations, Target
from ...pki.generation import Generation
from ...pki.store import Store
from ...plan.step import Plan
from ...plan.steps.node import RestartEtcd
from ..consent import Consent
from ..rollout import apply, switch_certificates
from ..rollout import planner as converge
from ..rollout.desired_state import Wish, formed
from ..rollout.plan_notes import SEALED
from ..rollout.safety_checks import lost_quorum
from ..session import Session, resolved
from .revocation import Wanted, found, listed, where_listed
from .revocation_check import prove

OPEN = (
    "a connection that is open already stays open until it breaks: stop the program that holds one, or restart "
    "the members one by one"
)
FIRST = (
    "the first list for {}: etcd reads only at its start that there is one, so every member restarts once, one "
    "at a time; later ones need none"
)
UNKNOWN = (
    "nobody here knows a certificate of this serial: compare it with `openssl x509 -noout -serial`; mistyped, the "
    "one that was meant stays accepted, and there is no undo"
)
KNOWN_THERE = "every node has this list already: only the store here takes it in"
LATER = "no member restarts for this: etcd reads the list at each new connection"


def revoke(session: Session, consent: Consent, wanted: Wanted) -> Plan:
    """Revoke, distribute, and prove it; the plan that was carried out (or would be)."""
    resolved(session.cluster)
    held, now = session.prepare(), datetime.now(UTC)
    targets = found(Store.beside(session.cluster).root, held, wanted, now)
    revocations = listed(held, targets, wanted, now, planned=True)
    targets = where_listed(held, targets, revocations, wanted)
    later = replace(held, revocations=revocations, issued=(*held.issued, *_lines(held, revocations)))
    want, before = Wish(session.cluster, later, {}), Wish(session.cluster, held, {})

    def sign(generation: Generation) -> Generation:
        return session.signed(replace(generation, revocations=listed(held, targets, wanted, now)))

    sealed = not wanted.crl and any(ca.waits and not ca.outside for ca in held.authorities.by_port.values())
    plan = planner(held, targets, sealed=sealed)
    agreed = consent.insisting(UNKNOWN)
    todo = apply.carried_out(session, agreed, want, plan, before, sign if sealed else None)
    if not todo and wanted.crl and not consent.dry_run:
        session.save(later)
    if not consent.dry_run:
        prove(session, session.held() or later, targets)
    return todo


def planner(
    held: Generation, targets: Sequence[Target], *, sealed: bool = False
) -> Callable[[Wish, ClusterState], Plan]:
    """Plan as deploy does, one node after the other."""

    def plan(want: Wish, now: ClusterState) -> Plan:
        if not formed(now):
            raise Refused(f"{want.cluster.name} does not run yet; nothing was changed", "`deploy` first")
        if not now.has_quorum:
            raise lost_quorum(want, now)
        before = converge.plan(replace(want, generation=held), now)
        unaccounted = [target.revoked.serial for target in targets if not target.accounted]
        if before and any(_refused_anew(want, now, serial) for serial in unaccounted):
            switch_certificates.refuse_unlisted(replace(want, generation=held), now)
            raise Refused(
                "the nodes are not as the inventory says, and may still use a certificate that is not in the "
                "register; nothing was changed",
                "`deploy`, then revoke",
            )
        todo = converge.plan(want, now)
        title = f"revoke {', '.join(map(str, targets))} in {want.cluster.name}"
        if not todo:
            taken_in = want.generation.revocations != held.revocations
            return replace(todo, title=title, notes=(*todo.notes, *([KNOWN_THERE] if taken_in else [])))
        notes = [*_unknown(want, now, targets), *todo.notes, *_restarts(want, held, now, todo), OPEN]
        if sealed:
            notes.append(SEALED)
        if before:
            notes.append("the hosts are not as the inventory says: what `deploy` would do goes along")
        else:
            todo = switch_certificates.relisted(todo)
        return replace(todo, title=title, notes=tuple(notes))

    return plan


def _unknown(want: Wish, now: ClusterState, targets: Sequence[Target]) -> tuple[str, ...]:
    """Warn of a serial that neither the store nor a node knows."""
    there = {
        serial
        for host in now.hosts.values()
        for file in crl.FILES.values()
        for serial in switch_certificates.refused(want, host, file)
    }
    lost = [one for one in targets if not one.known and one.revoked.serial not in there]
    return (UNKNOWN,) if lost else ()


def _restarts(want: Wish, held: Generation, now: ClusterState, todo: Plan) -> tuple[str, ...]:
    """Say whom this restarts and why: the ports whose members read no list until now."""
    if not any(isinstance(step, RestartEtcd) for stage in todo.stages for step in stage.steps):
        return (LATER,)
    flags = {file: f"--{flag}=" for flag, file in LISTS.items()}
    started = [host.unit.flags for host in now.hosts.values() if host.unit.running and host.unit.flags]
    first = [
        f"{port}s"
        for port, file in crl.FILES.items()
        if file in want.generation.revocations.files
        and (
            file not in held.revocations.files
            or any(not any(has.startswith(flags[file]) for has in each) for each in started)
        )
    ]
    return (FIRST.format(" and ".join(first)),) if first else ()


def _refused_anew(want: Wish, now: ClusterState, serial: str) -> bool:
    """Whether some node accepts it until now where it will be refused."""
    files = [file for file, der in want.generation.revocations.files.items() if serial in crl.serials(der)]
    return not files or any(
        serial not in switch_certificates.refused(want, host, file)
        for file in files
        for host in now.hosts.values()
    )


def _lines(held: Generation, revocations: Revocations) -> tuple[str, ...]:
    if revocations == held.revocations:
        return ()
    new = [entry for entry in revocations.entries if entry.serial not in held.revocations.serials]
    return tuple(f"revoked: {entry.name} {entry.serial}" for entry in new) or (
        "list of what is revoked (new)",
    )
