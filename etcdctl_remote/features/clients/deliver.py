"""Bring the clients, and etcd's auth, to what the inventory says.

A *place* is one client on one host. It is *behind* while it lacks its new files. Dangers, and what is done about them:
- New files that do not work lock a client out: its access is granted and tried before it gets them.
- A reload takes an instance down: one host at a time, and after a failure the client's other hosts are skipped.
- Enabling auth locks out unprepared clients: it comes last, once every client has its files. Then each client's access is
  tried again, and if one is denied, auth is turned off again.
- The run may be killed: secrets are saved first, and the symlink `loaded` shows which client still needs a reload.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import NoReturn

from ...engine.rollout.restore_state import read_restore_note_at_login
from ...engine.session.progress import LAPTOP
from ...engine.session.session import ConfirmedSession, Session
from ...engine.session.task_policy import ClientUpdate
from ...errors import Failed, Problem
from ...observed.clients.accounts import Accounts
from ...observed.state import ClusterState
from ...pki.clients.delivery import Holder, holders
from ...pki.generation import EXPIRED
from ...plan.step import Note, Plan
from ...remote.this_computer import beside_inventory
from ...values.dangers import Circumstance, Danger
from ...values.finding import Finding
from ..auth.admin import Admin
from ..auth.changes import DISABLE, ENABLE, Account, Change
from ..auth.steps import ChangeAuth
from ..patroni import patroni
from . import notes, planner, state, trial
from .deployed import Deployed
from .desired import DesiredClients, issue_and_save, read_desired_clients, with_logins
from .state import ClientState, Place
from .steps import Reload, WriteClientFiles, WriteFolder

GRANT = "Give the clients access in etcd"
RESTRICT = "Limit access to etcd"
UNREAD_USERS = Note.fact(
    "etcd's users cannot be read before a member serves: steps for auth that are then done already are skipped"
)
STEPS = (ChangeAuth, WriteClientFiles, WriteFolder, Reload)
"""The kinds of steps that `deliver` runs."""


def survey(
    session: Session, update: ClientUpdate, *, ahead: bool = False
) -> tuple[DesiredClients, ClientState]:
    """Observe the clients, and work out what they should have.

    With `ahead`, plan for the time after the task: the endpoints are then the inventory's, not the present members'.
    """
    desired = read_desired_clients(session, update)
    logins = [*desired.logins.values(), *desired.retired_logins.values()]
    if own_login := session.certs.login():
        logins.append(own_login)
    observed = state.observe(replace(session, cluster=desired.cluster), logins)
    if desired.deployed:
        held = frozenset() if update.new_commands else _held_clients(desired, desired.deployed, observed)
        desired = replace(_without_first_deliveries(desired, desired.deployed, observed), held=held)
    desired = _with_members(session, desired, update, observed.cluster_state, ahead=ahead)
    return with_logins(desired, observed.accounts, renew=update.new_passwords), observed


def _without_first_deliveries(
    desired: DesiredClients, deployed: Deployed, observed: ClientState
) -> DesiredClients:
    """Keep what the hosts and etcd show to be deployed."""
    deployed = deployed.seen(observed.places)
    names = {client.name for client in deployed.cluster.clients}.union(desired.deleted_hosts)
    return replace(
        desired,
        cluster=deployed.cluster,
        deployed=deployed,
        due_certificates={name: why for name, why in desired.due_certificates.items() if name in names},
        kept_roles=observed.accounts.roles,
    )


def _held_clients(desired: DesiredClients, deployed: Deployed, observed: ClientState) -> frozenset[str]:
    """After a failed reload, a person may give a corrected command to any task: `deploy` refuses during some changes."""
    if desired.like_for_like:
        return deployed.other_commands
    unloaded = {place.client for place, files in observed.places.items() if files.loaded != files.current}
    return deployed.other_commands - unloaded


def _with_members(
    session: Session, desired: DesiredClients, update: ClientUpdate, seen: ClusterState, *, ahead: bool
) -> DesiredClients:
    """Add the members' endpoints, and the nodes that keep their users."""
    cluster = session.cluster
    leaving = cluster.leaving if update.admits else (update.leaving,)
    nodes = cluster.without(leaving).nodes
    inventory_urls = {node.name: cluster.client_url(node) for node in nodes if node.address or node.advertise}
    member_urls = _voter_urls(seen, inventory_urls)
    if update.keeps_members:
        urls = member_urls if all(voter.started for voter in seen.voters) else {}
    else:
        urls = inventory_urls if ahead or not member_urls else member_urls
    applies_inventory = ahead and update.sets_auth  # as `deploy` does; other tasks keep the TLS settings
    members = [node.name for node in nodes if node.name in member_urls] or [node.name for node in nodes]
    specs = [cluster] if applies_inventory else [session.observer.running(name) for name in members]
    # With `tls.clients: both`, members serve https but still advertise http.
    if not any(spec.tls.plain_clients for spec in specs):
        urls = {name: url.replace("http://", "https://", 1) for name, url in urls.items()}
    staying = [node.name for node in nodes]
    staying += [name for name in member_urls if name not in leaving]
    return replace(
        desired,
        nodes=tuple(dict.fromkeys(staying)),
        endpoints=dict(sorted(urls.items())),
        new_ca=ahead and update.new_ca,
    )


