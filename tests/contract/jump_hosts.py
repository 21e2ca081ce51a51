"""Use test servers as jump hosts for each other."""

from tests.contract.sshd import USER, Sshd, public


def share_keys(*servers: Sshd) -> None:
    """Authorise every server's user key on all servers, and make all their host keys known to the client."""
    keys = "".join(public(server.key) + "\n" for server in servers)
    host_keys = "".join(server.known_hosts.read_text() for server in servers)
    for server in servers:
        (server.folder / "authorized_keys").write_text(keys)
        server.known_hosts.write_text(host_keys)


def jump_address(server: Sshd) -> str:
    return f"{USER}@127.0.0.1:{server.port}"
