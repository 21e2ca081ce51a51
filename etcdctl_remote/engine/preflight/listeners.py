"""Listen on etcd's ports of a node before etcd runs there. The listeners end when we close them.

systemd's own `systemd-socket-activate` binds the port, and `systemd-socket-proxyd` forwards each connection through
SSH to a TLS server on this computer. Nothing is written or installed on the host.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from ... import scripts
from ...desired.host.listeners import client_urls, peer_urls
from ...desired.inventory.model import ClusterSpec
from ...errors import ConnectionLost, Problem
from ...local.background import start_thread
from ...observed.certificates.tls import Contexts, answer
from ...observed.connectivity.setup import urls_in
from ...remote.host import Command, HeldCommand, Host, Listener, Tunnel
from ...values import untrusted
from .facts import Facts

TTL = 30
"""Seconds after which the listeners exit by themselves, even if this run has died."""
TLS_SECONDS = 3.0


@dataclass
class Listeners:
    """The open ports of one node."""

    open: dict[str, str] = field(default_factory=dict)
    """What holds the "client" and the "peer" port: `tls` (our TLS server), `plain` (our listener, TCP only), `etcd` (our
    running etcd), `http` (that etcd without TLS), or `former` (that etcd, whose certificates lack its new names)."""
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
    host: Host,
    cluster: ClusterSpec,
    facts: Facts,
    contexts: Contexts | None,
    skips: Callable[[str], bool] = lambda check: False,
) -> Listeners:
    """Open each port of a node that is free and that etcd is not about to use.

    `contexts` are the node's TLS contexts. Without them the ports accept TCP, but answer nothing.
    """
    listeners = Listeners()
    bind = cluster.node(host.name).bind_address
    ports = {"client": cluster.ports.client, "peer": cluster.ports.peer}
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
    if free_ports and skips("whether connections reach the ports on which no etcd listens yet"):
        listeners.unprobed_reasons |= dict.fromkeys(free_ports, "a dry run opens no port")
        return listeners
    sockets = {kind: _sockets(cluster, host.name, kind, port) for kind, port in free_ports.items()}
    can_forward = "systemd-socket-proxyd" in facts.optional_commands
    try:
        _listen(listeners, host, sockets, contexts if can_forward else None)
    except Problem as problem:
        listeners.unprobed_reasons |= dict.fromkeys(free_ports, problem.message)
    return listeners


def _sockets(cluster: ClusterSpec, name: str, kind: str, port: int) -> list[str]:
    """List where etcd will listen for other hosts on this port, each as `ADDRESS:PORT`."""
    node = cluster.node(name)
    listen_urls = peer_urls if kind == "peer" else client_urls
    urls = urls_in(*listen_urls(cluster, node))
    on_port = [url for url in urls if url.port == port and url.is_address]
    everywhere = [url.host for url in on_port if url.is_everywhere]
    # One wildcard address, such as 0.0.0.0, covers all others.
    addresses = everywhere[:1] or [node.bind_address, *(url.host for url in on_port if not url.is_local)]
    return [
        f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
        for address in dict.fromkeys(addresses)
    ]


def _listen(
    listeners: Listeners, host: Host, sockets: Mapping[str, Sequence[str]], contexts: Contexts | None
) -> None:
    if not sockets:
        return
    targets = dict.fromkeys(sockets, "-")  # where the host forwards each port's connections; "-" is nowhere
    if contexts:
        with suppress(PermissionError):  # sshd forbids forwarding: TCP only
            for kind in sockets:
                listener = host.listen_back()
                listeners._resources.append(listener)
                targets[kind] = f"127.0.0.1:{listener.port}"
                _serve(listeners, listener, contexts, kind)
    words = (f"{socket} {targets[kind]}" for kind in sockets for socket in sockets[kind])
    command = Command(
        scripts.load("preflight/listen"), (str(TTL), *words), about="listen on etcd's ports", timeout=10
    )
    process = host.hold(command)  # it runs until it is closed
    listeners._resources.insert(0, process)
    # The script's first line is a word, then for each socket, in any order, `|` if it listens or `|ADDRESS:PORT: ERROR`.
    failed = [untrusted.line(text, 200) for text in process.first_line.split("|")[1:] if text]
    for kind in sockets:
        beginnings = tuple(f"{socket}:" for socket in sockets[kind])
        why = next((text for text in failed if text.startswith(beginnings)), None)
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

    start_thread(f"probe-{kind}", accept)
