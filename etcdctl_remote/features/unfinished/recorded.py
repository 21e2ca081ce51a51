"""Say what is left of the work that the hosts have recorded as begun, and not as ended.

The record says what was asked for, and the observation says how much of it is left. Work of which nothing is left is
dropped, and the next change then records its end. What cannot be observed counts as left.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory import reader
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.rollout import pending_change
from ...engine.rollout.traces import linked_releases, versions_on_hosts
from ...engine.session.session import Session
from ...observed.host.change_record import Work
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, Data
from ...plan.step import Plan
from ...values.ending import BY_DEPLOY, UNRECORDED, Ending
from ...values.finding import Finding, Trait
from ...values.fix import run, run_call, steps, when
from ...values.quantities import join_words
from ..team.taking_over import OUTAGES, VERSION_TASKS, member_changes
from .running import OWN_CODES

REBUILDS = ("restore-unfinished", "adoption-unfinished")
"""The codes of changes that must end before any other."""
ROLLING = ("restart", "reboot", "defrag", *VERSION_TASKS)
"""The tasks that need all members healthy."""


def work_left(session: Session, state: ClusterState, shown: Collection[str]) -> list[Finding]:
    """Name each recorded work with the command that finishes it. Skip it if one of the `shown` codes reports it."""
    if any(code in shown for code in REBUILDS):
        return []
    records = session.records
    cluster = replace(session.cluster, version=reader.load(session.cluster.source).version)
    by_command: dict[str, Finding] = {}
    for work in list(records.unfinished):
        if _is_shown(work, state, shown):
            continue
        if rest := _rest(session, cluster, state, work):
            by_command.setdefault(str(rest), _describe(work, rest, session, state))
        else:
            records.unfinished.remove(work)
    return list(by_command.values())


def _is_shown(work: Work, state: ClusterState, shown: Collection[str]) -> bool:
    if work.ending.task == "add-node" and "learner" in shown:  # that advice names the same command
        return True
    if changes := member_changes(work.ending):
        noted = {note.command for note in pending_change.read(state) if note.is_open(state)}
        return any(change.command in noted for change in changes)
    if work.ending.has("force"):  # a renewal, which has no such code
        return False
    return any(code in shown for code in OWN_CODES.get(work.ending.task, ()))


def _rest(session: Session, cluster: ClusterSpec, state: ClusterState, work: Work) -> Ending | None:
    """Return the command that does what is left of the work; None if nothing is."""
    ending = work.ending
    match ending.task:
        case "restart" | "reboot" if not ending.has("if-needed"):
            waiting = list(_not_restarted(cluster, state, work))
            if len(waiting) == len(cluster.nodes):
                return ending
            return ending.on(waiting) if waiting else None
        case "upgrade" | "downgrade":
            is_half_done = len(_versions(cluster, state)) > 1
        case "add-node" | "replace-node" if any(
            each.joining in cluster.leaving for each in member_changes(ending)
        ):
            return BY_DEPLOY  # which removes that node
        case "add-node" | "remove-node" | "replace-node":
            is_half_done = _has_node_half_way(cluster, state, ending)
        case "rotate-certs" if ending.has("ca") or ending.has("ca-only"):
            is_half_done = not _has_current_store(session)  # that one says how far the replacement is
        case "rotate-certs" if ending.has("force") and cluster.clients:
            return ending  # the store has the nodes' new certificates, but the clients get theirs last
        case "deploy" | "readdress" | "rotate-certs":
            return ending.without("force") if _has_plan(session) else None
        case _:
            return ending
    if is_half_done:
        return ending
    # What is left may be the clients' files, for example. The task itself would begin anew.
    return BY_DEPLOY if _has_plan(session) else None


def _not_restarted(cluster: ClusterSpec, state: ClusterState, work: Work) -> Iterator[str]:
    """Name the work's nodes whose member, or for `reboot` whose host, is not known to have started since."""
    seconds = (datetime.now(UTC) - datetime.fromisoformat(work.by.at)).total_seconds()
    chosen = work.ending.values("node")
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        age = (host.booted if work.ending.task == "reboot" else host.unit.age) if host else None
        if (not chosen or node.name in chosen) and (age is None or age > seconds):
            yield node.name


