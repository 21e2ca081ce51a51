"""Bring a destroyed cluster back: the certificates that it had, its data, and then what `deploy` installs.

Dangers, and what is done about them:

- A host may also have older data, of a member that was replaced. Data counts only if a majority has its date, or if
  the host's *marker* (a link to its identity file) names its member.
- Another cluster may have been deployed since. Any data in place that is not this cluster's is refused.
- A member without its data must never start. It is left out, and replaced afterwards.
- The run may be killed. All markers are written before any data moves back, so the next run knows what is in place.
  Once all files are written, the cluster looks like one that was stopped on purpose: it is left to `start`.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from ...desired.host.identity import Identity
from ...desired.host.spec import DirSpec, FileSpec, LinkSpec
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import apply, planner
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import NotOurs, Refused, mark_unchanged
from ...observed.state import ClusterState, Data, quorum
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.permit import dangers
from ...plan.step import Note, Plan, Stage
from ...plan.steps.data import ASIDE, MoveBack
from ...plan.steps.node import WriteFiles
from ...values.dangers import Circumstance, Danger
from ..backups.host_copies import read_folders_of, recency
from ..patroni import old_keys
from ..patroni.rebuild_pause import changed_leaders, stale_leaders
from .past_destroys import PastDestroy, destroys, read_moved_data

FORMER_CA = Danger(
    Circumstance.LOCKS_OUT,
    "the CA of that time comes back: applications with a certificate from today's CA are locked out",
)


def undo_destroy(session: Session, consent: Consent, date: str = "") -> Plan:
    """Undo the last destroy, or that of `date`; return the plan that was carried out."""
    cluster = require_addresses(session.cluster)
    generation = require_certificates(session)
    state = session.observe()
    refuse_unreachable(state)
    candidates = list(destroys(cluster, state, read_moved_data(session)))
    chosen = _choose_destroy(cluster, state, candidates, date)
    if not chosen.aside:  # an interrupted undo has moved all data back already
        return _with_lost(cluster, chosen, _deploy(session, consent, chosen.nodes))
    former = session.certs.store().before_destroy(generation, chosen.cluster_id)  # its certificates
    undo_plan = plan(cluster, state, chosen).then(_store_changes(generation, former))
    undo_plan = _with_lost(cluster, chosen, undo_plan.with_notes(_other_cluster_notes(candidates, chosen)))
    undo_plan = undo_plan.then(_check_old_keys(session, candidates, chosen))
    apply.acquire_archives(session, cluster.version, state, consent.dry_run)

    def show_if_dangerous(deploy_plan: Plan) -> None:
        if dangers(deploy_plan):  # the operator is then asked again
            consent.show(deploy_plan)

    def move_back_and_deploy(session: ConfirmedSession) -> None:
        session.begin()
        session.certs.save(former)
        session.execute(undo_plan)
        # The operator's yes covers the deploy too, so its plan is shown only if it has dangers.
        agreed = replace(consent, yes=True, show=show_if_dangerous, extend=lambda plan: plan)
        _deploy(session, agreed, chosen.nodes)

    # No canary (a client that keeps writing, to measure the disruption): no member runs yet.
    confirm_and_execute(session, consent, undo_plan, state, move_back_and_deploy, canary=False)
    return undo_plan


def _choose_destroy(
    cluster: ClusterSpec, state: ClusterState, candidates: list[PastDestroy], date: str
) -> PastDestroy:
    """Choose the destroy to undo, by the markers on the hosts. A marker without a unit is from an interrupted undo."""
    marked = [host for host in state.hosts.values() if host.marker]
    marked_ids = {host.marker.cluster_id for host in marked if host.marker}
    of_other_clusters = [destroyed for destroyed in candidates if destroyed.cluster_id not in marked_ids]
    other_date = of_other_clusters[0].date if of_other_clusters else ""
    deployed_since = other_date and marked and all(host.installed for host in marked)
    if state.has_quorum or deployed_since:
        hint = "see `status`"
        if other_date:
            hint += f"; for the cluster from before, run `backup` and `destroy`, then `destroy --undo --date {other_date}`"
        raise Refused.unchanged(f"{cluster.name} is installed", hint)
    for destroyed in candidates:
        fits_all_markers = marked_ids <= {destroyed.cluster_id}
        if fits_all_markers and (not date or date == destroyed.date):
            return destroyed
    in_place = tuple(host.node for host in marked if host.data is Data.MEMBER)
    if len(marked_ids) == 1 and len(in_place) >= quorum(len(cluster.nodes)):
        return PastDestroy(date, marked_ids.pop(), aside={}, in_place=in_place)
    raise mark_unchanged(_nothing_found(cluster, [destroyed.date for destroyed in candidates], date))


def _nothing_found(cluster: ClusterSpec, dates: list[str], date: str) -> Refused:
    which = f"the destroy of {date}" if date else "a destroy"
    where = f"it would be in {cluster.paths.data}.DATE; see `backup.list`"
    hint = f"the dates are {', '.join(dates)}" if dates else where
    return Refused(f"no majority of the hosts has data from {which} that can be put back", hint)


def plan(cluster: ClusterSpec, state: ClusterState, destroyed: PastDestroy) -> Plan:
    """Plan to move the data back. The deploy that follows can be planned only once the data is in place."""
    hosts = (state.hosts[name] for name in destroyed.aside)
    if occupied := [host.node for host in hosts if not (host.unit.idle and host.data.blank)]:
        raise NotOurs.unchanged(
            f"another etcd uses {cluster.paths.data} on {', '.join(occupied)}", "see `status`"
        )
    marks = (_mark_step(cluster, name, identity) for name, (_, identity) in destroyed.aside.items())
    paths = cluster.paths.directories[::-1]  # the log first, so that data in place always has its log
    moves = (MoveBack(name, path, date) for name, (date, _) in destroyed.aside.items() for path in paths)
    stages = (
        Stage("Mark the hosts", tuple(marks)),
        Stage("Move the data back", tuple(moves), gate=conditions.none_runs(tuple(destroyed.aside))),
    )
    notes = (
        Note.fact(
            f"then etcd is installed and started as by `deploy`, as cluster {destroyed.cluster_id:x} again"
        ),
        f"the inventory must have the etcd version ({cluster.version}) and the addresses that the members had",
    )
    title = f"undo the destroy of {cluster.name} ({destroyed.date} UTC)"
    return Plan(title, stages, notes)


def _check_old_keys(session: Session, candidates: list[PastDestroy], chosen: PastDestroy) -> Plan:
    """Say which locks and leader keys come back. Refuse if Patroni has chosen another primary in a later cluster."""
    data = session.cluster.paths.data
    old = old_keys.newest(session, _directories(data, chosen))
    warnings = Plan("").with_notes(old.notes(with_patroni=True))
    later_clusters = [
        other for other in candidates if other.date > chosen.date and other.cluster_id != chosen.cluster_id
    ]
    if not (later_clusters and old.scopes):  # a scope is one Patroni cluster
        return warnings.with_notes(stale_leaders(old))
    later_keys = (old_keys.newest(session, _directories(data, other)) for other in later_clusters)
    if harm := "; ".join(line for keys in later_keys for line in changed_leaders(old, keys)):
        raise Refused.unchanged(
            f"if the data of {chosen.date} is moved back as it is, {harm}",
            f"a restore keeps the primary: run `restore --from {_name_copy(session, chosen)}`",
        )
    return warnings.with_dangers(Danger(Circumstance.STALE_LEADER, note.text) for note in stale_leaders(old))


def _name_copy(session: Session, destroyed: PastDestroy) -> str:
    """Of the folders that this destroy moved aside, name the newest, as `restore --from` takes it."""
    paths = session.cluster.paths
    folders = (
        folder
        for node, places in _directories(paths.data, destroyed).items()
        for folder in read_folders_of(session.fleet.hosts[node], paths)
        if folder.path in places
    )
    return str(max(folders, key=recency, default="NODE:NAME"))


def _directories(data: str, destroyed: PastDestroy) -> dict[str, tuple[str, ...]]:
    """Say where each node's data lies: beside its data directory, or in it if that is a mount point."""
    return {node: (f"{data}.{date}", f"{data}/{ASIDE}.{date}") for node, (date, _) in destroyed.aside.items()}


