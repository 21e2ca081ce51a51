"""Which ports the preflight opens before etcd does, and which it leaves to etcd.

To test the network before etcd runs, the preflight listens on etcd's ports itself. `fresh_facts()` is a host before the
first deploy, and `deployed_facts()` one on which our etcd listens at 10.226.82.11.
"""

from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

import pytest

from etcdctl_remote.desired.inventory.model import ListenSpec, PortsSpec
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.engine.preflight.listeners import open_listeners
from etcdctl_remote.observed.certificates.tls import Contexts
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.remote.host import Command

from .host_facts import cluster, deployed_facts, fresh_facts

PORTS = {"client": 2379, "peer": 2380}


@dataclass
class HeldCommand:
    """The script that keeps the ports open. It prints a `|` for each port, followed by the error if there is one."""

    first_line: str = "listeners||"

    def close(self, patience: float = 2.0) -> None:
        """Do nothing, because no port is open."""


@dataclass
class ListeningHost:
    """A host that opens every requested port, and whose sshd forbids forwarding."""

    name: str = "n1"
    asked: list[Command] = field(default_factory=list)

    def hold(self, command: Command) -> HeldCommand:
        self.asked.append(command)
        return HeldCommand()

    def listen_back(self) -> None:
        raise PermissionError


class Ports(NamedTuple):
    open: dict[str, str]  # what listens on each port; `plain` is our TCP listener
    unprobed: dict[str, str]  # why each other port cannot be probed


def open_ports(host: Any, facts: Facts, spec=None) -> Ports:
    listeners = open_listeners(host, spec or cluster(), facts, Contexts({}, {}))
    return Ports(listeners.open, listeners.unprobed_reasons)


def test_a_fresh_hosts_ports_are_opened_by_a_command_that_writes() -> None:
    """The command occupies ports, so a read-only connection must refuse it."""
    host = ListeningHost()
    assert open_ports(host, fresh_facts()) == ({"client": "plain", "peer": "plain"}, {})
    (command,) = host.asked
    assert command.writes


@pytest.mark.parametrize(
    "unit", [UnitState(enabled="enabled"), UnitState("activating"), UnitState("deactivating")]
)
def test_ports_are_left_to_an_etcd_that_may_start(unit: UnitState) -> None:
    """If the probe held the ports, they could be in use just when systemd restarts the member."""
    host = ListeningHost()
    opened, why = open_ports(host, replace(fresh_facts(), unit=unit))
    assert opened == {}
    assert set(why) == {"client", "peer"}
    assert "etcd is installed and not listening" in why["peer"]
    assert host.asked == []


def test_a_running_etcd_is_probed_as_it_is() -> None:
    host = ListeningHost()
    assert open_ports(host, deployed_facts()) == ({"client": "etcd", "peer": "etcd"}, {})
    assert host.asked == []


def test_new_port_of_a_running_etcd_is_reported_as_not_listening() -> None:
    opened, why = open_ports(
        ListeningHost(), deployed_facts(), replace(cluster(), ports=PortsSpec(peer=2390))
    )
    assert opened == {"client": "etcd"}
    assert why["peer"].startswith("etcd is running but not listening on it")


def test_ports_are_opened_on_the_new_address_of_a_moving_member() -> None:
    host = ListeningHost()
    first, *others = cluster().nodes
    # `moved` is the inventory with n1's new address. `moving` says that etcd will not take the inventory's ports.
    moved = replace(cluster(), nodes=(replace(first, address="10.226.82.99"), *others))
    moving = replace(deployed_facts(), etcd_on_other_ports=True)
    assert open_ports(host, moving, moved).open == dict.fromkeys(PORTS, "plain")
    # `former` is our running etcd, whose certificates do not have its new names yet.
    assert open_ports(host, moving).open == dict.fromkeys(PORTS, "former")
    _, why = open_ports(host, deployed_facts(), moved)
    assert "`readdress` moves it to the address in the inventory" in why["peer"]


@pytest.mark.parametrize(
    # `listen` is the inventory's list for the peer port, in which `address` stands for the node's address.
    ("listen", "sockets"),
    [
        ((), ["10.226.82.11:2380"]),
        (("[::]",), ["[::]:2380"]),
        (
            ("address", "192.168.0.11", "127.0.0.1", "address:2390"),
            ["10.226.82.11:2380", "192.168.0.11:2380"],
        ),
    ],
)
def test_ports_are_opened_wherever_etcd_will_listen_for_other_hosts(listen, sockets) -> None:
    """Otherwise a connection to another advertised address is refused, and a firewall is blamed."""
    host = ListeningHost()
    open_ports(host, fresh_facts(), replace(cluster(), listen=ListenSpec(peer=listen)))
    (command,) = host.asked
    # Each argument is `ADDRESS:PORT TARGET`. With the target `-`, connections are not passed on.
    assert command.args[1:] == ("10.226.82.11:2379 -", *(f"{socket} -" for socket in sockets))
