"""Find the clients that still use http on a member's client port.

The kernel's tables do not show whether a connection uses TLS, and etcd counts both kinds together. So a script watches
the first bytes of the packets for a while. A connection that stays silent may be plain, and is reported too.
"""

from __future__ import annotations

from collections.abc import Collection

from .. import scripts
from ..remote.host import Command, Host
from .connections import own_ends, read_connections, read_sockets
from .host_answer import sections

SECONDS = 11
"""How long packets are watched. Patroni talks to etcd every ten seconds."""


def plain_clients(host: Host, port: int, pid: int, kept: Collection[str]) -> list[str]:
    """Describe each address that uses http. `pid` is etcd's; `kept` are its addresses on which http stays."""
    about = "watch for connections without TLS"
    words = (str(port), str(SECONDS))
    command = Command(scripts.load("observe/plain_clients"), words, about=about, writes=False)
    return judge(host.run(command).text, port, pid, kept)


def judge(output: str, port: int, pid: int, kept: Collection[str] = ()) -> list[str]:
    """Read the script's output. Connections of etcd to itself, and ours through sshd, do not count."""
    said = sections(output)
    before, after = (read_connections(said.get(name, [])) for name in ("before", "after"))
    own = own_ends(before | after, pid)
    # One that began or ended at the edge of the watch had no time to speak.
    seen = {
        client: "silent"
        for server, client in before.keys() & after.keys()
        if server[1] == str(port) and server[0] not in kept
    }
    for words in map(str.split, said.get("packets", [])):
        if len(words) == 3 and (ends := read_sockets(words[1:])) and ends[0][0] not in kept:
            seen[ends[1]] = "tls" if "tls" in (words[0], seen.get(ends[1])) else "plain"
    found = {(client[0], kind) for client, kind in seen.items() if kind != "tls" and client not in own}
    return sorted(
        address if kind == "plain" else f"{address} (silent, so perhaps TLS)"
        for address, kind in found
        if kind == "plain" or (address, "plain") not in found
    )
