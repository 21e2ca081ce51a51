"""Examine an etcd whose cluster ID is not the inventory's, because it may have kept its "first identity".

An etcd that first started alone stays a cluster of its own, although its settings now list several members.
"""

from contextlib import closing, suppress
from dataclasses import replace

from ....errors import NotOurs, Problem
from ....etcd.api.gateway import ERRORS
from ....observed.data import v2_store
from ....observed.diagnosis.first_identity import CAUSE, FirstIdentity
from ....observed.member import answers
from ....plan.requests.by_api import ByApi
from ....remote.host import Host
from .connections import AttachedConnections, AttachedMember


class KeepsFirstIdentity(NotOurs):
    """A host's etcd has kept its first identity. The observer adds advice once it has seen the other members."""

    def __init__(self, identity: FirstIdentity, hint: str) -> None:
        super().__init__(identity.symptom, f"{CAUSE}; {hint}")
        self.identity = identity


def examine_identity(host: Host, member: AttachedMember) -> FirstIdentity | None:
    """Describe an etcd that first started alone, with its number of keys if it answers; None if it has other members now."""
    count = None
    connections = AttachedConnections({host.name: member}, root=None)
    with suppress(*ERRORS), closing(connections.open(host, answers.TIMEOUT)) as etcd:
        if len(answers.ask_status_and_members(etcd, quorum=False).members or ()) > 1:
            return None
        count = ByApi(host, connections.open, "count its keys").count("", prefix=True)
    return first_identity(host, member, count)


def first_identity(host: Host, member: AttachedMember, v3_keys: int | None) -> FirstIdentity:
    """Describe a member's first identity. Its files are searched for v2 use, because the v2 API may be off by now."""
    flags = member.etcd.flags
    wal = flags.get("wal-dir", "")
    unexamined = FirstIdentity(host.name, flags["name"], member.etcd.runner, member.data, wal)
    try:
        v2 = v2_store.read_files(host, member.data, wal or f"{member.data}/member/wal")
    except Problem:
        return unexamined
    return replace(unexamined, v3_keys=v3_keys, shows_v2_use=bool(v2.keys) or v2.has_logged_requests)
