"""Advise how to bring a cluster back from the best copy of its data. Pure.

A start is advised only if every leader that could be elected has the best data. Members that have started empty, or
whose disks were rolled back, can elect a stale leader, which overwrites the newest log. So `status` reads the logs of a
cluster that is down. It downloads the databases only if the hosts or the logs show a loss.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import reduce

from ...desired.inventory.abilities import has_start_guard
from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, run, steps
from ..data.copies import AFTER_LOSS, CopyRanking, DataCopy, is_provably_newer
from ..state import ClusterState, quorum
from . import data_loss
from .remedies import RECOVER, RESTORE, SALVAGE
from .split import describe_split

_USUAL_SIZE = 3  # members


@dataclass(frozen=True)
class DataDoubt:
    """What `status` reports if the members' data is in doubt: which copies exist, and who must not simply start."""

    state: ClusterState
    copies: CopyRanking | None = None
    findings: Sequence[Finding] = ()
    """On the choice between their data and that of the others, and on members that must be replaced or never had data."""


def is_down(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether a cluster that has had data is without a quorum. Of an attached one, only the inventory may show that."""
    has_had_data = state.formed or data_loss.with_remains(state) or (state.installed and cluster.cluster_id)
    return bool(has_had_data) and not state.may_have_quorum


def shows_loss(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether the hosts show that the cluster may need other data than its members would start with."""
    sound = data_loss.with_data(state)
    has_lost_data = any(name not in sound for name in state.installed)
    # In an attached cluster, lost hosts are deleted from `nodes`. Only the data then shows if the rest is a majority.
    size_is_known = has_start_guard(cluster) or state.last_members
    may_be_minority = not size_is_known and len(cluster.nodes) < _USUAL_SIZE
    lacks_majority = may_be_minority or not data_loss.quorum_has_data(cluster, state)
    return has_lost_data or lacks_majority or bool(describe_split(state))


def start_is_enough(cluster: ClusterSpec, state: ClusterState, ranking: CopyRanking) -> bool:
    """Whether a majority can start, and any leader that it may elect has all that the best copy has."""
    best = ranking.best
    if best is None:
        return False
    members = ranking.candidates[0].usable_members
    sound = [copy for copy in members if not copy.damaged and copy.name in data_loss.voters_with_data(state)]
    needed = quorum(cluster_size(cluster, state, ranking))
    # Best first. A member votes for any log that is not behind its own, so the worst majority could elect `sound[-needed]`.
    return len(sound) >= needed and not is_provably_newer(best, sound[-needed])


def cluster_size(cluster: ClusterSpec, state: ClusterState, ranking: CopyRanking) -> int:
    """Count the voters. Without a member list, the members' data knows better than the inventory."""
    in_data = [history.usable_members[0].members for history in ranking.candidates if history.usable_members]
    voters = data_loss.voter_count(cluster, state)
    return voters if state.last_members else (max(in_data, default=0) or voters)


def advise_rebuild(ranking: CopyRanking) -> Fix:
    """Name the task that rebuilds the cluster from its best copy, or the choices; empty if no copy is usable."""
    bests = [history.best for history in ranking.candidates if history.best]
    choices = [copy for copy in bests if copy.history_label != AFTER_LOSS]  # not what began after the loss
    if len(choices) > 1:
        commands = (command_for(copy).remark(f"for {describe(copy)}") for copy in choices)
        return steps("choose among copies of different histories", reduce(Fix.or_else, commands))
    if not choices:
        return NO_FIX
    (best,) = choices
    if best is not ranking.best:
        return command_for(best).which(f"brings back {describe(best)}")
    if not best.is_member:
        return (RESTORE if best.is_latest else command_for(best)).which("is the newest copy")
    return SALVAGE if best.damaged else RECOVER


def command_for(copy: DataCopy) -> Fix:
    return run("recover", node=copy.name) if copy.is_member else run("restore", from_=copy.name)


def describe(copy: DataCopy) -> str:
    name = f"the data of {copy.name}" if copy.is_member else copy.name
    return name if copy.revision is None else f"{name} (revision {copy.revision})"
