"""The traces that are in etcd, and not on the hosts: a Patroni that a task has paused, and a learner."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress

from ...desired.layout import PAUSE_RECORD
from ...engine.session.session import Session
from ...etcd_api.gateway import ERRORS, MemberApi, encoded
from ...observed.member.answers import MEMBERS, TIMEOUT


def has_our_pause(session: Session) -> bool:
    return ask_first_member(session, _has_pause_record)


def has_trace_in_etcd(session: Session) -> bool:
    return ask_first_member(session, lambda etcd: _has_pause_record(etcd) or _has_learner(etcd))


def _has_pause_record(etcd: MemberApi) -> bool:
    request = {
        "key": encoded(f"{PAUSE_RECORD}/"),
        "range_end": encoded(f"{PAUSE_RECORD}0"),
        "serializable": True,
    }
    return bool(etcd.ask("/v3/kv/range", request).get("kvs"))


def _has_learner(etcd: MemberApi) -> bool:
    match etcd.ask(MEMBERS, {}):
        case {"members": list(members)}:
            return any(isinstance(member, dict) and member.get("isLearner") for member in members)
    return False


def ask_first_member(session: Session, question: Callable[[MemberApi], bool]) -> bool:
    """Return the answer of the first member that gives one, or False. It needs no observation, so both can run at once."""
    connections = session.contact.connections
    if connections is None:
        return False
    for name, host in session.fleet.hosts.items():
        with suppress(*ERRORS):
            address = session.cluster.node(name).bind
            with closing(connections.connect(host, address, session.cluster.ports.client, TIMEOUT)) as etcd:
                return question(etcd)
    return False
