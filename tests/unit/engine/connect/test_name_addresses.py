"""Which address a node binds if the inventory gives only its DNS name."""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.connect import name_addresses
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Problem
from etcdctl_remote.remote.fleet import Fleet
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, command_result
from tests.unit.scripts.programs import Programs

INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: etcd1, n2: 10.0.0.2}\n'
OWN = "own 10.0.0.1\nown 10.9.0.1\nown fd00::1\n"  # the addresses of n1, as the script prints them


def choose_address(on_n1: str, on_n2: str = "", before: str = "") -> str | Problem:
    """Return the address that is chosen for n1, whose DNS name is etcd1, or the problem that prevents a choice.

    `on_n1` and `on_n2` are the addresses to which each host resolves that name. `before` is the address that n1 has
    used so far, if any.
    """
    answers = {"n1": OWN, "n2": ""}
    for host, addresses in (("n1", on_n1), ("n2", on_n2)):
        # The format of `getent ahosts`.
        answers[host] += "".join(f"{address}   STREAM etcd1\n" for address in addresses.split())
    fleet = Fleet(
        {host: CannedHost(host, {"resolve etcd1": command_result(text)}) for host, text in answers.items()}
    )
    session = Session(reader.parse(INVENTORY, Path("inv.yaml")), fleet, journal=None, ui=UserInterface())
    addresses, problems = name_addresses.read(session, {"n1": before} if before else {})
    return {**addresses, **problems}["n1"]


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "before", "address"),
    [
        pytest.param("fd00::1 10.0.0.1 192.0.2.1", "", "", "10.0.0.1", id="its own IPv4 address"),
        pytest.param("fd00::1", "", "", "fd00::1", id="only IPv6"),
        pytest.param("127.0.1.1 10.0.0.1", "", "", "10.0.0.1", id="not loopback"),
        pytest.param("127.0.1.1", "10.9.0.1", "10.0.0.1", "10.9.0.1", id="loopback, so n2's answer counts"),
        pytest.param("10.0.0.1 10.9.0.1", "", "10.9.0.1", "10.9.0.1", id="it keeps one of several"),
        pytest.param("10.0.0.1 fd00::1", "", "fd00::1", "fd00::1", id="it keeps IPv6"),
        pytest.param("", "", "10.9.0.1", "10.9.0.1", id="it keeps its address without DNS"),
    ],
)
def test_one_of_the_hosts_own_addresses_is_chosen(on_n1: str, on_n2: str, before: str, address: str) -> None:
    """IPv4 is preferred. But a member keeps its address if its name still resolves to it, or does not resolve at all."""
    assert choose_address(on_n1, on_n2, before) == address


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "before", "message"),
    [
        pytest.param(
            "10.9.0.1 10.0.0.1",
            "",
            "",
            "n1: etcd1 resolves to several of its addresses: 10.0.0.1, 10.9.0.1",
            id="several of its own",
        ),
        pytest.param(
            "127.0.1.1",
            "10.0.0.2",
            "",
            "n1: etcd1 resolves to 127.0.1.1 on this host, whose addresses are 10.0.0.1,",
            id="none of its own",
        ),
        pytest.param(
            "",
            "",
            "10.5.0.1",
            "n1: etcd1 does not resolve on this host",
            id="no DNS, and the former address is gone",
        ),
    ],
)
def test_no_address_is_guessed(on_n1: str, on_n2: str, before: str, message: str) -> None:
    problem = choose_address(on_n1, on_n2, before)
    assert problem.message.startswith(message)
    assert "`n1: {address: 10.0.0.1, advertise: etcd1, host: etcd1}`" in problem.hint


@runs("observe/name_addresses")
def test_dns_is_asked_only_if_the_name_is_loopback(tmp_path: Path) -> None:
    host = Programs(tmp_path)
    host.add("ip", "echo '2: eth0    inet 10.0.0.1/24 scope global eth0'")
    # A fake `getent`. In `getent ahosts NAME`, $2 is the name: `plain` resolves to the host's address, `debian` to
    # loopback (as in Debian's /etc/hosts), and any other not at all. In `getent -s dns ahosts NAME`, $2 is `dns`.
    host.add(
        "getent",
        'case $2 in dns|plain) echo "10.0.0.1 STREAM";; debian) echo "127.0.1.1 STREAM";; *) exit 2;; esac',
    )
    # The exit code and the output, for each name.
    outputs = {name: host.run("observe/name_addresses", name)[:2] for name in ("plain", "debian", "unknown")}
    assert outputs == {
        "plain": (0, "own 10.0.0.1\n10.0.0.1 STREAM\n"),
        "debian": (0, "own 10.0.0.1\n10.0.0.1 STREAM\n127.0.1.1 STREAM\n"),
        "unknown": (0, "own 10.0.0.1\n\n"),
    }
