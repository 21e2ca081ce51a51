"""Plan the steps that bring every host to the desired state, from one observation. Pure.

All members start together the first time: etcd is ready only once it has a quorum, so starting them one by one
would hang. Every later restart is rolling, one member at a time, the leader last. Dangers, and what is done about
them:

- A data directory that is not this cluster's: refused, never touched.
- A member whose data is gone: refused. Started again under its old id it would have
  forgotten its votes and what it acknowledged; it must be replaced.
- An interrupted first start (no record in the log, no marker): moved aside, never deleted,
  and started again.
- An empty host beside a cluster that has already elected a leader is never "new" unless
  the cluster itself still waits for its first start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from ...desired.host.spec import HostSpec
from ...desired.inventory.model import NodeSpec, PkiSpec
from ...observed.data_location import other_data_dir
from ...observed.diagnosis.advice import downgrade_notes
from ...observed.diagnosis.data_loss import majority_readdressed
from ...observed.etcdctl import argv
from ...observed.member_state import Member
from ...observed.state import ClusterState, Data, HostState
from ...plan import conditions
from ...plan.permit import over
from ...plan.reconcile import files
from ...plan.step import Gate, Plan, Stage, Step
from ...plan.steps.membership import MoveMember
from ...plan.steps.node import CreateUser, InstallRelease, RestartEtcd, StartEtcd, StopEtcd, WriteFiles
from . import membership, switch_certificates
from .check_settings import installed
from .desired_state import DesiredState, as_paths, stale
from .first_start import as_stopped, failing, is_own, set_aside_stages, started_without_log, still_unformed
from .membership_checks import moving
from .misplaced_data import deferred, retrying_elsewhere, without
from .plan_notes import notes, with_silent
from .quorum_refusals import denied, lost_quorum, stop_by_hand
from .restart_member import RESTART_DEADLINE, order, peer_url_stages, restart_stages, start_steps
from .safety_checks import refuse_unsafe

START_DEADLINE = 60.0
"""Seconds for a first election among members that all started: it takes one or two."""


def plan(want: DesiredState, now: ClusterState) -> Plan:
    """Compute the steps of a deploy, or refuse and say what was seen.

    A downgrade in progress only adds a note. Members restart with the version they run, and no other task
    fixes a member that is down because of its unit.
    """
    refuse_unsafe(want, now)
    if not now.formed:
        return bootstrap(want, now)
    todo = without(
        rolling(want, now) if now.has_quorum else repair_without_quorum(want, now), deferred(want, now)
    )
    return replace(todo, notes=(*todo.notes, *downgrade_notes(now)))


def bootstrap(want: DesiredState, now: ClusterState) -> Plan:
    """Install everywhere, then start all at once. systemd marks each host as a member when etcd is ready.

    Members that still wait for their first quorum get a start, too: it does nothing, but they are awaited.
    """
    stopping, seen = started_without_log(now), now
    now = as_stopped(now, stopping)
    before = {node.name: want.spec(node, now.hosts[node.name], formed=False) for node in want.cluster.nodes}
    starts = {name: _start(spec, now.hosts[name]) for name, spec in before.items()}
    install = [step for spec in before.values() for step in _install(want, spec, now)]
    install += [
        installed(want, now, spec) for name, spec in before.items() if starts[name] and _untried(want, spec)
    ]
    start = [step for name, steps in starts.items() for step in steps or [StartEtcd(name, wait=True)]]
    names = [node.name for node in want.cluster.nodes]
    stages = (
        *set_aside_stages(want.cluster, seen, stopping, still_unformed),
        Stage("Install on all hosts", tuple(install)),
        Stage(
            "Start all members together",
            tuple(start),
            gate=over(start, also=_may_begin(want, seen, start)),
            until=conditions.all_serve(names),
            deadline=START_DEADLINE,
        ),
    )
    return Plan(_title(want), tuple(stage for stage in stages if stage.steps), want.cluster.warnings)


def rolling(want: DesiredState, now: ClusterState) -> Plan:
    """Write what needs no restart side by side; restart what does one by one, leader last.

    Unhealthy members restart first. That costs no quorum, and the gate lets no other member restart
    while they are unhealthy.
    """
    waiting = [node for node in want.cluster.nodes if _awaits_first_start(now, node, want)]
    settled = [node for node in want.cluster.nodes if node not in waiting]
    specs = {
        node.name: want.spec(node, now.hosts[node.name], formed=node in settled)
        for node in want.cluster.nodes
    }
    stopping = failing(now, [node.name for node in waiting])
    down = [node for node in want.cluster.nodes if not now.hosts[node.name].unit.running]
    restart = [
        node for node in settled if node not in down and stale(specs[node.name], now.hosts[node.name].unit)
    ]
    if restart and now.denied:
        raise denied(want, now)
    quiet = [node for node in want.cluster.nodes if node not in restart]
    switches = {node.name: _certificate_steps(want, specs[node.name], now) for node in quiet}
    stages = [
        *set_aside_stages(want.cluster, now, stopping, _still_awaited(want, stopping)),
        Stage("Write files", tuple(_without_restart(want, specs, switches, now))),
        *_peer_urls_first(want, now, [node.name for node in quiet]),
        Stage(
            "Start the members that are down",
            start_steps(want.cluster, [node.name for node in down], want.generation),
            gate=data_stayed(want, now, [node.name for node in down]),
            until=conditions.all_serve([node.name for node in down]),
            deadline=RESTART_DEADLINE,
        ),
    ]
    repaired = [*(node.name for node in (*down, *restart)), *moving(want, now)]
    stages += _one_by_one(want, specs, order((node.name for node in restart), now), now, repaired)
    serve = list(now.serving)
    stages += [
        switch_certificates.switch(want, want.cluster.node(name), steps, serve)
        for name, steps in switches.items()
        if steps
    ]
    said = notes(want, [specs[node.name] for node in restart], now)
    todo = Plan(_title(want), tuple(stage for stage in stages if stage.steps), said)
    return with_silent(want, todo, now)


def repair_without_quorum(want: DesiredState, now: ClusterState) -> Plan:
    """Repair members that cannot serve because of what deploy itself writes.

    Without a quorum there is no service to protect. Data directories stay untouched. If no file
    needs fixing, refuse and name the task that helps.
    """
    if majority_readdressed(want.cluster, now):
        raise lost_quorum(want, now)
    stopping, seen = retrying_elsewhere(now), now
    now = as_stopped(now, stopping)
    specs = {node.name: want.spec(node, now.hosts[node.name], formed=True) for node in want.cluster.nodes}
    install = [step for node in want.cluster.nodes for step in _install(want, specs[node.name], now)]
    outdated = [
        name
        for name, spec in specs.items()
        if now.hosts[name].unit.running and stale(spec, now.hosts[name].unit)
    ]
    gone = any(host.data is not Data.MEMBER for host in now.hosts.values())
    if gone or not (install or outdated or stopping) or (outdated and seen.uncertain):
        raise lost_quorum(want, seen)
    if stopping and seen.uncertain:
        raise stop_by_hand(want, seen, stopping)
    stop = tuple(map(StopEtcd, stopping))
    start = [step for name, spec in specs.items() for step in _start(spec, now.hosts[name])]
    stages = (
        Stage(
            "Stop the members that keep restarting with a wrong unit",
            stop,
            gate=over(stop, also=data_stayed(want, seen, stopping, conditions.no_quorum)),
        ),
        Stage("Write files", tuple(install)),
        Stage(
            "Start the members",
            tuple(start),
            gate=over(start, also=data_stayed(want, now, specs, conditions.no_quorum if outdated else None)),
            until=conditions.all_serve([node.name for node in want.cluster.nodes]),
            deadline=RESTART_DEADLINE,
        ),
    )
    note = "no quorum was found, so this plan interrupts no working member"
    return Plan(_title(want), tuple(stage for stage in stages if stage.steps), (*want.cluster.warnings, note))


def _without_restart(
    want: DesiredState,
    specs: Mapping[str, HostSpec],
    switches: Mapping[str, tuple[WriteFiles, ...]],
    now: ClusterState,
) -> Iterator[Step]:
    """Write the files of members that do not restart, except certificates that clients are using."""
    for name, steps in switches.items():
        yield from _install(want, _without_certificates(want, specs[name], steps), now)


def _certificate_steps(want: DesiredState, spec: HostSpec, now: ClusterState) -> tuple[WriteFiles, ...]:
    """Return the steps that change a healthy member's certificates. They run one member at a time."""
    host = now.hosts[spec.node]
    return switch_certificates.write_steps(want, spec, host) if host.health.serves_reads else ()


