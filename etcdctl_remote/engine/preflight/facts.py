"""The facts of a host that a deploy depends on, collected in one round trip."""

import re
import time
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...desired.layout import Layout
from ...observed.connectivity.firewall import SERVICES, Rules
from ...observed.connectivity.sockets import Socket, as_address, parse
from ...observed.host.answer import basics
from ...observed.host.unit_state import UnitState
from ...observed.state import Data
from ...remote.host import Host
from ...remote.sudo_log import Recording, parse_recording
from ...scripts import sections
from ...values import untrusted
from .facts_command import command
from .needrestart import restarts_etcd
from .packages import Package, read_packages

Sections = Mapping[str, list[str]]  # the output of `scripts/preflight/facts.sh`: its lines, by section


@dataclass(frozen=True)
class Process:
    """The process that holds a listening socket."""

    pid: int
    name: str


@dataclass(frozen=True)
class FileSystem:
    """The file system that one of our paths is on, or will be on. Sizes are in bytes."""

    path: str
    mount: str
    free: int
    inodes: int | None
    type: str
    options: frozenset[str] = frozenset()


@dataclass(frozen=True)
class DataDirOverride:
    """A unit or drop-in that sets another data directory than the inventory."""

    by: str  # the file that sets it
    path: str
    has_member_data: bool


@dataclass(frozen=True)
class Facts:
    """The facts of one host. An empty value or None means that the fact was not found."""

    node: str
    clock: float = 0.0
    """Unix time on the host."""
    asked_at: float = 0.0
    """The approximate Unix time on this computer when the host read its clock."""
    clock_uncertainty: float = 0.0
    """Seconds by which `asked_at` may be off."""
    uid: int | None = None  # of our commands on the host; 0 if they run as root
    recorded: Recording | None = None
    """What sudo would record of our commands' input and output."""
    packages: tuple[Package, ...] = ()
    """Packages whose scripts would act on our etcd."""
    user_exists: bool = False  # etcd's system user
    last_pid: int = 0
    """The pid of the unit's latest process. It is read after the sockets, so it may be newer than `unit.pid`."""
    os: str = ""
    machine: str = ""  # `uname -m`
    kernel: str = ""
    init: str = ""  # the name of process 1
    systemd: int | None = None
    missing_commands: tuple[str, ...] = ()
    optional_commands: frozenset[str] = frozenset()
    """The optional commands that are installed."""
    unit: UnitState = field(default_factory=UnitState)
    installed: bool = False
    """Whether the wanted release is unpacked there already."""
    foreign: tuple[str, ...] = ()
    """Files that we did not install, at paths that we would use: the unit and the binaries."""
    token: str | None = None  # the `initial-cluster-token` in the unit
    data_dir_overrides: tuple[DataDirOverride, ...] = ()
    marker: str | None = None
    """The cluster named in the marker, a file that says that a member has run here. Empty: unreadable. None: no marker."""
    data: Data = Data.ABSENT
    wal: Data = Data.ABSENT
    moved_aside: tuple[str, ...] = ()  # as in `HostState`
    wal_cluster_id: int | None = None
    """Only read if no marker has the cluster id."""
    misowned: tuple[str, ...] = ()
    """Paths in the data directories that belong to another user."""
    listening: tuple[Socket, ...] = ()
    owners: Mapping[int, Process] = field(default_factory=dict)
    """The process of each listening socket, by the socket's inode."""
    file_systems: Mapping[str, FileSystem] = field(default_factory=dict)
    """The file system of each path that a deploy writes to."""
    real_paths: Mapping[str, str] = field(default_factory=dict)
    """The real path of each path that etcd uses, with links resolved."""
    impassable_dirs: tuple[str, ...] = ()
    """Directories at or above our paths that etcd's user cannot pass, links resolved."""
    dropins: tuple[tuple[str, str], ...] = ()
    """The sandbox options in the unit's drop-ins: option and value, in order."""
    memory: Mapping[str, int] = field(default_factory=dict)
    """Bytes: MemTotal, MemAvailable."""
    max_open_files: int | None = None
    """systemd's own limit, which no service can exceed; None if there is no limit."""
    addresses: tuple[tuple[str, str], ...] = ()
    """Pairs of an interface (`-` if unknown) and its address, with the prefix length if known."""
    names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """What host names of the inventory resolve to here."""
    etc_hosts_lines: tuple[tuple[int, str], ...] = ()
    """Lines of /etc/hosts with a host name of the inventory: number and text. Number 0 names cloud-init's template."""
    firewalls: frozenset[str] = frozenset()  # the active firewall services
    rules: Rules = field(default_factory=Rules)
    """The host's firewall rules. Only read if a port is blocked."""
    proxies: tuple[str, ...] = ()  # the names of the proxy variables that systemd gives to all services
    needrestart: bool = False
    """Whether needrestart would restart etcd.service without asking."""
    uses_libraries: bool = False
    """Whether the running etcd has loaded a shared library."""
    fapolicyd: bool = False
    enforcing: bool | None = None
    """Whether SELinux is enforcing."""
    etcd_on_other_ports: bool = False
    """Whether etcd runs on other ports than the inventory's, so that it will not take those. The caller sets it."""

    @property
    def runs_our_etcd(self) -> bool:
        return self.unit.running and bool(self.unit.digest)  # only our unit sets this digest variable

    @property
    def etcd_needs_ports(self) -> bool:
        """Whether systemd is running etcd, or may start it at any moment, so that etcd needs its ports."""
        if self.etcd_on_other_ports:
            return False
        return self.unit.enabled.startswith("enabled") or self.unit.active not in ("inactive", "failed")

    def serves(self, port: int, address: str = "") -> bool:
        """Whether our own etcd listens on this port. With an `address`, it must listen at that address."""
        ip = as_address(address)
        return self.runs_our_etcd and any(
            self._owner(socket).pid == self.unit.pid
            and (ip is None or socket.local.address == ip or socket.local.address.is_unspecified)
            for socket in self.sockets_on(port)
        )

    def sockets_on(self, port: int) -> tuple[Socket, ...]:
        return tuple(socket for socket in self.listening if socket.local.port == port)

    def _owner(self, socket: Socket) -> Process:
        return self.owners.get(socket.inode, Process(0, "an unknown process"))

    def other_listeners(self, port: int) -> tuple[tuple[Socket, Process], ...]:
        """Listening sockets of this port that are not our etcd's, with their owners.

        An etcd that keeps crashing may have started, or exited, since its unit was read.
        """
        own_pids = {self.unit.pid} if self.runs_our_etcd else set()
        if self.marker and self.unit.active == "activating":
            own_pids |= {0, self.last_pid}  # 0: the socket's process was not found
        sockets = ((socket, self._owner(socket)) for socket in self.sockets_on(port))
        return tuple((socket, owner) for socket, owner in sockets if owner.pid not in own_pids)


