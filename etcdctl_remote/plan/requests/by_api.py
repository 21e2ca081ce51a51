"""Make the requests of `interface` through etcd's API, on a host where this program has not installed etcdctl.

An upload of etcdctl would leave a file, and root must not run a container's program. `interface` documents each method.
The API bypasses the guards of commands on a host, so `_connect_to_change` applies them before each change.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass

from ... import scripts
from ...errors import CommandFailed, Problem, describe_error
from ...etcd.api import protobuf
from ...etcd.api.gateway import ALARM, ERRORS, STATUS, Denied, to_base64
from ...etcd.api.grpc import Grpc
from ...observed.host.unit_state import Connect
from ...observed.member import answers, auth, etcdctl
from ...observed.member.answers import READ
from ...observed.member.member_state import Member
from ...remote.host import Command, Host
from ...values import untrusted
from .interface import (
    BEHIND,
    COMPACTED,
    EXIT_ALARM_ACTIVE,
    HASH_WAIT,
    IN_SYNC,
    LEADERLESS,
    LINK_SECONDS,
    MAX_WAIT,
    READ_WAIT,
    STILL_LEADER,
    UNHEALTHY,
)

WAIT = 30.0
"""Seconds for an answer. etcd gives up on a request by itself before that."""
_ALARMS = {1: "NOSPACE", 2: "CORRUPT"}  # by etcd's numbers
_DEACTIVATE = 2  # etcd's number for the action that disarms an alarm
_NEVER_TRUE = {"result": 2, "target": 2, "mod_revision": 0}  # result 2 is LESS, target 2 is MOD
"""The condition of a transaction that never holds: a key's last revision is less than 0."""
_BLOB_FIELD = 3  # the protobuf field of a snapshot's message that has the bytes
_KEY = {"key": to_base64("etcdctl-remote")}  # for requests that need some key; it is never written


