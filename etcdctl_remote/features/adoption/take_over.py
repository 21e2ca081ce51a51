"""Take a running cluster over from another installation. Only the tool that manages it changes.

First every host gets all our files, with our unit staged beside the old one. From then on every observation also sees the
members that still run from their old unit. After a backup with a test restore, the members restart from our unit, one at a
time, the leader last.

Dangers, and what is done about them:

- The inventory differs from what runs, for example by our default compaction: refused, with the difference.
- A member does not start in our sandbox: a trial start comes first. If the member still does not come back, it is
  given back to its old unit, and the run stops.
- The run is killed: each host records how far it is, and the next run continues or undoes it.
- Data is never copied, moved or deleted.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import NoReturn

from ...desired.host.spec import FileSpec, HostSpec
from ...desired.layout import Layout
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.discovery.root_password import root_login
from ...engine.preflight.packages import with_package_warnings
from ...engine.rollout import apply
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState, runs_outdated
from ...engine.rollout.install import release_steps
from ...engine.rollout.restart_member import order
from ...engine.rollout.trials.new_settings import refuse_unstartable
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Problem
from ...observed.host.unit_state import UnitConfig
from ...observed.state import ClusterState, Data, HostState
from ...pki.generation import Generation
from ...pki.keyring import Passphrase
from ...plan.reconcile import write_steps
from ...plan.step import Plan, Stage, Step
from ...plan.steps.install import InstallRelease
from ...plan.steps.node import CreateUser, Remove
from ...values.quantities import pluralize
from ..certificates.init import Imports
from . import certificates, installation_checks, inventory_checks, login, notes
from .forced_start import refuse_forced_start
from .host_progress import (
    log_linked,
    observe_adoption,
    observe_in_turn,
    old_unit,
    program_paths,
    taken_over,
    unit_digest,
)
from .read_hosts import RunningMembers, survey
from .restarts import give_back_stage, take_over_stage
from .running_etcd import RunningEtcd
from .steps import BeginRecord, CopyRelease, LinkLog, SecureReleases

BACKUP_NOTE = "a backup with a test restore is taken before the first member restarts"
OLD_INSTALLER_WARNING = (
    "never run the old playbook or installer on these hosts again: "
    "it would overwrite our unit and restart members"
)


def take_over(
    session: Session,
    consent: Consent,
    imports: Imports,
    root_password: Passphrase,
    backup: Callable[[Session], None],
) -> Plan:
    """Adopt the cluster, or continue where an earlier run stopped; return the plan."""
    cluster = require_addresses(session.cluster)
    first_state, running = _observe_adoptable(session, root_password)
    auth = any(etcd.auth_is_on for etcd in running.values())
    generation = certificates.build_generation(session, first_state, running, imports)
    if auth:
        generation = generation.with_auth_secrets(Layout.LOGIN)
    desired = DesiredState(cluster, generation)
    state = _with_old_members(session, observe_adoption(session, desired), running)
    inventory_checks.refuse_shared_config(desired, state)
    desired = _with_archives(session, consent, desired, state, running)
    adoption = plan(desired, state, running)
    if not adoption:
        return _save_certificates(session, consent, generation) if generation.unsaved_changes else adoption
    adoption = with_package_warnings(adoption, cluster, session.fleet)
    session.ui.skips("whether etcd starts with the new unit and settings")  # the trial needs the first steps

    def adopt_members(session: ConfirmedSession) -> None:
        certificates.save(session, generation)
        session.certs.record_formed(generation, state)
        # The canary starts after these steps: it needs the login, and its keys must stay out of the backup.
        preparing = session.without_canary()
        if auth and generation.login:
            login.create(preparing, state, generation.login, root_login(root_password))
        preparing.execute(Plan(adoption.title, tuple(_preparation(desired, state, running))))
        backup(preparing)
        pending = _pending_nodes(desired, state)
        refuse_unstartable(session, desired, observe_adoption(session, desired), pending)
        for name, current in observe_in_turn(session, pending, desired):
            _take_member(session, desired, current, name)
        apply.verify(session, desired)

    if confirm_and_execute(session, consent, adoption, state, adopt_members):
        for line in (OLD_INSTALLER_WARNING, *notes.next_steps(cluster, generation)):
            session.ui.tell(f"→ {line}")
    return adoption


def _observe_adoptable(session: Session, root_password: Passphrase) -> tuple[ClusterState, RunningMembers]:
    """Observe the hosts and their old installations. Refused if they cannot be adopted as they are."""
    state = observe_adoption(session)
    refuse_unreachable(state)
    with_old_etcd = [name for name, host in state.hosts.items() if not host.installed or _runs_old(host)]
    surveyed = survey(session.fleet, with_old_etcd, root_password, session.ui.tell)
    for name, etcd in surveyed.running.items():
        session.contact.old_setups[name] = etcd.setup_as(session.cluster.node(name))
    begun = [name for name, host in state.hosts.items() if host.token]  # the hosts that have our files
    state = _with_old_members(session, state, surveyed.running)
    refuse_forced_start(session.fleet, state, surveyed.running)
    # Once all hosts have our files, the gate judges the members' health instead.
    unhealthy = installation_checks.health_obstacles(state) if len(begun) < len(state.hosts) else ()
    installation_checks.refuse(session.cluster, session.fleet, surveyed, unhealthy, begun)
    inventory_checks.refuse(session.cluster, state, surveyed.running)
    return state, surveyed.running


def _with_archives(
    session: Session, consent: Consent, desired: DesiredState, state: ClusterState, running: RunningMembers
) -> DesiredState:
    """Get the official release for the hosts whose old installation has no etcdutl."""
    hosts = {name: state.hosts[name] for name, etcd in running.items() if etcd.lacks_etcdutl}
    if not hosts:
        return desired
    return apply.with_archives(session, desired, ClusterState(hosts), dry_run=consent.dry_run)


def _save_certificates(session: Session, consent: Consent, generation: Generation) -> Plan:
    """Save what is new in the certificate store, when the hosts need no change."""
    if not consent.dry_run:
        certificates.save(session, generation)
    saved = "would be saved" if consent.dry_run else "saved"
    session.ui.tell(f"{saved} in certs/{session.cluster.name}: {', '.join(generation.change_lines)}")
    return Plan(f"adopt {session.cluster.name}, on its hosts")


def plan(desired: DesiredState, state: ClusterState, running: RunningMembers) -> Plan:
    """Plan the whole adoption. It is a forecast: each member's turn is planned again."""
    cluster = desired.cluster
    names = order(_pending_nodes(desired, state), state)
    turns = (
        take_over_stage(_spec(desired, host), host.old_unit or old_unit(host), state, repaired=names)
        for host in (state.hosts[name] for name in names)
    )
    title = f"adopt {cluster.name}: etcd {cluster.version} on {pluralize(len(cluster.nodes), 'node')}"
    if not names:
        return Plan(title)
    stages = (*_preparation(desired, state, running), *turns)
    adoption = Plan(
        title, stages, (*notes.findings(cluster, running), *notes.additions(desired), BACKUP_NOTE)
    )
    return adoption.with_dangers(notes.dangers(running))


