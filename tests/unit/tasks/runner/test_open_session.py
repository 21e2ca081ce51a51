"""Opening a session: what is journaled, what is refused, and how an `interface` becomes an address.

A `TaskPolicy` has a mode: `read` changes nothing, `command` is journaled, and `change` also takes the lock. `read_policy`
and `upkeep_policy` describe tasks that go on without some hosts. A `CannedHost` has fixed answers, by a command's purpose.
"""

import fcntl
import json
import os
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.connect import interface_addresses
from etcdctl_remote.engine.connect.interface_addresses import candidates
from etcdctl_remote.engine.session.task_policy import Mode, TaskPolicy, read_policy, upkeep_policy
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, LoginFailed, Problem, Refused, Unreachable, UsageError
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from etcdctl_remote.tasks.runner.open_session import open_journal, open_session
from tests import exit_codes
from tests.journals import read
from tests.shells import runs, sh
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result

# Port 1 of the loopback: nobody listens, so a connection is refused at once.
INVENTORY = """
cluster: demo
version: "3.6.14"
ssh: {user: nobody, port: 1, known_hosts: nobody}
nodes:
  n1: {address: 10.0.0.1, host: 127.0.0.1}
  n2: {address: 10.0.0.2, host: 127.0.0.2}
  n3: {address: 10.0.0.3, host: 127.0.0.3}
"""


@pytest.fixture
def inventory(tmp_path: Path) -> Path:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY)
    return path


def entries(path: Path) -> list[dict[str, Any]]:
    """Read the journal beside this inventory."""
    return [json.loads(line) for line in read(journal_path(path))]


@pytest.mark.parametrize("mode", ["command", "change"])
def test_unreachable_hosts_are_journaled(inventory: Path, mode: Mode) -> None:
    with (
        pytest.raises(Unreachable) as caught,
        open_session(inventory, TaskPolicy("deploy", mode), arguments={"yes": True}),
    ):
        pytest.fail("no host is there")
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    start, end = entries(inventory)
    assert (start["event"], start["task"], start["cluster"]) == ("start", "deploy", "demo")
    assert start["arguments"] == {"yes": True}
    assert (end["event"], end["exit"]) == ("end", exit_codes.UNREACHABLE)


def test_reading_leaves_no_trace(inventory: Path) -> None:
    before = {path.name for path in inventory.parent.iterdir()}
    with pytest.raises(Unreachable), open_session(inventory, TaskPolicy("plan", "read")):
        pytest.fail("no host is there")
    assert {path.name for path in inventory.parent.iterdir()} == before


def test_reading_task_continues_without_unreachable_hosts(inventory: Path) -> None:
    """`health` and `status` must report unreachable hosts instead of failing on them."""
    with open_session(inventory, read_policy("health")) as session:
        assert set(session.unreachable) == {"n1", "n2", "n3"}
        assert not session.fleet.hosts


