"""What a test of the members' connections has seen. The rules that find the causes read nothing else. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from ...pki.authority import Credential
from ...pki.inspect import Leaf
from ...pki.profiles import Address
from ..diagnosis.log_reader import LogComplaint
from ..diagnosis.start_obstacles import fails_to_start
from ..member.member_state import Member
from ..state import EMPTY_DATABASE, Data, HostState
from .attempt import BLOCKED, Reach, Reply
from .firewall import Rules
from .host_facts import HostFacts
from .routes import IpRoute
from .setup import MemberSetup, Port, Url, public, urls_in

SYSTEM_CAS = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
"""Where Go finds the CAs that it trusts if etcd's settings name none. Source: crypto/x509/root_linux.go."""
Bundles = Mapping[str, tuple[Leaf, ...]]


@dataclass(frozen=True)
class MemberFacts:
    """What was read from one member and its host."""

    setup: MemberSetup
    observed: HostState
    host: HostFacts
    bundles: Bundles = field(default_factory=dict)
    """The certificates of each file, by its path. The entry is empty if we cannot parse one of them."""
    key_fits: Mapping[str, bool | None] = field(default_factory=dict)
    """Whether each key that was read matches its certificate, by the key's flag. None if the key is unusable."""
    peer_credential: Credential | None = field(default=None, repr=False)
    """The certificate with which it connects to its peers, if we have its key."""
    member_list: tuple[Member, ...] = ()
    """The member list in its data; empty if it could not be asked."""
    complaints: tuple[LogComplaint, ...] = ()
    """The recent warnings and errors in its log, the most frequent first."""

    @property
    def node(self) -> str:
        return self.setup.node

    @property
    def has_data(self) -> bool:
        return self.observed.data is Data.MEMBER

    @property
    def looks_new(self) -> bool:
        """Whether no member of its list has started, and its files show no restore. It may still hold keys."""
        never_served = bool(self.member_list) and not any(entry.started for entry in self.member_list)
        return never_served and not self.may_be_restored

    @property
    def may_be_restored(self) -> bool:
        return self.host.has_snapshot or self.observed.db_file_bytes > EMPTY_DATABASE  # larger than a new one

    @property
    def fails_to_start(self) -> bool:
        return fails_to_start(self.observed)

    @property
    def runs(self) -> bool:
        return self.observed.unit.running and not (self.fails_to_start or self.observed.unit.frozen)

    def has_started_with(self, paths: Iterable[str]) -> bool:
        """Whether its configuration file and these files are unchanged since etcd started."""
        states = (self.host.files.get(path) for path in (self.setup.config_file, *paths))
        return all(state.unchanged_since_start for state in states if state)

    @property
    def peer_files(self) -> list[str]:
        """The files that it uses for TLS with its peers."""
        paths = [path for flag, path in self.setup.flags.items() if flag.startswith("peer-")]
        if "peer-trusted-ca-file" not in self.setup.flags:
            paths += (path for path in SYSTEM_CAS if path in self.bundles)
        return paths

    def is_linked_to(self, other: MemberFacts) -> bool:
        """Whether both members are healthy, and neither reports that it has no link to the other."""
        both_healthy = self.observed.health.ok and other.observed.health.ok
        return both_healthy and not (self._lacks_link_to(other) or other._lacks_link_to(self))

    def _lacks_link_to(self, other: MemberFacts) -> bool:
        links = self.observed.wire.links if self.observed.wire else None
        return links is not None and other.observed.member_id not in links

    def is_proven_with(self, other: MemberFacts) -> bool:
        """Whether both members are linked, and have started with their present files. That proves that the files work."""
        members = (self, other)
        return self.is_linked_to(other) and all(each.has_started_with(each.peer_files) for each in members)

    def certificates(self, flag: str) -> tuple[Leaf, ...]:
        return self.bundles.get(self.setup.flags.get(flag, ""), ())

    def trusted(self, side: Port) -> tuple[Leaf, ...]:
        """Return the CAs with which it verifies others on this port; none if they are unknown."""
        flag = side.flag("trusted-ca-file")
        if flag in self.setup.flags:
            return self.certificates(flag)
        return self.system_cas

    @property
    def system_cas(self) -> tuple[Leaf, ...]:
        """The system CAs of its host. They are read only if the member's own CA has not signed its certificate."""
        return tuple(ca for path in SYSTEM_CAS for ca in self.bundles.get(path, ()))

    def entry_in(self, members: tuple[Member, ...]) -> Member | None:
        """Find this member in a member list: by its ID, its peer URL or its name."""
        advertised = set(self.setup.urls(Port.PEER.advertise))
        matches = (
            *(entry for entry in members if entry.id == self.observed.data_member_id),
            *(entry for entry in members if advertised.intersection(urls_in(*entry.peer_urls))),
            *(entry for entry in members if entry.name == self.setup.flags.get("name")),
        )
        return next(iter(matches), None)


