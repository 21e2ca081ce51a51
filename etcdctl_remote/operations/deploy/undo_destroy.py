"""Bring a destroyed cluster back: its state of the certificate store, its data, and then what `deploy` installs.

Dangers, and what is done about them:

- A host may also have older data, of a member that was replaced. Only the date that a majority has counts.
- Another cluster may have been deployed since. Any data in place that is not this cluster's is refused.
- A member without its data must never start. It is left out, and replaced afterwards.
- The run may be killed. All markers are written before any data moves back, so the next run knows what is in place.
  Once all files are written, the cluster looks like one that was stopped on purpose: it is left to `start`.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ...desired.host.identity import Identity
from ...desired.host.spec import DirSpec, FileSpec, LinkSpec
from ...desired.inventory.model import ClusterSpec
from ...errors import NotOurs, Refused, unchanged
from ...observed.state import ClusterState, Data, quorum
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.step import Fact, Plan, Stage
from ...plan.steps.data import ASIDE, MoveBack
from ...plan.steps.node import WriteFiles
from ...values.codes import Coded
from ..carry_out import carry_out
from ..patroni import old_keys
from ..patroni.pause import changed_leaders, stale_leaders
from ..rollout import apply, planner
from ..rollout.checks.safety import refuse_unreachable
from ..rollout.desired_state import DesiredState
from ..rollout.lost_certificates import require_certificates
from ..session.consent import Consent
from ..session.session import Session, resolved
from .destroyed import Destroyed, destroys, moved_data


def undo_destroy(session: Session, consent: Consent, date: str = "") -> Plan:
    """Undo the last destroy, or that of `date`; return the plan that was carried out."""
    cluster = resolved(session.cluster)
    held = require_certificates(session)
    state = session.observe()
    refuse_unreachable(state)
    found = list(destroys(cluster, state, moved_data(session)))
    chosen = _chosen(cluster, state, found, date)
    if not chosen.aside:
        return _with_lost(cluster, chosen, _deploy(session, consent, chosen.nodes))
    former = session.certs.store().before_destroy(held, chosen.cluster_id)
    notes = (*_store_notes(held, former), *_other_dates(found, chosen))
    todo = _with_lost(cluster, chosen, plan(cluster, state, chosen).with_notes(notes))
    todo = todo.then(_old_keys(session, found, chosen))
    apply.archives(session, cluster.version, state, consent.dry_run)

    def run(session: Session) -> None:
        session.guards.begin()
        session.certs.save(former)
        session.execute(todo)
        agreed = replace(consent, yes=True, show=lambda plan: None, extend=lambda plan: plan)
        _deploy(session, agreed, chosen.nodes)

    carry_out(session, consent, todo, state, run, canary=False)
    return todo


def _chosen(cluster: ClusterSpec, state: ClusterState, found: list[Destroyed], date: str) -> Destroyed:
    """Markers on the hosts decide which cluster is meant. Without a unit, they are those of an interrupted undo."""
    marked = [host for host in state.hosts.values() if host.marker]
    ids = {host.marker.cluster_id for host in marked if host.marker}
    other = next((each.date for each in found if each.cluster_id not in ids), "")
    if state.has_quorum or (other and marked and all(host.installed for host in marked)):
        hint = (
            f"for the cluster from before, run `backup` and `destroy`, then `destroy --undo --date {other}`"
        )
        raise unchanged(
            Refused(f"{cluster.name} is installed", f"see `status`{f'; {hint}' if other else ''}")
        )
    if fitting := [each for each in found if date in ("", each.date) and ids <= {each.cluster_id}]:
        return fitting[0]
    in_place = tuple(host.node for host in marked if host.data is Data.MEMBER)
    if len(ids) == 1 and len(in_place) >= quorum(len(cluster.nodes)):
        return Destroyed(date, ids.pop(), {}, in_place)
    raise unchanged(_nothing_found(cluster, [each.date for each in found], date))


def _nothing_found(cluster: ClusterSpec, dates: list[str], date: str) -> Refused:
    which = f"the destroy of {date}" if date else "a destroy"
    where = f"it would be in {cluster.paths.data}.DATE; see `backup.list`"
    hint = f"the dates are {', '.join(dates)}" if dates else where
    return Refused(f"no majority of the hosts has data from {which} that can be put back", hint)


def plan(cluster: ClusterSpec, state: ClusterState, destroyed: Destroyed) -> Plan:
    """Move the data back. The deploy that follows can only be planned then."""
    hosts = (state.hosts[name] for name in destroyed.aside)
    if taken := [host.node for host in hosts if not (host.unit.idle and host.data.blank)]:
        raise unchanged(
            NotOurs(f"another etcd uses {cluster.paths.data} on {', '.join(taken)}", "see `status`")
        )
    marks = (_mark(cluster, name, whose) for name, (_, whose) in destroyed.aside.items())
    # The log goes first: a data directory that is in place is then complete.
    paths = cluster.paths.directories[::-1]
    moves = (MoveBack(name, path, date) for name, (date, _) in destroyed.aside.items() for path in paths)
    stages = (
        Stage("Mark the hosts", tuple(marks)),
        Stage("Move the data back", tuple(moves), gate=conditions.none_runs(tuple(destroyed.aside))),
    )
    notes = (
        Fact(f"then etcd is installed and started as by `deploy`, as cluster {destroyed.cluster_id:x} again"),
        f"the inventory must have the etcd version ({cluster.version}) and the addresses that the members had",
    )
    title = f"undo the destroy of {cluster.name} ({destroyed.date} UTC)"
    return Plan(title, stages, notes)


def _old_keys(session: Session, found: list[Destroyed], chosen: Destroyed) -> Plan:
    """Say which locks and leaders come back. Patroni can have chosen another primary only with a later cluster."""
    node = min(chosen.aside)
    data = session.cluster.paths.data
    places = _directories(data, chosen)[node]
    old = old_keys.newest(session, _directories(data, chosen))
    todo = Plan("").with_notes(old.notes(with_patroni=True))
    later = [other for other in found if other.date > chosen.date and other.cluster_id != chosen.cluster_id]
    if not (later and old.scopes):
        return todo.with_notes(stale_leaders(old))
    since = (old_keys.newest(session, _directories(data, other)) for other in later)
    if harm := "; ".join(said for keys in since for said in changed_leaders(old, keys)):
        raise Refused(
            f"if the data of {chosen.date} is moved back as it is, {harm}; nothing was changed",
            f"a restore keeps the primary. Copy member/snap/db from {' or '.join(places)} on {node} to this computer, "
            "then run `restore --from FILE`",
        )
    return todo.with_dangers(Coded("loses-writes", said) for said in stale_leaders(old))


def _directories(data: str, destroyed: Destroyed) -> dict[str, tuple[str, ...]]:
    """Say where each node's data lies: beside its data directory, or in it if that is a mount point."""
    return {node: (f"{data}.{date}", f"{data}/{ASIDE}.{date}") for node, (date, _) in destroyed.aside.items()}


