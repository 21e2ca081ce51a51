"""Jump hosts: OpenSSH's order, one login for all nodes, host keys checked on each hop.

All servers are sshds on this machine. `share_keys` lets one client key and one known_hosts file serve them all.
"""

import sys
from pathlib import Path

import pytest

from etcdctl_remote.errors import ConnectionLost, HostKeyRefused, Unreachable
from etcdctl_remote.remote import opening
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.ssh_host import SshHost
from tests.contract.jump_hosts import jump_address, share_keys

from .connections import Connect, Start, freeze
from .sshd import USER, Sshd, make_key, public

ECHO_HERE = Command('echo "$1"', ("here",), writes=False, root=False)


def only_to(server: Sshd) -> str:
    """Return the sshd option that allows forwarding only to this server."""
    return f"PermitOpen 127.0.0.1:{server.port}"


@pytest.fixture
def chain(start: Start) -> tuple[Sshd, Sshd, Sshd]:
    """first → second → target: each hop can reach only the next, so no other order works."""
    target = start("target")
    second = start("second", only_to(target))
    first = start("first", only_to(second))
    share_keys(first, second, target)
    return first, second, target


def test_two_hops_in_openssh_order(chain: tuple[Sshd, Sshd, Sshd], connect: Connect) -> None:
    """`jump: [first, second]` connects to first, from there to second, and from there to the node."""
    first, second, target = chain
    fleet = connect(target, jump=(jump_address(first), jump_address(second)))
    assert fleet.hosts["n1"].run(ECHO_HERE).text == "here\n"


def test_hops_in_reverse_order_fail(chain: tuple[Sshd, Sshd, Sshd], connect: Connect) -> None:
    first, second, target = chain
    with pytest.raises(Unreachable, match="jump host"):
        connect(target, jump=(jump_address(second), jump_address(first)))


def test_proxy_jump_of_the_ssh_config_is_used(
    chain: tuple[Sshd, Sshd, Sshd], connect: Connect, ssh_config: Path
) -> None:
    first, second, target = chain
    ssh_config.write_text(
        f"Host bastion\n  HostName 127.0.0.1\n  Port {first.port}\n  User {USER}\n"
        f"Host 127.0.0.1\n  ProxyJump bastion,{jump_address(second)}\n"
    )
    fleet = connect(target)
    assert fleet.hosts["n1"].run(ECHO_HERE).text == "here\n"


def test_one_login_on_the_jump_host_for_all_nodes(chain: tuple[Sshd, Sshd, Sshd], connect: Connect) -> None:
    _, second, target = chain
    fleet = connect(target, *(f"n{number}" for number in range(3)), jump=(jump_address(second),))
    assert len(fleet.each(lambda host: host.run(ECHO_HERE).text)) == 3
    assert len(second.sessions()) == 1
    assert len(target.sessions()) == 3


def test_changed_key_on_the_jump_host_is_refused(
    chain: tuple[Sshd, Sshd, Sshd], connect: Connect, tmp_path: Path
) -> None:
    _, second, target = chain
    known = target.known_hosts.read_text().replace(
        public(second.host_key), public(make_key(tmp_path / "evil"))
    )
    target.known_hosts.write_text(known)
    with pytest.raises(HostKeyRefused, match=f"{second.port} has changed"):
        connect(target, jump=(jump_address(second),), host_keys="accept-new")
    assert target.sessions() == []


def test_unknown_key_on_the_jump_host_is_refused(chain: tuple[Sshd, Sshd, Sshd], connect: Connect) -> None:
    _, second, target = chain
    target.known_hosts.write_text(f"{target.name} {public(target.host_key)}\n")
    with pytest.raises(HostKeyRefused, match=f"{second.port} is unknown"):
        connect(target, jump=(jump_address(second),))


def test_jump_host_without_forwarding_is_named_as_the_cause(start: Start, connect: Connect) -> None:
    target = start("target")
    bastion = start("bastion", "AllowTcpForwarding no")
    share_keys(bastion, target)
    with pytest.raises(Unreachable, match="sshd forbids forwarding"):
        connect(target, jump=(jump_address(bastion),))


def test_frozen_target_is_detected_behind_a_responsive_jump_host(
    chain: tuple[Sshd, Sshd, Sshd], connect: Connect
) -> None:
    _, second, target = chain
    host = connect(target, jump=(jump_address(second),)).hosts["n1"]
    assert isinstance(host, SshHost)
    freeze(target, host)
    with pytest.raises(ConnectionLost, match="n1"):
        host.run(ECHO_HERE)


def test_proxy_command_is_expanded_as_in_openssh(server: Sshd, connect: Connect, ssh_config: Path) -> None:
    """`%h` and `%p` become the host and the port, and `%%h` becomes `%h`. The script joins that port to stdin and stdout."""
    script = (
        "import os, socket, sys, threading\n"
        "assert sys.argv[3] == '%h'\n"
        "server = socket.create_connection((sys.argv[1], int(sys.argv[2])))\n"
        "def pump(read, write):\n"
        "    while data := read(65536): write(data)\n"
        "threading.Thread(target=pump, args=(lambda size: os.read(0, size), server.sendall), daemon=True).start()\n"
        "pump(server.recv, lambda data: os.write(1, data))\n"
    )
    relay = server.folder / "my relay"
    relay.write_text(f"#!{sys.executable}\n{script}")
    relay.chmod(0o755)
    ssh_config.write_text(f"Host *\n  ProxyCommand \"{relay}\" %h %p '%%h'\n")
    host = connect(server).hosts["n1"]
    assert host.run(ECHO_HERE).text == "here\n"
    assert not host.link.by_ssh  # our own client did it, without the fallback to ssh


def test_failing_proxy_command_is_retried_a_limited_number_of_times(
    server: Sshd, connect: Connect, ssh_config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The command may prompt a person, so it is not retried until the timeout."""
    monkeypatch.setattr(opening, "pause", lambda _: None)
    runs = server.folder / "runs"
    ssh_config.write_text(f"Host *\n  ProxyCommand sh -c 'echo log in first | tee -a {runs} >&2'\n")
    with pytest.raises(Unreachable, match="ProxyCommand did not connect"):
        connect(server)
    # The last run is that of the fallback to ssh.
    assert len(runs.read_text().splitlines()) == opening.PROXY_RUNS + 1
