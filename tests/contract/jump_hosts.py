"""Use test servers as jump hosts for each other."""

from __future__ import annotations

from tests.contract.sshd import USER, Sshd, public


def share_keys(*servers: Sshd) -> None:
    """Let one key in everywhere, and let the client know all the servers."""
    keys = "".join(public(server.key) + "\n" for server in servers)
    known = "".join(server.known_hosts.read_text() for server in servers)
    for server in servers:
        (server.folder / "authorized_keys").write_text(keys)
        server.known_hosts.write_text(known)


def jump_address(server: Sshd) -> str:
    return f"{USER}@127.0.0.1:{server.port}"
