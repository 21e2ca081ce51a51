"""Plan a change to a cluster that has a quorum: files, starts, restarts, new peer URLs and certificates. Pure."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from ...desired.host.spec import HostSpec
from ...observed.data.location import directory
from ...observed.member.etcdctl import argv
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, HostState
from ...plan import conditions
from ...plan.step import Plan, Stage, Step
from ...plan.steps.membership import MoveMember
from ...plan.steps.node import RestartAsUser
from . import membership, switch_certificates
from .checks.data_unchanged import data_unchanged
from .checks.member_list import moving_voters
from .checks.quorum_refusals import auth_refusal
from .desired_state import DesiredState, runs_outdated
from .first_start import awaits_first_start, failing_first_starts, set_aside_stages, still_awaited
from .install import deploy_plan, install_steps
from .plan_notes import notes, with_stalled
from .restart_member import RESTART_DEADLINE, order, peer_url_stages, restart_stages, start_steps


def plan_rolling(desired: DesiredState, state: ClusterState) -> Plan:
    """Plan the writes that need no restart on all hosts at once, and the restarts one by one, the leader last.

    Unhealthy members restart first. That costs no quorum, and the gate lets no other member restart
    while they are unhealthy.
    """
    cluster = desired.cluster
    hosts = {node.name: state.hosts[node.name] for node in desired.cluster.nodes}
    awaited = [name for name in hosts if awaits_first_start(desired, state, name)]  # founders, never started
    specs = {
        name: desired.spec(cluster.node(name), hosts[name], formed=name not in awaited) for name in hosts
    }
    stopping = failing_first_starts(state, awaited)  # they are stopped, cleared and started again
    down = [name for name in hosts if not hosts[name].unit.running]
    restart = [
        name for name in hosts if name not in down + awaited and runs_outdated(specs[name], hosts[name].unit)
    ]
    if restart and state.denied:  # etcd's auth denies our health checks
        raise auth_refusal(desired, state)
    not_restarting = [specs[name] for name in hosts if name not in restart]
    writes, switches = _without_restart(desired, state, not_restarting)
    rewritten = [step.host for step in writes if step.host not in state.serving]  # may recover by that
    stages = (
        *set_aside_stages(cluster, state, stopping, still_awaited(desired, stopping)),
        Stage("Write files", tuple(writes)),
        *_peer_urls_first(desired, state, hosts.keys() - restart),
        Stage(
            "Start the members that are down",
            start_steps(cluster, state, down, desired.generation),
            gate=data_unchanged(desired, state, down),
            until=conditions.all_serve(down),
            deadline=RESTART_DEADLINE,
        ),
        *_rolling_restart_stages(desired, state, specs, order(restart, state), down + rewritten),
        *switches,
    )
    plan = deploy_plan(desired, stages, notes(desired, [specs[name] for name in restart], state))
    return with_stalled(desired, plan, state)


def _without_restart(
    desired: DesiredState, state: ClusterState, specs: Iterable[HostSpec]
) -> tuple[list[Step], list[Stage]]:
    """Return the writes for all hosts at once, and a switch (a stage) for each serving member with new certificates."""
    writes = []
    switches = []
    for spec in specs:
        host = state.hosts[spec.node]
        node = desired.cluster.node(spec.node)
        if host.health.serves_reads and (steps := switch_certificates.write_steps(desired, spec, host)):
            switches.append(switch_certificates.switch(desired, node, steps, list(state.serving)))
            _, spec = switch_certificates.split_off_pki(desired, spec)  # the switch writes the certificates
        writes += install_steps(desired, spec, host)
    return writes, switches


def _rolling_restart_stages(
    desired: DesiredState,
    state: ClusterState,
    specs: Mapping[str, HostSpec],
    restart_order: list[str],
    fixed_earlier: list[str],
) -> Iterator[Stage]:
    """Write each member's files and restart it. A new peer URL goes into the member list between the two.

    `fixed_earlier` are the members that earlier stages start, or give the files that they lack.
    """
    movers = moving_voters(desired, state)
    repaired = [*fixed_earlier, *restart_order, *movers]  # the gates may expect these to be healthy
    for number, name in enumerate(restart_order, 1):
        spec, chown_restart = _defer_ownership(desired, specs[name], state.hosts[name])
        writes = install_steps(desired, spec, state.hosts[name])
        stayed = data_unchanged(desired, state, [name])
        back = conditions.has_restarted(name, partial(runs_outdated, spec))
        prepare_stage, restart_stage = restart_stages(
            name, state, writes, stayed=stayed, back=back, repaired=repaired, step=chown_restart
        )
        yield prepare_stage
        if name in movers:
            restarted = restart_order[:number]  # including this member
            step = _move_step(desired, state, movers[name], restarted)
            yield from _update_peer_url(step, state, movers, already_moved=restarted, repaired=repaired)
        yield restart_stage


def _defer_ownership(
    desired: DesiredState, spec: HostSpec, host: HostState
) -> tuple[HostSpec, RestartAsUser | None]:
    """If root owns a running member's data and another user is to get it, let the restart change the owner.

    Return the spec without the data directories, and that restart step. Otherwise return `spec` and None.
    """
    user = desired.cluster.user
    data_dirs = desired.cluster.paths.directories
    data = directory(host, desired.cluster.paths.data)
    if user == "root" or data is None or data.owner != "root":
        return spec, None
    other_dirs = tuple(folder for folder in spec.dirs if folder.path not in data_dirs)
    return replace(spec, dirs=other_dirs), RestartAsUser(host.node, user=user, directories=data_dirs)


def _peer_urls_first(desired: DesiredState, state: ClusterState, names: Collection[str]) -> Iterator[Stage]:
    """Update the peer URLs of members that move without a restart: they are down, or already at the new address."""
    movers = moving_voters(desired, state)
    first = [name for name in movers if name in names]
    for number, name in enumerate(first, 1):
        step = _move_step(desired, state, movers[name], restarted=[name])
        yield from _update_peer_url(step, state, movers, already_moved=first[:number], repaired=movers)


def _update_peer_url(
    step: MoveMember,
    state: ClusterState,
    movers: Mapping[str, Member],
    already_moved: Collection[str],
    repaired: Collection[str],
) -> Iterator[Stage]:
    """Update a peer URL. Hosts may swap addresses, so a member that still has this one gets a dummy URL first."""
    for name, member in movers.items():
        if name not in already_moved and step.peer_url in member.peer_urls:
            dummy_url = f"https://member-{member.id:x}.invalid:2380"
            free_the_url = replace(step, target=name, member_id=member.id, peer_url=dummy_url)
            yield from peer_url_stages(free_the_url, state, repaired)
    yield from peer_url_stages(step, state, repaired)


def _move_step(
    desired: DesiredState, state: ClusterState, member: Member, restarted: Sequence[str]
) -> MoveMember:
    """Build the step that gives the last member of `restarted` its inventory address in the member list.

    The request goes to a member that has not restarted yet, or else to the first that has, at its new address.
    """
    name = restarted[-1]
    is_only_node = len(desired.cluster.nodes) == 1
    if is_only_node or any(other not in restarted for other in state.serving):
        via, etcdctl = membership.choose_voter(state, but=() if is_only_node else restarted)
    else:
        via = restarted[0]
        etcdctl = argv(desired.cluster, desired.cluster.node(via))
    url = desired.cluster.peer_url(desired.cluster.node(name))
    return MoveMember(via, name, member.id, url, etcdctl)
