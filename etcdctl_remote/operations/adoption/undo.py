"""Give the members back to their old units, one at a time, and remove our files.

The old unit knows only the old version, settings, user and CAs. With others, its member might not start, or be cut off.
So an undo is refused once any of them has changed, or the old files have, as after an update of the package.
The data is not touched.
"""

from __future__ import annotations

from posixpath import dirname

from ...desired.host import schedule
from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...errors import Refused
from ...observed.host.disk import hidden_data
from ...observed.state import ClusterState, Data, HostState
from ...plan.step import Plan, Stage, Step
from ...plan.steps.adoption import EndRecord, RestorePrograms
from ...plan.steps.node import Remove
from ...values.codes import Coded
from ..carry_out import carry_out
from ..rollout.checks.safety import refuse_unreachable
from ..rollout.restart_member import order
from ..session.consent import Consent
from ..session.session import Session
from . import login, state
from .forced_start import refuse_forced_start
from .restarts import give_back_stage


def undo(session: Session, consent: Consent) -> Plan:
    """Undo an adoption, whether it was finished or interrupted; return the plan."""
    cluster = session.cluster
    now = state.observe(session)
    refuse_unreachable(now)
    _refuse_changed(session, now)
    refuse_forced_start(session.fleet, now, {})
    turns = _turns(now)
    removal = tuple(
        step
        for _, host in sorted(now.hosts.items())
        if state.old_unit(host)
        for step in _removal(cluster, host)
    )
    cleaning = (*login.deletion(session, now), Stage("Remove our files", removal)) if removal else ()
    todo = Plan(f"undo the adoption of {cluster.name}", (*turns, *cleaning))

    def run(session: Session) -> None:
        for name, seen in state.in_turn(session, Plan("", turns).hosts):
            turn = tuple(stage for stage in _turns(seen) if name in stage.hosts)
            session.execute(Plan(todo.title, turn), seen)
        session.execute(Plan(todo.title, cleaning))

    if todo:
        carry_out(session, consent, todo, now, run)
    return todo


def _turns(now: ClusterState) -> tuple[Stage, ...]:
    names = order((name for name, host in now.hosts.items() if _pending(host, now)), now)
    return tuple(give_back_stage(name, state.old_unit(now.hosts[name]), now, names) for name in names)


def _pending(host: HostState, now: ClusterState) -> bool:
    """Whether our unit or our process is there, or an interrupted run has left the old unit stopped.

    No run stops a member before all hosts have our files. An old unit without its data would start an empty member.
    """
    if Layout.ADOPTED_UNIT in host.paths or state.digest(host, Layout.UNIT) or host.unit.digest:
        return True
    all_prepared = all(other.installed for other in now.hosts.values())
    return bool(all_prepared and host.old_unit and host.data is Data.MEMBER and not host.unit.running)


def _refuse_changed(session: Session, now: ClusterState) -> None:
    cluster = session.cluster
    ours = [name for name, host in now.hosts.items() if state.taken_over(host)]
    files = session.fleet.each(
        lambda host: state.old_files(host, now.hosts[host.name]), ours, doing="look at the old files"
    )
    if reasons := {name: why for name in ours if (why := _changed(cluster, now.hosts[name], files[name]))}:
        raise Refused(
            Coded("not-adoptable", f"{cluster.name} cannot be given back; nothing was changed"),
            "after a change of settings or user, put back what `adopt` wrote, run `deploy`, then run the task again. "
            "After `adopt --finish`, an upgrade, a new log in `paths.wal`, `tls.peers: on`, `auth: true` or new CAs there "
            "is no way back",
            reasons,
        )


def _changed(cluster: ClusterSpec, host: HostState, files: state.OldFiles) -> str:
    if not state.old_unit(host):
        return "has no old installation: it was never adopted, or `adopt --finish` has run"
    if any(path in host.paths for path in schedule.UNITS if "etcdctl-remote" in state.text(host, path)):
        return "takes scheduled backups with our files: run `backup.schedule --remove` first"
    if host.unlinked_log:
        return hidden_data(host)
    if host.installed and host.installed.wal and not state.log_linked(host, host.installed.paths):
        return f"the old unit would not find the log, which is in {host.installed.paths.log} since a restore or replacement"
    adopted = state.digest(host, Layout.ADOPTED_UNIT)
    if {state.digest(host, Layout.UNIT), host.unit.digest or ""} - {"", adopted}:
        return "its version, settings, user or CAs have changed since the adoption"
    if files.missing:
        return f"the old unit would not start, because {files.missing[0]} is gone"
    if files.version and Version.leading(files.version) != cluster.version:
        return f"the old unit would now start etcd {files.version} instead of {cluster.version}"
    return ""


def _removal(cluster: ClusterSpec, host: HostState) -> tuple[Step, ...]:
    """The marker goes first and the record last, so that a killed run leaves a host that the next one recognises."""
    paths = cluster.paths
    name = host.node
    files = (
        paths.marker,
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
        RestorePrograms(name, state.programs(cluster)),
        Remove(name, title, files, parents, certificates=paths.pki),
        EndRecord(name, paths.wal or ""),
    )
