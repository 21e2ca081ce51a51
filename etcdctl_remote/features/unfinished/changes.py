"""The one list of the changes that can be half done, each with the command that finishes it.

None of them may block the way back from a disaster: `start`, `restore` and `recover` run during all of them.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from ...desired.inventory import reader
from ...desired.inventory.abilities import allows, has_store
from ...desired.inventory.model import Version
from ...engine.rollout import pending_change, restore_state
from ...engine.rollout.checks.identity import ADOPTION_ADVICE, describe_adoption
from ...engine.rollout.restore_state import RestoreNote
from ...engine.rollout.traces import versions_on_hosts
from ...engine.session.session import Session
from ...observed.diagnosis.mixed_versions import advise_one_version, downgrade_notes
from ...observed.diagnosis.other_clusters import describe_other_data
from ...observed.diagnosis.remedies import wording_of
from ...observed.member.matching import member_of
from ...observed.state import ClusterState
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import Fix, run, steps, when
from ..attach.installation.record import read_restores
from ..patroni.resume import still_paused
from ..team.ca_keys import pending_lockout
from ..team.outdated_folder import advise_catching_up
from .in_store import ca_replacement
from .passwords import password_changes
from .recorded import work_left
from .running import describe_running


def unfinished_changes(session: Session, state: ClusterState) -> list[Finding]:
    """List the unfinished changes, the most urgent first. `state` must include the files that `trace_paths` names."""
    return [
        *unfinished_restore(session, state),
        *(still_paused(session) if state.has_quorum and not state.denied else ()),
        *_adoption(state),
        *_member_changes(session, state),
        *_version_change(session, state),
        *password_changes(session),
        *ca_replacement(session.certs.readable()),
        *pending_lockout(session),
    ]


def last_lines(session: Session, state: ClusterState) -> list[Coded]:
    """List what is observed and what the hosts have recorded, without the work of a run that is going on."""
    observed = unfinished_changes(session, state)
    recorded = work_left(session, state, {change.code for change in observed})
    passing = {code for running in describe_running(session) for _, code in running.explains}
    return [change.sentence for change in (*observed, *recorded) if change.code not in passing]


def unfinished_restore(session: Session, state: ClusterState) -> Iterator[Finding]:
    if has_store(session.cluster):  # a managed cluster; an attached one has another kind of record
        note = restore_state.read_note(session.cluster, state)
    else:
        restores = read_restores(session)
        note = restores.note(state.hosts)
        yield from _leftovers(state, restores.returned_hosts)
    if note and not note.done:
        yield _advise_ending(session, note)


def _leftovers(state: ClusterState, returned_hosts: Collection[str]) -> Iterator[Finding]:
    """Report the hosts that missed the end of a restore. Skip a host with other data, for which `start` would fail."""
    fix = run("start").which("starts whatever is still stopped there, and removes the working files")
    for name, host in state.hosts.items():
        if name in returned_hosts and not describe_other_data(state, host):
            yield Finding("restore-leftovers", f"{name} has missed the last steps of a restore", fix)


def _advise_ending(session: Session, note: RestoreNote) -> Finding:
    """Name the commands that end a run. An outdated folder can start the members, but cannot do the last steps."""
    unfinished = restore_state.unfinished(note)
    catching_up = advise_catching_up(session)  # empty if this folder is up to date
    if not catching_up:
        return unfinished
    if note.serving:
        return replace(
            unfinished,
            fix=steps(catching_up, when("only after that", run("start").which("keeps all writes"))),
        )
    return replace(unfinished, fix=steps(unfinished.fix, when("before its last steps", catching_up)))


def _adoption(state: ClusterState) -> Iterator[Finding]:
    if adoption := describe_adoption(state.hosts):
        # A host that is not adopted yet counts as unreachable, because it is foreign. That is no reason to wait.
        unreachable = {
            name: why for name, why in state.unreachable.items() if name not in state.foreign_hosts
        }
        fix = _once_healthy(replace(state, unreachable=unreachable), ADOPTION_ADVICE)
        yield Finding("adoption-unfinished", adoption, fix)


def _member_changes(session: Session, state: ClusterState) -> Iterator[Finding]:
    """List the open member changes. A task leaves a note, and an addition by hand leaves only a learner."""
    cluster = session.cluster
    yield from pending_change.unfinished_advice(cluster, state, session.records.removed_nodes)
    noted_joins = {note.joining for note in pending_change.read(state) if note.is_open(state)}
    for node in cluster.nodes:
        member = member_of(cluster, state, node)
        if member and member.learner and node.name not in (*noted_joins, *cluster.leaving):
            yield Finding(
                "learner", f"{node.name} is still joining", wording_of(cluster, state).promote(node.name)
            )


def _version_change(session: Session, state: ClusterState) -> Iterator[Finding]:
    cluster = session.cluster
    if not allows(cluster, "upgrade"):
        return
    versions = dict(sorted(versions_on_hosts(cluster, state).items()))
    if downgrades := list(downgrade_notes(state)):
        yield from downgrades
    elif len(set(versions.values())) > 1:
        by_node = ", ".join(f"{version} on {node}" for node, version in versions.items())
        fix = _once_healthy(state, advise_one_version(versions.values(), cluster.version))
        yield Finding("mixed-versions", f"a change of etcd's version ({by_node})", fix)
    elif versions and _is_unrecorded_upgrade(session, version := max(versions.values())):
        problem = f"all members have etcd {version}, but the upgrade has not ended"
        yield Finding(
            "version-change-unfinished", problem, _once_healthy(state, run("upgrade", to=str(version)))
        )


def _is_unrecorded_upgrade(session: Session, running: Version) -> bool:
    """Whether a paused upgrade has lost its last old member, so that neither inventory nor record has the new version."""
    records = session.records
    if running <= session.cluster.version or records.unfinished or records.last is None:
        return False
    written = reader.load(session.cluster.source).version  # this run may have been the upgrade
    recorded = records.last.inventory.get("version")
    return running > written and recorded is not None and recorded.value == str(written)


def _once_healthy(state: ClusterState, fix: Fix | str) -> Fix:
    """Postpone a fix, if a member must be repaired before a rolling change can continue."""
    healthy = not state.unreachable and state.serving.keys() == state.hosts.keys()
    return when("" if healthy else "once all members are healthy again", fix)
