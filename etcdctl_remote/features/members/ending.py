"""Delete the note by which the hosts record an unfinished member change. Clients and schedule are updated first."""

from ...desired.inventory import reader
from ...desired.inventory.abilities import has_store
from ...desired.layout import Layout
from ...engine.change import ChangeRun, Part
from ...engine.rollout import pending_change
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...plan.step import Plan


class MemberNotesPart(Part):
    """Deletes the note of every member change that is complete, whichever task began it.

    It does so even if a client or the schedule was left out: their own parts have already named the command to run.
    """

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        close_notes(change.session)
        return Plan("")


def close_notes(session: Session) -> None:
    paths = dict.fromkeys(session.fleet.hosts, (Layout.PENDING_CHANGE,))
    state = observe_stable(session, paths, within=SHORT_SETTLE)
    cluster = reader.load(session.cluster.source)  # the task may have removed a node
    finished = [note for note in pending_change.read(state) if note.has_result(cluster, state)]
    pending_change.delete(session, state, finished)
    absent = [node.name for node in cluster.nodes if node.name in state.unreachable]
    if absent and has_store(cluster):  # an attached cluster has no store, and no `deploy`
        session.ui.warn(
            f"the files on {', '.join(absent)} may still list the former members: run `deploy` once every host is reachable"
        )
