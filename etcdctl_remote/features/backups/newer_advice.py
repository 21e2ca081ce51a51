"""Tell the operator of members that are *ahead*: they have writes that the other members have lost.

The operator must choose: rebuild the cluster from a member that is ahead, or accept the data of the others.
The *lost history* is what the cluster had written before the others lost their data.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property
from pathlib import Path

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Problem, Refused, mark_unchanged
from ...etcd.files.bbolt import Malformed
from ...observed.data.copies import AFTER_LOSS, CopyRanking
from ...observed.diagnosis.best_copy import advise_rebuild
from ...observed.diagnosis.data_loss import voter_count, voters_with_data, with_data, with_remains
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState, quorum
from ...plan.steps.snapshot import fetch_file
from ...values.codes import Coded
from ..compare.differences import History, differences
from .copy_survey import CopySurvey
from .newer_records import NewerMembers, undecided_nodes
from .surviving_logs import read_logs

CODE = "newer-data"
_BOTH_SIDES = "Both sides have writes of their own, and the cluster can keep only one"


class Overlap(Enum):
    """How the writes of a member that was ahead compare with those of the others, judged by two databases."""

    BOTH_HAVE_OWN = auto()
    OTHERS_HAVE_ALL = auto()
    """The others have their right disks again, or the member's data has been overwritten."""
    UNPROVEN = auto()


def describe_newer(state: ClusterState, names: Sequence[str]) -> Coded:
    members = " and ".join(names)
    others = "serving" if state.has_quorum else "other"
    if all(name in state.serving for name in names):
        finding = f"the data of {members} had writes that the other members lacked, but has been started beside them"
        return Coded(CODE, f"{finding}, so they may be overwritten")
    cause = "they have started without their data, or with older data"
    return Coded(CODE, f"the data of {members} has writes that the {others} members lack: {cause}")


def describe_given_up(name: str) -> Coded:
    message = f"the data of {name} must not be used, because you have accepted that of the other members"
    return Coded(CODE, message)


