"""Requests through etcd's API have the same results as etcdctl, on every release."""

from contextlib import closing

import pytest

from etcdctl_remote.errors import CommandFailed, Refused
from etcdctl_remote.etcd.api.gateway import to_base64
from etcdctl_remote.features.auth import admin
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.plan.requests.by_api import ALARM, ByApi
from etcdctl_remote.plan.requests.interface import STILL_LEADER
from etcdctl_remote.plan.steps import snapshot
from tests.contract.tls_member import running_member
from tests.lab.archives import FOR_TESTS

pytestmark = pytest.mark.contract

ANSWER_LIMIT = 1 << 18
"""The size limit for answers. A snapshot must pass although it is larger."""


class GuardedHost:
    """A host that refuses writing commands once its lock is lost. It runs nothing: the requests go to etcd's API."""

    name = "n1"
    holds_lock = True

    def run(self, command):
        if command.writes and not self.holds_lock:
            raise Refused("the lock is lost")


@pytest.mark.parametrize("version", FOR_TESTS)
def test_requests_through_the_api(programs, tmp_path, version):
    with running_member(programs(version), tmp_path, version) as etcd:
        session = etcd.session([])
        host = GuardedHost()
        member = ByApi(
            host, lambda host, wait: admin.connect_as_node(session, "n1", limit=ANSWER_LIMIT), about="ask"
        )

        def ask(path, body):
            with closing(member.connect(host, 0)) as connection:
                connection.ask(path, body)

        # Three keys. "/a0" is the first key after the prefix "/a/", and its old values give a compaction something to free.
        for key in ("/a/1", "/a/2", "/a0", "/a0", "/a0"):
            ask("/v3/kv/put", {"key": to_base64(key), "value": to_base64("x" * ANSWER_LIMIT)})
        assert member.count("", prefix=True) == 3
        assert member.count("/a/", prefix=True) == 2
        # Revision 0 means the current one.
        assert member.hash(revision=0) == etcdctl.hashkv(etcd.etcdctl("endpoint", "hashkv", "-w", "json"))
        before = snapshot.fetch(host, member.connect, tmp_path / "before", lambda size: None, size=0)

        # Without the lock, a compaction is refused.
        host.holds_lock = False
        with pytest.raises(Refused):
            member.compact(revision=6)  # five puts have led to revision 6
        assert member.count("/a/1", revision=2) == 1  # the refused compaction has kept the history

        # With it, a compaction and a defragmentation shrink the database.
        host.holds_lock = True
        member.compact(revision=6)
        member.compact(revision=6)  # repeating it is no error
        member.defragment()
        after = snapshot.fetch(host, member.connect, tmp_path / "after", lambda size: None, size=0)
        assert after.size < before.size

        # A transfer that etcd rejects is told from other failures, as by etcdctl's script.
        with pytest.raises(CommandFailed) as rejected:
            member.move_leader(member_id=1)
        assert rejected.value.exit_status == STILL_LEADER

        # `disarm` clears the alarms, but fails if the one named by `never` is active.
        # In etcd's API, action 1 is ACTIVATE and alarm 1 is NOSPACE.
        ask(ALARM, {"action": 1, "memberID": member.members()[0].id, "alarm": 1})
        with pytest.raises(CommandFailed, match="NOSPACE is active"):
            member.disarm(never="NOSPACE")
        with pytest.raises(CommandFailed, match="space exceeded"):
            member.try_write()
        member.disarm(never="CORRUPT")
        member.try_write()
        assert member.count("", prefix=True) == 3  # `try_write` leaves no key
