"""Choose the member whose data is used when there is no quorum, for `recover`, `readdress` and `backup`."""

from collections.abc import Iterator
from dataclasses import replace

from ...errors import Refused
from ...observed.data.copies import CopyKind, CopyRanking, DataCopy, is_provably_newer
from ...observed.diagnosis.best_copy import advise_rebuild, command_for, describe
from ...observed.diagnosis.remedies import RESTORE
from ...values.codes import Coded
from ...values.fix import steps, when
from .copy_survey import CopySurvey
from .damaged_members import OtherCopies, SalvageRequest
from .newer_data import outvoted_members
from .salvage.salvage import PARTIAL, nothing_to_salvage_error
from .surviving_logs import Survivor, furthest, keep_agreeing_logs, refuse_unread


def choose_member(survey: CopySurvey, request: SalvageRequest) -> DataCopy:
    """Return the member that the operator has named, or else the best. Refused if only the operator can choose."""
    ranking = survey.ranking
    members = [copy for copy in ranking.copies if copy.is_member]
    if request.node:
        members = [copy for copy in members if copy.name == request.node]
    if not members:
        message = f"{request.node} has no readable data" if request.node else "no host has any usable data"
        raise Refused.unchanged(message, advise_rebuild(ranking) or RESTORE.remark("to restore a backup"))
    if not request.node:
        unexamined = (copy.name for copy in members if copy.name not in survey.examined)
        refuse_unread(survey.state.among(unexamined), survey.logs)
    # A history is a group of copies with a common past. After a split or a loss of data there are several.
    best_members = [history.usable_members[0] for history in ranking.candidates if history.usable_members]
    if len(best_members) > 1 and not request.node:
        raise _ambiguous_history(best_members, request)
    candidates = members if request.node else best_members
    if usable := [copy for copy in candidates if copy.usable]:
        return usable[0]
    if request.partial:
        return max(members, key=lambda copy: survey.examined[copy.name].files.size)
    advice = f"`{request.command} --partial` saves what can be read, but {PARTIAL}"
    if rebuild := advise_rebuild(ranking):
        advice = f"{rebuild}. Or {advice}"
    raise nothing_to_salvage_error(f"keep the members' files. {advice}")


def _ambiguous_history(best_members: list[DataCopy], request: SalvageRequest) -> Refused:
    choices = " or ".join(f"`{request.command} --node {copy.name}`" for copy in best_members)
    return Refused.unchanged(
        "the hosts have data of different clusters or histories, and it is not clear which was in use last",
        f"choose a node of the one that was in use last: {choices}",
        {copy.name: f"has {describe(copy)}, of cluster {copy.cluster_id:x}" for copy in best_members},
    )


def agreeing_log(survey: CopySurvey, best: DataCopy) -> Survivor:
    """Return the newest log among the sound members that agree on the keys. Normally that is the log of `best`.

    A member is *outvoted* if a majority lacks entries that it has committed. If `best` is, only such members are compared.
    """
    sound = (copy.name for copy in survey.ranking.history_of(best) if copy.is_member and not copy.damaged)
    outvoted = outvoted_members(survey.session.cluster, survey.state, survey.logs)
    logs = {name: survey.logs[name] for name in sound if best.name not in outvoted or name in outvoted}
    return furthest(keep_agreeing_logs(survey.session, survey.state, logs))


def evidence_for(survey: CopySurvey, member: DataCopy) -> OtherCopies:
    proven_revision = max(copy.proven_revision for copy in survey.ranking.history_of(member))
    return OtherCopies(survey.examined, proven_revision)


def newer_backup(ranking: CopyRanking, member: DataCopy, revision: int | None = None) -> DataCopy | None:
    return next(newer_backups(ranking, member, revision), None)


def newer_backups(ranking: CopyRanking, member: DataCopy, revision: int | None) -> Iterator[DataCopy]:
    """List the backups with writes that `member` lacks, the best first. After a salvage, `revision` is its exact one."""
    exact = member if revision is None else replace(member, revision=revision)

    def is_newer(copy: DataCopy) -> bool:
        has_longer_log = copy.kind is CopyKind.STRAY and copy.position > member.position
        return has_longer_log or is_provably_newer(copy, exact)

    return filter(is_newer, _related_backups(ranking, member))


def refuse_older(ranking: CopyRanking, member: DataCopy, backup: DataCopy | None) -> None:
    """Refuse to rebuild from a member that we chose, if `backup` is newer, or another backup may be."""
    if_not_older = command_for(member).remark("if you know that its data is not older")
    if ranking.best is None:
        message = f"{describe(member)} may be older than a backup of another history"
        fix = advise_rebuild(ranking)
    elif backup:
        message = Coded("newer-data", f"{describe(backup)} is newer than the data of every member")
        fix = steps(command_for(backup), when("to use the older data anyway", command_for(member)))
    elif unread := _unexamined_stray(ranking):
        message = f"{unread.name} ({unread.condition}) may be newer than {describe(member)}"
        fix = command_for(unread).or_else(if_not_older)
    elif member.revision is None and (later := _later_backup(ranking, member)):
        message = (
            f"the revision of {member.name} is unknown, and {describe(later)} was taken after its last write"
        )
        fix = command_for(later).or_else(if_not_older)
    else:
        return
    raise Refused.unchanged(message, fix)


def _unexamined_stray(ranking: CopyRanking) -> DataCopy | None:
    strays = (copy for copy in ranking.copies if copy.kind is CopyKind.STRAY)
    return next((copy for copy in strays if not (copy.usable or copy.damaged)), None)


def _later_backup(ranking: CopyRanking, member: DataCopy) -> DataCopy | None:
    for copy in _related_backups(ranking, member):
        if copy.written and member.written and copy.written > member.written:
            return copy
    return None


def _related_backups(ranking: CopyRanking, member: DataCopy) -> list[DataCopy]:
    return [copy for copy in ranking.history_of(member) if copy.usable and not copy.is_member]
