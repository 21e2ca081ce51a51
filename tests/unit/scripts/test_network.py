"""The scripts that look at a host's network, on this machine's loopback.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import socket

import pytest

from tests.ports import free_port
from tests.shells import runs
from tests.waiting import PATIENCE

from .programs import Programs

LIFETIME_SECONDS = 600  # after which a script ends by itself


@runs("members/observe/has_address")
def test_address_missing_from_the_host_is_reported_as_absent(host: Programs) -> None:
    host.add("ip", '[ "$5" != 10.0.0.1 ] || echo "2: eth0 inet 10.0.0.1/24"')  # the host has only 10.0.0.1
    assert [host.run("members/observe/has_address", at).stdout for at in ("10.0.0.1", "10.0.0.2")] == [
        "",
        "absent\n",
    ]


@runs("members/observe/source_addresses")
def test_source_address_is_printed_for_each_peer(host: Programs) -> None:
    # `ip -o route get PEER`: the source is the address .1 of the peer's network.
    host.add("ip", 'echo "$4 dev eth0 src ${4%.*}.1 uid 0"')
    assert host.run("members/observe/source_addresses", "10.0.0.2", "10.1.0.2") == (
        0,
        "10.0.0.1\n10.1.0.1\n",
        "",
    )


@runs("preflight/resolve")
def test_a_name_that_does_not_resolve_is_no_error(host: Programs) -> None:
    host.add("getent", '[ "$2" = known ] || exit 2; echo "10.0.0.1 STREAM $2"')
    assert host.run("preflight/resolve", "none", "known", "none") == (0, "10.0.0.1 STREAM known\n", "")


@runs("preflight/firewall")
def test_firewall_script_lists_the_chains_that_may_drop_packets(host: Programs) -> None:
    """Neither the accepting chain nor FORWARD is listed. nft's chain is listed once, although two of its rules drop."""
    host.add(
        "iptables-save",
        r"printf '*nat\n:INPUT ACCEPT\nCOMMIT\n*filter\n:INPUT DROP\n:FORWARD DROP\nCOMMIT\n'",
    )
    host.add("ip6tables-save", "exit 1")
    host.add(
        "nft", r"printf 'table inet t {\n chain in {\n type filter hook input\n a drop\n b drop\n }\n}\n'"
    )
    assert host.run("preflight/firewall") == (0, "iptables :INPUT DROP\nnft inet t in INPUT\n", "")


@pytest.mark.parametrize(
    ("enabled", "has_rules", "filters"), [("no", False, False), ("yes", False, False), ("yes", True, True)]
)
@runs()
def test_ufw_counts_only_while_it_filters(host: Programs, tmp_path, enabled, has_rules, filters) -> None:
    """On a stock Ubuntu its unit is active, and it is switched off."""
    settings = tmp_path / "ufw.conf"
    settings.write_text(f"ENABLED={enabled}\n")
    host.add("systemctl", '[ "$3" = ufw ]')
    host.add("iptables", "true" if has_rules else "false")
    output = host.run("preflight/firewall", swapped={"/etc/ufw/ufw.conf": settings}).stdout
    assert ("service ufw" in output) is filters


@runs("preflight/connections")
def test_connections_are_printed_without_ss_too(host: Programs) -> None:
    host.add("ss", "exit 127")
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        # As in /proc/net/tcp: 127.0.0.1 and the port in hexadecimal, no remote end, and the state LISTEN.
        code, output, _ = host.run("preflight/connections", f"0100007F:{port:04X} 00000000:0000 0A", port)
    assert (code, len(output.splitlines())) == (0, 1)


@runs("preflight/dial", "preflight/dial.bash")
def test_each_connection_has_its_outcome(host: Programs) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        # Each target is `NUMBER ADDRESS PORT`. The answer is one line: `dialled`, and each result after a `|`.
        targets = (f"0 127.0.0.1 {server.getsockname()[1]}", f"1 127.0.0.1 {free_port()}")
        with host.start("preflight/dial", LIFETIME_SECONDS, int(PATIENCE), *targets) as process:
            output = process.stdout.readline()
    assert sorted(output.strip().split("|")) == ["0 open", "1 Connection refused", "dialled"]


@runs("preflight/listen")
def test_listeners_stay_until_the_input_closes(host: Programs) -> None:
    # The fake listens on port 1, and fails on port 2.
    failed = 'case $2 in *:2) echo "Failed to listen on $2: in use"; exit 1 ;; esac'
    host.add("systemd-socket-activate", f'{failed}; echo "Listening on $2"; exec sleep 600')
    with host.start("preflight/listen", LIFETIME_SECONDS, "127.0.0.1:1 -", "127.0.0.1:2 -") as process:
        # The line is `doors`, and then for each port a `|` with its error, if any.
        assert sorted(process.stdout.readline().strip().split("|")) == ["", "127.0.0.1:2: in use", "doors"]
        assert process.poll() is None
        process.stdin.close()
        assert process.wait(PATIENCE) == 0