def _without_certificates(want: DesiredState, spec: HostSpec, turn: tuple[WriteFiles, ...]) -> HostSpec:
    return switch_certificates.split_off_pki(want, spec)[1] if turn else spec


def _install(want: DesiredState, spec: HostSpec, now: ClusterState) -> list[Step]:
    return installing(want, spec, now.hosts[spec.node])


def installing(want: DesiredState, spec: HostSpec, host: HostState) -> list[Step]:
    """Return the steps that bring a host's user, release and files to what is wanted."""
    steps: list[Step] = []
    if not host.user_exists:
        steps.append(CreateUser(spec.node, want.cluster.user, want.cluster.paths.data))
    version = str(want.cluster.version)
    if version not in host.releases:
        archive = want.archives[host.arch]
        steps.append(InstallRelease(spec.node, version, archive.path, archive.sha256, archive.size))
    return steps + files(spec, host)


def _untried(want: DesiredState, spec: HostSpec) -> bool:
    """Whether a first start needs a trial: our own defaults are known to work, and no member is at stake."""
    return not spec.stock or want.cluster.pki != PkiSpec()


def _start(spec: HostSpec, host: HostState) -> list[Step]:
    """Start what does not run; restart what runs with something else than we wrote."""
    if not host.unit.running:
        return [StartEtcd(spec.node, wait=True)]
    return [RestartEtcd(spec.node)] if stale(spec, host.unit) else []