def _voter_urls(cluster_state: ClusterState, inventory_urls: Mapping[str, str]) -> dict[str, str]:
    """Return the client URL of each voter. One that is down since a rebuild has published none: use the inventory's."""
    return {
        voter.name: voter.client_urls[0] if voter.started else inventory_urls[voter.name]
        for voter in cluster_state.voters
        if voter.started or voter.name in inventory_urls
    }


def forecast(session: Session, desired: DesiredClients, observed: ClientState) -> Plan:
    """Plan the clients' part, only to show it. `deliver` plans each piece again when its turn comes."""
    if observed.denied and desired.auth is not None:
        raise observed.denied
    files = planner.deliveries(desired, observed)
    grants = planner.access(desired, observed)
    restrictions = planner.restrictions(desired, observed, files.left_out)
    admin = observed.admin or Admin(desired.cluster.nodes[0].name, _fail_to_connect, observed.accounts)
    stages = (
        *admin.stages(_access_title(desired), grants),
        *files.stages.values(),
        *admin.stages(RESTRICT, restrictions),
    )
    title = f"update the clients of {desired.cluster.name}"
    left_out = tuple(map(str, files.left_out))
    plan = Plan(
        title, stages, tuple(notes.notes(desired, observed, files)), left_out, incomplete=bool(left_out)
    )
    plan = plan.with_dangers(notes.dangers(desired, observed)).then(notes.about_deleted_hosts(desired))
    if not _has_restored_users(session):
        plan = plan.with_dangers(notes.access_dangers(desired, observed.accounts))
    if not desired.auth or observed.accounts.enabled:
        return plan
    if observed.admin is None and observed.cluster_state.formed:
        plan = plan.with_notes([UNREAD_USERS])
    if ENABLE not in restrictions:
        plan = plan.with_notes(["etcd's auth stays off until every client with a password has its files"])
    elif observed.admin:
        plan = plan.then(notes.auth_lockouts(session, desired, observed, files))
        plan = plan.with_dangers(without_user(session, observed.accounts, desired.accounts))
    return plan.then(patroni.warnings(session, desired.cluster.version, auth=True))


def _has_restored_users(session: Session) -> bool:
    """Whether a rebuild is unfinished. etcd's users may then be those of a backup, whose access has ended long ago."""
    note = read_restore_note_at_login(session)
    return note is not None and not note.done


def deliver(session: ConfirmedSession, update: ClientUpdate) -> planner.Deliveries:
    """Grant access, deliver the files, then restrict access. Call this within `confirm_and_execute`.

    Return the deliveries that are still due. Failed if auth is not as the inventory says.
    """
    desired, observed = survey(session, update)
    if observed.denied and (desired.auth is not None or update.rebuilds or update.new_passwords):
        raise observed.denied
    desired = issue_and_save(session, desired)
    _change_auth(session, observed, _access_title(desired), planner.access(desired, observed))
    files = planner.deliveries(desired, observed)
    failed = _deliver_files(session, desired, observed, files)
    held = {place: why for place, why in files.left_out.items() if place.client in desired.held}

    expired = replace(EXPIRED, like_for_like=desired.like_for_like)
    without_renewals = replace(update, to_renew=expired, new_passwords=False)  # they must not happen twice
    desired, observed = survey(session, without_renewals)
    due = planner.deliveries(desired, observed)
    due = replace(
        due, left_out={**due.left_out, **held, **failed}, needs_deploy=due.needs_deploy or bool(held)
    )
    restrictions = planner.restrictions(desired, observed, due.behind)
    if ENABLE in restrictions:
        _refuse_denied(session, desired, observed, "etcd's auth was not enabled")
    _change_auth(session, observed, RESTRICT, restrictions)
    if desired.auth is not None:
        _verify_auth(session, without_renewals, due.behind, just_enabled=ENABLE in restrictions)
    if desired.auth and not (observed.accounts.enabled or ENABLE in restrictions):
        hosts = {str(place): why for place, why in due.behind.items()}
        raise Failed("etcd's auth is STILL OFF, because not every client has its password", "fix that", hosts)
    return due


