"""Examine an etcd whose cluster ID is not the inventory's. It may have kept the identity of its first start."""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace

from ....errors import NotOurs, Problem
from ....etcd_api.gateway import ERRORS
from ....observed.data import v2_store
from ....observed.diagnosis.first_identity import CAUSE, FirstIdentity
from ....observed.member import answers
from ....plan.requests.by_api import ByApi
from ....remote.host import Host
from .connections import AttachedConnections, AttachedMember


class KeepsFirstIdentity(NotOurs):
    """A host's etcd is still the cluster of one that it first started as. The advice is added once the members are known."""

    def __init__(self, found: FirstIdentity, hint: str) -> None:
        super().__init__(found.symptom, f"{CAUSE}; {hint}")
        self.found = found


def examine_identity(host: Host, member: AttachedMember) -> FirstIdentity | None:
    """Count the keys of an etcd that has `started_alone`; None if it has other members by now."""
    count = None
    connections = AttachedConnections({host.name: member}, None)
    with suppress(*ERRORS), closing(connections.open(host, answers.TIMEOUT)) as etcd:
        if len(answers.ask_status_and_members(etcd, quorum=False).members or ()) > 1:
            return None
        count = ByApi(host, connections.open, "count its keys").count("", prefix=True)
    return first_identity(host, member, count)


def first_identity(host: Host, member: AttachedMember, v3_keys: int | None) -> FirstIdentity:
    """Look for use of the v2 API in the files, because that API may have been turned off since."""
    flags = member.etcd.flags
    wal = flags.get("wal-dir", "")
    unexamined = FirstIdentity(host.name, flags["name"], member.etcd.runner, member.data, wal)
    try:
        v2 = v2_store.read_files(host, member.data, wal or f"{member.data}/member/wal")
    except Problem:
        return unexamined
    return replace(unexamined, v3_keys=v3_keys, shows_v2_use=bool(v2.keys) or v2.logged)
