"""The verbs that every change of the hosts shares: observe, refuse, check, execute, verify.

`execute` and `verify` run within `carry_out`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from ...desired.inventory.model import Version
from ...errors import Problem, UsageError, collecting, refuse_mistakes
from ...observed.state import AllLinks, ClusterState
from ...plan.key_uploads import refuse_recorded
from ...plan.step import Plan
from ...plan.steps.node import InstallUnit, RestartEtcd, StartEtcd
from ...preflight import checks, unit
from ...releases.acquire import Archive, for_hosts, look, planned
from ...releases.distribution import Source, packages
from ..session.cache import cache_dir
from ..session.session import Session
from .checks.member_list import moving
from .checks.safety import refuse_unsafe
from .desired_state import DesiredState
from .stability import settled
from .switch_certificates import refuse_lost_revocations, restarting, switching
from .trials.new_certificates import refuse_rejected_leaves
from .trials.new_settings import refuse_unstartable
from .trials.peer_links import refuse_partitioned
from .uninstall import installed
from .verify import converged, paths, refuse_stalled


def observe(
    session: Session,
    want: DesiredState,
    before: DesiredState | None = None,
    *,
    links: bool = False,
    leaving: str = "",
) -> ClusterState:
    """Observe the hosts and all paths that matter to a plan, once their state is stable.

    Pass `before` to also observe the paths of an earlier desired state. With `links` the members' links are
    observed too, so that the plan can show the risks that a gate would find in them. On the node that is `leaving`,
    all that must be uninstalled is observed.
    """
    asked = paths(want)
    if before:
        asked = {name: tuple(dict.fromkeys((*asked[name], *more))) for name, more in paths(before).items()}
    if leaving in asked:
        asked[leaving] = tuple(dict.fromkeys((*asked[leaving], *installed(want.cluster)[leaving])))
    dials = AllLinks(session.fleet.hosts) if links else ()
    return session.observer.examined(settled(session, asked, dials))


def refuse(want: DesiredState, now: ClusterState) -> None:
    """Refuse hosts, data and members that `want` cannot safely be applied to."""
    refuse_unsafe(want, now)
    refuse_lost_revocations(want, now)


def with_archives(session: Session, want: DesiredState, now: ClusterState, *, dry_run: bool) -> DesiredState:
    """Add the release archive for every host that lacks the wanted release."""
    return replace(want, archives=archives(session, want.cluster.version, now, dry_run))


def check(session: Session, want: DesiredState, now: ClusterState, todo: Plan) -> None:
    """Refuse a plan that would fail: test its certificates, hosts, network and settings. Not for a dry run."""
    check_leaves(session, want, now, todo)
    _refuse_unready(session, want, now, todo)


def check_leaves(session: Session, want: DesiredState, now: ClusterState, todo: Plan) -> None:
    """Refuse certificates that running members would reject. Stand-ins cannot be tested: call again once signed."""
    if not want.generation.pending:
        refuse_rejected_leaves(session, want, now, switching(todo), restarting(todo))


def signed(session: Session, want: DesiredState) -> DesiredState:
    """Sign the stand-in certificates. Call it after consent, so that a declined plan decrypts no key."""
    return replace(want, generation=session.certs.signed(want.generation))


def execute(session: Session, want: DesiredState, now: ClusterState, todo: Plan) -> None:
    """Run the plan behind its gates. The certificates are saved first, so no host gets what the store lacks."""
    session.guards.begin()
    session.certs.remember(want.generation, now)
    session.certs.save(want.generation)
    if todo:
        session.execute(todo)


def verify(session: Session, want: DesiredState) -> ClusterState:
    """Observe again. Fail if steps remain or a member is unhealthy."""
    now = converged(want, session)
    session.certs.remember(want.generation, now)
    refuse_stalled(session, now)
    return now


def execute_and_verify(session: Session, want: DesiredState, now: ClusterState, todo: Plan) -> None:
    """Run the plan, and see that the hosts have reached `want`."""
    execute(session, want, now, todo)
    verify(session, want)


def _refuse_unready(session: Session, want: DesiredState, now: ClusterState, todo: Plan) -> None:
    """Refuse hosts, units and networks on which the plan would not succeed."""
    written = {step.host for step in todo.steps if isinstance(step, InstallUnit)}
    away = bool(moving(want, now))
    scope = checks.Scope(not now.formed or away, away, units=unit.customised(want.cluster, written))
    checks.refuse_failing(want.cluster, want.generation, session.fleet, scope)
    refuse_recorded(session.fleet, todo)
    if now.formed:
        refuse_partitioned(session, want.generation, now)
        started = {s.host for s in todo.steps if isinstance(s, StartEtcd | RestartEtcd)}
        refuse_unstartable(session, want, now, written & started)


def all_archives(
    session: Session,
    releases: Iterable[Version],
    now: ClusterState,
    dry_run: bool,
    why: Mapping[Version, str] | None = None,
) -> dict[tuple[str, Version], Source]:
    """Get the archive of each version for every architecture that needs it. UsageError names all missing ones.

    `why` explains each intermediate version, which the operator did not ask for.
    """
    found: dict[tuple[str, Version], Source] = {}
    absent: list[UsageError] = []
    for version in releases:
        try:
            there = archives(session, version, now, dry_run)
        except UsageError as error:
            about = (
                f"intermediate version {version} is required because {why[version]}: "
                if why and why.get(version)
                else ""
            )
            absent.append(UsageError(f"{about}{error.message}", error.hint, error.hosts))
        else:
            found |= {(arch, version): archive for arch, archive in there.items()}
    refuse_mistakes(absent)
    return found


def _unpublished(session: Session, version: Version, arch: str) -> UsageError | None:
    """Return the error if a release does not exist. If that cannot be checked now, only warn."""
    try:
        look(session.cluster.release, version, arch, cache_dir(), session.ui.tell)
    except UsageError as error:
        return error
    except Problem as problem:
        session.ui.tell(f"could not check whether etcd {version} is available: {problem.message}")
    return None


def archives(session: Session, version: Version, now: ClusterState, dry_run: bool) -> Mapping[str, Source]:
    """Get a release for every architecture that some host still lacks it for, or ask the hosts for their packages."""
    if session.cluster.release.distribution:
        has = {
            name: host.builds.get(str(version), "") if str(version) in host.releases else None
            for name, host in now.hosts.items()
        }
        offered = packages(session.fleet, version, has, refresh=not dry_run)
        return {host.arch: offered for host in now.hosts.values()}
    lacking = {host.arch for host in now.hosts.values() if str(version) not in host.releases}
    if dry_run:
        refuse_mistakes(filter(None, (_unpublished(session, version, arch) for arch in sorted(lacking))))
        return {arch: planned(session.cluster.release, version, arch) for arch in lacking}
    found: dict[str, Archive] = {}
    absent: list[UsageError] = []
    for arch in sorted(lacking):
        with collecting(absent):
            found[arch] = for_hosts(session.cluster.release, version, arch, cache_dir(), session.ui.tell)
    refuse_mistakes(absent)
    return found
