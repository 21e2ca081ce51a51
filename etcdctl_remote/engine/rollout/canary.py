"""Measure what applications see of a plan: write and read continuously while it runs, then report.

There is one writer and one linearizable reader. Like client libraries, they keep a connection to every member and
move to the next member when one does not respond. The keys have their own prefix and a lease, which is revoked at the
end or expires if the run is killed. Keys are never deleted by name: a stalled member may execute a request long after
another member answered it, and would then delete writes that were acknowledged meanwhile.
Everything runs in daemon threads, so nothing here can fail a task.
"""

import secrets
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import wait
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Literal

from ...desired.host.listeners import loopback
from ...desired.layout import CANARY_KEYS
from ...errors import ConnectionLost, describe_error, error_text
from ...etcd.api.gateway import ERRORS, STATUS, Closing, MemberApi, from_base64, to_base64
from ...local.background import start_in_background, start_thread
from ...observed.member.answers import MemberConnections
from ...observed.state import clock
from ...pki.profiles import Kind
from ...plan.canary import CanaryReport, Tally
from ...plan.events import Watched
from ...plan.step import Plan
from ...plan.traits import RebootsHost
from ..session.session import Session

PAUSE = 0.05  # seconds between two writes
READ_PAUSE = 0.2  # seconds between two reads
STATUS_PAUSE = 0.05
"""Seconds between two status requests, over all members together."""
SLOW_DOWN_AT_WRITES = 20_000
"""Near this count, the pause between writes starts to grow with the elapsed time, so the database does not fill up."""
TTL = 300
"""Seconds by which the lease outlives a run that was killed."""
START_SECONDS = 2.0
"""Seconds to wait for the first write and each member's first answer. Nothing before that is measured."""
FINISH_SECONDS = 5.0  # for reading back and cleaning up
PAGE = 1000  # keys read back at once
LEASE_EXISTS = "lease already exists"
LEASE_NOT_FOUND = "requested lease not found"
"""etcd's errors for a repeated grant and revoke. We repeat a request if its first answer is late."""
EXPIRED = "the lease of the test keys expired, perhaps because this computer was asleep"

Role = Literal["write", "read", "status"]