@dataclass(frozen=True)
class Path:
    """A connection that a member, or a client on its host, makes."""

    source: str
    target: str
    side: Port
    url: Url


@dataclass(frozen=True)
class Attempt:
    """A path, and how far a new connection got on it."""

    path: Path
    route: IpRoute | None
    """None if the URL's name does not resolve, or was not looked up."""
    reply: Reply
    unresolved: bool = False  # whether the URL's name does not resolve
    anonymous: bool = False
    """Whether the connection used TLS, and we had no certificate to present."""

    @property
    def address(self) -> Address | None:
        return self.route.address if self.route else None

    @property
    def outcome(self) -> Reach:
        """How far the connection got. If we had no certificate to present, a rejection proves nothing."""
        inconclusive = self.anonymous and self.reply.outcome in (Reach.REJECTED, Reach.CLOSED)
        return Reach.UNTRIED if inconclusive else self.reply.outcome

    @property
    def result(self) -> str:
        has_reason = self.reply.detail and self.reply.outcome in (Reach.OK, Reach.UNTRIED, Reach.REJECTED)
        return f"{self.outcome} ({self.reply.detail})" if has_reason else str(self.outcome)

    @property
    def is_blocked(self) -> bool:
        return self.reply.outcome in BLOCKED

    @property
    def is_from_client_elsewhere(self) -> bool:
        return self.path.side is Port.CLIENT and self.path.source != self.path.target

    @property
    def works(self) -> bool:
        return self.reply.outcome is Reach.OK


@dataclass(frozen=True)
class ConnectionEvidence:
    members: Mapping[str, MemberFacts]
    attempts: tuple[Attempt, ...] = ()
    rules: Mapping[str, Rules] = field(default_factory=dict)
    """The firewalls at both ends of each blocked connection."""
    outsiders: tuple[MemberFacts, ...] = ()
    """The inventory's hosts whose etcd has another cluster's data. No connection to or from them is tried."""
    untested: Mapping[str, str] = field(default_factory=dict)
    """Why a node is missing from `members`, by node."""
    revision_fell: bool = False  # whether the cluster's revision is lower than it once was

    def others(self, member: MemberFacts) -> list[MemberFacts]:
        return [other for other in self.members.values() if other.node != member.node]

    @property
    def usual_member_list(self) -> tuple[Member, ...]:
        """The member list that most members have."""
        lists = [member.member_list for member in self.members.values() if member.member_list]
        return max(lists, key=lists.count, default=())

    @property
    def never_served(self) -> bool:
        """Whether all members were tested, and the data of each looks new."""
        return not self.untested and all(
            member.looks_new or not member.has_data for member in self.members.values()
        )

    def owner_of(self, address: Address) -> str:
        """Name the node whose host has this address; empty if none has."""
        return next((name for name, member in self.members.items() if address in member.host.addresses), "")

    def peer_urls(self, source: MemberFacts, target: MemberFacts) -> tuple[Url, ...]:
        """Return the URLs at which `source` knows `target`. `initial-cluster` counts only while `source` has no data."""
        target_name = target.setup.flags.get("name", "")
        if not source.has_data and (listed := source.setup.initial_cluster.get(target_name)):
            return tuple(sorted(listed))
        entry = target.entry_in(source.member_list or self.usual_member_list)
        return urls_in(*entry.peer_urls) if entry else target.setup.urls(Port.PEER.advertise)

    def client_urls(self, member: MemberFacts) -> tuple[Url, ...]:
        """Return the URLs that a member gives to clients on other hosts."""
        entry = member.entry_in(member.member_list)
        published = urls_in(*entry.client_urls) if entry and member.observed.health.ok else ()
        return public(published or member.setup.urls(Port.CLIENT.advertise))

    def paths(self) -> Iterator[Path]:
        """List the connections to every running member: from each peer, and from a client on each host."""
        for target in self.members.values():
            if not target.runs:
                continue
            for source in self.others(target):
                for url in self.peer_urls(source, target):
                    yield Path(source.node, target.node, Port.PEER, url)
            for source in self.members.values():
                for url in self.client_urls(target):
                    yield Path(source.node, target.node, Port.CLIENT, url)
