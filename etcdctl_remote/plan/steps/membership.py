"""Steps that change the member list. Each looks at the list first, so that running it twice does no harm.

A request that fails may have taken effect all the same, so most steps look at the list again before they raise.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from ... import scripts
from ...desired.host.identity import Identity
from ...desired.host.spec import FileSpec
from ...errors import CommandFailed, Failed, Refused, TooSoon
from ...observed.host.unit_state import Client
from ...observed.member import etcdctl as answers
from ...observed.member.member_state import Member
from ...remote import files
from ...remote.host import Command, Host
from ..quorum_gate import Act, Intent
from ..requests.by_etcdctl import ByEtcdctl
from ..requests.choice import member_api
from ..requests.interface import BEHIND, UNHEALTHY
from ..step import Progress


@dataclass(frozen=True)
class AddLearner:
    """Add a learner to the member list, unless a member has its first peer URL."""

    host: str
    target: str
    peer_urls: tuple[str, ...]
    client: Client

    disturbs = None  # a learner has no vote

    def __str__(self) -> str:
        return f"add {self.target} ({' '.join(self.peer_urls)}) to the member list as a learner"

    def run(self, host: Host, progress: Progress) -> None:
        self.add(host)

    def add(self, host: Host) -> Member:
        """Add the learner unless it is listed, and return its entry in the member list."""
        if entry := self._entry(host):
            return entry
        try:
            member_api(host, self.client, str(self)).add_learner(self.target, self.peer_urls)
        except CommandFailed as error:
            if entry := self._entry(host):
                return entry
            raise _with_hint(error, _WHY_NOT_ADDED) from error
        if entry := self._entry(host):
            return entry
        raise Failed(
            f"{self.target}: etcd added it, but it is not in the member list",
            "see `members`, then run the task again",
        )

    def _entry(self, host: Host) -> Member | None:
        return _member_at(read_member_list(host, self.client), self.peer_urls[0])


@dataclass(frozen=True)
class JoinAsLearner:
    """Add this host to the member list as a learner, and record its member id on the host.

    The request goes from this host to the voters, so nothing is added if the host cannot reach them.
    """

    host: str
    peer_url: str
    cluster: str
    identity: str  # the path of the file that records this host's cluster and member id
    etcdctl: tuple[str, ...]
    """The etcdctl call by which this host reaches the voters, up to the sub-command."""
    listed: bool = False
    """Whether it is already in the member list, perhaps as a voter."""

    disturbs = None  # a learner has no vote, so the quorum stays what it was

    def __str__(self) -> str:
        if self.listed:
            return f"record the member id of {self.host} ({self.peer_url})"
        return f"add {self.host} ({self.peer_url}) to the member list as a learner"

    def run(self, host: Host, progress: Progress) -> None:
        learner = AddLearner(self.host, target=self.host, peer_urls=(self.peer_url,), client=self.etcdctl)
        entry = learner.add(host)
        if entry.started:
            raise Refused(
                f"{self.host}: {self.peer_url} already belongs to member {entry.id:x}, which has run before",
                f"see `members`; if its data is lost, run `replace-node --name {self.host}`",
            )
        cluster_id = ByEtcdctl(host, self.etcdctl, "read the member list").cluster_id()
        identity = Identity(self.cluster, f"{cluster_id:x}", f"{entry.id:x}", self.host)
        files.write(host, files=(FileSpec(self.identity, identity.encode()),))


_WHY_NOT_ADDED = {
    UNHEALTHY: "etcd refuses to add a member while too many voters are disconnected (before 3.5.30 and 3.6.11, even one). "
    "See `members` and `status`. Replace a dead voter with `replace-node --name NODE`, which removes it first. "
    "If all members are healthy, etcd's record of its connections is out of date: run `restart`",
    "too many learner": "etcd allows one learner at a time: `promote` the existing learner, or remove it",
    "Peer URLs already exists": "another member has this address: see `members`",
    "not enough started members": "a member was added and never started: see `members`",
}


@dataclass(frozen=True)
class PromoteMember:
    """Ask a voter to promote a learner. etcd itself decides whether the learner has caught up."""

    host: str
    target: str  # the node of the learner
    peer_url: str
    client: Client

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.PROMOTE, self.target)

    def __str__(self) -> str:
        return f"promote {self.target} to a voter"

    def run(self, host: Host, progress: Progress) -> None:
        entry = _member_at(read_member_list(host, self.client), self.peer_url)
        if entry is None:
            raise Failed(f"{self.target}: {self.peer_url} is no longer in the member list", "see `members`")
        if not entry.learner:
            return
        try:
            member_api(host, self.client, str(self)).promote_member(entry.id)
        except CommandFailed as error:
            entry_afterwards = _member_at(read_member_list(host, self.client), self.peer_url)
            if entry_afterwards is None or entry_afterwards.learner:
                raise _with_hint(error, _WHY_NOT_PROMOTED) from error


_WHY_NOT_PROMOTED = {
    BEHIND: "etcd promotes a learner only when it has 90 % of the leader's log; `status` shows how far behind it is. "
    "Waiting is safe, because a learner does not vote. When it has caught up, run the task again"
}


@dataclass(frozen=True)
class RemoveMember:
    """Ask a member that stays to remove another from the member list, by its id."""

    host: str
    target: str  # the node of the member, or its id in hex
    member_id: int
    client: Client

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.REMOVE, self.target)

    def __str__(self) -> str:
        id_suffix = "" if self.target == f"{self.member_id:x}" else f" ({self.member_id:x})"
        return f"remove {self.target}{id_suffix} from the member list"

    def run(self, host: Host, progress: Progress) -> None:
        if not _is_listed(read_member_list(host, self.client), self.member_id):
            return
        try:
            member_api(host, self.client, str(self)).remove_member(self.member_id)
        except CommandFailed as error:
            if _is_listed(read_member_list(host, self.client), self.member_id):
                raise _with_hint(error, _WHY_NOT_REMOVED) from error


_WHY_NOT_REMOVED = {
    UNHEALTHY: "etcd refuses to remove a live member until enough of the others have been connected for five seconds. "
    "See `members` and `status`, then run the task again. "
    "If all members are healthy, etcd's record of its connections is out of date: run `restart`",
    "not enough started members": "too few started members would remain: see `members`",
}


@dataclass(frozen=True)
class MoveMember:
    """Change a voter's peer URL. Never a learner's: before 3.5.31 and 3.6.12, that made it a voter."""

    host: str
    target: str
    member_id: int
    peer_url: str
    etcdctl: tuple[str, ...]

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.target)  # the others cannot reach it until it restarts

    def __str__(self) -> str:
        return f"change the peer URL of {self.target} ({self.member_id:x}) to {self.peer_url}"

    def run(self, host: Host, progress: Progress) -> None:
        members = read_member_list(host, self.etcdctl)
        entry = next((member for member in members if member.id == self.member_id), None)
        if entry is None or entry.learner:
            what = "a learner" if entry else "no longer a member"
            raise Refused(f"{self.target} is {what}, so its peer URL stays", "see `members`")
        if self.peer_url in entry.peer_urls:
            return
        words = (*self.etcdctl, "member", "update", f"{self.member_id:x}", f"--peer-urls={self.peer_url}")
        try:
            host.run(Command(scripts.load("etcdctl/change"), words, about=str(self), timeout=30))
        except CommandFailed as error:
            raise _with_hint(
                error, {"Peer URLs already exists": "another member has this peer URL: see `members`"}
            ) from error


def read_member_list(host: Host, client: Client) -> tuple[Member, ...]:
    return member_api(host, client, "read the member list").members()


def _with_hint(error: CommandFailed, hints: dict[str, str]) -> CommandFailed:
    """Return the error with only etcd's message, and with the hint for the first phrase of `hints` that it contains."""
    hint = next(
        (hint for phrase, hint in hints.items() if phrase in error.stderr), "see `members` and `status`"
    )
    is_early_removal = hints is _WHY_NOT_REMOVED and UNHEALTHY in error.stderr  # the executor retries it
    error_class = TooSoon if is_early_removal else CommandFailed
    message = answers.error_line(error.stderr) or error.stderr
    return error_class(error.host, error.about, error.exit_status, message, hint)


def _member_at(members: Sequence[Member], peer_url: str) -> Member | None:
    return next((member for member in members if peer_url.lower() in map(str.lower, member.peer_urls)), None)


def _is_listed(members: Sequence[Member], member_id: int) -> bool:
    return any(member.id == member_id for member in members)
