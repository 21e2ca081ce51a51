"""Give the members back to their old units, one at a time, and remove our files.

The old unit knows only the old version, settings, user and CAs. If those differ, its member may not start, or be cut off.
So an undo is refused once any of them has changed. It is also refused if the old files have changed, as after an update
of the package.
The data is not touched.
"""

from posixpath import dirname

from ...desired.host import schedule
from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.checks.identity import advise_attached_repair
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.restart_member import order
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused, mark_unchanged
from ...observed.host.disk import hidden_data
from ...observed.state import ClusterState, Data, HostState
from ...plan.step import Plan, Stage, Step
from ...plan.steps.node import Remove
from ...values.codes import Coded
from . import login
from .forced_start import refuse_forced_start
from .host_progress import (
    OldFiles,
    file_text,
    log_linked,
    observe_adoption,
    observe_in_turn,
    observe_old_files,
    old_unit,
    program_paths,
    taken_over,
    unit_digest,
)
from .restarts import give_back_stage
from .steps import EndRecord, RestorePrograms


def undo(session: Session, consent: Consent) -> Plan:
    """Undo an adoption, whether it was finished or interrupted; return the plan."""
    cluster = session.cluster
    state = observe_adoption(session)
    refuse_unreachable(state)
    _refuse_changed(session, state)
    refuse_forced_start(session.fleet, state, {})
    if refusal := _empty_start_refusal(state):
        raise mark_unchanged(refusal)
    restarts = _turns(state)
    removal = tuple(
        step for _, host in sorted(state.hosts.items()) if old_unit(host) for step in _removal(cluster, host)
    )
    cleanup = (*login.deletion_stages(session, state), Stage("Remove our files", removal)) if removal else ()
    plan = Plan(f"undo the adoption of {cluster.name}", (*restarts, *cleanup))
    plan = plan.then(_left_stopped(cluster, state))

    def give_members_back(session: ConfirmedSession) -> None:
        for name, current in observe_in_turn(session, Plan("", restarts).hosts):
            if refusal := _empty_start_refusal(current):
                raise refusal
            replanned = tuple(stage for stage in _turns(current) if name in stage.hosts)
            session.execute(Plan(plan.title, replanned), current)
        session.execute(Plan(plan.title, cleanup))

    if plan:
        confirm_and_execute(session, consent, plan, state, give_members_back)
    return plan


def _turns(state: ClusterState) -> tuple[Stage, ...]:
    """Plan one restart from its old unit for each member that needs it, the leader last."""
    names = order((name for name, host in state.hosts.items() if _needs_giving_back(host, state)), state)
    return tuple(give_back_stage(name, old_unit(state.hosts[name]), state, names) for name in names)


def _needs_giving_back(host: HostState, state: ClusterState) -> bool:
    """Whether the host has our unit or runs its process, or an interrupted run has left the old unit stopped.

    We stop no member before all hosts have our files. If one is stopped before that, somebody else did it, and it stays
    stopped. So does an old unit without its data, which would start an empty member.
    """
    if Layout.ADOPTED_UNIT in host.paths or unit_digest(host, Layout.UNIT) or host.unit.digest:
        return True
    all_prepared = all(other.installed for other in state.hosts.values())
    return bool(all_prepared and host.old_unit and host.data is Data.MEMBER and not host.unit.running)


def _lacks_data(host: HostState) -> bool:
    """Whether the old unit would find no log. A log that only lacks our link (`unlinked_log`) is there for the old unit."""
    return host.data is not Data.MEMBER and not host.unlinked_log


def _empty_start_refusal(state: ClusterState) -> Refused | None:
    """Return the refusal if a member that would be given back has no data."""
    names = [
        name
        for name, host in sorted(state.hosts.items())
        if _needs_giving_back(host, state) and _lacks_data(host)
    ]
    if not names:
        return None
    if state.has_quorum:
        repair = " and ".join(f"`replace-node --name {name}`" for name in names)
    else:
        repair = "`status` and the repair that it names"
    return Refused(
        Coded("not-adoptable", "a member without its data cannot be given back"),
        f"run {repair}, then `adopt --undo` again",
        dict.fromkeys(names, "its data was not found, so its old unit would start an empty member"),
    )


