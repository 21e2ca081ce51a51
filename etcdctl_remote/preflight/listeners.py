"""Open the ports of a node before etcd does: listeners that live as long as we hold them.

systemd's own `systemd-socket-activate` binds the port, `systemd-socket-proxyd` carries each
connection to us through SSH: nothing is written, nothing is installed.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from .. import scripts
from ..errors import ConnectionLost, Problem
from ..local.background import start_thread
from ..observed.certificates.tls import Contexts, answer
from ..remote.host import Command, HeldCommand, Host, Listener, Tunnel
from ..values import untrusted
from .facts import Facts

TTL = 30
"""Seconds after which the listeners exit by themselves, even if this run has died."""
TLS_SECONDS = 3.0


@dataclass
class Listeners:
    """The open ports of one node."""

    node: str
    open: dict[str, str] = field(default_factory=dict)
    """By port kind: `tls` (ends at our TLS server), `plain` (TCP only), `etcd` (our running etcd), `http` (the
    same without TLS), or `former` (our running etcd, whose certificates do not have its new names yet)."""
    unprobed_reasons: dict[str, str] = field(default_factory=dict)
    """By port kind: why a port that is not in `open` cannot be probed."""
    _resources: list[HeldCommand | Listener | Tunnel] = field(default_factory=list)
    _closed: threading.Event = field(default_factory=threading.Event)

    def close(self) -> None:
        """Close everything, the listeners first."""
        self._closed.set()
        for resource in self._resources:
            with suppress(OSError, EOFError):
                resource.close()


def open_listeners(
    host: Host, bind: str, ports: Mapping[str, int], facts: Facts, contexts: Contexts | None
) -> Listeners:
    """Open each port of a node that is free and that etcd is not about to use.

    Without `contexts` no connection is answered.
    """
    listeners = Listeners(host.name)
    tls = facts.unit.tls
    for kind, port in ports.items():
        without_tls = tls and (tls.plain_peers if kind == "peer" else tls.plain_clients)
        if facts.serves(port, bind) and without_tls:
            listeners.open[kind] = "http"
        elif facts.serves(port, bind):
            listeners.open[kind] = "former" if facts.etcd_on_other_ports else "etcd"
        elif facts.other_listeners(port):
            listeners.unprobed_reasons[kind] = "the port is in use"
    free_ports = {
        kind: port
        for kind, port in ports.items()
        if kind not in listeners.open and kind not in listeners.unprobed_reasons
    }
    if free_ports and facts.etcd_needs_ports:
        why = "etcd is installed and not listening now, but may start at any moment"
        if facts.unit.running:
            why = "etcd is running but not listening on it: it is still starting, or uses other ports than the inventory"
        if any(facts.serves(port) for port in free_ports.values()):
            why = f"etcd is running but not listening at {bind}: `readdress` moves it to the address in the inventory"
        listeners.unprobed_reasons |= dict.fromkeys(free_ports, why)
        return listeners
    if "systemd-socket-activate" not in facts.optional_commands:
        listeners.unprobed_reasons |= dict.fromkeys(
            free_ports, "the test needs systemd-socket-activate, which is not installed"
        )
        return listeners
    try:
        _listen(listeners, host, bind, free_ports=free_ports, facts=facts, contexts=contexts)
    except Problem as problem:
        listeners.unprobed_reasons |= dict.fromkeys(free_ports, problem.message)
    return listeners


def _listen(
    listeners: Listeners,
    host: Host,
    bind: str,
    free_ports: Mapping[str, int],
    facts: Facts,
    contexts: Contexts | None,
) -> None:
    targets = dict.fromkeys(free_ports, "-")
    if contexts and "systemd-socket-proxyd" in facts.optional_commands:
        with suppress(PermissionError):  # sshd forbids forwarding: TCP only
            for kind in free_ports:
                listener = host.listen_back()
                listeners._resources.append(listener)
                targets[kind] = f"127.0.0.1:{listener.port}"
                _serve(listeners, listener, contexts, kind)
    address = f"[{bind}]" if ":" in bind else bind
    args = (str(TTL), *(f"{address}:{port} {targets[kind]}" for kind, port in free_ports.items()))
    if not free_ports:
        return
    command = Command(scripts.load("preflight/listen"), args, about=f"listen on {address}", timeout=10)
    process = host.hold(command)
    listeners._resources.insert(0, process)
    # The lines come in any order, so each failure is matched by its port.
    failed = [untrusted.line(text, 200) for text in process.first_line.split("|")[1:] if text]
    for kind, port in free_ports.items():
        why = next((text for text in failed if text.startswith(f"{address}:{port}:")), None)
        if why is None:
            listeners.open[kind] = "plain" if targets[kind] == "-" else "tls"
        else:
            listeners.unprobed_reasons[kind] = f"cannot listen on {why}"


def _serve(listeners: Listeners, listener: Listener, contexts: Contexts, kind: str) -> None:
    """Answer the connections of one port, each in a thread of its own."""

    def accept() -> None:
        while not listeners._closed.is_set():
            try:
                tunnel = listener.accept(0.2)
            except TimeoutError:
                continue
            except ConnectionLost:  # the host's next command reports it
                return
            listeners._resources.append(tunnel)
            start_thread("probe-serve", answer, tunnel, contexts.serve[kind], TLS_SECONDS)

    start_thread(f"probe-{listeners.node}-{kind}", accept)
