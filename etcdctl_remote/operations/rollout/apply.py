"""What every change of the hosts shares: check, confirm, run, verify."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from ...acquire import Archive, acquire, look
from ...desired.inventory.model import Version
from ...errors import Problem, UsageError, refuse_mistakes
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...plan.keys import refuse_recorded
from ...plan.permit import risks
from ...plan.step import Plan
from ...plan.steps.node import InstallUnit, RestartEtcd, StartEtcd
from ..consent import Consent
from ..deploy.moved_aside import backed_up
from ..session import Session, cache_dir
from .canary import watched
from .check_certificates import refuse_misfit
from .check_settings import refuse_unstartable
from .desired_state import Wish, formed
from .membership_checks import moving
from .plan_notes import with_unsigned
from .safety_checks import refuse_unsafe
from .switch_certificates import refuse_unlisted, restarting, turning
from .verify import prove, refuse_silent, seen


def carried_out(
    session: Session,
    consent: Consent,
    want: Wish,
    plan: Callable[[Wish, ClusterState], Plan],
    before: Wish | None = None,
    sign: Callable[[Generation], Generation] | None = None,
) -> Plan:
    """Bring the hosts to `want` by what `plan` plans, and prove that nothing is left to do.

    `before` is what else `plan` compares the hosts with. What others sign, or a sealed key, is signed (by
    `sign`, if more than leaves is) after the plan was agreed to: one that is declined leaves nothing behind.
    """
    generation = want.generation
    if generation.pending and sign is None:
        sign = session.signed
    now = seen(want, session, before)
    refuse_unsafe(want, now)
    refuse_unlisted(want, now)
    want = replace(want, archives=archives(session, want.cluster.version, now, consent.dry_run))
    todo = with_unsigned(plan(want, now), want)
    if todo and not formed(now) and (backups := backed_up(want.cluster)):
        todo = replace(todo, notes=(*todo.notes, backups))
    if todo and not consent.dry_run:
        if not sign:
            refuse_misfit(session, want, now, turning(todo), restarting(todo))
        _refuse_unready(session, want, now, todo)
    if (todo and not consent.given(todo)) or consent.dry_run:
        return todo
    session.remember(generation, now)
    if todo and sign:
        generation = sign(generation)
        want = replace(want, generation=generation)
        todo = plan(want, now)
        refuse_misfit(session, want, now, turning(todo), restarting(todo))
    if todo:
        session.save(generation)
        with watched(session, todo, on=now.has_quorum):
            session.execute(todo)
            now = prove(want, session, risks(todo))
        session.remember(generation, now)
        refuse_silent(now)
    return todo


def _refuse_unready(session: Session, want: Wish, now: ClusterState, todo: Plan) -> None:
    """Refuse hosts, units and networks on which the plan would not succeed."""
    from ...preflight import checks, unit
    from .check_links import refuse_cut_off, refuse_cutting_off

    written = {step.host for stage in todo.stages for step in stage.steps if isinstance(step, InstallUnit)}
    away = bool(moving(want, now))
    scope = checks.Scope(not formed(now) or away, away, units=unit.customised(want.cluster, written))
    checks.refuse_failing(want.cluster, want.generation, session.fleet, scope)
    refuse_recorded(session.fleet, todo)
    if formed(now):
        refuse_cut_off(session, want.generation, now)
        if not away:
            refuse_cutting_off(session, want.generation, now, restarting(todo), leaves=False)
        started = {
            s.host for stage in todo.stages for s in stage.steps if isinstance(s, StartEtcd | RestartEtcd)
        }
        refuse_unstartable(session, want, now, written & started)


def all_archives(
    session: Session,
    releases: Iterable[Version],
    now: ClusterState,
    dry_run: bool,
    why: Mapping[Version, str] | None = None,
) -> dict[tuple[str, Version], Archive]:
    """Get each release for every architecture that some host still lacks it for; UsageError names all that are not there.

    `why` says of those that nobody asked for what they are needed for.
    """
    found: dict[tuple[str, Version], Archive] = {}
    absent: list[UsageError] = []
    for version in releases:
        try:
            there = archives(session, version, now, dry_run)
        except UsageError as error:
            about = f"stop-over {version}, because {why[version]}: " if why and why.get(version) else ""
            absent.append(UsageError(f"{about}{error.message}", error.hint))
        else:
            found |= {(arch, version): archive for arch, archive in there.items()}
    refuse_mistakes(absent)
    return found


def _unpublished(session: Session, version: Version, arch: str) -> UsageError | None:
    """Say that a release is not there; one that only cannot be asked for now is told, and the plan stands."""
    try:
        look(session.cluster.release, version, arch, cache_dir(), session.ways.tell)
    except UsageError as error:
        return error
    except Problem as problem:
        session.ways.tell(f"whether etcd {version} can be had is not known: {problem.message}")
    return None


def archives(session: Session, version: Version, now: ClusterState, dry_run: bool) -> Mapping[str, Archive]:
    """Get a release for every architecture that some host still lacks it for."""
    lacking = {host.arch for host in now.hosts.values() if str(version) not in host.releases}
    if dry_run:
        refuse_mistakes(filter(None, (_unpublished(session, version, arch) for arch in sorted(lacking))))
        return {arch: Archive(Path(f"etcd-v{version}-linux-{arch}.tar.gz"), "", 0) for arch in lacking}
    found: dict[str, Archive] = {}
    absent: list[UsageError] = []
    for arch in sorted(lacking):
        try:
            found[arch] = acquire(session.cluster.release, version, arch, cache_dir(), session.ways.tell)
        except UsageError as error:
            absent.append(error)
    refuse_mistakes(absent)
    return found
