"""Take a running cluster over from another installation. Only the manager changes.

First every host gets all our files, with our unit staged beside the old one. From then on every observation sees the
members that are not ours yet. After a drilled backup the members restart from our unit, one at a time, the leader last.
Dangers, and what is done about them:

- The inventory differs from what runs, for example by our default compaction: refused, with the difference.
- A member does not start in our sandbox: a trial start comes first. One that still does not come back is given back to
  its old unit, and the run stops.
- The run is killed: each host records how far it is (`state`), and the next run continues or undoes it.
- Data is never copied, moved or deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from ...desired.host.spec import FileSpec, HostSpec
from ...desired.layout import Layout
from ...errors import Failed, Problem
from ...observed.host.unit_state import UnitConfig
from ...observed.state import ClusterState, Data, HostState
from ...pki.generation import Generation
from ...pki.keyring import Passphrase
from ...plan.reconcile import writing
from ...plan.step import Plan, Stage, Step
from ...plan.steps.adoption import BeginRecord, CopyRelease, LinkLog, SecureReleases
from ...plan.steps.install import InstallRelease
from ...plan.steps.node import CreateUser, Remove
from ...preflight.packages import with_package_warnings
from ...values.quantities import counted
from ..carry_out import carry_out, confirmed, take_back
from ..certificates.init import Imports
from ..installation.discovery.root_password import root_login
from ..rollout import apply
from ..rollout.checks.safety import refuse_unreachable
from ..rollout.desired_state import DesiredState, stale
from ..rollout.install import release_steps
from ..rollout.restart_member import order
from ..rollout.trials.new_settings import refuse_unstartable
from ..session.consent import Consent
from ..session.session import Session, resolved
from . import certificates, login, notes, obstacles, refusals, state
from .forced_start import refuse_forced_start
from .restarts import give_back_stage, take_over_stage
from .running_etcd import RunningEtcd
from .survey import Found, survey

BACKUP = "a backup with a test restore is taken before the first member restarts; it includes the canary's test keys"
WARNING = "never run the old playbook or installer on these hosts again: it would overwrite our unit and restart members"


def take_over(
    session: Session,
    consent: Consent,
    imports: Imports,
    root_password: Passphrase,
    backup: Callable[[Session], None],
) -> Plan:
    """Adopt the cluster, or continue where an earlier run stopped; return the plan."""
    cluster = resolved(session.cluster)
    first, found = _adoptable(session, root_password)
    auth = any(each.auth for each in found.values())
    held = certificates.certificates(session, first, found, imports)
    if auth:
        held = held.with_shared(Layout.LOGIN)
    desired = DesiredState(cluster, held)
    now = _with_old_members(session, state.observe(session, desired), found)
    refusals.refuse_shared_config(desired, now)
    if lacking := {name: now.hosts[name] for name, each in found.items() if each.lacks_etcdutl}:
        archives = apply.archives(session, cluster.version, ClusterState(lacking), consent.dry_run)
        desired = replace(desired, archives=archives)
    todo = plan(desired, now, found)
    if not todo:
        return _save_certificates(session, consent, held) if held.issued else todo
    todo = with_package_warnings(todo, cluster, session.fleet)

    def run(session: Session) -> None:
        certificates.save(session, held)
        session.certs.remember(held, now)
        if auth and held.login:  # before the canary starts, which logs in as that user
            login.create(confirmed(session, todo), now, held.login, root_login(root_password))
        session.execute(Plan(todo.title, tuple(_preparation(desired, now, found))))
        backup(session)
        refuse_unstartable(session, desired, state.observe(session, desired), _pending(desired, now))
        for name, seen in state.in_turn(session, _pending(desired, now), desired):
            _take_member(session, desired, seen, name)
        apply.verify(session, desired)

    if carry_out(session, consent, todo, now, run):
        for line in (WARNING, *notes.next_steps(cluster, held)):
            session.ui.tell(f"→ {line}")
    return todo


def _adoptable(session: Session, root_password: Passphrase) -> tuple[ClusterState, Found]:
    """Observe the hosts and their old installations. Refused if they cannot be adopted as they are."""
    now = state.observe(session)
    refuse_unreachable(now)
    old = [name for name, host in now.hosts.items() if not host.installed or _runs_old(host)]
    seen = survey(session.fleet, old, root_password)
    begun = [name for name, host in now.hosts.items() if host.token]
    now = _with_old_members(session, now, seen.found)
    refuse_forced_start(session.fleet, now, seen.found)
    # Once all hosts have our files, the gate judges the members' health instead.
    unhealthy = obstacles.unhealthy(now) if len(begun) < len(now.hosts) else ()
    obstacles.refuse(session.cluster, session.fleet, seen, unhealthy, begun)
    refusals.refuse(session.cluster, now, seen.found)
    return now, seen.found


def _save_certificates(session: Session, consent: Consent, held: Generation) -> Plan:
    """Save what is new in the certificate store, when the hosts need no change."""
    if not consent.dry_run:
        certificates.save(session, held)
    saved = "would be saved" if consent.dry_run else "saved"
    session.ui.tell(f"{saved} in certs/{session.cluster.name}: {', '.join(held.news)}")
    return Plan(f"adopt {session.cluster.name}, on its hosts")


def plan(desired: DesiredState, now: ClusterState, found: Found) -> Plan:
    """Plan the whole adoption. It is a forecast: each member's turn is planned again."""
    cluster = desired.cluster
    names = order(_pending(desired, now), now)
    turns = (
        take_over_stage(
            _spec(desired, now.hosts[name]),
            now.hosts[name].old_unit or state.old_unit(now.hosts[name]),
            now,
            names,
        )
        for name in names
    )
    title = f"adopt {cluster.name}: etcd {cluster.version} on {counted(len(cluster.nodes), 'node')}"
    if not names:
        return Plan(title)
    stages = (*_preparation(desired, now, found), *turns)
    todo = Plan(title, stages, (*notes.findings(cluster, found), *notes.additions(desired), BACKUP))
    return todo.with_dangers(notes.dangers(found))


