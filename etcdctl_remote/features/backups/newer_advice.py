"""Tell the operator of members that are *ahead*: they have writes that the other members have lost.

The operator must choose: rebuild the cluster from a member that is ahead, or accept the data of the others.
The *lost history* is what the cluster had written before the others lost their data.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property, reduce
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Problem, Refused
from ...etcd.files.bbolt import Malformed
from ...observed.data.copies import AFTER_LOSS, CopyRanking
from ...observed.diagnosis.best_copy import advise_rebuild
from ...observed.diagnosis.data_loss import (
    advise_replacement,
    voter_count,
    voters_with_data,
    with_data,
    with_remains,
)
from ...observed.diagnosis.remedies import wording_of
from ...observed.state import ClusterState, quorum
from ...plan.steps.snapshot import fetch_file
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, run, steps, when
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


def describe_newer(state: ClusterState, names: Sequence[str]) -> Finding:
    others = "serving" if state.has_quorum else "other"
    seen = (
        f"has writes that the {others} members lack: they have started without their data, or with older data"
    )
    if all(name in state.serving for name in names):
        seen = "had writes that the other members lacked, but has been started beside them, so they may be overwritten"
    return Finding(CODE, f"the data of {' and '.join(names)} {seen}", nodes=tuple(names))


def given_up(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding:
    problem = f"the data of {name} must not be used, because you have accepted that of the other members"
    return Finding(CODE, problem, advise_replacement(cluster, state, name), nodes=(name,))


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
        newer = self.finding()
        return Refused.unchanged(Coded(CODE, newer.problem), newer.advice)

    def finding(self) -> Finding:
        """Say which commands keep the data of the members that are ahead, and which keep that of the others."""
        newer = describe_newer(self.state, self.ahead)
        if not self.state.has_quorum:
            return replace(
                newer, fix=self._ways_without_quorum(), details=(_BOTH_SIDES,) if self._files_differ() else ()
            )
        accept = self._advise_accepting()
        if bring_back := self._advise_return():
            return replace(newer, fix=steps(when("to get those writes back", bring_back), accept))
        overlap = self._compare_databases()
        if overlap is Overlap.OTHERS_HAVE_ALL and not self._is_backup_newer():
            return replace(
                newer, fix=accept, details=("But by now, they have all v3 keys and values of its database",)
            )
        salvage = run("recover", salvage=True, partial=True, node=self.ahead[0])
        rebuild = advise_rebuild(self.ranking) or by_hand("keep its files").also(salvage)
        if overlap is not Overlap.BOTH_HAVE_OWN:
            return replace(newer, fix=steps(when("to get those writes back", rebuild), accept))
        save = run("backup").remark("to save the serving data (it exits 1 until you have chosen)")
        keep = when(f"to keep those of {' and '.join(self.ahead)}", save.then(rebuild))
        return replace(newer, fix=steps(keep, accept), details=(_BOTH_SIDES,))

    def _advise_accepting(self) -> Fix:
        state = self.state
        down = [name for name in self.ahead if name in state.hosts and name not in state.serving]
        afterwards = [wording_of(self.session.cluster, state).replace(name) for name in down] or [
            run("status")
        ]
        return when("if the serving data is right", reduce(Fix.then, afterwards, run("backup", accept=True)))

    def _advise_return(self) -> str:
        """Say how to bring back members that are ahead, but unreachable or not in the inventory; empty if there are none."""
        listed = {node.name for node in self.session.cluster.nodes}
        if deleted := " and ".join(name for name in self.ahead if name not in listed):
            return f"put {deleted} back into the inventory"
        away = " and ".join(name for name in self.ahead if name not in self.state.hosts)
        return f"make {away} reachable" if away else ""

    def _ways_without_quorum(self) -> Fix:
        state = self.state
        startable = set(voters_with_data(state)) - self.records.keys()
        if not state.rebuild_advice and len(startable) >= quorum(voter_count(self.session.cluster, state)):
            start = run("start").which(f"leaves {' and '.join(self.ahead)} out")
            return start.then("choose between the two ways that `status` shows")
        rebuild = self._advise_return() or state.rebuild_advice or run("recover", node=self.ahead[0])
        choices = [run("recover", node=name) for name in with_remains(state) if name not in self.records]
        other_way = when("if the other data is right", reduce(Fix.or_else, choices)) if choices else NO_FIX
        return steps(when("to keep those writes", rebuild), other_way)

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