def ask(cluster: ClusterSpec, node: NodeSpec, host: Host) -> Facts:
    began = time.time()
    text = host.run(command(cluster)).text
    took = time.time() - began
    return replace(read(cluster, node.name, text), asked_at=began + took / 2, clock_uncertainty=took / 2)


def read(cluster: ClusterSpec, node: str, output: str) -> Facts:
    """Turn the script's sections into `Facts`; ValueError if a section is malformed."""
    try:
        return _read(cluster, node, sections(output))
    except (ValueError, LookupError) as error:
        why = untrusted.line(f"{type(error).__name__}: {error}", 200)
        raise ValueError(f"cannot parse the host's response ({why})") from error


def _read(cluster: ClusterSpec, node: str, raw: Sections) -> Facts:
    facts = _basic_facts(cluster, node, raw)
    by_section = defaultdict[str, list[str]](list)
    for name, lines in raw.items():
        by_section[name] = [line for line in map(untrusted.clean, lines) if line.strip()]
    facts = _with_system(facts, by_section)
    facts = _with_installation(facts, cluster, by_section)
    facts = _with_resources(facts, cluster, by_section)
    return _with_network(facts, by_section)


def _basic_facts(cluster: ClusterSpec, node: str, raw: Sections) -> Facts:
    """Read the sections that every observation of a host has."""
    state = basics(node, raw)
    marker = None
    if state.marker:
        marker = state.marker.cluster
    elif "marker" in raw:  # a marker exists, but cannot be read
        marker = ""
    return Facts(
        node,
        clock=state.clock,
        unit=state.unit,
        installed=str(cluster.version) in state.releases,
        marker=marker,
        data=state.data,
        wal=state.wal,
        moved_aside=state.moved_aside,
        wal_cluster_id=state.ids_in_log[0] if state.ids_in_log else None,
    )


def _with_system(facts: Facts, by_section: Sections) -> Facts:
    """Add the login, the operating system, its commands and its policies."""
    ids = by_section["id"]  # our uid, then that of etcd's user if it exists
    system = by_section["os"]  # the distribution's name, then the kernel's version
    init = by_section["init"]  # the name of process 1, then systemd's version
    version_words = init[1].split() if len(init) > 1 else []  # systemd 252 (252.38-1)
    enforce = _first_line(by_section, "selinux")
    return replace(
        facts,
        uid=untrusted.digits(ids[0]) if ids else None,
        user_exists=len(ids) > 1,
        recorded=parse_recording(by_section["recorded"]),
        os=system[0] if system else "",
        machine=_first_line(by_section, "host") or "",
        kernel=system[1] if len(system) > 1 else "",
        init=init[0] if init else "",
        systemd=_number(version_words[1]) if len(version_words) > 1 else None,
        missing_commands=tuple(by_section["missing"]),
        optional_commands=frozenset(by_section["have"]),
        needrestart=restarts_etcd(by_section["needrestart"]),
        fapolicyd=_first_line(by_section, "fapolicyd") == "active",
        enforcing=None if enforce is None else enforce == "1",
    )


