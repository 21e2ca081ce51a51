"""The phases that every change of the hosts shares: observe, refuse, check, execute, verify."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from ...desired.inventory.model import Version
from ...errors import Problem, UsageError, collect_into, refuse_mistakes
from ...observed.state import AllLinks, ClusterState
from ...plan.step import Plan
from ..releases.acquire import Archive, acquire_for_hosts, check_availability, placeholder_archive
from ..releases.distribution import Source, choose_packages
from ..session.cache import cache_dir
from ..session.laptop_clock import refuse_undated
from ..session.session import ConfirmedSession, Session
from .checks.safety import refuse_unsafe
from .desired_state import DesiredState
from .stability import observe_stable
from .switch_certificates import refuse_lost_revocations, restarted_members, switched_members
from .trials.new_certificates import refuse_rejected_leaves
from .verify import paths_to_observe, refuse_stalled, verify_converged


def observe(
    session: Session,
    desired: DesiredState,
    before: DesiredState | None = None,
    *,
    links: bool = False,
    leaving: Collection[str] = (),
) -> ClusterState:
    """Observe the hosts and all paths that matter to a plan, once their state is stable.

    Pass `before` to also observe the paths of an earlier desired state. With `links` the members' links are
    observed too, so that the plan can show the risks that a gate would find in them. On the nodes that are `leaving`,
    the paths that must be uninstalled are observed too.
    """
    paths = paths_to_observe(desired)
    if before:
        paths = {
            name: tuple(dict.fromkeys((*paths[name], *earlier_paths)))
            for name, earlier_paths in paths_to_observe(before).items()
        }
    for name in paths.keys() & leaving:
        from .uninstall import installed_paths  # noqa: PLC0415 (only for a removal)

        paths[name] = tuple(dict.fromkeys((*paths[name], *installed_paths(desired.cluster)[name])))
    dials = AllLinks(session.fleet.hosts) if links else ()  # the nodes whose peer links are tested
    return session.observer.examine(observe_stable(session, paths, dials))


def refuse(desired: DesiredState, state: ClusterState) -> None:
    """Refuse hosts, data and members that `desired` cannot safely be applied to."""
    refuse_unsafe(desired, state)
    refuse_lost_revocations(desired, state)


def with_archives(
    session: Session, desired: DesiredState, state: ClusterState, *, dry_run: bool
) -> DesiredState:
    """Add the release archive for every host that lacks the wanted release."""
    return replace(desired, archives=acquire_archives(session, desired.cluster.version, state, dry_run))


def check(session: Session, desired: DesiredState, state: ClusterState, plan: Plan) -> None:
    """Refuse a plan that would fail: test its certificates, hosts, network and settings."""
    from .readiness import refuse_unready  # noqa: PLC0415 (an empty plan needs none of these checks)

    check_leaves(session, desired, state, plan)
    refuse_unready(session, desired, state, plan)


def check_leaves(session: Session, desired: DesiredState, state: ClusterState, plan: Plan) -> None:
    """Refuse leaf certificates that running members would reject.

    Placeholders that still wait for a signature cannot be tested. Call this again after `sign_certificates`.
    """
    if not desired.generation.pending_requests:
        refuse_rejected_leaves(session, desired, state, switched_members(plan), restarted_members(plan))
    check_signable(session, desired)


def check_signable(session: Session, desired: DesiredState) -> None:
    """Refuse new certificates that a wrong clock has dated. An encrypted or external CA is asked only after the yes."""
    if desired.generation.unsaved_changes:
        refuse_undated(desired.generation, session.observer.last_seen.hosts)
    if desired.generation.pending_requests:
        session.ui.skips("whether the CA signs the new certificates, and the members accept them")


def sign_certificates(session: Session, desired: DesiredState) -> DesiredState:
    """Replace the placeholders with signed certificates. Call it after the yes: a declined plan must decrypt no key."""
    return replace(desired, generation=session.certs.sign(desired.generation))


def save_and_execute(
    session: ConfirmedSession, desired: DesiredState, state: ClusterState, plan: Plan
) -> None:
    """Run the plan behind its gates. The certificates are saved first, so no host gets what the store lacks."""
    session.begin()  # starts the canary, which measures what clients see
    session.certs.record_formed(desired.generation, state)
    session.certs.save(desired.generation)
    if plan:
        session.execute(plan)


def verify(session: Session, desired: DesiredState) -> ClusterState:
    """Observe again. Fail if steps remain or a member is unhealthy."""
    state = verify_converged(desired, session)
    session.certs.record_formed(desired.generation, state)
    refuse_stalled(session, state)
    return state


def converge(session: ConfirmedSession, desired: DesiredState, state: ClusterState, plan: Plan) -> None:
    """Run the plan, and verify that the hosts have reached `desired`."""
    save_and_execute(session, desired, state, plan)
    verify(session, desired)


def acquire_all_archives(
    session: Session,
    releases: Iterable[Version],
    state: ClusterState,
    dry_run: bool,
    why: Mapping[Version, str] | None = None,
) -> dict[tuple[str, Version], Source]:
    """Get the archive of each version for every architecture that needs it. UsageError names all missing ones.

    `why` explains each intermediate version, which the operator did not ask for.
    """
    sources: dict[tuple[str, Version], Source] = {}
    errors: list[UsageError] = []
    for version in releases:
        try:
            by_arch = acquire_archives(session, version, state, dry_run)
        except UsageError as error:
            prefix = ""
            if why and why.get(version):
                prefix = f"intermediate version {version} is required because {why[version]}: "
            errors.append(UsageError(f"{prefix}{error.message}", error.hint, error.hosts))
        else:
            sources |= {(arch, version): archive for arch, archive in by_arch.items()}
    refuse_mistakes(errors)
    return sources


def _availability_error(session: Session, version: Version, arch: str) -> UsageError | None:
    """Return the error if a release does not exist. If that cannot be checked now, only warn."""
    try:
        check_availability(session.cluster.release, version, arch, cache_dir(), session.ui.tell)
    except UsageError as error:
        return error
    except Problem as problem:
        session.ui.tell(f"could not check whether etcd {version} is available: {problem.message}")
    return None


def acquire_archives(
    session: Session, version: Version, state: ClusterState, dry_run: bool
) -> Mapping[str, Source]:
    """Get the release archive for the architecture of each host that lacks it, or ask the hosts for their packages."""
    release = session.cluster.release
    if release.from_distribution:
        builds = {  # the version of each host's package; None if it lacks this etcd version
            name: host.builds.get(str(version), "") if str(version) in host.releases else None
            for name, host in state.hosts.items()
        }
        packages = choose_packages(session.fleet, version, builds, refresh=not dry_run)
        return {host.arch: packages for host in state.hosts.values()}
    lacking = {host.arch for host in state.hosts.values() if str(version) not in host.releases}
    if dry_run:
        missing_releases = (_availability_error(session, version, arch) for arch in sorted(lacking))
        refuse_mistakes(filter(None, missing_releases))
        if lacking and not release.archive:
            session.ui.skips(f"whether the download of etcd {version} has the right checksum")
        return {arch: placeholder_archive(release, version, arch) for arch in lacking}
    by_arch: dict[str, Archive] = {}
    errors: list[UsageError] = []
    for arch in sorted(lacking):
        with collect_into(errors):
            by_arch[arch] = acquire_for_hosts(release, version, arch, cache_dir(), session.ui.tell)
    refuse_mistakes(errors)
    return by_arch