def _runs_old(host: HostState) -> bool:
    return (
        bool(host.old_unit)
        and host.unit.running
        and host.unit.digest is None
        and not state.digest(host, Layout.UNIT)
    )


def _pending(desired: DesiredState, now: ClusterState) -> list[str]:
    """Name the members that do not run from our unit yet. One that was adopted and has changed since is `deploy`'s.

    Once systemd has seen a member ready, it is adopted, however slowly it answers now.
    """

    def done(host: HostState) -> bool:
        spec = _spec(desired, host)
        as_staged = state.digest(host, Layout.ADOPTED_UNIT) == spec.digest
        ready = host.health.ok or host.unit.active == "active"
        return state.taken_over(host) and not (as_staged and (stale(spec, host.unit) or not ready))

    return [name for name, host in now.hosts.items() if not done(host)]


def _spec(desired: DesiredState, host: HostState) -> HostSpec:
    return desired.spec(desired.cluster.node(host.node), host, formed=True)


def _with_old_members(session: Session, state: ClusterState, found: Found) -> ClusterState:
    """Describe the hosts that have none of our files yet as if they had: with their member, and the unit to come."""
    paths = session.cluster.paths
    hosts = dict(state.hosts)
    for name, each in found.items():
        if hosts[name].installed is None:
            endpoint = session.cluster.endpoint(session.cluster.node(name).bind)
            member = each.member
            version = str(each.version)
            hosts[name] = replace(
                hosts[name],
                **{key: getattr(member, key) for key in _ANSWERS},
                installed=UnitConfig(paths.data, paths.wal or "", paths.config, paths.etcdctl, endpoint),
                data=Data.MEMBER,  # it runs with its log, which we may see only after `LinkLog`
                old_unit=each.unit,
                builds={version: each.build} if each.build else {},
            )
    return replace(state, hosts=hosts)


_ANSWERS = ("unit", "endpoint", "endpoint_error", "members", "members_error", "listed_by")


