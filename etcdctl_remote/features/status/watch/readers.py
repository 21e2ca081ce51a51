"""Read the members for `status --watch`. Each node's thread asks its member each second, and reconnects as needed."""

import math
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace

from ....desired.inventory.abilities import is_managed
from ....engine.session.observer import MetricsListener
from ....engine.session.session import Session
from ....errors import HostKeyRefused, LoginFailed, NotOurs, Problem, error_text, message_without_host
from ....etcd.api.gateway import ERRORS, Gateway
from ....etcd.api.responses import DIAL_SECONDS
from ....local.background import start_thread
from ....observed.certificates.tls import HTTP1
from ....observed.member import answers
from ....remote.fleet import Fleet
from ....remote.host import Host, Tunnel
from ....values.secret import Secret
from ..renewal import days_left
from .timeline import Counters, MemberReading

PERIOD = 1.0  # seconds between two requests to the member
METRICS_PERIOD = 2.0
"""Seconds between two readings of the metrics, which are most of the bytes."""
CERTIFICATES_PERIOD = 300.0  # seconds between two readings of the node's certificates
ANSWER_SECONDS = 1.5  # the timeout of a request to the member
NOT_LISTENING = "etcd does not listen"
AFTER_REFUSAL = 120.0
"""Seconds to wait after a refused login. Frequent attempts would get this computer banned."""


class NodeReader:
    """A reader of one node's member. It keeps `latest` and `certificate_days` current until `stop` is set."""

    def __init__(
        self, session: Session, name: str, stop: threading.Event, password: Callable[[str], Secret]
    ) -> None:
        """Prepare the reader. On a reconnect, `password` returns what was typed for the first connection."""
        self._session = session
        self._name = name
        self._stop = stop
        self._password = password
        self._certificates_at = -math.inf
        self.latest: MemberReading | None = None
        self.certificate_days: int | None = None

    def keep_reading(self) -> None:
        """Use the session's connection to the host, and new ones once that is lost."""
        cluster = self._session.cluster
        problem = self._session.unreachable.get(self._name)
        node = cluster.node(self._name)
        if problem is None:
            self._read_through(self._session.fleet.hosts[self._name])
        with_short_timeout = replace(node, ssh=replace(node.ssh, timeout=min(node.ssh.timeout, 5)))
        only_this_node = replace(cluster, nodes=(with_short_timeout,))
        # An attached cluster learns a member's endpoint only if the first login worked.
        endpoint_known = node.address and (is_managed(cluster) or problem is None)
        while True:
            if problem:
                restart_hint = "" if endpoint_known else "; start the view again when it is back"
                self._record_failure(f"{message_without_host(self._name, problem)}{restart_hint}")
            pause = AFTER_REFUSAL if isinstance(problem, LoginFailed | HostKeyRefused) else PERIOD
            if isinstance(problem, NotOurs) or not endpoint_known or self._stop.wait(pause):
                return
            fleet, problems = Fleet.connect(
                only_this_node, read_only=True, require_all=False, password=self._password
            )
            with closing(fleet):
                if not (problem := problems.get(self._name)):
                    self._read_through(fleet.hosts[self._name])

    def _read_through(self, host: Host) -> None:
        """Keep reading the member through this connection, until the host does not answer or the view ends."""
        listener = self._session.observer.metrics_listener(self._name)
        while not self._stop.is_set():
            try:
                tunnel = host.dial(listener.address, listener.port, DIAL_SECONDS)
            except ConnectionRefusedError:
                self._record_failure(NOT_LISTENING, down=True)
            except PermissionError as error:
                self._record_failure(str(error.strerror))
            except OSError, Problem:
                self._record_failure("its host does not answer")
                return
            else:
                try:
                    self._read_member(host, tunnel, listener)
                except ConnectionRefusedError:
                    self._record_failure(NOT_LISTENING, down=True)
                except ERRORS as error:
                    self._record_failure(error_text(self._name, error))
                with suppress(OSError, EOFError):
                    tunnel.close()
            self._stop.wait(PERIOD / 2)

    def _read_member(self, host: Host, tunnel: Tunnel, listener: MetricsListener) -> None:
        """Read until an error. Then `tunnel` (metrics) and `member` (API) must be closed: a stopping etcd waits for them."""
        observer = self._session.observer
        context = None if listener.plain else observer.tls_context(self._name, HTTP1)
        metrics_client = Gateway(tunnel, context, listener.address, ANSWER_SECONDS)
        counters = None
        connections = self._session.contact.connections or answers.MemberConnections(observer.tls_context)
        address, port = observer.client_listener(self._name)
        with closing(connections.connect(host, address, port, ANSWER_SECONDS)) as member:
            while not self._stop.is_set():
                # Half a period of slack, or a round that wakes a moment early would skip the metrics.
                if counters is None or time.monotonic() - counters.at >= METRICS_PERIOD - PERIOD / 2:
                    counters = Counters.read(metrics_client.get("/metrics"), time.monotonic())
                answer = answers.ask_status_and_members(member, quorum=False)
                self.latest = MemberReading(time.monotonic(), answer.endpoint, answer.members or (), counters)
                if time.monotonic() - self._certificates_at > CERTIFICATES_PERIOD:
                    self._certificates_at = time.monotonic()
                    start_thread("watch-certificates", self._read_certificates, host)
                # All readers wake at the same moment, so that the members' indexes can be compared.
                self._stop.wait(PERIOD - time.monotonic() % PERIOD)

    def _read_certificates(self, host: Host) -> None:
        with suppress(Problem):
            observer = self._session.observer
            self.certificate_days = days_left(observer.certificates_of(host), observer.running(host.name).tls)

    def _record_failure(self, error: str, *, down: bool = False) -> None:
        self.latest = MemberReading(time.monotonic(), error=error, down=down)
