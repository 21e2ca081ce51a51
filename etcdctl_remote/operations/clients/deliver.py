"""Bring the clients, and etcd's auth, to what the inventory says.

Dangers, and what is done about them:
- New files that do not work lock a client out: its access is granted and tried before it gets them.
- A reload takes an instance down: one host at a time, and a client's first failure ends its turn.
- Enabling auth locks out what is not prepared: it comes last, once every client has its files. All are tried again at
  once, and if one is denied, auth is turned off again.
- The run may be killed: secrets are saved first, and the link `loaded` shows which reload is still owed.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime
from typing import NoReturn, cast

from ...errors import Failed, Problem, UsageError
from ...pki.clients import client_certificates
from ...pki.clients.issued import issued
from ...plan.step import Plan
from ...plan.steps.auth import ChangeAuth
from ...plan.steps.clients import Reload, WriteClientFiles, WriteFolder
from ...remote.host import Host
from ...remote.local import ThisComputer
from ..auth.admin import Admin
from ..auth.changes import DISABLE, ENABLE, Change
from ..patroni import patroni
from ..session.duties import Job
from ..session.progress import LAPTOP
from ..session.session import Session
from . import desired, notes, planner, state, trial
from .desired import DesiredClients
from .state import ClientState, Place

GRANT = "Give the clients access in etcd"
RESTRICT = "Limit access to etcd"
STEPS = (ChangeAuth, WriteClientFiles, WriteFolder, Reload)
"""The kinds of steps that `deliver` runs."""


def survey(session: Session, job: Job, *, ahead: bool = False) -> tuple[DesiredClients, ClientState]:
    """Observe, and work out what is wanted. With `ahead`, as if the members were those of the inventory already."""
    cluster = session.cluster
    want = desired.stored(session, job)
    seen = state.observe(
        session, [*want.logins.values(), *want.retired.values(), *filter(None, [session.certs.login()])]
    )
    nodes = [node for node in cluster.nodes if node.name != job.leaving]
    listed = {member.name: member.client_urls[0] for member in seen.now.voters if member.started}
    planned = {node.name: cluster.client_url(node) for node in nodes if node.address or node.advertise}
    urls = planned if ahead or not listed else listed
    serving = (
        [cluster] if ahead and job.sets_auth else [session.observer.running(node.name) for node in nodes]
    )
    if not any(each.tls.plain_clients for each in serving):  # `tls.clients: both` still advertises http
        urls = {name: url.replace("http://", "https://", 1) for name, url in urls.items()}
    keeping = dict.fromkeys(
        (*(node.name for node in nodes), *(name for name in listed if name != job.leaving))
    )
    want = replace(
        want, nodes=tuple(keeping), endpoints=dict(sorted(urls.items())), new_ca=ahead and job.new_ca
    )
    return desired.with_logins(want, seen.accounts, renew=job.new_passwords), seen


def forecast(session: Session, desired: DesiredClients, seen: ClientState) -> Plan:
    """Plan it all, to be shown. `deliver` plans each part again when its turn comes."""
    if seen.denied and desired.auth is not None:
        raise seen.denied
    files = planner.deliveries(desired, seen)
    first = planner.access(desired, seen)
    last = planner.restrictions(desired, seen, files.left_out)
    admin = seen.admin or Admin(desired.cluster.nodes[0].name, _unconnected, seen.accounts)
    stages = (
        *admin.stages(_first_title(desired), first),
        *files.stages.values(),
        *admin.stages(RESTRICT, last),
    )
    title = f"update the clients of {desired.cluster.name}"
    left_out = tuple(map(str, files.left_out))
    todo = Plan(title, stages, tuple(notes.notes(desired, seen, files)), left_out, incomplete=bool(left_out))
    todo = todo.with_dangers(notes.dangers(desired, seen))
    if not desired.auth or seen.accounts.enabled:
        return todo
    if ENABLE not in last:
        todo = todo.with_notes(["etcd's auth stays off until every client with a password has its files"])
    elif seen.admin:
        todo = todo.then(notes.shut_out(session, desired, seen, files))
    return todo.then(patroni.warnings(session, desired.cluster.version, auth=True))


def deliver(session: Session, job: Job) -> dict[Place, str]:
    """Do it all, within `carry_out`. Return why some places are still behind; Failed if auth is not as wanted."""
    want, seen = survey(session, job)
    if seen.denied and (want.auth is not None or job.rebuilds):
        raise seen.denied
    want = desired.saved(session, want)
    _change(session, seen, _first_title(want), planner.access(want, seen))
    files = planner.deliveries(want, seen)
    failed = _deliver_files(session, want, seen, files)

    settled = replace(job, due=None, new_passwords=False)
    want, seen = survey(session, settled)
    behind = planner.deliveries(want, seen).behind | failed
    last = planner.restrictions(want, seen, behind)
    if ENABLE in last:
        _refuse_denied(session, want, seen, "etcd's auth was not enabled")
    _change(session, seen, RESTRICT, last)
    if want.auth is not None:
        _verify_auth(session, settled, behind, enabled=ENABLE in last)
    if want.auth and not (seen.accounts.enabled or ENABLE in last):
        hosts = {str(place): why for place, why in behind.items()}
        raise Failed("etcd's auth is STILL OFF, because not every client has its password", "fix that", hosts)
    return behind


def departed(session: Session) -> tuple[str, ...]:
    """Report the clients that have left the inventory. A damaged register is left to `certs`."""
    try:
        held = session.certs.held()
        register = issued(session.certs.store().root)
    except UsageError:
        return ()
    return (
        tuple(client_certificates.departed(session.cluster, held, register, datetime.now(UTC)))
        if held
        else ()
    )


def _first_title(desired: DesiredClients) -> str:
    return GRANT if desired.auth else "Open etcd to all clients"


def _deliver_files(
    session: Session, desired: DesiredClients, seen: ClientState, todo: planner.Deliveries
) -> dict[Place, str]:
    """Run each client's stages until one fails; return the failures."""
    fleet, _ = session.client_hosts()
    here = cast(Host, ThisComputer(LAPTOP, desired.cluster.source.absolute().parent))
    failed: dict[Place, str] = {}
    for client in desired.cluster.clients:
        stages = {place: stage for place, stage in todo.stages.items() if place.client == client.name}
        if stages and (why := trial.failure(session, desired, seen, client)):
            failed |= dict.fromkeys(stages, f"keeps its old files, because {why}")
            continue
        there = replace(session, fleet=fleet if client.hosts else replace(fleet, hosts={LAPTOP: here}))
        for place, stage in stages.items():
            try:
                there.execute(Plan(stage.title, (stage,)))
            except Problem as problem:
                session.guards.still_ours()
                failed[place] = state.described(place, problem)
                break
    return failed