def _restart(want: DesiredState, spec: HostSpec, now: ClusterState, repaired: Collection[str]) -> list[Stage]:
    """Write one member's files and restart it, unless its data was removed: it would never serve again."""
    back = conditions.restarted(spec.node, partial(stale, spec))
    return restart_stages(
        spec.node, now, _install(want, spec, now), data_stayed(want, now, [spec.node]), back, repaired
    )


def _one_by_one(
    want: DesiredState,
    specs: Mapping[str, HostSpec],
    turns: Sequence[str],
    now: ClusterState,
    repaired: Collection[str],
) -> Iterator[Stage]:
    """Write each member's files and restart it. A new peer URL goes into the member list between the two."""
    away = moving(want, now)
    for number, name in enumerate(turns, 1):
        prepare, restarting = _restart(want, specs[name], now, repaired)
        yield prepare
        if name in away:
            step = _moving(want, now, away[name], turns[:number])
            yield from _update_peer_url(step, now, away, turns[:number], repaired)
        yield restarting


def _peer_urls_first(want: DesiredState, now: ClusterState, names: Collection[str]) -> Iterator[Stage]:
    """Update the peer URLs of members that move without a restart: they are down, or already at the new address."""
    away = moving(want, now)
    first = [name for name in away if name in names]
    for number, name in enumerate(first, 1):
        yield from _update_peer_url(_moving(want, now, away[name], [name]), now, away, first[:number], away)


def _update_peer_url(
    step: MoveMember,
    now: ClusterState,
    away: Mapping[str, Member],
    gone: Collection[str],
    repaired: Collection[str],
) -> Iterator[Stage]:
    """Update a peer URL. Hosts may swap addresses, so a member that still has this one gets a dummy URL first."""
    for name, member in away.items():
        if name not in gone and step.peer_url in member.peer_urls:
            nowhere = f"https://member-{member.id:x}.invalid:2380"
            yield from peer_url_stages(
                replace(step, target=name, member_id=member.id, peer_url=nowhere), now, repaired
            )
    yield from peer_url_stages(step, now, repaired)


def _moving(want: DesiredState, now: ClusterState, member: Member, turns: Sequence[str]) -> MoveMember:
    """Build the step that gives the last of `turns` its inventory address in the member list.

    The request goes to a member that has not restarted yet, or else to the first one, at its new address.
    """
    name, nodes = turns[-1], want.cluster.nodes
    if any(other not in turns for other in now.serving) or len(nodes) == 1:
        via, etcdctl = membership.voter_to_ask(now, but=turns if len(nodes) > 1 else ())
    else:
        via, etcdctl = turns[0], argv(want.cluster, want.cluster.node(turns[0]))
    url = want.cluster.peer_url(want.cluster.node(name))
    return MoveMember(via, name, member.id, url, etcdctl)


