"""Whose the hosts are that an inventory names: asked before a task does anything, the same way for all tasks.

An inventory is copied, and only half of it changed; or it names hosts on which somebody else's etcd serves. Whoever
went on would show, save or stop another cluster, or advise to put an empty one in its place.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...errors import NotOurs, answered
from ...installed import page
from ...observed.host_answer import parse
from ...observed.observe import Question, command
from ...observed.state import HostState
from ...remote.host import Host
from ..ownership import (
    foreign,
    identity_path,
    installed_by_others,
    named,
    other_cluster_reason,
    proven,
    token_of,
)
from ..rollout import lost_certificates
from ..session import Session

SECONDS = 10.0
"""A host has so long to say whose it is. One that is half dead is left to the task: it may be there to mend that."""

UNUSED = f'{page("docs/operations.md")}, "A package that was never used"'
LEAVE = (
    "leave that etcd as it is, no task touches it: for a new cluster name other hosts in `nodes` (or, where only data is "
    "left of it, another `paths.data`); to have its data in a new cluster on other hosts, save a snapshot with its "
    f"own etcdctl, then `restore --from FILE --foreign`; if a package brought it and nobody ever used it: {UNUSED}"
)
OTHER = "for another cluster use its own inventory (`-i FILE`) and certs folder; for a new one name other hosts in `nodes`"


def refuse_others(session: Session, *, partial: bool, by_name: bool = False) -> Session:
    """Refuse hosts that are somebody else's; with `partial` go on without them as long as any are left."""
    cluster, held = session.cluster, session.readable()
    token = held.token if held and not by_name else None
    seen = _looked(session)
    installed = {name: what for name, host in seen.items() if (what := installed_by_others(cluster, host))}
    strange = {
        name: what for name, host in seen.items() if (what := other_cluster_reason(cluster, host, token))
    } | installed
    if held and any(proven(held, host) for host in seen.values()):
        session = replace(session, proven=True)
    if not strange:
        return session
    _refuse_folder(cluster, token, seen, strange.keys() - installed.keys())
    hint = "; ".join([LEAVE] * bool(installed) + [OTHER] * (strange.keys() != installed.keys()))
    if partial and strange.keys() != seen.keys():
        return session.without({name: NotOurs(f"{name}: {what}", hint) for name, what in strange.items()})
    rest = {
        name: what
        for name, host in seen.items()
        if (what := foreign(cluster, host, token or token_of(host) or ""))
    }
    raise NotOurs(
        f"{cluster.source} names hosts that are not {cluster.name}'s; nothing was changed",
        hint,
        dict(sorted((rest | strange).items())),
    )


def _refuse_folder(
    cluster: ClusterSpec, token: str | None, seen: Mapping[str, HostState], strange: Collection[str]
) -> None:
    """Say that the certificates are the wrong ones, where no host has ours, and all are of one cluster of this name."""
    theirs = {token_of(seen[name]) for name in strange if named(cluster, seen[name])}
    if len(theirs) == 1 and token not in map(token_of, seen.values()) and None not in theirs:
        raise NotOurs(
            f"the certificates in certs/{cluster.name} are not those with which {cluster.name} was deployed; nothing was "
            "changed",
            f"{lost_certificates.advise_restore(cluster)} (what is there now is moved aside). Are the hosts those of "
            "another cluster that has the same name? Then name the right ones in `nodes`",
        )


def _looked(session: Session) -> Mapping[str, HostState]:
    """Look at every host that answers in time."""

    def look(host: Host) -> HostState:
        node = session.cluster.node(host.name)
        question = Question(node, (identity_path(session.cluster),), etcdctl=False)
        return parse(host.name, host.run(replace(command(session.cluster, question), timeout=SECONDS)).text)

    return answered(session.fleet.spread(session.fleet.hosts, look), "observe")[0]