def _access_title(desired: DesiredClients) -> str:
    return GRANT if desired.auth or desired.new_logins else "Open etcd to all clients"


def _deliver_files(
    session: ConfirmedSession, desired: DesiredClients, observed: ClientState, deliveries: planner.Deliveries
) -> dict[Place, Finding]:
    """Run each client's stages until one fails; return the failures."""
    fleet, _ = session.client_hosts()
    this_computer = beside_inventory(LAPTOP, desired.cluster.source)
    failed: dict[Place, Finding] = {}
    for client in desired.cluster.clients:
        stages = {place: stage for place, stage in deliveries.stages.items() if place.client == client.name}
        if stages and (why := trial.try_access(session, desired, observed, client)):
            failed |= dict.fromkeys(stages, Finding(Failed.code, f"keeps its old files, because {why}"))
            continue
        client_fleet = fleet if client.hosts else replace(fleet, hosts={LAPTOP: this_computer})
        client_session = replace(session, fleet=client_fleet)
        for place, stage in stages.items():
            try:
                client_session.execute(Plan(stage.title, (stage,)))
            except Problem as problem:
                session.guards.require_lock()  # a lost lock ends the task, and not only this client
                failed[place] = state.describe_problem(place, problem)
                break
    return failed


def _change_auth(
    session: ConfirmedSession, observed: ClientState, title: str, changes: Iterable[Change]
) -> None:
    if not (changes := tuple(changes)):
        return
    if observed.admin is None:
        raise observed.denied or Failed(
            "etcd's users were not changed, because no member serves", "see `health`"
        )
    session.execute(Plan(title, observed.admin.stages(title, changes)))


def _refuse_denied(
    session: Session, desired: DesiredClients, observed: ClientState, consequence: str
) -> None:
    reasons = {
        client.name: trial.try_access(session, desired, observed, client)
        for client in desired.admitted_clients
    }
    if failures := {name: why for name, why in reasons.items() if why}:
        raise Failed(f"{consequence}, because not every client has access", "fix that", failures)


def _verify_auth(
    session: ConfirmedSession, update: ClientUpdate, behind: Iterable[Place], *, just_enabled: bool
) -> None:
    """Observe again: nothing may be left to change. If auth was `just_enabled`, every client must have access."""
    desired, observed = survey(session, update)
    if just_enabled:
        try:
            _refuse_denied(session, desired, observed, "etcd's auth was turned off again")
        except Failed:
            _change_auth(session, observed, "Turn auth off again", [DISABLE])
            raise
    remaining = planner.restrictions(desired, observed, tuple(behind))
    if observed.accounts.enabled or not desired.auth:
        remaining += planner.access(desired, observed)
    if observed.admin is None:
        raise observed.denied or Failed(
            "etcd's auth could not be checked, because no member serves", "see `health`"
        )
    if remaining:
        raise Failed(f"etcd's auth is not as the inventory says; left to do: {remaining[0].title}")


def _fail_to_connect() -> NoReturn:  # the connection of an `Admin` whose stages are only shown
    raise ConnectionError("no member serves")


def without_user(session: Session, in_etcd: Accounts, planned: Collection[Account]) -> list[Danger]:
    """Return a danger for each certificate whose name will be no user with a role."""
    with_role = {user for user, roles in in_etcd.users.items() if roles}
    with_role.update(account.user for account in planned)
    generation = session.certs.load()
    known = holders(session.certs.store().root, generation, datetime.now(UTC)) if generation else ()
    names = {holder.entry.name for holder in known if _uses_keys(holder)}
    return [
        Danger(
            Circumstance.LOCKS_OUT,
            f"will be locked out: {name} has a certificate, but no etcd user with a role. "
            "Add it to `clients`, or give it such a user. If nobody needs it, revoke it",
        )
        for name in sorted(names - with_role)
    ]


def _uses_keys(holder: Holder) -> bool:
    """Whether auth concerns this application. Prometheus reads only metrics."""
    return "client" in holder.entry.leaf.usages and holder.entry.kind != "prometheus"
