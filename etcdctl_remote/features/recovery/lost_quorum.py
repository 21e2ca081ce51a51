"""Refuse a recovery unless the quorum is lost for good. Pure."""

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.remedies import RESTORE, wording_of
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState, Data, quorum
from ...values.fix import NO_FIX, steps, when


def refuse_quorum(cluster: ClusterSpec, state: ClusterState, node: str = "") -> None:
    """Refuse if the cluster has a quorum. Unless a `node` is named, also refuse if it is split or may have a quorum."""
    if state.has_quorum:
        replacement = when("to replace a lost member", wording_of(cluster, state).replace("NODE"))
        raise Refused.unchanged(
            f"{cluster.name} has a quorum, so there is nothing to recover",
            steps(replacement if len(state.voters) > 1 else NO_FIX, when("to go back to a backup", RESTORE)),
        )
    if node:
        return
    if split := describe_split(state):
        raise Refused.unchanged("only you know whose data is right", split.sentence)
    if silent := may_serve_unseen(state):
        raise Refused.unchanged(
            f"etcd runs on {', '.join(silent)}, but does not report whether {cluster.name} has a quorum",
            "see `health` and `logs`. If the other members are lost for good, "
            f"`recover --node {_only_host_with_data(state) or 'NODE'}` rebuilds the cluster from the data of that node",
        )


def _only_host_with_data(state: ClusterState) -> str:
    """Name the host with data if all others are seen to have none. Otherwise the operator must choose."""
    names = [name for name, host in state.hosts.items() if not host.data.blank]
    return names[0] if len(names) == 1 and not state.unreachable else ""


def may_serve_unseen(state: ClusterState) -> list[str]:
    """Name the members that run but do not say if they have a quorum. Skip those whose data is damaged or never existed."""
    hosts = (state.hosts[name] for name in state.uncertain)  # a host's marker shows that it once had data
    return [
        host.node
        for host in hosts
        if (host.marker or host.data is Data.MEMBER) and not data_loss.describe_damage(host)
    ]


def refuse_startable(cluster: ClusterSpec, state: ClusterState, source: str = "") -> None:
    """Refuse if a majority of the voters still has its data: starting them is then enough.

    `source` is the member to recover from if that fails; empty if the operator must choose.
    """
    name = cluster.name
    size = data_loss.voter_count(cluster, state)
    voters = data_loss.voters_with_data(state)
    if len(voters) >= quorum(size):
        if data_loss.majority_readdressed(cluster, state):  # their addresses have changed
            advice = str(data_loss.advise_start(cluster, state))
        else:
            node = source or "NODE"
            advice = (
                f"run `start`. If `status` shows that they cannot start or find each other, `recover --node {node}` "
                "rebuilds the cluster from the data of that node"
            )
        raise Refused.unchanged(
            f"{len(voters)} of {size} members of {name} still have their data, which is enough for a quorum: there is "
            "nothing to recover",
            advice,
        )