def _with_installation(facts: Facts, cluster: ClusterSpec, by_section: Sections) -> Facts:
    """Add what is already there of etcd's packages, unit and directories."""
    return replace(
        facts,
        packages=read_packages(cluster, by_section["packaged"]),
        last_pid=_number(_first_line(by_section, "last") or "") or 0,
        uses_libraries=bool(by_section["libraries"]),
        foreign=tuple(by_section["foreign"]),
        token=_first_line(by_section, "token"),
        data_dir_overrides=_data_dir_overrides(by_section["sent"]),  # units that send etcd elsewhere
        misowned=tuple(by_section["owners"]),
        real_paths={words[0]: words[1] for words in _words(by_section, "links") if len(words) > 1},
        impassable_dirs=tuple(sorted(set(by_section["closed"]))),
        dropins=tuple(_split_once(line, "=") for line in by_section["dropins"]),
    )


def _with_resources(facts: Facts, cluster: ClusterSpec, by_section: Sections) -> Facts:
    """Add the ports in use, the file systems, the memory and the limit of open files."""
    return replace(
        facts,
        listening=parse(by_section["listen"]),
        owners=_socket_owners(by_section["sockets"]),
        file_systems=_file_systems(cluster, by_section),
        memory=_memory(by_section["memory"]),
        max_open_files=_number(_first_line(by_section, "files") or ""),
    )


def _with_network(facts: Facts, by_section: Sections) -> Facts:
    return replace(
        facts,
        addresses=tuple((words[0], words[1]) for words in _words(by_section, "addresses") if len(words) > 1),
        names={words[0]: tuple(dict.fromkeys(words[1:])) for words in _words(by_section, "names")},
        etc_hosts_lines=tuple(_numbered_line(line) for line in by_section["hosts"]),
        firewalls=SERVICES.intersection(by_section["firewalls"]),
        proxies=tuple(by_section["proxies"]),
    )


def _data_dir_overrides(lines: list[str]) -> tuple[DataDirOverride, ...]:
    """Read lines such as `FILE member /srv/etcd`: the file that sets a directory, what the directory holds, its path."""
    overrides = []
    for line in lines:
        words = line.split(" ", 2)
        if len(words) == 3:
            file, content, path = words
            overrides.append(DataDirOverride(by=file, path=path, has_member_data=content == "member"))
    return tuple(overrides)


def _numbered_line(line: str) -> tuple[int, str]:
    """Read `NUMBER:TEXT`."""
    number, text = _split_once(line, ":")
    return untrusted.digits(number), text


def _split_once(line: str, by: str) -> tuple[str, str]:
    before, _, after = line.partition(by)
    return before.strip(), after.strip()


def _words(by_section: Sections, section: str) -> list[list[str]]:
    """Split the lines of a section into words; empty ones are left out."""
    return [words for line in by_section.get(section, []) if (words := line.split())]


def _first_line(by_section: Sections, section: str) -> str | None:
    return next(iter(by_section.get(section, [])), None)


def _number(text: str) -> int | None:
    """Read the leading number of `252` or `239-82`."""
    match = re.search(r"[0-9]{1,18}", text)
    return int(match[0]) if match else None


def _socket_owners(lines: list[str]) -> dict[int, Process]:
    by_inode: dict[int, Process] = {}
    for line in lines:
        inode, pid, *name = line.split()  # such as `[4711] 812 etcd`
        owner = Process(untrusted.digits(pid), " ".join(name) or "?")
        by_inode.setdefault(untrusted.digits(inode.strip("[]")), owner)
    return by_inode


def _file_systems(cluster: ClusterSpec, by_section: Sections) -> dict[str, FileSystem]:
    paths = cluster.paths
    written_paths = (  # in the order in which the script prints their rows
        paths.data,
        paths.wal or paths.data,
        paths.config,
        paths.bin,
        Layout.RELEASES,
        Layout.UNITS,
    )
    # `mounts` has lines `MOUNT TYPE OPTIONS`, `places` those of `df -Pk`, and `inodes` those of `df -Pi`.
    mount_rows = (line.split(" ", 2) for line in by_section.get("mounts", []))
    mounts = {row[0]: row for row in mount_rows}
    places, inode_lines, types = (by_section.get(name, []) for name in ("places", "inodes", "types"))
    by_path: dict[str, FileSystem] = {}
    for path, blocks, inodes, type_ in zip(written_paths, places, inode_lines, types, strict=False):
        free_kib = blocks.split()[3]
        mount = blocks.partition("% ")[2]  # the mount point follows the percentage, and may have spaces
        _, kind, options = mounts.get(mount, ["", type_, ""])
        by_path[path] = FileSystem(
            path=path,
            mount=mount,
            free=untrusted.digits(free_kib) * 1024,
            inodes=_free_inodes(inodes),
            type=kind,
            options=frozenset(options.partition(" ")[0].split(",")),
        )
    return by_path


def _free_inodes(line: str) -> int | None:
    """Read the free inodes from a line of `df -i`; None if the file system does not count inodes."""
    columns = line.split()
    total = columns[1]
    free = columns[3]
    if free == "-" or total == "0":
        return None
    return untrusted.digits(free)


def _memory(lines: list[str]) -> dict[str, int]:
    """Read lines such as `MemTotal: 2014856 kB`, and return bytes."""
    return {line.split(":")[0]: untrusted.digits(line.split()[1]) * 1024 for line in lines}
