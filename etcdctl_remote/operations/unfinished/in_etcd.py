"""The traces that are in etcd, and not on the hosts: a Patroni that a task has paused, and a learner."""

from __future__ import annotations

from ...desired.layout import PAUSE_RECORD
from ...engine.session.first_member import ask_first_member
from ...engine.session.session import Session
from ...etcd_api.gateway import MemberApi, encoded
from ...observed.member.answers import MEMBERS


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
