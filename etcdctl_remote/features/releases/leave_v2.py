"""Remove all traces of the v2 API from the members, while all of them still run etcd 3.5.

etcd 3.6 exits if its last raft snapshot has a v2 key, or if any later entry of the log is a v2 request, even a read. So
the keys are removed, the API is turned off on all members, and only then each writes a snapshot. 3.5 cannot be asked for
a snapshot, so the members run with a low `snapshot-count` until they restart with 3.6. The keys are saved to a file before
their removal. They are read from such a snapshot, because the API does not list all; to remove them, the API must be on.
"""

from collections.abc import Iterable
from dataclasses import replace

from ...desired.inventory.model import Version
from ...engine.rollout import membership
from ...engine.rollout.desired_state import as_deployed
from ...engine.rollout.rolling import plan_rolling
from ...engine.session.session import ConfirmedSession
from ...errors import Failed, Locked, Refused
from ...observed.data.v2_store import SNAPSHOT_COUNT, V2Key
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...values.dangers import Circumstance, Danger
from .inventory_version import record_v2_off
from .release_change import RERUN, ReleaseChange, v2_checks
from .restarts import observe_serving, restart_members
from .steps.release import REMOVE_V2_ACCOUNTS, AddEntries, AwaitSnapshot
from .steps.v2_keys import RemoveV2Keys, refuse_written
from .v2_usage import V2Usage, format_keys, read_v2_files


def plan(change: ReleaseChange, usage: V2Usage, state: ClusterState, running: Version) -> Plan:
    """Plan every step that may be needed. The run skips the removal and its restarts if the first snapshot has no key."""
    stages: list[Stage] = []

    def add_restarts(before: ClusterState, *, enabled: bool) -> ClusterState:
        """Return the forecast, from which the next round of restarts is planned."""
        desired = _with_v2(change, enabled=enabled).desired(running)
        for stage in plan_rolling(desired, before).stages:
            stages.append(replace(stage, title=f"v2 API {'on' if enabled else 'off'}: {stage.title}"))
        return as_deployed(desired, before)

    state = add_restarts(state, enabled=usage.enabled)
    stages += _snapshot_stages(change, state)  # find the keys
    state = add_restarts(state, enabled=True)
    stages.append(_removal_stage(usage, keys=()))  # the keys are known only in the run
    state = add_restarts(state, enabled=False)
    stages += (*_snapshot_stages(change, state), _check_stage(change, running))
    danger = Danger(
        Circumstance.V2_KEYS,
        f"all keys of the v2 API are removed; only {usage.keys_file.name}, beside the backups, will have them",
    )
    edit = ", and the inventory loses `enable-v2`" if change.edits_inventory else ""
    notes = [
        *usage.notes,
        f"members run with `snapshot-count: {SNAPSHOT_COUNT}` until they have 3.6{edit}",
    ]
    if not usage.enabled:
        notes.append("the v2 API is turned on, and off again, only if the first snapshot still has keys")
    return Plan("leave the v2 API", tuple(stages), (*notes, danger), dangers=(danger,))


def remove_v2(session: ConfirmedSession, change: ReleaseChange, usage: V2Usage, running: Version) -> None:
    """Carry out what `plan` has announced. An error says which temporary settings the members may still have."""
    try:
        _remove_keys_and_turn_off(session, change, usage, running)
    except (Failed, Refused) as problem:
        if isinstance(problem, Locked):
            raise
        raise Failed(
            f"{problem.what}. Members may still run with `snapshot-count: {SNAPSHOT_COUNT}`, and with the v2 API on",
            f"{problem.with_rerun(RERUN)}. Or run `deploy` to give them the inventory's settings",
            problem.hosts,
            rerun=True,
        ) from problem


def _remove_keys_and_turn_off(
    session: ConfirmedSession, change: ReleaseChange, usage: V2Usage, running: Version
) -> None:
    def restart_and_read_keys(nodes: Iterable[str], *, enabled: bool) -> tuple[V2Key, ...]:
        restart_members(session, _with_v2(change, enabled=enabled), running)
        session.execute(
            Plan("write snapshots", _snapshot_stages(change, observe_serving(session, change, running)))
        )
        files = read_v2_files(session, nodes)
        if any(member.accounts for member in files):
            raise Refused(
                "etcd 3.6 does not start with the users and roles of the v2 API", REMOVE_V2_ACCOUNTS
            )
        return tuple(dict.fromkeys(key for member in files for key in member.keys))

    keys = restart_and_read_keys([usage.api.node], enabled=usage.enabled)
    if keys:
        restart_members(session, _with_v2(change, enabled=True), running)
        if usage.enabled:
            refuse_written(usage.keys, usage.api.listed())  # if a client has written since the plan
        session.execute(Plan("remove the v2 keys", (_removal_stage(usage, keys),)))
        session.ui.tell(f"{usage.keys_file.name} has the removed keys: {format_keys(keys)}")
    if change.edits_inventory:
        record_v2_off(session)
    remaining_keys = restart_and_read_keys(change.nodes, enabled=False)
    if remaining_keys:
        raise Refused(
            f"a client has written {format_keys(remaining_keys)} just before the v2 API was turned off",
            "move it to the v3 API. If it needs the v2 API until then, set `enable-v2: true` and run `deploy`",
        )
    session.execute(Plan("check for v2 data", (_check_stage(change, running),)))


def _with_v2(change: ReleaseChange, *, enabled: bool) -> ReleaseChange:
    """Return the change with the temporary settings, and without `--pause`: the low `snapshot-count` must not stay."""
    temporary = {"enable-v2": "true" if enabled else "false", "snapshot-count": str(SNAPSHOT_COUNT)}
    return replace(change, temporary_settings=temporary, pause=False)


def _snapshot_stages(change: ReleaseChange, state: ClusterState) -> tuple[Stage, ...]:
    node, etcdctl = membership.choose_voter(state)
    wait = tuple(AwaitSnapshot(name, change.cluster.paths.data, state.commit_index) for name in change.nodes)
    return (
        Stage("Make the members write a snapshot", (AddEntries(node, SNAPSHOT_COUNT + 1, etcdctl),)),
        Stage("Wait for the snapshots", wait),
    )


def _removal_stage(usage: V2Usage, keys: tuple[V2Key, ...]) -> Stage:
    step = RemoveV2Keys(usage.api.node, usage.keys_file.name, usage.keys_file.save, usage.api, keys)
    return Stage("Remove the v2 keys", (step,))


def _check_stage(change: ReleaseChange, running: Version) -> Stage:
    return Stage(
        "Check that no v2 data is left", tuple(v2_checks(change, dict.fromkeys(change.nodes, running)))
    )
