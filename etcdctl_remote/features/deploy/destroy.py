"""Take a cluster down for good: stop it and remove what deploy installed.

Data directories are moved aside with a date, so that `undo_destroy` can bring them back; only `delete_data`
deletes them, and the hosts' older copies with them. The CAs on this computer stay. The cluster token is replaced, so that
a leftover member can never join the next cluster.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.checks.misplaced_data import describe_changed_paths
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.restart_member import refuse_obstacles, stop_all_stages
from ...engine.rollout.uninstall import OUR_DATA, installed_paths, kept_log_files, uninstall_steps
from ...engine.session.consent import Consent
from ...engine.session.ownership import may_change, refuse_foreign, refuse_other_store
from ...engine.session.session import Session
from ...errors import Failed, Refused
from ...observed.diagnosis.data_loss import data_paths, describe_missing, runs_without_data
from ...observed.state import ClusterState, Data, HostState, quorum
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.step import Plan, Stage
from ...values.dangers import Circumstance, Danger, Purpose
from . import old_copies
from .old_copies import OldCopies
from .past_destroys import half_moved
from .unlisted_members import refuse_unlisted, unlisted_members, with_unlisted

NOT_ETCD = {Data.OTHER: "files that are not etcd's"}
DATA_DELETED = "data directories are DELETED"
UNLISTED_MEMBER_WARNING = (
    "it KEEPS ALL DATA and its private keys, and may still run. "
    "If its host exists, stop etcd and wipe it by hand"
)


def destroy(session: Session, consent: Consent, *, delete_data: bool, outdated: bool = False) -> Plan:
    """Destroy the cluster after the operator has typed its name. Observe again before reporting success.

    `outdated` is the flag `--outdated`: go on although the cluster has members that the inventory lacks.
    """
    cluster = session.cluster
    generation = require_certificates(session)

    def plan_for(state: ClusterState) -> Plan:
        now = f"{datetime.now(UTC):%Y%m%dT%H%M%S}"
        dates = dict.fromkeys(state.hosts, now) | half_moved(session, state)  # or an earlier run's date
        ours = [name for name, host in state.hosts.items() if may_change(cluster, host, generation.token)]
        copies = old_copies.read_old_copies(session, ours) if delete_data else {}
        return plan(cluster, state, dates, token=generation.token, delete_data=delete_data, copies=copies)

    state = session.observe(installed_paths(cluster))
    refuse_other_store(cluster, generation, state)
    destroy_plan = plan_for(state)
    unlisted = unlisted_members(cluster, state) if destroy_plan else {}
    if not outdated:
        refuse_unlisted(unlisted, "If their hosts are lost for good, add --outdated")
    destroy_plan = with_unlisted(destroy_plan, unlisted, UNLISTED_MEMBER_WARNING)
    if not destroy_plan and generation.credentials:  # the hosts are clean, but the store is not
        destroy_plan = replace(destroy_plan, notes=(_only_record_note(cluster, generation),))
    elif not destroy_plan:
        return destroy_plan
    destroy_plan = _with_dangers(cluster, destroy_plan, delete_data=delete_data)
    # No canary (a client that keeps writing, to measure the disruption): all members stop for good.
    if not confirm_and_execute(session, consent, destroy_plan, state, canary=False):
        return destroy_plan
    if remaining := plan_for(session.observe(installed_paths(cluster))):
        raise Failed("not everything was removed", "run the task again to remove the rest", remaining.by_host)
    session.certs.save(generation.with_new_token())
    return destroy_plan


def _with_dangers(cluster: ClusterSpec, destroy_plan: Plan, *, delete_data: bool) -> Plan:
    """Add the dangers that make the plan ask for the cluster's name. The deletion comes last, just above the question."""
    dangers = [
        Danger(Purpose.DESTROYS, f"this permanently stops {cluster.name} and removes it from all its hosts")
    ]
    if delete_data and destroy_plan.stages:
        dangers.append(Danger(Purpose.DESTROYS, DATA_DELETED))
    return replace(destroy_plan, dangers=(*destroy_plan.dangers, *dangers))


