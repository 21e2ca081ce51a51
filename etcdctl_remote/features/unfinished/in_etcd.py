"""The traces of an unfinished change that only etcd has: a pause of Patroni, a learner, a client with two users."""

from ...desired.layout import PAUSE_RECORD
from ...engine.session.session import Session, ask_first_member
from ...etcd.api.gateway import MemberApi, to_base64
from ...observed.member.answers import MEMBERS


def has_our_pause(session: Session) -> bool:
    return bool(ask_first_member(session, _has_pause_record))


def has_trace_in_etcd(session: Session) -> bool:
    has_passwords = bool(session.cluster.auth and session.cluster.clients)

    def has_trace(etcd: MemberApi) -> bool:
        return _has_pause_record(etcd) or _has_learner(etcd) or (has_passwords and _has_second_user(etcd))

    return bool(ask_first_member(session, has_trace))


def _has_pause_record(etcd: MemberApi) -> bool:
    request = {
        "key": to_base64(f"{PAUSE_RECORD}/"),
        "range_end": to_base64(f"{PAUSE_RECORD}0"),  # "0" follows "/", so this selects the prefix
        "serializable": True,  # answered even without a quorum
    }
    return bool(etcd.ask("/v3/kv/range", request).get("kvs"))


def _has_learner(etcd: MemberApi) -> bool:
    match etcd.ask(MEMBERS, {}):
        case {"members": list(members)}:
            return any(isinstance(member, dict) and member.get("isLearner") for member in members)
    return False


def _has_second_user(etcd: MemberApi) -> bool:
    from ...observed.member.auth import client_of, user_names  # noqa: PLC0415 (only with auth)

    clients = [client_of(user) for user in user_names(etcd)]  # a change of passwords adds a user NAME@2
    return len(set(clients)) < len(clients)