def _change(session: Session, seen: ClientState, title: str, changes: Iterable[Change]) -> None:
    if not (changes := tuple(changes)):
        return
    if seen.admin is None:
        raise seen.denied or Failed("etcd's users were not changed, because no member serves", "see `health`")
    session.execute(Plan(title, seen.admin.stages(title, changes)))


def _refuse_denied(session: Session, desired: DesiredClients, seen: ClientState, result: str) -> None:
    tried = {client.name: trial.failure(session, desired, seen, client) for client in desired.cluster.clients}
    if failures := {name: why for name, why in tried.items() if why}:
        raise Failed(f"{result}, because not every client has access", "fix that", failures)


def _verify_auth(session: Session, job: Job, behind: Iterable[Place], *, enabled: bool) -> None:
    """Observe again: nothing may be left to change. If auth was just `enabled`, every client must have access."""
    desired, seen = survey(session, job)
    if enabled:
        try:
            _refuse_denied(session, desired, seen, "etcd's auth was turned off again")
        except Failed:
            _change(session, seen, "Turn auth off again", [DISABLE])
            raise
    left = planner.restrictions(desired, seen, tuple(behind))
    left += planner.access(desired, seen) if seen.accounts.enabled or not desired.auth else []
    if seen.admin is None:
        raise seen.denied or Failed(
            "etcd's auth could not be checked, because no member serves", "see `health`"
        )
    if left:
        raise Failed(f"etcd's auth is not as the inventory says; left to do: {left[0].title}")


def _unconnected() -> NoReturn:
    raise ConnectionError("no member serves")
