"""Tell whether the members that answer are the cluster, or only one of its histories. Pure.

A recovery or a restore gives the cluster a new id, and begins a new *history*. Members that it has left out keep the old
one, with our token and their markers, and serve it again if a majority of them boots. An older inventory still lists them.
Their own records know nothing of that run, so the majority of the records cannot decide here.

Sides under one id are a split, which the observer finds: see `observed/diagnosis/split.py`.
"""

from collections.abc import Collection
from dataclasses import dataclass

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import ClusterSpec
from ...observed.diagnosis.other_clusters import own_cluster_ids, several_clusters
from ...observed.host.change_record import Author, Entry
from ...observed.state import ClusterState, Data, HostState
from ...values.finding import Finding
from ...values.fix import on_host, run, see, steps, when
from ...values.quantities import join_words
from .records import Records

CODE = "several-clusters"
FETCH = "get the inventory of the folder that made that change"


@dataclass(frozen=True)
class Expulsion:
    """A run has left `nodes` out of the cluster, which went on with `successor`. They still have the data from before."""

    nodes: tuple[str, ...]
    successor: str
    by: Author

    def __str__(self) -> str:
        were = "was" if len(self.nodes) == 1 else "were"
        return (
            f"{join_words(self.nodes)} {were} left out by {self.by}, and the cluster went on with "
            f"{self.successor}"
        )


def find_doubt(cluster: ClusterSpec, records: Records, state: ClusterState) -> Finding | None:
    """Find two histories that answer, or one that a run has ended. The finding's nodes are those that this run left out."""
    if not has_store(cluster):  # its hosts have no markers and no records; its inventory has the cluster's id
        return None
    answering = [name for name, host in state.hosts.items() if host.cluster_id or host.denied]
    if expulsion := find_expulsion(records, state, answering):
        return _doubt_of_expelled(cluster, state, expulsion)
    if several_answer(cluster, state):
        fix = see("status").which("shows how to tell which one is in use, and how to end the other")
        return Finding(CODE, several_clusters(state), fix)
    return None


def several_answer(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether more than one history answers. A stranger's etcd beside ours is none."""
    return len(state.cluster_ids) > 1 and len(own_cluster_ids(state, len(cluster.nodes))) != 1


def _doubt_of_expelled(cluster: ClusterSpec, state: ClusterState, expulsion: Expulsion) -> Finding:
    disable = on_host(join_words(expulsion.nodes), "sudo systemctl disable --now etcd")
    fix = steps(disable.which("keeps the data"), when("if this inventory is older than that change", FETCH))
    seen = f"two histories of {cluster.name} answer: {expulsion}"
    if not several_answer(cluster, state):
        seen = f"an old history of {cluster.name} answers: {expulsion}"
        give_up = run("replace-node", name=expulsion.successor).remark("to give up the new one")
        fix = steps(fix, when("only if the old history is the one in use", give_up))
    return Finding(CODE, seen, fix, nodes=expulsion.nodes)


def find_expulsion(records: Records, state: ClusterState, among: Collection[str]) -> Expulsion | None:
    """Find the nodes `among` these whose removal is recorded on a host that has another history."""
    histories = {name: id for name, host in sorted(state.hosts.items()) if (id := _history(host))}
    for successor, history in histories.items():
        others = (name for name, id in histories.items() if id != history and name in among)
        removals = {name: by for name in others if (by := _removed_by(records, name, successor))}
        if removals:
            return Expulsion(tuple(removals), successor, max(removals.values(), key=lambda by: by.at))
    return None


def _history(host: HostState) -> int | None:
    """Return the cluster id in a host's marker, unless it has no data or answers for another cluster."""
    marked = host.marker.cluster_id if host.marker and host.data is Data.MEMBER else None
    return marked if host.cluster_id in (None, marked) else None


def _removed_by(records: Records, node: str, witness: str) -> Author | None:
    """Name the run that has removed a node by the record of `witness`, unless its own record lists it since."""
    removal = _entry(records, witness, node)
    listing = _entry(records, node, node)
    if removal is None or removal.value or removal.by is None:
        return None
    is_listed_since = listing and listing.value and listing.by and listing.by.at > removal.by.at
    return None if is_listed_since else removal.by


def _entry(records: Records, host: str, node: str) -> Entry | None:
    record = records.hosts[host].record if host in records.hosts else None
    return record.inventory.get(f"nodes.{node}") if record else None
