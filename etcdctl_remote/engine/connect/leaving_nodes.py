"""Keep a node with `remove: true` in the session until its removal has ended. Then no task connects to it any more.

Until `deploy` has removed it, it is a member like any other, and the safety check must see it. The last step of a
removal drops the node's certificates from the store, so the store tells which nodes are left.
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from ...remote.fleet import Fleet
from ..session.records import Records
from ..session.session import Session


@contextmanager
def with_leaving_nodes(
    session: Session, read_records: Callable[[], Records], *, read_only: bool
) -> Iterator[Session]:
    """Connect to those nodes too. The ones that do not answer count as unreachable."""
    cluster = session.cluster
    certified = _certified_nodes(session, read_records)
    leaving = tuple(node for node in cluster.retired_nodes if node.name in certified)
    if not leaving:
        yield session
        return
    fleet, unreachable = Fleet.connect(
        replace(cluster, nodes=leaving),
        read_only=read_only,
        require_all=False,
        password=session.ui.password,
        tell=session.ui.tell,
        called="leaving host",
    )
    with closing(fleet):
        yield replace(
            session,
            cluster=replace(cluster, nodes=(*cluster.nodes, *leaving)),
            fleet=session.fleet.joined_with(fleet),
            unreachable={**session.unreachable, **unreachable},
        )


def _certified_nodes(session: Session, read_records: Callable[[], Records]) -> Collection[str]:
    """Without a store, the hosts' record has its nodes. If neither knows any, as after `destroy`, all may be members."""
    generation = session.certs.readable()
    if generation and generation.credentials:
        return {node for node, _ in generation.credentials}
    record = read_records().last
    if record and record.store and record.store.directories:
        return record.store.directories.keys()
    return [node.name for node in session.cluster.retired_nodes]
