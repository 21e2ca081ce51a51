"""Recognise members whose data is only that of a first start which has failed. Only reads."""

from collections.abc import Mapping

from ...engine.session.session import Session
from ...observed.diagnosis.split import describe_split
from ...observed.state import EMPTY_DATABASE, ClusterState, Data
from ..deploy.other_units import OtherEtcd
from ..reinstall.examine import examine_all
from .installation.connections import AttachedMember


def has_failed(session: Session, members: Mapping[str, AttachedMember], state: ClusterState) -> bool:
    """Whether every host's files show that no key was written, and the members have never had a common leader.

    Such members may get another cluster ID once their settings are corrected, so the inventory must not record it.
    Restored data has had no leader either, but it has keys.
    """
    with_log = [host for host in state.hosts.values() if host.data is Data.MEMBER]
    # A cheap test before we download files: a database that is larger than an empty one was used. 0 means unknown.
    are_small = all(0 < host.db_file_bytes <= EMPTY_DATABASE for host in with_log)
    if state.endpoints or state.unreachable or not (with_log and are_small):
        return False
    others = [OtherEtcd(name, members[name].etcd, is_started=True) for name in state.hosts]
    contents = [examined.contents for examined in examine_all(session.fleet, others)]
    # If the members have split into several clusters, each had its own leader, which does not count.
    had_leader = any(member.had_leader for member in contents) and not describe_split(state)
    return not (had_leader or any(member.sign_of_use for member in contents))
