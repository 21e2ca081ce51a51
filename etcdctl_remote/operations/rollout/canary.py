"""See a plan as applications see it: write and read all the time while it runs, and say what came of it.

One writer and one linearizable reader, as client libraries do it: a connection to every member that is kept,
and the next member where one does not answer. What is written lies below a prefix of its own on a lease: it
goes with that lease, at the end or by itself where a run is killed. Nothing is ever deleted by name, since a
member that stalls may carry out a request long after another has answered it: that would take writes that
were acknowledged meanwhile. Nothing here can fail a task: all of it is in daemon threads.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Literal

from ...desired.host.hostspec import client_addresses
from ...desired.inventory.model import ClusterSpec
from ...errors import ConnectionLost, in_full
from ...observed.gateway import STATUS, TROUBLE, Gateway, decoded, encoded
from ...observed.state import clock
from ...plan.canary import Report, Tally
from ...plan.events import Watched
from ...plan.permit import disturbance
from ...plan.step import Plan
from ..session import Session

PREFIX = "/etcdctl-remote/canary/"
PAUSE = 0.05
"""Seconds between two writes."""
READ = 0.2
"""Seconds between two reads."""
LOOK = 0.05
"""Seconds between two questions to members how they are, all of them together."""
MANY = 20_000
"""Writes at full pace; a task of hours does not fill a database."""
TTL = 300
"""Seconds the lease outlives a run that was killed."""
FIRST = 2.0
"""Seconds for the first write, and for a first answer of every member: what comes before is not seen."""
END = 5.0
"""Seconds for reading back and cleaning up."""
PAGE = 1000
"""Keys read back at once."""
GRANTED, GONE = "lease already exists", "requested lease not found"
"""What etcd says to a request that has been carried out already: the first answer was not waited for."""
EXPIRED = "the lease of what was written ran out: nobody kept it, while this laptop slept, say"

Role = Literal["write", "read", "look"]


class Member:
    """A member, and a connection for each of who asks it; whoever looks at it keeps them open."""

    def __init__(self, name: str, connect: Callable[[], Gateway]) -> None:
        self.name, self._connect = name, connect
        self._open: dict[Role, Gateway] = {}
        self.error = ""
        """What was wrong last."""

    def tend(self, *roles: Role) -> None:
        """Make the connections that are missing."""
        for role in roles:
            if role not in self._open:
                self._open[role] = self._connect()

    def open(self, role: Role) -> bool:
        """Whether it can be asked now."""
        return role in self._open

    def ask(self, role: Role, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Ask over the role's connection, which trouble closes; ConnectionError if there is none now."""
        gateway = self._open.get(role)
        if gateway is None:
            raise ConnectionError(self.error or "no connection could be made yet")
        try:
            return gateway.ask(path, body)
        except TROUBLE as error:
            self.failed(error)
            self._open.pop(role, None)
            gateway.close()
            raise

    def failed(self, error: Exception) -> None:
        """Remember what was wrong."""
        said = (error.strerror if isinstance(error, OSError) else None) or in_full(self.name, error)
        self.error = f"{self.name}: {said or type(error).__name__}"

    def close(self) -> None:
        """Close what is open."""
        for gateway in list(self._open.values()):
            gateway.close()