def _runs_old(host: HostState) -> bool:
    """Whether the member still runs from its old unit. Only our unit puts a digest of its settings into the process."""
    has_old_process = host.unit.running and host.unit.digest is None
    return bool(host.old_unit) and has_old_process and not unit_digest(host, Layout.UNIT)


def _pending_nodes(desired: DesiredState, state: ClusterState) -> list[str]:
    """Name the members that do not run from our unit yet. Changes after a takeover are left to `deploy`.

    A member of our unit counts as adopted once systemd has seen it ready, even if it is too slow to answer now.
    """

    def is_pending(host: HostState) -> bool:
        spec = _spec(desired, host)
        if not taken_over(host):
            return True
        changed_since_takeover = unit_digest(host, Layout.ADOPTED_UNIT) != spec.digest
        if changed_since_takeover:
            return False
        ready = host.health.ok or host.unit.active == "active"
        return runs_outdated(spec, host.unit) or not ready

    return [name for name, host in state.hosts.items() if is_pending(host)]


def _spec(desired: DesiredState, host: HostState) -> HostSpec:
    return desired.spec(desired.cluster.node(host.node), host, formed=True)


def _with_old_members(session: Session, state: ClusterState, running: RunningMembers) -> ClusterState:
    """Fill in the state of each host that has none of our files yet: its running member, and its future unit."""
    paths = session.cluster.paths
    hosts = dict(state.hosts)
    for name, etcd in running.items():
        if hosts[name].installed is None:
            endpoint = session.cluster.endpoint(session.cluster.node(name).bind_address)
            member = etcd.member
            version = str(etcd.version)
            hosts[name] = replace(
                hosts[name],
                **{key: getattr(member, key) for key in _ANSWER_FIELDS},
                installed=UnitConfig(paths.data, paths.wal or "", paths.config, paths.etcdctl, endpoint),
                data=Data.MEMBER,  # it runs, so it has data, even if its log is not yet at our path
                old_unit=etcd.unit,
                builds={version: etcd.debian_build} if etcd.debian_build else {},
            )
    return replace(state, hosts=hosts)


_ANSWER_FIELDS = ("unit", "endpoint", "endpoint_error", "no_answer", "members", "members_error", "listed_by")