@dataclass(frozen=True)
class DataChoice:
    """The open choice between the data of the members that are ahead, and that of the others."""

    session: Session
    state: ClusterState
    records: NewerMembers  # the members that were seen ahead, also those whose data was given up since

    @property
    def ahead(self) -> list[str]:
        return undecided_nodes(self.records)

    @cached_property
    def ranking(self) -> CopyRanking:
        """All copies of the data. Only the members that are ahead, and older backups, have the lost history."""
        hosts = {name: host for name, host in self.state.hosts.items() if name in self.ahead}
        logs = read_logs(self.session, replace(self.state, hosts=hosts), tell=False)
        with work_folder() as folder:
            return CopySurvey(self.session, self.state, logs, folder, self.records).ranking

    def refusal(self) -> Refused:
        return mark_unchanged(Refused(describe_newer(self.state, self.ahead), self._ways()))

    def advice(self) -> Coded:
        return Coded(CODE, f"{describe_newer(self.state, self.ahead)}. {self._ways()}")

    def _ways(self) -> str:
        """Say which commands keep the data of the members that are ahead, and which keep that of the others."""
        members = " and ".join(self.ahead)
        if not self.state.has_quorum:
            ways = self._ways_without_quorum(members)
            return f"{_BOTH_SIDES}. {ways}" if self._files_differ() else ways
        say = wording_of(self.session.cluster, self.state).say
        down = [name for name in self.ahead if name in self.state.hosts and name not in self.state.serving]
        afterwards = ", then ".join(say(Remedy.REPLACE, name) for name in down) or "`status`"
        accept = f"If the serving data is right, run `backup --accept`, then {afterwards}"
        if bring_back := self._advise_return():
            return f"To get those writes back, {bring_back}. {accept}"
        overlap = self._compare_databases()
        if overlap is Overlap.OTHERS_HAVE_ALL and not self._is_backup_newer():
            return f"But by now, they have all v3 keys and values of its database. {accept}"
        rebuild = advise_rebuild(self.ranking)
        rebuild = rebuild or f"keep its files, and try `recover --salvage --partial --node {self.ahead[0]}`"
        if overlap is not Overlap.BOTH_HAVE_OWN:
            return f"To get those writes back, {rebuild}. {accept}"
        return (
            f"{_BOTH_SIDES}. To keep those of {members}, save "
            f"the serving data with `backup` (it exits 1 until you have chosen), then {rebuild}. {accept}"
        )

    def _advise_return(self) -> str:
        """Say how to bring back members that are ahead, but unreachable or not in the inventory; empty if there are none."""
        listed = {node.name for node in self.session.cluster.nodes}
        if deleted := " and ".join(name for name in self.ahead if name not in listed):
            return f"put {deleted} back into the inventory"
        away = " and ".join(name for name in self.ahead if name not in self.state.hosts)
        return f"make {away} reachable" if away else ""

    def _ways_without_quorum(self, members: str) -> str:
        state = self.state
        startable = set(voters_with_data(state)) - self.records.keys()
        if not state.rebuild_advice and len(startable) >= quorum(voter_count(self.session.cluster, state)):
            return f"Run `start`, which leaves {members} out, then choose between the two ways that `status` shows"
        rebuild = self._advise_return() or state.rebuild_advice or f"run `recover --node {self.ahead[0]}`"
        others = [name for name in with_remains(state) if name not in self.records]
        choices = " or ".join(f"`recover --node {name}`" for name in others)
        other_way = f". If the other data is right, run {choices}" if others else ""
        return f"To keep those writes, {rebuild}{other_way}"

    def _compare_databases(self) -> Overlap:
        """Compare the furthest of the members that are ahead with the serving member that has the lowest revision."""
        state = self.state
        readable = state.serving.keys() & state.endpoints.keys() & state.installed.keys()
        others = readable - self.records.keys()
        revisions = {copy.name: copy.revision or 0 for copy in self.ranking.copies if copy.name in self.ahead}
        if not (others and revisions):
            return Overlap.UNPROVEN
        furthest = max(revisions, key=lambda node: revisions[node])
        other = min(sorted(others), key=lambda node: state.endpoints[node].revision)
        other_revision = state.endpoints[other].revision
        with suppress(Problem, Malformed), work_folder() as folder:
            own = self._download(furthest, folder)
            theirs = self._download(other, folder)
            if any(differences(own, theirs)):
                return Overlap.BOTH_HAVE_OWN
            has_caught_up = furthest in state.serving or other_revision >= revisions[furthest]
            # Finding no difference is proof only if `theirs` has reached the end of `own`, and has not compacted it away.
            if has_caught_up and theirs.compacted < own.last <= theirs.last:
                return Overlap.OTHERS_HAVE_ALL
        has_gone_further = other_revision > revisions[furthest] > 0  # the others have taken new writes
        return Overlap.BOTH_HAVE_OWN if has_gone_further else Overlap.UNPROVEN

    def _is_backup_newer(self) -> bool:
        """Whether a backup has more of the lost history than the members that are ahead."""
        before_loss = [
            copy for copy in self.ranking.copies if copy.usable and copy.history_label != AFTER_LOSS
        ]
        of_members = max((copy.revision or 0 for copy in before_loss if copy.name in self.ahead), default=0)
        return any((copy.revision or 0) > of_members for copy in before_loss if not copy.is_member)

    def _files_differ(self) -> bool:
        """Whether a member that is ahead and another member have different writes at one revision. Both may be stopped."""
        readable = self.state.installed.keys() & with_data(self.state)
        ahead = readable.intersection(self.ahead)
        others = sorted(readable - self.records.keys())
        if ahead and others:
            with suppress(Problem, Malformed), work_folder() as folder:
                own = self._download(min(ahead), folder)
                return any(any(differences(own, self._download(other, folder))) for other in others)
        return False

    def _download(self, node: str, folder: Path) -> History:
        host = self.session.fleet.hosts[node]
        fetch_file(host, self.state.installed[node].data, folder / node, lambda size: None)
        return History.read(node, folder / node)