def _preparation(desired: DesiredState, state: ClusterState, found: Found) -> Iterator[Stage]:
    """Give the hosts our files, all at once. No member notices."""
    hosts = [host for _, host in sorted(state.hosts.items()) if host.old_unit]
    if steps := tuple(step for host in hosts for step in _preparing(desired, host, found.get(host.node))):
        yield Stage("Write our files beside the old installation", steps)


def _preparing(desired: DesiredState, host: HostState, found: RunningEtcd | None) -> Iterator[Step]:
    """The staged unit comes after all that it names, and before the marker, which other tasks take as proof."""
    cluster = desired.cluster
    name = host.node
    spec = _spec(desired, host)
    if found and not host.token:
        yield BeginRecord(
            name, found.unit, _obsolete(found, state.programs(cluster)), state.programs(cluster)
        )
        yield from _copying(desired, host, found)
    if cluster.paths.wal and not state.log_linked(host, cluster.paths):
        yield LinkLog(name, cluster.paths.wal)
    if not host.user_exists:
        yield CreateUser(name, cluster.user, cluster.paths.data)
    files = {each.path: each for each in spec.files}
    links = {each.path: each for each in spec.links}
    unit = files.pop(Layout.UNIT)
    identity = files.pop(cluster.paths.identity)
    marker = links.pop(cluster.paths.marker)
    yield from writing(name, host, files.values(), spec.dirs, links.values())
    yield from writing(name, host, [FileSpec(Layout.STAGED_UNIT, unit.data)])
    yield from writing(name, host, [identity], links=[marker])


def _copying(desired: DesiredState, host: HostState, found: RunningEtcd) -> Iterator[Step]:
    """Make a release of the programs that run. A missing etcdutl comes from the official one, unpacked for a moment."""
    name = host.node
    version = str(found.version)
    release = Layout.release(found.version)
    if (top := host.paths.get(Layout.RELEASES)) and not top.holds_files_for(""):
        yield SecureReleases(name)
    copy = CopyRelease(
        name, version, found.build, found.pid, found.tools["etcdctl"], found.tools.get("etcdutl", "")
    )
    if not found.lacks_etcdutl:
        yield copy
        return
    for step in release_steps(desired, host):
        if isinstance(step, InstallRelease):
            official = Layout.release(version, release)
            yield replace(step, releases=release)
            yield replace(copy, etcdutl=f"{official}/etcdutl")
            yield Remove(name, f"remove {official}, of which only etcdutl was needed", (official,))
        else:
            yield step


def _obsolete(found: RunningEtcd, ours: tuple[str, ...]) -> tuple[str, ...]:
    """List the files that only the old unit needs. One without etcd in its path, such as /etc/environment, may be shared."""
    units = [path for path in found.shown("FragmentPath") if not path.startswith(f"{Layout.UNITS}/")]
    files = (found.program, found.config_file, *found.environment_files(), *units)
    return tuple(path for path in files if "etcd" in path and path not in ours)


def _take_member(session: Session, desired: DesiredState, now: ClusterState, name: str) -> None:
    """Take over one member. If it does not come back, give it back and raise."""
    if name not in _pending(desired, now):  # a start that an interrupted run began has succeeded
        return
    host = now.hosts[name]
    stages = (
        *_preparation(desired, now, {}),
        take_over_stage(_spec(desired, host), state.old_unit(host), now),
    )
    try:
        session.execute(Plan(f"take over {name}", stages), now)
    except Problem as problem:
        now = state.observe(session, desired)
        if name not in now.hosts or not state.taken_over(now.hosts[name]) or now.hosts[name].health.ok:
            raise
        take_back(session, Plan(f"give {name} back", (give_back_stage(name, state.old_unit(host), now),)))
        raise Failed(
            f"{name} did not come back from our unit, so it runs from its old unit again: {problem.message}",
            f"see `logs --node {name}`. Fix the cause and run `adopt` again, or run `adopt --undo`",
            problem.hosts,
        ) from problem
