"""One simulated host: its files, its etcd process, and the certificates that it serves and trusts."""

import re
from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache

from cryptography import x509

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.host.render import FOUNDING_ARGUMENTS
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.file_state import Marker, PathState
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.pki import chain

MARKER = "/etc/etcd/member"
IDENTITY = "/etc/etcd/identity"
DATA = "/var/lib/etcd"
PKI = "/etc/etcd/pki"


@dataclass
class Machine:
    """One host. `log` is what its member has in its data directory, None without data."""

    name: str
    peer: str  # its peer URL
    paths: dict[str, PathState] = field(default_factory=dict, repr=False)
    user: bool = False  # whether etcd's user exists
    releases: set[str] = field(default_factory=set)
    log: list[str] | None = None
    token: str = ""
    """The cluster token of data that was restored from a snapshot. If it is empty, the unit's token applies."""
    running: bool = False
    failed: bool = False
    """Whether its process crashed instead of being stopped."""
    digest: str | None = None  # the digest of the settings that its process was started with
    program: str = "/opt/etcd/v3.6.14/etcd"  # the file that its process runs
    flags: tuple[str, ...] = ()
    """The command line that etcd was started with."""
    stuck: bool = False
    """Whether a first start left a database on which etcd exits, so that systemd keeps restarting it."""
    looping: bool = False
    """Whether systemd is restarting its etcd again and again."""
    loading: bool = False
    """Whether its process is still loading its data. systemd then shows it as active, but it does not serve."""
    halting: str = ""
    """Why this host is about to shut down; empty if it is not. The shutdown happens as soon as another member is down."""
    foreign: bool = False  # whether the data directory holds somebody else's files
    ready: bool = False  # whether its process has had a leader since its start
    starts: int = 0
    trusts: Mapping[str, str] | None = field(default=None, repr=False)
    """The CA bundles that its process loaded, by port; None where certificates are not modelled."""
    aside: list[list[str]] = field(default_factory=list)
    """Data directories that were moved aside."""
    deleted: list[list[str]] = field(default_factory=list)
    """Data directories that are gone for good."""

    def __deepcopy__(self, memo: dict) -> Machine:
        """Copy only the containers, because what they hold never changes."""
        return Machine(**{name: copy(value) for name, value in vars(self).items()})

    @property
    def unit(self) -> str:
        file_state = self.paths.get(Layout.UNIT)
        return (file_state.text or "") if file_state else ""

    def flag(self, name: str) -> str:
        """Return a flag's value in the unit; empty if it is not there."""
        return _flag(self.unit, name, has_marker=MARKER in self.paths)

    @property
    def marker(self) -> Marker | None:
        identity = self.paths.get(IDENTITY)
        if MARKER not in self.paths or identity is None or not identity.text:
            return None
        return _marker(identity.text)

    def data(self) -> Data:
        """The state of the data directory."""
        if self.foreign:
            return Data.OTHER
        if self.log is not None:
            return Data.MEMBER
        return Data.NO_LOG if self.stuck else Data.ABSENT

    def unit_state(self) -> UnitState:
        """The unit's state as systemd reports it."""
        return UnitState(
            active=self.active(),
            sub=self._sub_state(),
            result="exit-code" if self.failed and not self.running else "success",
            enabled="enabled" if self.unit else "",
            fragment=Layout.UNIT if self.unit else "",
            pid=100 + self.starts if self.running else 0,
            digest=self.digest if self.running else None,
            program=self.program if self.running else None,
            flags=self.flags if self.running else None,
        )

    def active(self) -> str:
        """The unit's ActiveState."""
        if self.running:
            return "active" if self.ready or self.loading else "activating"
        if self.looping:
            return "activating"
        return "failed" if self.failed else "inactive"

    def _sub_state(self) -> str:
        if self.running:
            return "running"
        return "auto-restart" if self.looping else "dead"

    def installed(self) -> UnitConfig:
        """The settings on the unit's command line."""
        return _unit_config(self.unit)

    # -- files and data ------------------------------------------------------------------------

    def write(self, files: Sequence[FileSpec]) -> None:
        for file in files:
            text = None if file.secret else file.data.decode("utf-8", "replace")
            content = file.data if file.path.endswith(".crl") else None
            state = PathState("file", file.mode, file.owner, file.group, file.sha256, text, content=content)
            self.paths[file.path] = state

    def remove(self, paths: Sequence[str]) -> None:
        for path in filter(None, paths):
            assert path != DATA
            # A release's folder is /opt/etcd/vVERSION.
            self.releases.discard(path.removeprefix("/opt/etcd/v"))
            for each in [name for name in self.paths if name == path or name.startswith(f"{path}/")]:
                del self.paths[each]

    def take_data(self, into: list[list[str]]) -> None:
        assert not self.running, "data was taken from under a running member"
        assert not self.foreign, "somebody else's files were touched"
        if self.log is not None:
            into.append(self.log)
        self.log = None

    # -- certificates --------------------------------------------------------------------------

    def file(self, name: str) -> str:
        """Return the content of a file below `pki/current`; empty if it is missing."""
        link = self.paths.get(f"{PKI}/current")
        file_state = self.paths.get(f"{PKI}/{link.target}/{name}") if link else None
        return (file_state.text or "") if file_state else ""

    def visible_paths(self) -> dict[str, PathState]:
        """Return all paths, including those reached through the link `pki/current`."""
        link = self.paths.get(f"{PKI}/current")
        if link is None:
            return dict(self.paths)
        target = f"{PKI}/{link.target}/"
        through_link = {
            path.replace(target, f"{PKI}/current/"): state
            for path, state in self.paths.items()
            if path.startswith(target)
        }
        return self.paths | through_link

    def load(self) -> None:
        """Load the CA bundles. A real process does that only at its start."""
        bundles = {"client": self.file("ca.crt"), "peer": self.file("peer-ca.crt")}
        self.trusts = bundles if all(bundles.values()) else None

    def takes(self, port: str, certificate: str, clock: datetime | None) -> bool:
        """Whether the process accepts this certificate in a new handshake."""
        return self.trusts is None or is_trusted(certificate, self.trusts[port], clock)

    def answers(self, clock: datetime | None) -> bool:
        """Whether this host's etcdctl and its etcd accept each other's certificates."""
        if self.trusts is None:
            return True
        trusts_server = is_trusted(self.file("server.crt"), self.file("ca.crt"), clock)
        return trusts_server and self.takes("client", self.file("etcdctl.crt"), clock)