def _only_record_note(cluster: ClusterSpec, generation: Generation) -> str:
    """Say what is left to do if the hosts are clean but the certificate store still records the cluster."""
    formed = f" ({generation.formed})" if generation.formed else ""
    return (
        f"no host has anything of this cluster; its record{formed} is removed from certs/{cluster.name}, so the next "
        "deploy creates a new cluster"
    )


def plan(
    cluster: ClusterSpec,
    state: ClusterState,
    dates: Mapping[str, str],
    *,
    token: str,
    delete_data: bool,
    copies: Mapping[str, OldCopies] = frozendict(),
) -> Plan:
    """Stop all members first. Then remove the data, and last the files that say which cluster a host belongs to.

    `dates` has, by node, the date under which its data is moved aside. `copies` are deleted with the data.
    """
    refuse_unreachable(state)
    our_hosts = {name: host for name, host in sorted(state.hosts.items()) if may_change(cluster, host, token)}
    foreign = {
        name: f"has an etcd that is not part of this {cluster.name} cluster ({host.unit.fragment or cluster.paths.data})"
        for name, host in state.hosts.items()
        if name not in our_hosts and (host.unit.running or host.data in (Data.MEMBER, Data.NO_LOG))
    }
    refuse_foreign(foreign)
    _refuse_changed_paths(cluster, our_hosts)
    refuse_obstacles(state, (name for name, host in our_hosts.items() if host.unit.stray))
    removals = tuple(
        step
        for name, host in our_hosts.items()
        for step in uninstall_steps(cluster, host, dates[name], delete_data, for_undo=not delete_data)
    )
    deletions = tuple(
        step for name, on_host in copies.items() for step in old_copies.deletion_steps(cluster, name, on_host)
    )
    running = [name for name, host in our_hosts.items() if not host.unit.idle]
    all_stopped = conditions.none_runs(tuple(our_hosts))
    stages = (
        *stop_all_stages(cluster, running, state),
        Stage("Delete the older copies of the data", deletions, gate=all_stopped),
        Stage("Remove what was installed", removals, gate=all_stopped),
    )
    note = (
        DATA_DELETED
        if delete_data
        else "data directories are moved aside with a date; the CAs on this computer are kept. "
        "`destroy --undo` brings the cluster back"
    )
    notes = (
        note,
        *(line for host in our_hosts.values() for line in _kept_directories(cluster, host)),
        *old_copies.kept_notes(copies),
        *kept_log_files(cluster, our_hosts),
    )
    destruction = Plan(
        f"destroy {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        notes if running or deletions or removals else (),
    )
    dangers = old_copies.deletion_dangers(copies) if delete_data else _undo_dangers(cluster, state)
    return destruction.with_dangers(dangers)


def _refuse_changed_paths(cluster: ClusterSpec, our_hosts: Mapping[str, HostState]) -> None:
    """Refuse if a host uses other paths than the inventory: its private keys and its marker would be left behind."""
    differences = {
        name: describe_changed_paths(cluster, host, links=True) for name, host in our_hosts.items()
    }
    if elsewhere := {name: difference for name, difference in differences.items() if difference}:
        raise Refused.unchanged(
            f"destroy would miss some files of {cluster.name}",
            "follow the advice for each host above. If only some hosts have the new paths yet, run `deploy` first",
            elsewhere,
        )


def _kept_directories(cluster: ClusterSpec, host: HostState) -> Iterator[str]:
    """Name the directories that stay because they may not be this cluster's."""
    for path, data in data_paths(cluster, host):
        if data not in (Data.ABSENT, *OUR_DATA):
            yield f"{host.node}: {path} is kept: it holds {NOT_ETCD.get(data, data)}"


def _undo_dangers(cluster: ClusterSpec, state: ClusterState) -> Iterator[Danger]:
    """Name the members that run without their data, if too few others have theirs for `destroy --undo`."""
    without_data = {name: host for name, host in state.hosts.items() if runs_without_data(cluster, host)}
    with_data = {name for name, host in state.hosts.items() if host.data is Data.MEMBER} - without_data.keys()
    if len(with_data) >= quorum(len(cluster.nodes)):
        return
    for name, host in sorted(without_data.items()):
        yield Danger(
            Circumstance.GIVES_UP_WRITES,
            f"{name} is running, but {describe_missing(cluster, host)}: its data is lost when it stops, and "
            "`destroy --undo` cannot bring the cluster back",
        )
