"""Find the differences from the inventory that need more than new files and restarts."""

from dataclasses import dataclass

from ...desired.inventory.model import Version
from ...engine.rollout import pending_change
from ...engine.rollout.checks.member_list import missing_nodes
from ...engine.rollout.checks.release import member_versions
from ...engine.rollout.desired_state import DesiredState
from ...engine.session.session import Session
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.state import ClusterState
from ..clients.departed import exposed_certificates, leaving_clients
from ..deploy.departures import find_departures


@dataclass(frozen=True)
class Gap:
    """What stands between the cluster and an ordinary deploy. It is false if nothing does."""

    dead: tuple[str, ...] = ()
    """The nodes with `remove: true` that are no serving voters: down, unreachable, learners, or half removed."""
    joining: tuple[str, ...] = ()
    alive: tuple[str, ...] = ()
    """The other nodes with `remove: true`."""
    old_version: Version | None = None
    """The oldest version in use, if the inventory has a newer one."""
    clients: tuple[str, ...] = ()
    """The clients with `remove: true` that still have their files, or a certificate to revoke."""
    exposed: tuple[str, ...] = ()
    """The clients that need new secrets, or have yet to load them, because a host was deleted."""
    uncertified: tuple[str, ...] = ()
    """The members whose certificates the store lacks. An ordinary deploy issues them too, so they alone are no gap."""

    @property
    def leaving(self) -> tuple[str, ...]:
        return (*self.dead, *self.alive)

    def __bool__(self) -> bool:
        return bool(self.leaving or self.joining or self.old_version or self.clients or self.exposed)


def find_gap(session: Session, desired: DesiredState, state: ClusterState) -> Gap:
    """Compare the inventory with the member list. Without one, as before the first start, there is no gap."""
    if not state.members:
        return Gap()
    cluster = session.cluster
    leaving = cluster.leaving
    # Another task's unfinished change explains why these are no members. To add them could undo it.
    half_way = pending_change.advice(cluster, state)
    missing = missing_nodes(desired, state)
    stored = session.certs.readable()
    members = (node.name for node in cluster.nodes if node.name not in missing)
    return Gap(
        dead=tuple(name for name in leaving if name not in state.serving),
        joining=tuple(name for name in missing if name not in half_way),
        alive=tuple(name for name in leaving if name in state.serving),
        uncertified=tuple(name for name in members if stored and name not in stored.nodes),
        old_version=_old_version(session, state),
        clients=_leaving_clients(session, desired, state),
        exposed=_exposed_clients(session),
    )


def _old_version(session: Session, state: ClusterState) -> Version | None:
    """During a downgrade, the inventory still has the newer version. That is no wish to go back to it."""
    cluster = session.cluster
    running = member_versions(cluster, state)
    versions = [
        version for name, version in running.items() if name in state.serving or name not in cluster.leaving
    ]
    goes_back = downgrade_target(state) or any(
        work.ending.task == "downgrade" for work in session.records.unfinished
    )
    if goes_back or not versions or max(versions) > cluster.version:
        return None
    return min(versions) if min(versions) < cluster.version else None


def _exposed_clients(session: Session) -> tuple[str, ...]:
    if not session.cluster.clients:
        return ()
    from ..clients.deleted_hosts import find_deleted_hosts, still_using  # noqa: PLC0415 (slow to load)

    return tuple(sorted({*find_deleted_hosts(session), *still_using(session, exposed_certificates(session))}))


def _leaving_clients(session: Session, desired: DesiredState, state: ClusterState) -> tuple[str, ...]:
    """A certificate that cannot be revoked stays valid. Its client is done with once its files are gone."""
    if not (session.cluster.retired_clients and (clients := leaving_clients(session))):
        return ()
    from ..clients import uninstall  # noqa: PLC0415 (slow to load)

    revoked = find_departures(session, desired, state).names
    return tuple(
        client.name for client in clients if client.name in revoked or uninstall.plan(session, [client.name])
    )