@dataclass(frozen=True)
class ByApi:
    """Requests to one member through etcd's API. Each request has its own connection."""

    host: Host
    connect: Connect
    about: str  # the purpose of the requests, for errors

    def members(self) -> tuple[Member, ...]:
        with self._connect_to_read() as etcd:
            return answers.ask_status_and_members(etcd).members or ()

    def count(self, key: str, *, prefix: bool = False, revision: int = 0, wait: int = 5) -> int:
        request = {"key": to_base64(key or "\0"), "limit": 1, "keys_only": True, "revision": revision}
        if prefix:
            after_prefix = key[:-1] + chr(ord(key[-1]) + 1) if key else "\0"  # "\0" to "\0" is all keys
            request["range_end"] = to_base64(after_prefix)
        with self._connect_to_read(wait) as etcd:
            return untrusted.number(etcd.ask(READ, request).get("count", 0), untrusted.MAX_INT64)

    def revision(self) -> int:
        with self._connect_to_read(READ_WAIT) as etcd:
            return etcdctl.revision_of(etcd.ask(READ, {"key": to_base64("health"), "keys_only": True}))

    def hash(self, revision: int) -> tuple[int, int, int]:
        with suppress(CommandFailed), self._connect_to_read() as etcd:  # it fails under the alarm CORRUPT
            etcd.ask(READ, _KEY)  # a linearizable read makes the member catch up
        with self._connect_to_read(HASH_WAIT) as etcd:
            return etcdctl.hash_of(etcd.ask("/v3/maintenance/hashkv", {"revision": revision}))

    def snapshot(self, take: Callable[[bytes], None], size: int) -> str:
        def receive(message: bytes) -> None:
            if isinstance(blob := protobuf.by_number(message).get(_BLOB_FIELD), bytes):
                take(blob)

        try:
            with self._connect_to_read() as etcd:
                etcd.ask(READ, _KEY)  # a linearizable read makes the member catch up
                etcd.ask("/v3/maintenance/snapshot", {}, receive)
        except CommandFailed as error:
            return error.stderr
        return ""

    def defragment(self) -> None:
        with self._connect_to_change(MAX_WAIT) as etcd:
            etcd.ask("/v3/maintenance/defragment", {})

    def compact(self, revision: int) -> None:
        try:
            with self._connect_to_change(MAX_WAIT) as etcd:
                etcd.ask("/v3/kv/compaction", {"revision": revision, "physical": True})
        except CommandFailed as error:
            if COMPACTED not in error.stderr:
                raise

    def disarm(self, never: str) -> None:
        with self._connect_to_change() as etcd:
            raised = etcd.ask(ALARM, {}).get("alarms", [])
            if any(_ALARMS.get(alarm.get("alarm")) == never for alarm in raised):
                raise CommandFailed(
                    self.host.name, self.about, EXIT_ALARM_ACTIVE, f"the alarm {never} is active"
                )
            for alarm in raised:
                etcd.ask(ALARM, {"action": _DEACTIVATE, **alarm})

    def try_write(self) -> None:
        with self._connect_to_change() as etcd:
            etcd.ask("/v3/kv/txn", {"compare": [_KEY | _NEVER_TRUE], "success": [{"request_put": _KEY}]})

    def pass_through_log(self, wait: int) -> None:
        with self._connect_to_read(wait) as etcd:
            etcd.ask(ALARM, {})

    def move_leader(self, member_id: int) -> None:
        if not self._leads():
            return
        try:
            with self._connect_to_change() as etcd:
                etcd.ask("/v3/maintenance/transfer-leadership", {"targetID": member_id})
        except CommandFailed as error:
            if self._leads():
                raise CommandFailed(self.host.name, self.about, STILL_LEADER, error.stderr) from error

    def _leads(self) -> bool:
        with self._connect_to_read() as etcd:
            status = etcdctl.status(etcd.ask(STATUS, {}))
        if not status.leader:
            raise CommandFailed(self.host.name, self.about, LEADERLESS, "the member has no leader")
        return status.leads

    def remove_member(self, member_id: int) -> None:
        with self._connect_to_change() as etcd:
            etcd.ask("/v3/cluster/member/remove", {"ID": member_id})

    def add_learner(self, name: str, peer_urls: Sequence[str]) -> None:
        self._ask_with_retries(
            "/v3/cluster/member/add", {"peerURLs": peer_urls, "isLearner": True}, UNHEALTHY, LINK_SECONDS
        )

    def promote_member(self, member_id: int) -> None:
        self._ask_with_retries("/v3/cluster/member/promote", {"ID": member_id}, BEHIND, IN_SYNC)

    def _ask_with_retries(
        self, path: str, request: Mapping[str, object], transient_error: str, seconds: int
    ) -> None:
        """Ask again each second while etcd answers with the error `transient_error`."""
        for tries_left in range(seconds, -1, -1):
            try:
                with self._connect_to_change() as etcd:
                    etcd.ask(path, request)
            except CommandFailed as error:
                if not tries_left or transient_error not in error.stderr:
                    raise
                time.sleep(1)
            else:
                return

    @contextmanager
    def _connect_to_read(self, wait: float = WAIT) -> Iterator[Grpc]:
        try:
            with closing(self.connect(self.host, wait)) as etcd:
                yield etcd
        except Problem:  # one of our own errors, which has its message already
            raise
        except (*ERRORS, LookupError) as error:
            hint = (
                auth.GIVE_PASSWORD if isinstance(error, Denied) else "see `status`, then run the task again"
            )
            raise CommandFailed(self.host.name, self.about, 1, describe_error(error), hint) from error

    @contextmanager
    def _connect_to_change(self, wait: float = WAIT) -> Iterator[Grpc]:
        """Connect to the member for a request that changes something.

        An empty script runs on the host before the request, so that the guards of writing commands apply. They refuse
        in a dry run, if this run has lost the lock, or if the gate's observation is too old.
        """
        with self._connect_to_read(wait) as etcd:
            self.host.run(Command(scripts.load("lock/check"), about=self.about))
            yield etcd
