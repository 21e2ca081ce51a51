"""Tell the operator of members with newer data, and of the two ways out."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Refused, unchanged
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import advise_rebuild
from ...observed.diagnosis.data_loss import with_remains
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..compare.compare import compare_files
from .copy_survey import CopySurvey
from .newer_records import NewerMembers, undecided
from .surviving_logs import read_logs

CODE = "newer-data"


def describe_newer(state: ClusterState, names: Sequence[str]) -> Coded:
    members = " and ".join(names)
    others = "serving" if state.has_quorum else "other"
    if all(name in state.serving for name in names):
        seen = f"the data of {members} had writes that the other members lacked, but has been started beside them"
        return Coded(CODE, f"{seen}, so they may be overwritten")
    cause = "they have started without their data, or with older data"
    return Coded(CODE, f"the data of {members} has writes that the {others} members lack: {cause}")


def describe_given_up(name: str) -> Coded:
    return Coded(
        CODE, f"the data of {name} must not be used, because you have accepted that of the other members"
    )


@dataclass(frozen=True)
class DataChoice:
    """The open choice between the data of the members that are ahead, and that of the others."""

    session: Session
    state: ClusterState
    records: NewerMembers

    @property
    def ahead(self) -> list[str]:
        return undecided(self.records)

    @cached_property
    def ranking(self) -> CopyRanking:
        """All copies of the data. Only the members that are ahead, and older backups, have the lost history."""
        hosts = {name: host for name, host in self.state.hosts.items() if name in self.ahead}
        logs = read_logs(self.session, replace(self.state, hosts=hosts), tell=False)
        with work_folder() as folder:
            return CopySurvey(self.session, self.state, logs, folder, self.records).ranking

    def refusal(self) -> Refused:
        return unchanged(Refused(describe_newer(self.state, self.ahead), self._ways()))

    def advice(self) -> Coded:
        return Coded(CODE, f"{describe_newer(self.state, self.ahead)}. {self._ways()}")

    def _ways(self) -> str:
        members = " and ".join(self.ahead)
        if not self.state.has_quorum:
            return self._ways_without_quorum(members)
        say = wording_of(self.session.cluster, self.state).say
        down = [name for name in self.ahead if name in self.state.hosts and name not in self.state.serving]
        afterwards = ", then ".join(say(Remedy.REPLACE, name) for name in down) or "`status`"
        accept = f"If the serving data is right, run `backup --accept`, then {afterwards}"
        if away := " and ".join(name for name in self.ahead if name not in self.state.hosts):
            return f"To get those writes back, make {away} reachable. {accept}"
        rebuild = advise_rebuild(self.ranking)
        rebuild = rebuild or f"keep its files, and try `recover --salvage --partial --node {self.ahead[0]}`"
        if not self._others_have_own_writes():
            return f"To get those writes back, {rebuild}. {accept}"
        return (
            f"Both sides have writes of their own, and the cluster can keep only one. To keep those of {members}, save "
            f"the serving data with `backup` (it exits 1 until you have chosen), then {rebuild}. {accept}"
        )

    def _ways_without_quorum(self, members: str) -> str:
        if not self.state.rebuild_advice:
            return f"Run `start`, which leaves {members} out, then choose between the two ways that `status` shows"
        others = [name for name in with_remains(self.state) if name not in self.records]
        choices = " or ".join(f"`recover --node {name}`" for name in others)
        other_way = f". If the other data is right, run {choices}" if others else ""
        return f"To keep those writes, {self.state.rebuild_advice}{other_way}"

    def _others_have_own_writes(self) -> bool:
        """Whether another member has a revision that the member ahead never had, or has with other contents."""
        name = self.ahead[0]
        others = self.state.serving.keys() & self.state.endpoints.keys() - self.records.keys()
        if not others or name not in self.state.installed:
            return False
        other = min(others)
        highest = next((copy.revision for copy in self.ranking.copies if copy.name == name), None)
        if name not in self.state.serving and self.state.endpoints[other].revision > (highest or 1):
            return True
        return bool(compare_files(self.session, self.state, (name, other)).keys)
