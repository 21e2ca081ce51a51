"""How `start` ends an interrupted restore, recovery or undo: it keeps the data that is in place.

Such a *run* leaves a `note` on the hosts, and then *switches*: each host moves its old data aside, and gets the new data.
"""

from dataclasses import replace

from ...engine.installation.interface import Installation
from ...engine.rollout.restart_member import require_runner
from ...engine.rollout.restore_state import advise_rerun, mixed_cluster_ids
from ...errors import Refused
from ...observed.diagnosis.data_loss import readdressed_nodes
from ...observed.state import ClusterState
from ...plan.step import Plan


def refuse_half_swapped(installation: Installation, state: ClusterState) -> None:
    """Refuse to end an unfinished run if that would keep the wrong data.

    If the hosts have a mix of old and new data and no quorum, the larger group would silently win. If etcd has started
    without data on some hosts and no other member serves, the cluster would stay empty.
    """
    note = installation.switching(state)
    if note is None:
        return
    message = f"{note} has not reached every host"
    rerun = advise_rerun(note)
    cluster_ids = mixed_cluster_ids(installation.cluster, state)
    if cluster_ids and not state.has_quorum:
        hint = (
            f"{rerun}. If a majority of the hosts has served clients since then, keep their data instead: start etcd on "
            "those hosts by hand, then run `start` again"
        )
        by_host = {name: f"has a member of cluster {id:x}" for name, id in cluster_ids.items()}
        raise Refused.unchanged(message, hint, by_host)
    at_old_address = readdressed_nodes(installation.cluster, state)
    if note.task == "readdress" and at_old_address and not (cluster_ids or state.unreachable):
        raise Refused.unchanged(message, rerun, dict.fromkeys(at_old_address, "its unit has the old address"))
    empty = {name for name, old in installation.moved_aside(note, state).items() if old.started_empty}
    if empty and state.serving.keys() <= empty:  # no member with data serves
        hint = "run `restore --undo` to put the old data back"
        raise Refused.unchanged(
            message, hint, dict.fromkeys(sorted(empty), "etcd has started there without data")
        )


def with_restore_ended(installation: Installation, state: ClusterState, start: Plan) -> Plan:
    """Extend the plan of `start` so that it ends an unfinished run, and says which data it keeps."""
    note = installation.switching(state)
    if note is None:
        return start
    original_run = note.without_undo()
    swapped = installation.moved_aside(note, state)
    ids_in_use = {host.marker.cluster_id for host in (state.serving or state.hosts).values() if host.marker}
    # Old data has the cluster ID of what was moved aside, or the ID that an undo has given it.
    ids_of_old_data = {note.undo_cluster_id, *(old.cluster_id for old in swapped.values())}
    if swapped and ids_in_use.isdisjoint(ids_of_old_data):  # the new data is in place
        end = installation.mark_serving(original_run)
        origin = f"the data on {', '.join(swapped)} is from {original_run}"
    else:
        # After an undo, etcd may have older users than the clients. So that note is not ended: the clients need an update.
        title = f"Give up {original_run}"
        end = installation.mark_serving(note) if note.is_undo else installation.end_note(note, title)
        origin = f"the data is from before {original_run}"
    outsider_notes = [
        f"{name} is not in the running cluster: {require_runner(state.hosts[name]).advise_stop(name)}, then "
        f"`replace-node --name {name}`"
        for name, id in mixed_cluster_ids(installation.cluster, state).items()
        if id not in ids_in_use
    ]
    # With a quorum the run is ended first. Otherwise `replace-node` would stay refused if a member fails to start.
    stages = (end, *start.stages) if state.has_quorum else (*start.stages, end)
    return replace(start, stages=stages, notes=(*start.notes, origin, *outsider_notes))
