"""Start or stop all members. Stopping all stops whatever depends on etcd: it is asked for."""

from __future__ import annotations

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...installed import page
from ...observed.clusters import another
from ...observed.data_loss import (
    GUIDE,
    INSTEAD,
    advise_start,
    gone,
    lacking,
    majority_readdressed,
    moved,
    never_deployed,
    peer_of,
    runs_without_data,
    silence,
    silent,
)
from ...observed.disk import failing_on_full_disk, unmounted
from ...observed.state import ClusterState, Data, HostState, quorum
from ...pki.generation import Generation
from ...plan import gates
from ...plan.step import Plan, Stage
from ..consent import Consent
from ..ownership import identity_path, ours, refuse_other_store, restore_note_path
from ..rollout.host_checks import MASKED
from ..rollout.restart_member import start_steps, stop_all_stages
from ..rollout.restore_state import ended_by, refuse_half_swapped
from ..rollout.safety_checks import refuse_unreachable
from ..rollout.stability import settled
from ..session import Session

UP = ("active", "activating")
"""What systemd says of a unit that runs, or is started again and again."""
DEADLINE = 300.0
"""Seconds for all members to serve again: large databases take their time to load."""


def start(session: Session, consent: Consent) -> Plan:
    """Start every member that has its data and does not run."""
    now, held = _seen(session, settle=True)
    refuse_half_swapped(session.cluster, now)
    todo = ended_by(session, now, plan_start(session.cluster, now, held))
    if todo and consent.given(todo):
        session.execute(todo)
    return todo


def stop(session: Session, consent: Consent) -> Plan:
    """Stop every member that runs. Nothing is lost; nothing is answered until `start`.

    The question may have stood unanswered for minutes, so what would be lost is looked for again.
    """
    todo = plan_stop(session.cluster, *_seen(session))
    if todo and consent.given(todo):
        todo = plan_stop(session.cluster, *_seen(session))
        session.execute(todo)
    return todo


def _seen(session: Session, *, settle: bool = False) -> tuple[ClusterState, Generation | None]:
    """Observe, and read the certificates, whose token says whose a host is; None without any here."""
    held, nodes = session.held(), session.cluster.nodes
    paths = {
        node.name: (identity_path(session.cluster), restore_note_path(session.cluster)) for node in nodes
    }
    now = settled(lambda: session.observe(paths), len(nodes)) if settle else session.observe(paths)
    refuse_other_store(session.cluster, held, now)
    return now, held


MAJORITY = (
    "each line names what to do; a majority of the data lost for good: "
    f'{page("docs/operations.md")}, "A lost quorum"'
)


def plan_start(cluster: ClusterSpec, now: ClusterState, held: Generation | None = None) -> Plan:
    """Start who can be: a majority is enough, and a host that cannot be reached must not prevent it.

    A member without its data is never started: it could bootstrap, or join having forgotten.
    """
    if not now.hosts:
        refuse_unreachable(now)
    token = held.token if held else None
    known = {member.name for member in now.members if member.started}
    unsafe = {
        name: why
        for name, host in now.hosts.items()
        if (why := _unsafe(cluster, host, token, listed=name in known) or another(now, host))
    }
    able = {name: host for name, host in now.hosts.items() if name not in unsafe}
    unseen = dict(now.unreachable)
    left_out = unsafe | unseen
    voting = {
        name
        for name in unsafe
        if runs_without_data(cluster, now.hosts[name]) and ours(cluster, now.hosts[name], token)
    }
    if not able and not voting:
        fresh = len(never_deployed(now)) == len(now.hosts)
        hint = "`deploy`" if fresh else "each line names what to do"
        raise Refused(f"no node of {cluster.name} has a member to start", hint, left_out)
    count, size = len(able) + len(voting), now.size(len(cluster.nodes))
    if not now.has_quorum and count < quorum(size):
        raise Refused(
            f"only {count} of {size} members of {cluster.name} could run: that is no quorum",
            f"make {' and '.join(unseen)} reachable; lost for good? {INSTEAD}, then `recover`"
            if unseen
            else MAJORITY,
            left_out,
        )
    _refuse_moved(cluster, now)
    down = [name for name, host in sorted(able.items()) if not host.unit.running]
    stage = Stage(
        "Start all members",
        start_steps(cluster, down, held),
        until=gates.all_serve(tuple(able)),
        deadline=DEADLINE,
    )
    missing = sorted(left_out.keys() - voting)
    full = [] if down else [*failing_on_full_disk(now).values()]
    mute = [] if down else [name for name in silent(now) if name in able]
    notes = [_left_out(name, why, now, runs=name in voting) for name, why in sorted(left_out.items())]
    return Plan(
        f"start {cluster.name}",
        (stage,) if down else (),
        (*notes, *(f"{name} {silence(now, name)}" for name in mute), *full),
        left_out=tuple(missing),
        incomplete=bool(mute or full) or any(name in unsafe or name in now.theirs for name in missing),
    )