def _awaits_first_start(now: ClusterState, node: NodeSpec, want: DesiredState) -> bool:
    """A founding member that never started: listed under the id bootstrap gave it, no data, no marker."""
    host = now.hosts[node.name]
    if host.data is Data.MEMBER or host.marker:
        return False
    founding = want.bootstrap_ids(node)[1]
    return any(member.id == founding and not member.started for member in now.members)


def _still_awaited(want: DesiredState, nodes: Collection[str]) -> Gate:
    """The members still wait for the first start of every one of `nodes`, and none is marked."""

    def gate(later: ClusterState) -> str | None:
        unseen = [
            f"{name}: {later.unreachable.get(name, 'not observed')}"
            for name in nodes
            if name not in later.hosts
        ]
        begun = [
            f"{name}: the other members no longer report that they wait for its first start"
            for name in nodes
            if name in later.hosts and not _awaits_first_start(later, want.cluster.node(name), want)
        ]
        return "; ".join(unseen + begun) or None

    return gate


def _may_begin(want: DesiredState, now: ClusterState, start: Iterable[Step]) -> Gate:
    """No host would bootstrap beside members that do not wait for it, and no data has appeared or disappeared.

    A start made meanwhile by systemd, or left by a killed run, is fine: we were about to do the same.
    """
    stayed = data_stayed(want, now, tuple(now.hosts))

    def gate(later: ClusterState) -> str | None:
        if changed := stayed(later):
            return changed
        late = [step.host for step in start if later.formed and not _joins(want, step, later)]
        if late:
            return f"the members have elected a leader since the plan was made, and are not waiting for {' '.join(late)}"
        return None

    return gate


def data_stayed(
    want: DesiredState, now: ClusterState, nodes: Collection[str], also: Gate | None = None
) -> Gate:
    """No data of `nodes` has appeared or disappeared since the plan was made, and `also` holds.

    The operator may take minutes to confirm, so the data is checked again right before the step.
    """

    def gate(later: ClusterState) -> str | None:
        changed = [what for name in nodes if (what := _changed(want, name, now, later))]
        return "; ".join(changed) or (also(later) if also else None)

    return gate


def _joins(want: DesiredState, step: Step, later: ClusterState) -> bool:
    """Whether a start does no harm beside members that have a leader: a restart needs its own gate."""
    host = later.hosts[step.host]
    begun = host.data is Data.MEMBER or host.unit.running
    node = want.cluster.node(step.host)
    return isinstance(step, StartEtcd) and (begun or _awaits_first_start(later, node, want))


def _changed(want: DesiredState, name: str, now: ClusterState, later: ClusterState) -> str | None:
    """Describe how a host's data directories changed, unless its own etcd changed them."""
    if name not in later.hosts:
        return f"{name}: {later.unreachable.get(name, 'not observed')}"
    before, after = now.hosts[name], later.hosts[name]
    if after.health.serves_reads and not before.health.serves_reads and (place := other_data_dir(after)):
        return f"{name}: its unit pointed etcd to {place}, and etcd is now running with the data there"
    began = is_own(before, after, want.generation.token)
    for was, is_ in ((before.data, after.data), (before.wal, after.wal)):
        if is_ is Data.NO_LOG and not after.unit.running:
            return (
                f"{name}: its first start was interrupted again; the next run moves the leftover files aside"
            )
        grown = is_.blank or is_ is Data.NO_LOG or (is_ is Data.MEMBER and began)
        fresh = (was.blank or was is Data.NO_LOG) and grown
        if not (was is is_ or fresh):
            return f'{name}: the state of its data directory changed from "{was}" to "{is_}"'
    return None


def as_deployed(want: DesiredState, now: ClusterState) -> ClusterState:
    """Return the state as if every host had been deployed and its member restarted."""
    hosts = {}
    for name, host in now.hosts.items():
        spec = want.spec(want.cluster.node(name), host, formed=True)
        written = as_written(host, spec)
        hosts[name] = replace(
            written, unit=replace(written.unit, digest=spec.digest, flags=tuple(spec.flags))
        )
    return replace(now, hosts=hosts)


def as_written(host: HostState, spec: HostSpec) -> HostState:
    """Return the host's state as if its files had been written, for planning the next stage."""
    unit = replace(host.unit, enabled="enabled", needs_reload=False)
    return replace(host, paths={**host.paths, **as_paths(spec)}, user_exists=True, unit=unit)


def _title(want: DesiredState) -> str:
    return f"deploy {want.cluster.name}: etcd {want.cluster.version} on {len(want.cluster.nodes)} nodes"
