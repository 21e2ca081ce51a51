"""Choose the *parts*: work that follows a task's own operation, such as updating the clients or the backup schedule.

A *rebuild* replaces all members' data, as a restore does. If one is unfinished, a task with `ends_rebuild` finishes it.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace

from ...engine.change import ChangeRun, Part
from ...engine.confirmation import Operation
from ...engine.installation.choice import installation_of
from ...engine.rollout.restore_state import finishing_task, refuse_task
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...engine.session.task_policy import ClientUpdate, TaskPolicy
from ...engine.session.user_interface import UserInterface
from ...errors import Refused, UsageError, mark_unchanged
from ...features.auth import node_users
from ...features.backups.schedule_part import SchedulePart
from ...features.clients.endpoint_change import EndpointChange
from ...features.clients.last_endpoint import LastEndpoint
from ...features.clients.part import ClientsPart
from ...features.compare.part import RevisionsPart
from ...features.converge.renewal import choose_renewal
from ...features.patroni.part import PatroniPart
from ...features.recovery.ending import ClosingPart, ClusterIdPart, VerificationPart
from ...features.recovery.newer_data_part import NewerDataPart
from ...features.team import inventory_check
from ...features.team.history_part import HistoryPart
from ...features.team.outdated_folder import advise_catching_up
from ...features.team.warnings_part import WarningsPart
from ...plan.step import Plan
from .takeover import with_rebuild_parts


def run_with_parts(session: Session, consent: Consent, policy: TaskPolicy, operation: Operation) -> Plan:
    """Run an operation, and the parts that its policy asks for. Return the plan that ran, or would in a dry run."""
    consent.refuse_other_name()  # also if nothing is to do: that answer would be about the wrong cluster
    consent = replace(consent, only_differences=policy.task == "plan")

    def rehearse(as_root: Session) -> Plan:
        silent = replace(
            as_root, journal=None, ui=UserInterface(password=session.ui.password, skipped_checks=[])
        )
        return _run(silent, replace(consent, dry_run=True), policy, operation, before=lambda: None)

    def create_users() -> None:
        if session.cluster.managed and policy.needs_users and not session.access.outdated_parts:
            node_users.create_before_task(_without_record(session), consent, rehearse)

    return _run(session, consent, policy, operation, before=create_users)


def _run(
    session: Session,
    consent: Consent,
    policy: TaskPolicy,
    operation: Operation,
    *,
    before: Callable[[], None],
) -> Plan:
    cluster = session.cluster
    managed = cluster.managed  # False for an attached cluster, which another tool has installed
    note = installation_of(session).read_restore_note_at_login()  # the hosts' note of the last rebuild
    refuse_task(cluster, note, policy)
    policy = with_rebuild_parts(session, policy, note)
    unfinished = note if note and not note.done and policy.ends_rebuild else None
    with_work_left = (
        note if note and note.work_left and policy.task == finishing_task(cluster, note) else None
    )
    is_rebuild = policy.rebuilds or unfinished is not None
    is_destroy = policy.task == "destroy" and not policy.rebuilds  # its undo is a rebuild
    # The changes from another operator's folder that this task would revert, because our inventory lacks them.
    reverts = inventory_check.reverted_by_task(policy, inventory_check.unseen_changes(session))
    history = HistoryPart(session, policy, is_rebuild=is_rebuild)

    def parts() -> Iterator[Part]:
        if managed:
            yield history
        if managed and (is_destroy or is_rebuild):
            from ...features.deploy.destroy_mark_part import DestroyMarkPart

            yield DestroyMarkPart(is_destroy)
        if not policy.rebuilds:
            yield NewerDataPart(session)
        if policy.leaves_out_retired and cluster.retired_nodes:
            from ...features.recovery.left_out_part import LeftOutPart

            yield LeftOutPart(session)
        if unfinished:
            yield VerificationPart(unfinished)
        if managed and policy.clients:
            yield EndpointChange(session, ClientUpdate(new_commands=policy.sets_auth))
            yield ClientsPart(session, _client_update(session, policy, policy.clients))
        if managed and not (policy.clients or policy.writes_units):
            yield LastEndpoint(session)
        if managed and policy.keeps_schedule:
            yield SchedulePart(session, sets_schedule=policy.sets_schedule, is_rebuild=is_rebuild)
        if managed:
            yield WarningsPart(session, policy, reverts)
        if managed and policy.sets_recipients and cluster.pki.shared:
            from ...features.team.recipients_part import RecipientsPart

            yield RecipientsPart(session)
        if not managed and (is_rebuild or cluster.cluster_id is None):
            yield ClusterIdPart()
        yield PatroniPart(session, revives=is_rebuild or policy.task == "start")
        if policy.ends_rebuild:
            catching_up = str(advise_catching_up(session)) if unfinished and not policy.clients else ""
            yield ClosingPart(session, unfinished, with_work_left, catching_up)
        if policy.changes_members:
            from ...features.members.ending import MemberNotesPart

            yield MemberNotesPart()
        if not is_rebuild:  # a rebuild compares the members' hashes
            yield RevisionsPart(policy.repairs_data)

    change = ChangeRun(session, consent, list(parts()))
    before()
    try:
        with inventory_check.correct_advice(session, reverts):
            return change.run_in_order(operation)
    except (Refused, UsageError) as own_refusal:  # its advice takes the members that answer for the cluster
        if not change.asked and (doubt := history.doubt()) and doubt.nodes:
            raise mark_unchanged(Refused.of(doubt)) from own_refusal
        raise


def _client_update(session: Session, policy: TaskPolicy, update: ClientUpdate) -> ClientUpdate:
    if policy.converges:
        return replace(update, to_renew=choose_renewal(session).due)
    may_move_members = policy.writes_units or policy.changes_members or policy.ends_rebuild
    return replace(update, keeps_members=not may_move_members)


def _without_record(session: Session) -> Session:
    """Return a session that records no change on the hosts, because the task's own plan may still be declined."""
    return replace(session, guards=replace(session.guards, record_change=lambda: None))