class MemberClient:
    """A member, with one connection for each role. The thread that watches the member keeps them open."""

    def __init__(self, name: str, connect: Callable[[], MemberApi]) -> None:
        self.name = name
        self._connect = connect
        self._open: dict[Role, MemberApi] = {}
        self.last_error = ""

    def reconnect(self, *roles: Role) -> None:
        """Open the missing connections side by side: each takes three round trips."""
        opening = [start_in_background(self._open_for, role) for role in roles if role not in self._open]
        wait(opening)
        for each in opening:
            each.result()

    def _open_for(self, role: Role) -> None:
        self._open[role] = self._connect()

    def is_connected(self, role: Role) -> bool:
        return role in self._open

    def ask(self, role: Role, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Send a request over the role's connection, and close it on an error. ConnectionError if there is none."""
        gateway = self._open.get(role)
        if gateway is None:
            raise ConnectionError(self.last_error or "not connected yet")
        try:
            return gateway.ask(path, body)
        except ERRORS as error:
            self.record_error(error)
            self._open.pop(role, gateway).close()  # `record_error` may have removed it already
            raise

    def record_error(self, error: Exception) -> None:
        """Record an error. If the member is stopping, close all connections, because it waits for them."""
        if isinstance(error, Closing | ConnectionRefusedError):
            self.close()
        self.last_error = f"{self.name}: {error_text(self.name, error)}"

    def close(self) -> None:
        for role in list(self._open):
            if gateway := self._open.pop(role, None):
                gateway.close()


class Canary:
    """The threads that write, read and watch the members during one run."""

    def __init__(self, session: Session, *, reconnects: bool = False, absent: Collection[str] = ()) -> None:
        """Pass `reconnects` if a lost SSH connection will come back, as after a reboot.

        `absent` are the nodes that did not answer as members when the plan was made.
        """
        self._reconnects = reconnects
        self._absent = set(absent)
        nodes = [node for node in session.cluster.nodes if node.name in session.fleet.hosts]
        self._session = session
        self._members = [MemberClient(node.name, partial(connect, session, node.name)) for node in nodes]
        self._tally = Tally([member.name for member in self._members], time.monotonic)
        self._member_index: dict[Role, int] = {"write": 0, "read": 0}  # the member that each role asks first
        self._prefix = f"{CANARY_KEYS}{session.journal.run if session.journal else time.time_ns()}/"
        self._plan_ended = threading.Event()
        self._stopped = threading.Event()
        self._lease = str(secrets.randbits(62) | 1)  # the lease's ID, which must not be 0
        self._lease_renewed_at = 0.0  # 0 until the lease is granted
        self._lost_writes: int | None = None  # None until the keys are read back
        self._why_unchecked = ""  # why the keys cannot be read back
        self._lease_expired = False
        self._writer: threading.Thread | None = None
        self.report: CanaryReport | None = None
        """The result after `stop`; None if the canary never ran."""

    @property
    def acknowledged(self) -> int:
        return self._tally.acknowledged

    @property
    def trouble(self) -> str:
        """What keeps the canary from writing."""
        admitted = (member for member in self._members if member.name not in self._absent)
        errors = (member.last_error for member in admitted if member.last_error)
        return self._why_unchecked or next(errors, "")

    def start(self) -> None:
        """Start the threads, and wait briefly for the first results."""
        self._writer = start_thread("canary-write", self._write)
        start_thread("canary-read", self._read)
        for member in self._members:
            start_thread(f"canary-{member.name}", self._watch, member)
        end = time.monotonic() + START_SECONDS
        while time.monotonic() < end and not self._has_results():
            time.sleep(PAUSE / 5)

    def _has_results(self) -> bool:
        """Whether writes work or are permanently refused, and every member has responded or failed."""
        all_tried = all(member.last_error or self._tally.knows(member.name) for member in self._members)
        return bool(self._why_unchecked) or (all_tried and self._tally.acknowledged > 0)

    def stop(self) -> None:
        """Stop, read back and clean up. An interrupted run has no connections left, so it only stops."""
        self._plan_ended.set()
        if self._writer and not self._session.fleet.stopping.is_set():
            self._writer.join(FINISH_SECONDS + 1)
        self._stopped.set()
        why = ""
        if self._lost_writes is None:
            why = self._why_unchecked or "there was no time to read them back"
        if not self._tally.acknowledged:
            why = self.trouble or "no write was acknowledged"
        report = self._tally.report(self._lost_writes, self._session.cluster.election_timeout, why)
        # An expired lease has deleted the keys, so reads that missed them were not stale.
        self.report = replace(report, stale=0) if self._lease_expired else report

    # -- threads -------------------------------------------------------------------------------

    def _write(self) -> None:
        """Write one key after the other, then read all of them back."""
        written = 0
        began = time.monotonic()
        while not self._plan_ended.is_set():
            if any(member.is_connected("write") for member in self._members):
                self._tally.start_clock()  # outages count from the first connection
            try:
                if not self._lease_renewed_at:
                    self._ask_once("/v3/lease/grant", {"ID": self._lease, "TTL": TTL}, LEASE_EXISTS)
                    self._lease_renewed_at = clock()
                self._ask_any_member("write", "/v3/kv/put", self._entry(written + 1))
            except ERRORS as error:
                if isinstance(error, PermissionError) and not written:  # etcd's auth denies us
                    self._why_unchecked = describe_error(error)
                    break
                if LEASE_NOT_FOUND in str(error):
                    self._why_unchecked = EXPIRED
                    self._lease_expired = True
                    return
                self._tally.record_failed_write()
                self._plan_ended.wait(PAUSE / 5)
            else:
                written += 1
                self._tally.count_write()
                self._plan_ended.wait(max(PAUSE, (time.monotonic() - began) / SLOW_DOWN_AT_WRITES))
        if self._lease_renewed_at:
            self._finish(written)

    def _read(self) -> None:
        """Keep reading the last acknowledged write, and renew the lease."""
        while not self._plan_ended.wait(READ_PAUSE):
            number = self._tally.acknowledged
            if not number:
                continue
            try:
                entry = self._entry(number)
                reply = self._ask_any_member("read", "/v3/kv/range", {"key": entry["key"]})
                values = [pair.get("value") for pair in reply.get("kvs", ())]
                if values != [entry["value"]] and not self._plan_ended.is_set():
                    self._tally.count_stale_read()
                if clock() - self._lease_renewed_at > TTL / 5:
                    self._renew_lease()
            except ERRORS:
                continue

    def _watch(self, member: MemberClient) -> None:
        """Keep asking one member for its status, and reopen the connections to it."""
        pause = STATUS_PAUSE * max(2, len(self._members))
        while not self._stopped.is_set():
            try:
                member.reconnect("status")
                if member.name in self._absent:
                    self._admit(member)
                reply = member.ask("status", STATUS, {})
                term = int(reply.get("raftTerm", 0))
                self._tally.record_answer(member.name, term, int(reply.get("leader", 0)))
                member.reconnect("write", "read")
            except (ConnectionLost, PermissionError) as error:
                member.record_error(error)
                self._tally.record_lost_connection(member.name)
                member.close()
                if isinstance(error, PermissionError) or not self._reconnects:
                    break
            except ERRORS as error:
                member.record_error(error)
                self._tally.record_silence(member.name)
            self._stopped.wait(pause)
        member.close()

    def _admit(self, member: MemberClient) -> None:
        """Accept an absent node as a member if our first write has reached it; ConnectionError if not.

        Until then it may be a cluster of its own. Its IDs would not show that: an emptied founder gets the old ones.
        """
        request = {"key": self._entry(1)["key"], "serializable": True}  # a learner answers only such reads
        if not member.ask("status", "/v3/kv/range", request).get("kvs"):
            raise ConnectionError("it lacks the first test key")
        self._absent.discard(member.name)

    # -- requests ------------------------------------------------------------------------------

    def _ask_any_member(self, role: Role, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Try the members in turn, starting with the last that responded. If all fail, raise the last error."""
        last_error: Exception = ConnectionError("there is no member")
        for _ in self._members:
            member = self._members[self._member_index[role] % len(self._members)]
            try:
                return member.ask(role, path, body)
            except ERRORS as error:
                last_error = error
                self._member_index[role] += 1
        raise last_error

    def _ask_once(self, path: str, body: Mapping[str, object], repeat_error: str) -> None:
        """Send a request that fails if it is repeated. That error, `repeat_error`, shows that an earlier try has worked."""
        try:
            self._ask_any_member("write", path, body)
        except ConnectionError as error:
            if repeat_error not in str(error):
                raise

    def _renew_lease(self) -> None:
        reply = self._ask_any_member("read", "/v3/lease/keepalive", {"ID": self._lease})
        if int(reply.get("result", {}).get("TTL", 0)):
            self._lease_renewed_at = clock()

    def _entry(self, number: int) -> dict[str, object]:
        name = f"{number:08}"
        return {"key": to_base64(self._prefix + name), "value": to_base64(name), "lease": self._lease}

    def _finish(self, written: int) -> None:
        """Read back the acknowledged writes, then revoke their lease."""
        end = time.monotonic() + FINISH_SECONDS
        while time.monotonic() < end and not self._stopped.is_set():
            try:
                if self._lost_writes is None:
                    self._lost_writes = written - len(self._read_back(written))
                self._ask_once("/v3/lease/revoke", {"ID": self._lease}, LEASE_NOT_FOUND)
            except ERRORS as error:
                self._why_unchecked = describe_error(error)
                if isinstance(error, PermissionError):
                    break
                self._stopped.wait(PAUSE)
            else:
                break
        if self._lost_writes and clock() - self._lease_renewed_at > TTL / 2:  # the lease may have expired
            self._lost_writes = None
            self._why_unchecked = EXPIRED
            self._lease_expired = True

    def _read_back(self, written: int) -> set[int]:
        """Read all keys of this run by linearizable reads; return the numbers of those with the right value."""
        numbers: set[int] = set()
        request: dict[str, object] = {
            "key": to_base64(self._prefix),
            "range_end": to_base64(self._prefix[:-1] + chr(ord("/") + 1)),  # just past the prefix
        }
        while True:
            reply = self._ask_any_member("write", "/v3/kv/range", {**request, "limit": PAGE})
            encoded = reply.get("kvs", ())
            pairs = [(from_base64(kv["key"]), from_base64(kv.get("value", ""))) for kv in encoded]
            intact = {value for key, value in pairs if key == self._prefix + value}
            numbers |= {int(value) for value in intact if 0 < int(value) <= written}
            if not reply.get("more"):
                return numbers
            last_key, _ = pairs[-1]
            request["key"] = to_base64(last_key + "\0")


def connect(session: Session, name: str) -> MemberApi:
    """Connect to a member from its own host, with the current certificates on this computer.

    Use the loopback address, because the plan may change the member's other address. The other address is used only if
    `listen.client` is set or the certificate lacks the loopback address, as may be the case after an adoption.
    """
    node = session.cluster.node(name)
    generation = session.certs.load()
    leaf = generation.leaves.get((name, Kind.SERVER)) if generation else None
    by_loopback = not session.cluster.listen.client and (leaf is None or loopback(node) in leaf.names)
    connections = session.contact.connections or MemberConnections(session.observer.tls_context)
    running = session.observer.running(name)
    address = loopback(node) if by_loopback else running.node(name).bind_address
    return connections.connect(session.fleet.hosts[name], address, running.ports.client, may_relay=False)


def disturbs(plan: Plan) -> bool:
    """Whether applications may notice a plan at all."""
    return any(step.disturbs for step in plan.steps)


@contextmanager
def with_canary(
    session: Session, plan: Plan, *, on: bool = True, absent: Collection[str] = ()
) -> Iterator[Canary]:
    """Run a canary during a plan that disturbs members. Pass `on=False` if there is no quorum to lose.

    Its report goes to the screen and the journal, however the plan ends.
    """
    reboots = any(isinstance(step, RebootsHost) for step in plan.steps)
    canary = Canary(session, reconnects=reboots, absent=absent)
    if not (on and session.ui.canary and disturbs(plan)):
        yield canary
        return
    canary.start()
    try:
        yield canary
    finally:
        canary.stop()
        if canary.report:
            session.record_event(Watched(canary.report))