def _preparation(desired: DesiredState, state: ClusterState, running: RunningMembers) -> Iterator[Stage]:
    """Plan to give all hosts our files at once. The running members are not affected."""
    hosts = [host for _, host in sorted(state.hosts.items()) if host.old_unit]
    steps = [step for host in hosts for step in _preparation_steps(desired, host, running.get(host.node))]
    if steps:
        yield Stage("Write our files beside the old installation", tuple(steps), outlined=True)


def _preparation_steps(desired: DesiredState, host: HostState, etcd: RunningEtcd | None) -> Iterator[Step]:
    """Plan to give one host our files.

    The staged unit is written after the files that it names. The marker comes last: it marks the host as this cluster's.
    """
    cluster = desired.cluster
    name = host.node
    spec = _spec(desired, host)
    if etcd and not host.token:
        yield BeginRecord(
            name, etcd.unit, _obsolete_files(etcd, program_paths(cluster)), program_paths(cluster)
        )
        yield from _release_copy_steps(desired, host, etcd)
    if cluster.paths.wal and not log_linked(host, cluster.paths):
        yield LinkLog(name, cluster.paths.wal)
    if not host.user_exists:
        yield CreateUser(name, cluster.user, cluster.paths.data)
    files = {file.path: file for file in spec.files}
    links = {link.path: link for link in spec.links}
    unit = files.pop(Layout.UNIT)
    identity = files.pop(cluster.paths.identity)
    marker = links.pop(cluster.paths.marker)
    yield from write_steps(name, host, files.values(), spec.dirs, links.values())
    yield from write_steps(name, host, [FileSpec(Layout.STAGED_UNIT, unit.data)])
    yield from write_steps(name, host, [identity], links=[marker])


def _release_copy_steps(desired: DesiredState, host: HostState, etcd: RunningEtcd) -> Iterator[Step]:
    """Plan to copy the running programs into a release directory. A missing etcdutl comes from the official release."""
    name = host.node
    version = str(etcd.version)
    release = Layout.release(etcd.version)
    if (directory := host.paths.get(Layout.RELEASES)) and not directory.holds_files_for(user=""):
        yield SecureReleases(name)  # so that only root can change that directory
    copy = CopyRelease(
        name,
        version,
        build=etcd.debian_build,
        pid=etcd.pid,
        etcdctl=etcd.tools["etcdctl"],
        etcdutl=etcd.tools.get("etcdutl", ""),
    )
    if not etcd.lacks_etcdutl:
        yield copy
        return
    for step in release_steps(desired, host):
        if isinstance(step, InstallRelease):
            official = Layout.release(version, release)  # unpacked for a moment inside our own release
            yield replace(step, releases=release)
            yield replace(copy, etcdutl=f"{official}/etcdutl")
            yield Remove(name, f"remove {official}, of which only etcdutl was needed", (official,))
        else:
            yield step


def _obsolete_files(etcd: RunningEtcd, our_programs: tuple[str, ...]) -> tuple[str, ...]:
    """List the files that only the old unit needs. A path without "etcd", such as /etc/environment, may be shared."""
    units = [path for path in etcd.unit_property("FragmentPath") if not path.startswith(f"{Layout.UNITS}/")]
    files = (etcd.program, etcd.config_file, *etcd.environment_files(), *units)
    return tuple(path for path in files if "etcd" in path and path not in our_programs)


def _take_member(session: ConfirmedSession, desired: DesiredState, state: ClusterState, name: str) -> None:
    """Take over one member. If it does not become healthy, restart it from its old unit, and raise."""
    if name not in _pending_nodes(desired, state):  # a start that an interrupted run began has succeeded
        return
    host = state.hosts[name]
    stages = (
        *_preparation(desired, state, running={}),
        take_over_stage(_spec(desired, host), old_unit(host), state),
    )
    try:
        session.execute(Plan(f"take over {name}", stages), state)
    except Problem as problem:
        state = observe_adoption(session, desired)
        if name not in state.hosts or not taken_over(state.hosts[name]) or state.hosts[name].health.ok:
            raise
        _give_back(session, name, give_back_stage(name, old_unit(host), state), problem)


def _give_back(session: ConfirmedSession, name: str, stage: Stage, problem: Problem) -> NoReturn:
    """Restart a member from its old unit after `problem`, and end the run with both results."""
    hint = f"see `logs --node {name}`. Fix the cause and run `adopt` again, or run `adopt --undo`"
    try:
        session.take_back(Plan(f"give {name} back", (stage,)))
    except Problem as second:
        raise Failed(
            f"{name} did not come back from our unit: {problem.message}; the way back did not finish: {second.what}",
            f"`status` shows whether {name} serves; {hint}",
            problem.hosts | second.hosts,
        ) from problem
    raise Failed(
        f"{name} did not come back from our unit, so it runs from its old unit again: {problem.message}",
        hint,
        problem.hosts,
    ) from problem