def _left_stopped(cluster: ClusterSpec, state: ClusterState) -> Plan:
    """Name the stopped members without data as left out, so that the task exits 1."""
    units = {
        name: old_unit(host)
        for name, host in sorted(state.hosts.items())
        if old_unit(host) and not host.unit.running and _lacks_data(host)
    }
    notes = tuple(
        f"{name} stays stopped, because its data was not found. Keep {unit} off on that host, also at a reboot: it "
        f"would start an empty member. After the undo, {advise_attached_repair(cluster)}"
        for name, unit in units.items()
    )
    return Plan("", notes=notes, left_out=tuple(units), incomplete=bool(units))


def _refuse_changed(session: Session, state: ClusterState) -> None:
    cluster = session.cluster
    adopted = [name for name, host in state.hosts.items() if taken_over(host)]
    files = session.fleet.each(
        lambda host: observe_old_files(host, state.hosts[host.name]), adopted, doing="look at the old files"
    )
    changes = {name: _describe_change(cluster, state.hosts[name], files[name]) for name in adopted}
    if reasons := {name: change for name, change in changes.items() if change}:
        raise Refused.unchanged(
            Coded("not-adoptable", f"{cluster.name} cannot be given back"),
            "after a change of settings or user, put back what `adopt` wrote, run `deploy`, then run the task again. "
            "After `adopt --finish`, an upgrade, a new log in `paths.wal`, `tls.peers: on`, `auth: true` or new CAs there "
            "is no way back",
            reasons,
        )


def _describe_change(cluster: ClusterSpec, host: HostState, files: OldFiles) -> str:
    if not old_unit(host):
        return "has no old installation: it was never adopted, or `adopt --finish` has run"
    if any(path in host.paths for path in schedule.UNITS if "etcdctl-remote" in file_text(host, path)):
        return "takes scheduled backups with our files: run `backup.schedule --remove` first"
    if host.unlinked_log:
        return str(hidden_data(host) or "")
    if host.installed and host.installed.wal and not log_linked(host, host.installed.paths):
        wal_dir = host.installed.paths.wal_dir
        return f"the old unit would not find the log, which is in {wal_dir} since a restore or replacement"
    adopted_digest = unit_digest(host, Layout.ADOPTED_UNIT)
    present_digests = (unit_digest(host, Layout.UNIT), host.unit.digest)
    if any(digest and digest != adopted_digest for digest in present_digests):
        return "its version, settings, user or CAs have changed since the adoption"
    if files.missing:
        return f"the old unit would not start, because {files.missing[0]} is gone"
    if files.version and Version.parse_leading(files.version) != cluster.version:
        return f"the old unit would now start etcd {files.version} instead of {cluster.version}"
    return ""


def _removal(cluster: ClusterSpec, host: HostState) -> tuple[Step, ...]:
    """Plan to remove our files. The record of the adoption goes last, so that an interrupted undo can continue."""
    paths = cluster.paths
    name = host.node
    files = (
        paths.marker,  # first
        paths.identity,
        paths.etcdctl_env,
        Layout.STAGED_UNIT,
        Layout.BACKUP_DROPIN,
        Layout.release(cluster.version),
        Layout.LAST_CHANGE,
    )
    parents = (dirname(Layout.BACKUP_DROPIN), paths.pki, paths.config)
    title = f"remove {paths.config} and {Layout.release(cluster.version)}"
    return (
        RestorePrograms(name, program_paths(cluster)),
        Remove(name, title, files, parents, certificates=paths.pki),
        EndRecord(name, paths.wal or ""),
    )