def _with_lost(cluster: ClusterSpec, destroyed: Destroyed, todo: Plan) -> Plan:
    lost = tuple(node.name for node in cluster.nodes if node.name not in destroyed.nodes)
    notes = (
        f"{name} has no data of that date: afterwards, run `replace-node --name {name}`" for name in lost
    )
    return replace(todo.with_notes(notes), left_out=lost, incomplete=bool(lost))


def _store_notes(held: Generation, former: Generation) -> Iterator[str]:
    yield from (Fact(f"the certificate store changes: {change}") for change in former.news)
    if former.ca_bundle != held.ca_bundle:
        yield "that brings back the CA of that time: clients need their certificates from then"


def _mark(cluster: ClusterSpec, name: str, whose: Identity) -> WriteFiles:
    paths = cluster.paths
    identity = FileSpec(paths.identity, whose.encode())
    marker = LinkSpec(paths.marker, "identity")
    return WriteFiles(
        name, "mark the host as a member again", (identity,), (DirSpec(paths.config, 0o750),), (marker,)
    )


def _other_dates(found: list[Destroyed], chosen: Destroyed) -> Iterator[str]:
    for other in found:
        if other.cluster_id != chosen.cluster_id:
            yield f"the hosts also have the data of another cluster: for that, add `--date {other.date}`"


def _deploy(session: Session, consent: Consent, nodes: set[str]) -> Plan:
    """Deploy to the nodes that have their data. With one missing, the cluster cannot be verified against the inventory."""
    cluster = resolved(session.cluster)
    held = session.certs.prepare(moving=True)
    execute = apply.execute_and_verify if len(nodes) == len(cluster.nodes) else apply.execute
    session = session.among(nodes)
    desired = DesiredState(session.cluster, held if consent.dry_run else session.certs.signed(held))
    state = apply.observe(session, desired)
    desired = apply.with_archives(session, desired, state, dry_run=consent.dry_run)
    todo = planner.plan(desired, state)
    carry_out(session, consent, todo, state, lambda ready: execute(ready, desired, state, todo), canary=False)
    return todo