@cache
def _flag(unit: str, name: str, *, has_marker: bool = True) -> str:
    match = re.search(rf"--(?<!=--){name}=(\S+?)(?:\s|\\|$)", unit)
    # A founder's unit says `new` only until the host has its marker.
    if match and unit.startswith(FOUNDING_ARGUMENTS, match.start()):
        return "existing" if has_marker else "new"
    return match[1] if match else ""


@cache
def _unit_config(unit: str) -> UnitConfig:
    return UnitConfig(
        data=_flag(unit, "data-dir"),
        wal=_flag(unit, "wal-dir").removesuffix("/wal"),
        config=_flag(unit, "cert-file").removesuffix("/pki/current/server.crt"),
        etcdctl="/usr/local/bin/etcdctl",
        endpoint=_flag(unit, "listen-client-urls").partition(",")[0],
        token=_flag(unit, "initial-cluster-token"),
        initial_cluster=tuple(filter(None, _flag(unit, "initial-cluster").split(","))),
    )


@cache
def _marker(identity: str) -> Marker:
    ids = Identity.decode(identity.encode())
    return Marker(ids.cluster, int(ids.cluster_id, 16), int(ids.member_id, 16), ids.name)


def blank_machine(name: str) -> Machine:
    """Return a host on which nothing is installed. The host nN has the address 10.0.0.N."""
    return Machine(name, f"https://10.0.0.{name[1:]}:2380")


def blank_machines(size: int = 3) -> dict[str, Machine]:
    return {f"n{number}": blank_machine(f"n{number}") for number in range(1, size + 1)}


def is_trusted(certificate: str, bundle: str, clock: datetime | None) -> bool:
    """Whether a certificate chains to a CA of this bundle. Without `clock`, validity periods are ignored."""
    return any(clock is None or start <= clock < end for start, end in _trusted_periods(certificate, bundle))


@cache
def _trusted_periods(certificate: str, bundle: str) -> list[tuple[datetime, datetime]]:
    """For each CA of the bundle that the certificate chains to: from when to when both are valid."""
    if not certificate:
        return []
    carried = chain.load(certificate.encode())
    leaf = carried[0]
    return [
        (
            max(leaf.not_valid_before_utc, root.not_valid_before_utc),
            min(leaf.not_valid_after_utc, root.not_valid_after_utc),
        )
        for root in x509.load_pem_x509_certificates(bundle.encode())
        if chain.leads_to(leaf, carried, [root])
    ]


def can_link(first: Machine, second: Machine, clock: datetime | None) -> bool:
    """Whether two members can connect: they are in the same cluster, and accept each other's peer certificate."""
    if first.token != second.token:
        return False
    if first.trusts is None or second.trusts is None:
        return True
    first_accepts = first.takes("peer", second.file("peer.crt"), clock)
    return first_accepts and second.takes("peer", first.file("peer.crt"), clock)