def _with_lost(cluster: ClusterSpec, destroyed: PastDestroy, plan: Plan) -> Plan:
    """Name the nodes that have no data from this destroy as left out, so that the task exits 1."""
    lost = tuple(node.name for node in cluster.nodes if node.name not in destroyed.nodes)
    notes = (
        f"{name} has no data of that date: afterwards, run `replace-node --name {name}`" for name in lost
    )
    return replace(plan.with_notes(notes), left_out=lost, incomplete=bool(lost))


def _store_changes(generation: Generation, former: Generation) -> Plan:
    """Say how the certificate store goes back. Other CAs lock out the clients that have today's certificates."""
    changes = Plan("").with_notes(
        Note.fact(f"the certificate store changes: {change}") for change in former.change_lines
    )
    return changes if former.ca_bundle == generation.ca_bundle else changes.with_dangers([FORMER_CA])


def _mark_step(cluster: ClusterSpec, name: str, member: Identity) -> WriteFiles:
    paths = cluster.paths
    identity = FileSpec(paths.identity, member.encode())
    marker = LinkSpec(paths.marker, "identity")
    return WriteFiles(
        name, "mark the host as a member again", (identity,), (DirSpec(paths.config, 0o750),), (marker,)
    )


def _other_cluster_notes(candidates: list[PastDestroy], chosen: PastDestroy) -> Iterator[str]:
    for other in candidates:
        if other.cluster_id != chosen.cluster_id:
            yield f"the hosts also have the data of another cluster: for that, add `--date {other.date}`"


def _deploy(session: Session, consent: Consent, nodes: set[str]) -> Plan:
    """Deploy to the nodes that have their data. If a node is missing, the result is not verified against the inventory."""
    cluster = require_addresses(session.cluster)
    generation = session.certs.prepare(moving=True)
    apply_plan = apply.converge if len(nodes) == len(cluster.nodes) else apply.save_and_execute
    session = session.among(nodes)
    desired = DesiredState(session.cluster, generation if consent.dry_run else session.certs.sign(generation))
    state = apply.observe(session, desired)
    desired = apply.with_archives(session, desired, state, dry_run=consent.dry_run)
    deploy_plan = planner.plan(desired, state)
    roll_out = partial(apply_plan, desired=desired, state=state, plan=deploy_plan)
    confirm_and_execute(session, consent, deploy_plan, state, roll_out, canary=False)
    return deploy_plan
