"""Examine an etcd of another cluster than the inventory's: it may only have kept the identity of its first start."""

from __future__ import annotations

from contextlib import closing, suppress

from ....errors import NotOurs
from ....etcd_api.gateway import ERRORS
from ....observed.diagnosis.first_identity import CAUSE, FirstIdentity
from ....observed.member import answers
from ....plan.requests.by_api import ByApi
from ....remote.host import Host
from .connections import AttachedConnections, AttachedMember


class KeepsFirstIdentity(NotOurs):
    """A host's etcd has stayed alone. An observation adds the advice, which depends on the member list."""

    def __init__(self, found: FirstIdentity, hint: str) -> None:
        super().__init__(found.seen, f"{CAUSE}; {hint}")
        self.found = found


def examine_identity(host: Host, member: AttachedMember) -> FirstIdentity | None:
    """Count the keys of an etcd that has `started_alone`; None if it has other members by now."""
    count = None
    connections = AttachedConnections({host.name: member}, None)
    with suppress(*ERRORS), closing(connections.open(host, answers.TIMEOUT)) as etcd:
        if len(answers.ask_status_and_members(etcd, quorum=False).members or ()) > 1:
            return None
        count = ByApi(host, connections.open, "count its keys").count("", prefix=True)
    flags = member.etcd.flags
    wal = flags.get("wal-dir", "")
    return FirstIdentity(
        host.name, member=flags["name"], runner=member.etcd.runner, data=member.data, wal=wal, keys=count
    )
