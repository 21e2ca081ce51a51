"""Read the addresses, listeners, limits and file states of a member's host. Only reads."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Literal

from ... import scripts
from ...pki.profiles import Address
from ...remote.host import Command, Host
from ...values import untrusted
from ..diagnosis.next_start import Limit, read_next_start
from ..host.addresses import HostNetwork, read_network
from ..host.owners_files import ROOT, Reader
from .setup import MemberSetup
from .sockets import as_address

# A line of `ss`: `LISTEN 0 4096 10.0.0.1:2379 *:* users:(("etcd",pid=7,fd=8))`. Captures address, port and process.
_LISTENER = re.compile(r"LISTEN +\d+ +\d+ +\[?([^\]\s%]+)\S*:(\d{1,5}) +\S+ *(?:users:\(\(\"([^\"]*)\")?")
_CONNECTIONS = re.compile(r" *(\d{1,9}) (\d{1,5}) \[?([^\]\s]+)\]?")  # COUNT LOCAL_PORT REMOTE_ADDRESS
_ETCD = ("etcd", "k3s", "exe")
"""The prefixes of the process names under which etcd runs. k3s has etcd built in, and may run as /proc/self/exe."""


@dataclass(frozen=True)
class ListeningSocket:
    address: Address | None
    """None if it listens on all addresses."""
    port: int
    process: str = ""
    pid: int = 0
    """It tells a restarted process from the earlier one, when two sockets are compared."""

    @property
    def is_etcd(self) -> bool:
        return self.process.startswith(_ETCD)

    def takes(self, address: Address | None, port: int) -> bool:
        return port == self.port and self.address in (None, address)


@dataclass(frozen=True)
class FileState:
    access: Literal["readable", "denied", "missing"]
    changed: float = 0.0  # its mtime
    unchanged_since_start: bool = False
    """Whether its content, owner and mode are unchanged since the running etcd started."""


@dataclass(frozen=True)
class HostFacts:
    """The output of `connectivity/host.sh`."""

    now: datetime = field(default_factory=lambda: datetime.now(UTC))  # by the host's clock
    network: HostNetwork = field(default_factory=HostNetwork)
    listeners: tuple[ListeningSocket, ...] | None = None
    """None if the host cannot tell."""
    connections: Mapping[int, Counter[str]] = field(default_factory=dict)
    """By local port: how many connections each address holds."""
    open_files: int = 0
    file_limit: int = 0
    """How many files etcd's process may have open; 0 if unknown."""
    limits: Mapping[str, Limit] = field(default_factory=dict)
    proxies: Mapping[str, str] = field(default_factory=dict)
    """The variables about proxies in etcd's environment, without users and passwords."""
    proxy_file: str = ""  # the file of the unit that sets a proxy
    former_dir_has_log: bool = False
    """Whether the data directory in the inventory has a log, although the settings name another directory."""
    has_snapshot: bool = False
    """Whether its data has a .snap file, as after a restore or many writes."""
    files: Mapping[str, FileState] = field(default_factory=dict)

    @property
    def addresses(self) -> frozenset[Address]:
        """Its addresses that another host could connect to."""
        own = (interface.ip for interface in self.network.interfaces)
        return frozenset(address for address in own if not (address.is_loopback or address.is_link_local))


def ask(
    host: Host, setup: MemberSetup | None = None, paths: Sequence[str] = (), reader: Reader = ROOT
) -> HostFacts:
    """Read a host. Without a member's `setup`, read only its clock, addresses and sockets, and the `reader`'s process."""
    values: tuple[str, ...] = (*reader.arguments, "", "", "")
    if setup:
        directories = (setup.flags.get("data-dir", ""), setup.former_data_dir)
        values = (*setup.reader.arguments, setup.runner.service, *directories, *paths)
    command = Command(
        scripts.load("connectivity/host"), values, "look at etcd's ports", writes=False, timeout=15
    )
    return parse(host.run(command).text, paths)


def parse(output: str, paths: Sequence[str]) -> HostFacts:
    """Read the script's output. What is not understood is left out."""
    sections = scripts.sections(output)
    numbers = [int(line) for line in sections.get("files", ()) if re.fullmatch("[0-9]{1,12}", line)]
    open_files, file_limit = numbers if len(numbers) == 2 else (0, 0)
    proxies = (untrusted.name_and_value(untrusted.line(line)) for line in sections.get("proxies", ()))
    clock = untrusted.seconds("".join(sections.get("clock", ())))
    return HostFacts(
        now=datetime.fromtimestamp(clock, UTC) if clock else datetime.now(UTC),
        network=read_network(sections.get("network", ())),
        listeners=tuple(_listeners(sections["listeners"])) if "listeners" in sections else None,
        connections=_connections(sections.get("connections", ())),
        open_files=open_files,
        file_limit=file_limit,
        limits=read_next_start(sections.get("limits", ())).limits,
        proxies={name: value for name, value in proxies if value},
        proxy_file=untrusted.line("".join(sections.get("proxy-files", ())[-1:])),
        former_dir_has_log=bool(sections.get("former-log")),
        has_snapshot=bool(sections.get("snapshot")),
        files=dict(_files(paths, sections.get("states", ()))),
    )


def _listeners(lines: Sequence[str]) -> Iterator[ListeningSocket]:
    for match in filter(None, map(_LISTENER.match, lines)):
        local, port, process = match.groups(default="")
        address = as_address(local)
        everywhere = address is None or address.is_unspecified
        pid = re.search("pid=([0-9]{1,9})", match.string)
        yield ListeningSocket(
            None if everywhere else address, int(port), untrusted.line(process, 40), int(pid[1]) if pid else 0
        )


def _connections(lines: Sequence[str]) -> dict[int, Counter[str]]:
    by_port: dict[int, Counter[str]] = {}
    for match in filter(None, map(_CONNECTIONS.fullmatch, lines)):
        count, local_port, remote = match.groups()
        if address := as_address(remote):
            by_port.setdefault(int(local_port), Counter())[str(address)] += int(count)
    return by_port


def _files(paths: Sequence[str], lines: Sequence[str]) -> Iterator[tuple[str, FileState]]:
    for path, line in zip(paths, lines, strict=False):
        match line.split():
            case ["readable", changed, *rest]:
                changed_at = untrusted.seconds(changed) or 0.0
                yield path, FileState("readable", changed_at, unchanged_since_start=rest == ["unchanged"])
            case ["denied"]:
                yield path, FileState("denied")
            case ["missing"]:
                yield path, FileState("missing")