class Canary:
    """The threads of one run."""

    def __init__(self, session: Session) -> None:
        nodes = [node for node in session.cluster.nodes if node.name in session.fleet.hosts]
        self._session = session
        self._members = [Member(node.name, partial(connect, session, node.name)) for node in nodes]
        self._tally = Tally([member.name for member in self._members], time.monotonic)
        self._turn: dict[Role, int] = {"write": 0, "read": 0}
        self._prefix = f"{PREFIX}{session.journal.run if session.journal else time.time_ns()}/"
        self._over, self._done = threading.Event(), threading.Event()
        self._lease, self._kept = str(secrets.randbits(62) | 1), 0.0
        self._lost: int | None = None
        self._why, self._expired = "", False
        self._writer = threading.Thread(target=self._write, daemon=True, name="canary-write")
        self.report: Report | None = None
        """What it saw, once it has ended; None where there was none."""

    @property
    def acknowledged(self) -> int:
        """How many writes were acknowledged so far."""
        return self._tally.acknowledged

    @property
    def trouble(self) -> str:
        """What keeps it from writing."""
        return self._why or next((member.error for member in self._members if member.error), "")

    def start(self) -> None:
        """Begin, and wait until it sings: for a moment at most."""
        self._writer.start()
        threading.Thread(target=self._read, daemon=True, name="canary-read").start()
        for member in self._members:
            name = f"canary-{member.name}"
            threading.Thread(target=self._look, args=(member,), daemon=True, name=name).start()
        end = time.monotonic() + FIRST
        while time.monotonic() < end and not self._sings():
            time.sleep(PAUSE / 5)

    def _sings(self) -> bool:
        """Whether a write was acknowledged, or is refused for good, and every member has answered or has trouble."""
        looked = all(member.error or self._tally.knows(member.name) for member in self._members)
        return bool(self._why) or (looked and self._tally.acknowledged > 0)

    def stop(self) -> None:
        """End: read back and clean up, unless the run is being interrupted and has no connections any more."""
        self._over.set()
        if not self._session.fleet.stopping.is_set():
            self._writer.join(END + 1)
        self._done.set()
        why = "" if self._lost is not None else self._why or "there was no time to read them back"
        if not self._tally.acknowledged:
            why = self.trouble or "no write was acknowledged"
        report = self._tally.report(self._lost, election_timeout(self._session.cluster), why)
        self.report = replace(report, stale=0) if self._expired else report

    # -- threads -------------------------------------------------------------------------------

    def _write(self) -> None:
        """Write one key after the other, then read all of them back."""
        number, began = 0, time.monotonic()
        while not self._over.is_set():
            if any(member.open("write") for member in self._members):
                self._tally.asked()
            try:
                if not self._kept:
                    self._once("/v3/lease/grant", {"ID": self._lease, "TTL": TTL}, GRANTED)
                    self._kept = clock()
                self._anywhere("write", "/v3/kv/put", self._entry(number + 1))
            except TROUBLE as error:
                if isinstance(error, PermissionError) and not number:
                    self._why = str(error)
                    break
                if GONE in str(error):
                    self._why, self._expired = EXPIRED, True
                    return
                self._tally.refused()
                self._over.wait(PAUSE / 5)
            else:
                number += 1
                self._tally.acked()
                self._over.wait(max(PAUSE, (time.monotonic() - began) / MANY))
        if self._kept:
            self._end(number)

    def _read(self) -> None:
        """Read the last write that was acknowledged, and keep the lease."""
        while not self._over.wait(READ):
            number = self._tally.acknowledged
            if not number:
                continue
            try:
                entry = self._entry(number)
                found = self._anywhere("read", "/v3/kv/range", {"key": entry["key"]})
                seen = [pair.get("value") for pair in found.get("kvs", ())]
                if seen != [entry["value"]] and not self._over.is_set():
                    self._tally.missed_read()
                if clock() - self._kept > TTL / 5:
                    self._keep()
            except TROUBLE:
                continue

    def _look(self, member: Member) -> None:
        """Ask one member how it is, and keep the connections to it."""
        pause = LOOK * max(2, len(self._members))
        while not self._done.is_set():
            try:
                member.tend("look")
                told = member.ask("look", STATUS, {})
                self._tally.answered(member.name, int(told.get("raftTerm", 0)), int(told.get("leader", 0)))
                member.tend("write", "read")
            except (ConnectionLost, PermissionError) as error:
                member.failed(error)
                self._tally.unseen(member.name)
                break
            except TROUBLE as error:
                member.failed(error)
                self._tally.silent(member.name)
            self._done.wait(pause)
        member.close()

    # -- requests ------------------------------------------------------------------------------

    def _anywhere(self, role: Role, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Ask the member that answered last, or else the next that does; the last one's trouble if none does."""
        trouble: Exception = ConnectionError("there is no member")
        for _ in self._members:
            member = self._members[self._turn[role] % len(self._members)]
            try:
                return member.ask(role, path, body)
            except TROUBLE as error:
                trouble = error
                self._turn[role] += 1
        raise trouble

    def _once(self, path: str, body: Mapping[str, object], carried_out: str) -> None:
        """Ask for what etcd does once; that it has been `carried_out` already is as good."""
        try:
            self._anywhere("write", path, body)
        except ConnectionError as answer:
            if carried_out not in str(answer):
                raise

    def _keep(self) -> None:
        told = self._anywhere("read", "/v3/lease/keepalive", {"ID": self._lease})
        if int(told.get("result", {}).get("TTL", 0)):
            self._kept = clock()

    def _entry(self, number: int) -> dict[str, object]:
        name = f"{number:08}"
        return {"key": encoded(self._prefix + name), "value": encoded(name), "lease": self._lease}

    def _end(self, number: int) -> None:
        """Read back what was acknowledged, then have it go with its lease."""
        end = time.monotonic() + END
        while time.monotonic() < end and not self._done.is_set():
            try:
                if self._lost is None:
                    self._lost = number - len(self._found(number))
                self._once("/v3/lease/revoke", {"ID": self._lease}, GONE)
            except TROUBLE as error:
                self._why = str(error)
                self._done.wait(PAUSE)
            else:
                break
        if self._lost and clock() - self._kept > TTL / 2:
            self._lost, self._why, self._expired = None, EXPIRED, True

    def _found(self, number: int) -> set[int]:
        """Read all keys of this run by linearizable reads; return which have the value that was written."""
        found: set[int] = set()
        asked: dict[str, object] = {
            "key": encoded(self._prefix),
            "range_end": encoded(self._prefix[:-1] + chr(ord("/") + 1)),
        }
        while True:
            told = self._anywhere("write", "/v3/kv/range", {**asked, "limit": PAGE})
            pairs = [(decoded(kv["key"]), decoded(kv.get("value", ""))) for kv in told.get("kvs", ())]
            good = {value for key, value in pairs if key == self._prefix + value}
            found |= {int(value) for value in good if 0 < int(value) <= number}
            if not told.get("more"):
                return found
            asked["key"] = encoded(pairs[-1][0] + "\0")


def connect(session: Session, name: str) -> Gateway:
    """Connect to a member from its own host, with the certificates that this laptop holds just now.

    By the loopback, where it listens as well: its address may be another one by the end of the plan.
    """
    return Gateway.to(
        session.fleet.hosts[name],
        client_addresses(session.cluster.node(name))[-1],
        session.running(name).ports.client,
        partial(session.shown, name),
    )


def election_timeout(cluster: ClusterSpec) -> float:
    """Return etcd's `election-timeout`, in seconds; the longest where nodes differ."""
    return max(float(node.settings.get("election-timeout", "1000")) for node in cluster.nodes) / 1000


def disturbs(todo: Plan) -> bool:
    """Whether applications may notice a plan at all."""
    return any(disturbance(step) for stage in todo.stages for step in stage.steps)


@contextmanager
def with_canary(session: Session, todo: Plan, *, on: bool = True) -> Iterator[Canary]:
    """Have a canary sing while a plan runs that disturbs; `on` is whether there is a quorum that could be missed.

    What it saw goes to the screen and to the journal, however the plan ends.
    """
    canary = Canary(session)
    if not (on and session.ui.canary and disturbs(todo)):
        yield canary
        return
    canary.start()
    try:
        yield canary
    finally:
        canary.stop()
        if canary.report:
            session.announce(Watched(canary.report))