def test_passphrase_is_not_read_from_a_descriptor_that_the_program_opened(
    inventory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The operator forgot the redirection `3<`, and one of our connections got that file descriptor."""
    number = fcntl.fcntl(0, fcntl.F_DUPFD, 100)  # a free descriptor, from 100 upwards
    os.close(number)
    text = INVENTORY + f"pki: {{ca_key: {{protect: passphrase, passphrase: 'fd:{number}'}}}}\n"
    inventory.write_text(text)

    def connect(*args: object, **options: object) -> tuple[Fleet, dict[str, Problem]]:
        os.dup2(0, number)  # as if a connection had got this descriptor
        return fleet(CannedHost("n1"), CannedHost("n2"), CannedHost("n3")), {}

    monkeypatch.setattr(Fleet, "connect", connect)
    with open_session(inventory, TaskPolicy("rotate-certs", "read")) as session:
        assert session.access.keys is not None
        with pytest.raises(UsageError, match=f"file descriptor {number}: Bad file descriptor"):
            session.access.keys.passphrase.get("of the CA")
    os.close(number)


class Lockable(CannedHost):
    """A host that grants its lock, unless it has another canned answer."""

    first_line = "1"

    def hold(self, command: Command, stdin: bytes = b"") -> Lockable:
        self.run(command)
        return self

    def why_ended(self) -> str:
        return ""

    def beat(self) -> None:
        """Do nothing, because this lock never expires."""

    def close(self, patience: float = 2.0) -> None:
        self.asked.clear()


def test_partial_change_leaves_out_hosts_that_cannot_be_locked(
    inventory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    unhealthy = Lockable("n1", {"take the lock": LoginFailed("n1: sudo does not let ops")})
    connected = fleet(unhealthy, Lockable("n2"), Lockable("n3"))
    monkeypatch.setattr(Fleet, "connect", lambda *args, **options: (connected, {}))
    with pytest.raises(LoginFailed), open_session(inventory, TaskPolicy("stop")):
        pytest.fail("a stop needs every node")
    with open_session(inventory, upkeep_policy("start")) as session:
        assert list(session.fleet.hosts) == ["n2", "n3"]
        assert {name: str(why) for name, why in session.unreachable.items()} == {
            "n1": "n1: sudo does not let ops"
        }
    assert [entry["exit"] for entry in entries(inventory) if entry["event"] == "end"] == [
        exit_codes.UNREACHABLE,
        0,
    ]


def test_inventory_edited_before_the_lock_was_taken_is_refused(
    inventory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def connect(spec: ClusterSpec, **options: Any) -> Any:
        inventory.write_text(edited_text)
        return fleet(*(Lockable(node.name) for node in spec.nodes)), {}

    monkeypatch.setattr(Fleet, "connect", connect)
    edited_text = INVENTORY.replace("  n3: {address: 10.0.0.3, host: 127.0.0.3}\n", "")
    with (
        pytest.raises(Refused, match="was edited while"),
        open_session(inventory, TaskPolicy("add-node")),
    ):
        pytest.fail("it would add the node that was just removed")

    edited_text = f"{edited_text}# mine\n"  # an added comment does not count as an edit
    with open_session(inventory, TaskPolicy("deploy")):
        pass


def test_a_broken_inventory_is_not_journaled(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text("cluster: 7\n")
    with pytest.raises(UsageError), open_session(path, TaskPolicy("deploy")):
        pytest.fail("it is broken")
    assert not journal_path(path).exists()


@pytest.mark.parametrize(
    ("error", "code", "message"),
    [
        (Unreachable("gone", "", {"n1": "a"}), exit_codes.UNREACHABLE, "gone\n  n1: a"),
        (KeyboardInterrupt(), exit_codes.INTERRUPTED, "interrupted"),
        (ZeroDivisionError("x"), exit_codes.FAILED, "ZeroDivisionError: x"),
        (SystemExit(4), exit_codes.FAILED, "SystemExit: 4"),
    ],
)
def test_exception_is_journaled_with_exit_code_and_message(
    inventory: Path, error: BaseException, code: int, message: str
) -> None:
    with pytest.raises(type(error)), open_journal(inventory, "task", {}, UserInterface()):
        raise error
    _, end = entries(inventory)
    assert (end["exit"], end["message"]) == (code, message)


def test_success_is_journaled_with_exit_0_and_no_message(inventory: Path) -> None:
    with open_journal(inventory, "task", {}, UserInterface()):
        pass
    _, end = entries(inventory)
    assert end["exit"] == 0
    assert "message" not in end


def test_exit_code_set_without_an_exception_is_journaled(inventory: Path) -> None:
    with open_journal(inventory, "task", {}, UserInterface()) as (_, journal):
        journal.exit = exit_codes.FAILED
    assert entries(inventory)[-1]["exit"] == exit_codes.FAILED


# -- addresses of interfaces -----------------------------------------------------------------

# A fake `ip` that knows only the interface wg0. The constants below are lines of its output.
FAKE_IP = """#!/bin/sh
[ "$5" = wg0 ] || { echo "Device does not exist" >&2; exit 1; }
cat "${0%/*}/addresses"
"""
LIFETIMES = "\\       valid_lft forever preferred_lft forever"
PRIMARY = f"3: wg0    inet 10.8.0.11/24 brd 10.8.0.255 scope global wg0{LIFETIMES}"
SECONDARY = f"3: wg0    inet 10.8.0.10/24 scope global secondary wg0{LIFETIMES}"
OTHER_NETWORK = f"3: wg0    inet 10.9.0.1/24 scope global wg0{LIFETIMES}"
# A /32 or /128 is usually a virtual address that moves between hosts.
FLOATING = f"3: wg0    inet 10.8.0.100/32 scope global wg0{LIFETIMES}"
TUNNEL = f"3: wg0    inet 10.8.0.7 peer 10.8.0.1/32 scope global wg0{LIFETIMES}"
IPV6 = f"3: wg0    inet6 fd00::2/64 scope global {LIFETIMES}"
IPV6_TEMPORARY = f"3: wg0    inet6 fd00::1/64 scope global temporary dynamic {LIFETIMES}"
IPV6_DEPRECATED = f"3: wg0    inet6 fd00::3/64 scope global deprecated mngtmpaddr {LIFETIMES}"
IPV6_FLOATING = f"3: wg0    inet6 fd00::4/128 scope global {LIFETIMES}"


@pytest.mark.parametrize(
    ("lines", "addresses"),
    [
        ((PRIMARY,), ["10.8.0.11"]),
        ((IPV6,), ["fd00::2"]),
        ((IPV6, PRIMARY), ["10.8.0.11"]),
        ((PRIMARY, SECONDARY), ["10.8.0.11"]),
        ((FLOATING, PRIMARY), ["10.8.0.11"]),
        ((FLOATING,), ["10.8.0.100"]),
        ((TUNNEL,), ["10.8.0.7"]),
        ((IPV6_TEMPORARY, IPV6_DEPRECATED, IPV6_FLOATING, IPV6), ["fd00::2"]),
        ((PRIMARY, OTHER_NETWORK), ["10.8.0.11", "10.9.0.1"]),
        ((OTHER_NETWORK, PRIMARY), ["10.9.0.1", "10.8.0.11"]),
        ((), []),
    ],
)
@runs("observe/addresses")
def test_interface_address_prefers_stable_ipv4(
    tmp_path: Path, lines: tuple[str, ...], addresses: list[str]
) -> None:
    assert candidates(run_address_script(tmp_path, lines, "wg0")) == addresses
    assert candidates(run_address_script(tmp_path, lines, "wg1")) == []  # no such interface


def run_address_script(folder: Path, lines: tuple[str, ...], interface: str) -> str:
    """Run the script with an `ip` that prints these lines."""
    stub = folder / "ip"
    stub.write_text(FAKE_IP)
    stub.chmod(0o755)
    (folder / "addresses").write_text("".join(f"{line}\n" for line in lines))
    process = subprocess.run(
        sh(scripts.load("observe/addresses"), interface),
        env={"PATH": f"{folder}:/usr/bin:/bin"}, capture_output=True, text=True, check=True,
    )  # fmt: skip
    return process.stdout


def fleet(*hosts: CannedHost) -> Any:
    return Fleet({host.name: host for host in hosts})  # type: ignore[misc]


def cluster_with_interfaces(*names: str) -> ClusterSpec:
    """A cluster of two, of which these nodes name an interface."""
    spec = cluster_spec(2)
    nodes = [replace(n, address=None, interface="wg0") if n.name in names else n for n in spec.nodes]
    return replace(spec, nodes=tuple(nodes))


def host_printing(name: str, *lines: str) -> CannedHost:
    return CannedHost(
        name, {"read the address of wg0": command_result("".join(f"{line}\n" for line in lines))}
    )


def test_only_nodes_with_an_interface_are_asked() -> None:
    n1 = host_printing("n1", PRIMARY)
    n2 = CannedHost("n2")
    assert interface_addresses.read(cluster_with_interfaces("n1"), fleet(n1, n2)) == ({"n1": "10.8.0.11"}, {})
    assert not n2.asked
    assert interface_addresses.read(cluster_with_interfaces("n1"), fleet(n2)) == ({}, {})


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ((), "n1: the interface wg0 does not exist or has no permanent global address"),
        ((PRIMARY, OTHER_NETWORK), "n1: the interface wg0 has several addresses: 10.8.0.11, 10.9.0.1"),
    ],
)
def test_interface_without_one_clear_address_is_an_error(lines: tuple[str, ...], message: str) -> None:
    addresses, problems = interface_addresses.read(
        cluster_with_interfaces("n1"), fleet(host_printing("n1", *lines))
    )
    assert addresses == {}
    assert type(problems["n1"]) is UsageError
    assert problems["n1"].message == message


def test_hint_about_missing_interfaces_appears_once(inventory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    inventory.write_text(re.sub(r"address: 10.0.0.[12]", "interface: wg0", INVENTORY))
    connected = fleet(host_printing("n1"), host_printing("n2"), CannedHost("n3"))
    monkeypatch.setattr(Fleet, "connect", lambda *args, **options: (connected, {}))
    with pytest.raises(UsageError) as caught, open_session(inventory, TaskPolicy("deploy", "read")):
        pytest.fail("a deploy needs every node")
    assert set(caught.value.hosts) == {"n1", "n2"}
    assert caught.value.hint.count("`ip addr`") == 1


@pytest.mark.parametrize(
    # The address that n2 reports, the node that has it, and the hosts that stay. n3 always reports 10.8.0.11.
    ("address", "owner", "remaining"),
    [
        pytest.param("10.0.0.1", "n1", ["n1", "n3"], id="10.0.0.1"),
        pytest.param("10.8.0.11", "n3", ["n1"], id="n3"),
    ],
)
def test_a_host_cannot_take_the_address_of_another(
    inventory: Path, monkeypatch: pytest.MonkeyPatch, address: str, owner: str, remaining: list[str]
) -> None:
    """The address would go into the host's certificates. The other node has it from the inventory, or from its own host."""
    text = INVENTORY.replace("n2: {address: 10.0.0.2,", "n2: {interface: wg0,")
    text = text.replace("n3: {address: 10.0.0.3,", "n3: {interface: wg0,")
    inventory.write_text(text)
    same = PRIMARY.replace("10.8.0.11", address)
    connected = fleet(CannedHost("n1"), host_printing("n2", same), host_printing("n3", PRIMARY))
    monkeypatch.setattr(Fleet, "connect", lambda *args, **options: (connected, {}))
    with open_session(inventory, read_policy("health")) as session:
        assert list(session.fleet.hosts) == remaining
        assert f"which belongs to {owner}" in session.unreachable["n2"].message
    with (
        pytest.raises(Failed, match="reports the address"),
        open_session(inventory, TaskPolicy("deploy", "read")),
    ):
        pytest.fail("a deploy needs every node")


def test_a_node_without_its_interface_is_left_out(inventory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = INVENTORY.replace("n2: {address: 10.0.0.2,", "n2: {interface: wg0,")
    inventory.write_text(text.replace("n3: {address: 10.0.0.3,", "n3: {interface: wg0,"))
    connected = fleet(CannedHost("n1"), host_printing("n2"), host_printing("n3", PRIMARY))
    monkeypatch.setattr(Fleet, "connect", lambda *args, **options: (connected, {}))
    with open_session(inventory, read_policy("health")) as session:
        assert list(session.fleet.hosts) == ["n1", "n3"]
        assert list(session.unreachable) == ["n2"]
        assert isinstance(session.unreachable["n2"], Failed), "an interface that is down is no wrong argument"
        assert "wg0 does not exist" in session.unreachable["n2"].message
        assert [node.address for node in session.cluster.nodes] == ["10.0.0.1", None, "10.8.0.11"]
    with pytest.raises(UsageError), open_session(inventory, TaskPolicy("deploy", "read")):
        pytest.fail("a deploy needs every node")
