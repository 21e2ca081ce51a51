"""Versions of Patroni that fail with some versions of etcd. The numbers are Patroni's issues."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ... import scripts
from ...codes import Coded
from ...desired.inventory.model import Version
from ...plan.step import Plan
from ...remote.host import Command
from ..session import Session

_NEEDS_LOGIN = (Version(3, 4, 42), Version(3, 5, 28), Version(3, 6, 9))
"""From these etcd patches on, the member list and lease renewals need a login. These three demand the role root."""
_LOGS_IN = (Version(3, 3, 9), Version(4, 0, 8), Version(4, 1, 1))
_KEEPS_LEASE = (Version(4, 0, 9), Version(4, 1, 3))
_RENEWS_TOKEN = Version(3, 2, 0)


def warnings(session: Session, etcd: Version, *, auth: bool) -> Plan:
    """Read the version on each host of a Patroni client. A pair that cannot work needs the cluster's name."""
    names = {
        host.name for client in session.cluster.clients if client.kind == "patroni" for host in client.hosts
    }
    if not names:
        return Plan("")
    fleet, _ = session.client_hosts()
    command = Command(scripts.load("clients/patroni"), about="read Patroni's version", writes=False)
    said = fleet.spread(
        {name: host for name, host in fleet.hosts.items() if name in names},
        lambda host: host.run(command).text,
    )
    todo = Plan("")
    for name, text in said.items():
        found = (
            re.search(r"patroni ([0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4})", text)
            if isinstance(text, str)
            else None
        )
        if found is None:
            todo = todo.with_notes(
                [f"{name}: Patroni's version could not be read, so it was not compared with etcd's"]
            )
            continue
        patroni, prefix = Version.parse(found[1]), f"{name}: Patroni {found[1]}"
        todo = todo.with_dangers(
            Coded("locks-out", f"{prefix} {why}") for why in failures(patroni, etcd) if auth
        )
        todo = todo.with_notes(f"{prefix} {why}" for why in weaknesses(patroni, auth=auth))
    return todo


def failures(patroni: Version, etcd: Version) -> Iterator[str]:
    """Say why this pair does not work with auth on."""
    update = "update Patroni to 3.3.9, 4.0.8, 4.1.1 or a later patch first"
    if etcd in _NEEDS_LOGIN:
        yield f"cannot list the members of etcd {etcd}, which allows that only to root: choose a later etcd patch"
    elif _has(etcd, _NEEDS_LOGIN) and not _has(patroni, _LOGS_IN):
        yield f"does not log in for all requests, as etcd {etcd} demands, and will demote its primary (#3573): {update}"
    elif etcd >= Version(3, 6, 0) and not _has(patroni, _LOGS_IN):
        yield f"does not understand the errors of etcd {etcd} that ask for a login (#3525): {update}"


def weaknesses(patroni: Version, *, auth: bool) -> Iterator[str]:
    """Say what may go wrong with this version, whatever etcd's is."""
    if auth and patroni < _RENEWS_TOKEN:
        yield (
            "is denied for up to 5 minutes after any change of etcd's users, as by `add-node` (#2911); "
            f"{_RENEWS_TOKEN} fixes that"
        )
    if not _has(patroni, _KEEPS_LEASE):
        yield "may demote its primary if etcd loses its leader during a lease renewal (#3407); 4.0.9 and 4.1.3 fix that"


def _has(version: Version, first: Sequence[Version]) -> bool:
    """Whether a version has a change, given the first patch with it in each minor version."""
    return version >= next((each for each in first if each.line == version.line), first[-1])