def _refuse_moved(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse where members run in vain at addresses that the inventory does not have any more."""
    if majority_readdressed(cluster, now) and all(
        now.hosts[name].unit.active in UP for name in moved(cluster, now)
    ):
        raise Refused(
            f"the members of {cluster.name} run at the addresses that they had, and have no quorum; nothing was changed",
            advise_start(cluster, now),
            {name: f"its unit says {peer_of(now.hosts[name])}" for name in moved(cluster, now)},
        )


def _left_out(name: str, why: str, now: ClusterState, *, runs: bool) -> str:
    """Say of a node why it is not started, and what to do."""
    if runs:
        return f"{name} runs, but {why}; it will not come back after a restart"
    if name in now.unreachable and name not in now.theirs:
        why += "; whether it runs is not known: mend the way there, then `start` again"
    return f"{name} is not started: {why}"


def _unsafe(cluster: ClusterSpec, host: HostState, token: str | None, *, listed: bool) -> str:
    """Say why a member must not be started; `listed`: whether others know it as one that was ready once."""
    if host.unit.enabled == "masked":
        return MASKED
    if way := unmounted(host):
        return way
    if what := gone(cluster, host):
        if host.marker is None and listed:
            return f"{what}, and the others list it as a member: `replace-node --name {host.node}`"
        if host.marker is None:
            return (
                f"etcd {'was never ready' if host.told else 'is not installed'} there, and {what}: `deploy`"
            )
        return f"{what}: a member without its data must be replaced, never started ({GUIDE})"
    if host.data is not Data.MEMBER:
        return f"what its data directory holds is {host.data}: look there, then `start` again"
    if host.missing and not host.unit.running:
        return f"it would not start: {lacking(host)}"
    if host.told is None:
        return "there is data, but no etcd of ours: `deploy` installs it, or names what helps"
    return "" if ours(cluster, host, token) else f"the etcd that is installed there is not {cluster.name}'s"


def plan_stop(cluster: ClusterSpec, now: ClusterState, held: Generation | None = None) -> Plan:
    """Stop all: no order keeps a quorum when everybody goes."""
    token = held.token if held else None
    refuse_unreachable(now)
    up = {
        name: host
        for name, host in sorted(now.hosts.items())
        if host.unit.active not in ("inactive", "failed")
    }
    strangers = {
        name: f"runs an etcd that is not {cluster.name}'s ({host.unit.fragment})"
        for name, host in up.items()
        if not ours(cluster, host, token)
    }
    if strangers:
        raise Refused(
            "this inventory does not own every etcd it names", "take those nodes out of it", strangers
        )
    _refuse_hollow(cluster, now)
    note = (
        f"every client of {cluster.name} stops working: a Kubernetes control plane turns read-only "
        "or dead, Patroni demotes its primary; nothing is lost, and `start` brings it back"
    )
    return Plan(f"stop {cluster.name}", tuple(stop_all_stages(cluster, up, now)), (note,) if up else ())


def _refuse_hollow(cluster: ClusterSpec, now: ClusterState) -> None:
    """Stop nobody for good: a member whose data was removed under it does not come back."""
    found = {
        name: gone(cluster, host) for name, host in now.hosts.items() if runs_without_data(cluster, host)
    }
    if not found:
        return
    size = now.size(len(cluster.nodes))
    left = sum(host.data is Data.MEMBER and name not in found for name, host in now.hosts.items())
    lost = f": only {left} of {size} could, which is no quorum" if left < quorum(size) else ""
    raise Refused(
        f"stopped, {', '.join(sorted(found))} would not start again{lost}; nothing was changed",
        f"`backup`, then `replace-node --name {next(iter(found))}`, one at a time while the cluster serves; to stop all the "
        "same: `sudo systemctl stop etcd` on each host",
        {name: f"runs, but {what}" for name, what in found.items()},
    )