def _versions(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Collect the versions that the inventory has, that members run, and that they would start next."""
    running = map(str, versions_on_hosts(cluster, state).values())
    return {str(cluster.version), *running, *linked_releases(cluster, state)}


def _has_node_half_way(cluster: ClusterSpec, state: ClusterState, ending: Ending) -> bool:
    """Whether a node of a member change is in the inventory, but is no voter that serves."""
    names = {*ending.values("name"), *ending.values("with")}  # `add-node` without names takes all nodes

    def votes(node: NodeSpec) -> bool:
        member = member_of(cluster, state, node)
        return member is not None and not member.learner and node.name in state.serving

    if not names:
        return not all(member_of(cluster, state, node) for node in cluster.nodes)
    return not all(votes(node) for node in cluster.nodes if node.name in names)


def _has_current_store(session: Session) -> bool:
    return not session.access.outdated_parts and session.certs.readable() is not None


def _plan_of_deploy(session: Session) -> Plan | None:
    """Return what `plan` would show; None if it cannot be made."""
    is_complete = not session.apart_from(session.cluster.leaving).unreachable
    return session.plan_silently(session) if _has_current_store(session) and is_complete else None


def _has_plan(session: Session) -> bool:
    plan = _plan_of_deploy(session)
    return plan is None or bool(plan) or plan.incomplete


def _describe(work: Work, rest: Ending, session: Session, state: ClusterState) -> Finding:
    by = work.by
    began = f"{by.task[:40]}, begun by {by.who[:100]} on {by.at[:10]} at {by.at[11:16]} UTC, has not finished"
    fix = when(_precondition(rest, session, state), run_call(rest))
    if rest.has(UNRECORDED):
        # The members are back, and only the operator knows whether that command is still wanted.
        fix = steps(fix.remark("with the same --run as before"), when("to give it up", run("start")))
        return Finding("change-unfinished", began, fix, traits=Trait.CAN_WAIT)
    if rest.task in OUTAGES and not rest.has("delete-data"):
        has_lost_data = any(host.data is not Data.MEMBER for host in state.hosts.values())
        is_undone = rest.task == "destroy" and has_lost_data
        fix = steps(
            fix, when("to keep the cluster", run("destroy", undo=True) if is_undone else run("start"))
        )
    if rest.task in VERSION_TASKS:
        return Finding("version-change-unfinished", began, fix)
    if changes := member_changes(rest):
        change = changes[0]
        if change.joining in state.unreachable:
            fix = steps(
                fix, when(f"if {change.joining} is lost permanently", run("remove-node", name=change.joining))
            )
        leaving = (node for node in session.cluster.nodes if node.name == change.leaving)
        removed = [node.name for node in leaving if not member_of(session.cluster, state, node)]
        return Finding(
            "member-change-unfinished", began, fix, explains=pending_change.put_aside_by_change(removed)
        )
    return Finding("change-unfinished", began, fix)


def _precondition(rest: Ending, session: Session, state: ClusterState) -> str:
    """Return the words that postpone the command, if it could not run now."""
    changes = member_changes(rest)
    needed = [change.joining for change in changes] if changes else state.unreachable
    if rest == BY_DEPLOY:
        needed = [name for name in needed if name not in session.cluster.leaving]
    if absent := sorted(name for name in needed if name in state.unreachable):
        return f"once {join_words(absent)} {'is' if len(absent) == 1 else 'are'} reachable"
    if rest.task in ROLLING and state.serving.keys() != state.hosts.keys():
        return "once all members are healthy again"
    if rest.task in ("deploy", "rotate-certs") and not _has_current_store(session):
        return f"in a folder with the current certs/{session.cluster.name}"
    plan = _plan_of_deploy(session) if rest.task in ("deploy", "readdress", "rotate-certs") else None
    if plan is not None and plan.left_out and not plan.steps:
        return f"{join_words(plan.left_out)} cannot be updated, and `plan` says why; when that is fixed"
    return ""
