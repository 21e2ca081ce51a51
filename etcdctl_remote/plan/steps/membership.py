"""Steps that change the member list. Each looks at the list first, so that running it twice does no harm."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TypeVar

from ... import scripts
from ...desired.host.identity import Marker
from ...desired.host.spec import FileSpec
from ...errors import CommandFailed, Failed, Refused
from ...observed import etcdctl as answers
from ...observed.state import Member
from ...remote import files
from ...remote.host import Command, Host
from ..step import Progress

T = TypeVar("T")


UNHEALTHY = "etcdserver: unhealthy cluster"
"""etcd's word while a voter is not linked for 5 s yet (`HealthInterval`): before 3.5.30 and 3.6.11
while any is not, later while fewer are than a majority of one more."""

BEHIND = "in sync with leader"
"""etcd's word while a learner has less than nine tenths of the leader's log."""

LINKED = 20
"""Seconds for fresh links to count."""

IN_SYNC = 60
"""Seconds for a learner that has caught up by our measure to have done so by etcd's."""


@dataclass(frozen=True)
class JoinAsLearner:
    """Add this host to the member list as a learner, and write down here which member it is.

    Asked for from here, of the voters: where the way to them is cut nothing is added.
    """

    host: str
    peer_url: str
    cluster: str
    identity: str
    """The file that says whose member this host is."""
    etcdctl: tuple[str, ...]
    """etcdctl of this host against the voters, up to the sub-command."""
    listed: bool = False
    """Whether somebody has added it already, as a voter perhaps."""
    diff: str = ""

    def __str__(self) -> str:
        if self.listed:
            return f"write down which member {self.host} ({self.peer_url}) is"
        return f"add {self.host} ({self.peer_url}) to the member list as a learner"

    def run(self, host: Host, progress: Progress) -> None:
        mine = _at(listed(host, self.etcdctl), self.peer_url) or self._added(host)
        if mine.started:
            raise Refused(
                f"{self.host}: {self.peer_url} is member {mine.id:x} already, and it has been ready",
                f"see `members`; `replace-node --name {self.host}` if its data is gone",
            )
        whose, _ = _read(host, self.etcdctl, answers.listed_by)
        marker = Marker(self.cluster, f"{whose:x}", f"{mine.id:x}", self.host)
        files.write(host, files=(FileSpec(self.identity, marker.encode()),))

    def _added(self, host: Host) -> Member:
        words = ("member", "add", self.host, "--learner", f"--peer-urls={self.peer_url}")
        try:
            host.run(_patiently(self.etcdctl, words, UNHEALTHY, LINKED, str(self)))
        except CommandFailed as error:
            mine = _at(listed(host, self.etcdctl), self.peer_url)
            if mine is None:
                raise _told(error, _WHY_NOT_ADDED) from error
            return mine
        mine = _at(listed(host, self.etcdctl), self.peer_url)
        if mine is None:
            raise Failed(
                f"{self.host}: etcd added it, and does not list it", "see `members`, then run it again"
            )
        return mine


_WHY_NOT_ADDED = {
    UNHEALTHY: "etcd adds nobody while a voter is cut off (before 3.5.30 and 3.6.11 any one, later too many for a "
    "majority of one more): see `members` and `status`; a dead one is replaced with `replace-node`, which removes first. "
    "If all is well there, etcd believes in a cut that is over: `restart`",
    "too many learner": "one learner at a time: `promote` it, or remove it",
    "Peer URLs already exists": "another member has this address: see `members`",
    "not enough started members": "a member was added and never started: see `members`",
}


@dataclass(frozen=True)
class PromoteMember:
    """Make a learner a voter; etcd itself decides whether it has caught up. Asked of a voter."""

    host: str
    target: str
    """The node of the learner."""
    peer_url: str
    etcdctl: tuple[str, ...]
    """etcdctl against the voter on this host, up to the sub-command."""
    diff: str = ""

    def __str__(self) -> str:
        return f"promote {self.target} to a voter"

    def run(self, host: Host, progress: Progress) -> None:
        mine = _at(listed(host, self.etcdctl), self.peer_url)
        if mine is None:
            raise Failed(
                f"{self.target}: {self.peer_url} is not in the member list any more", "see `members`"
            )
        if not mine.learner:
            return
        words = ("member", "promote", f"{mine.id:x}")
        try:
            host.run(_patiently(self.etcdctl, words, BEHIND, IN_SYNC, str(self)))
        except CommandFailed as error:
            again = _at(listed(host, self.etcdctl), self.peer_url)
            if again is None or again.learner:
                raise _told(error, _WHY_NOT_PROMOTED) from error


_WHY_NOT_PROMOTED = {
    BEHIND: "etcd promotes nobody with less than nine tenths of the leader's log: `status` shows how far behind it "
    "is; nothing is lost meanwhile, a learner does not vote. Run it again once it has caught up"
}


@dataclass(frozen=True)
class RemoveMember:
    """Remove a member from the list, by its id, asked of one that stays."""

    host: str
    target: str
    """The node of the member, or its id in hex."""
    member_id: int
    etcdctl: tuple[str, ...]
    diff: str = ""

    def __str__(self) -> str:
        named = "" if self.target == f"{self.member_id:x}" else f" ({self.member_id:x})"
        return f"remove {self.target}{named} from the member list"

    def run(self, host: Host, progress: Progress) -> None:
        if not _has(listed(host, self.etcdctl), self.member_id):
            return
        words = (*self.etcdctl, "member", "remove", f"{self.member_id:x}")
        try:
            host.run(Command(scripts.load("etcdctl/change"), words, about=str(self), timeout=30))
        except CommandFailed as error:
            if _has(listed(host, self.etcdctl), self.member_id):
                raise _told(error, _WHY_NOT_REMOVED) from error


_WHY_NOT_REMOVED = {
    UNHEALTHY: "etcd removes nobody that is alive while too few of the others have had their links for five seconds: "
    "see `members` and `status`, then run it again. If all is well there, etcd believes in a cut that is over: `restart`",
    "not enough started members": "without it too few members would have started: see `members`",
}


@dataclass(frozen=True)
class MoveMember:
    """Tell the cluster a voter's new peer URL. Never a learner: etcd before 3.5.31 and 3.6.12 made it a voter."""

    host: str
    target: str
    member_id: int
    peer_url: str
    etcdctl: tuple[str, ...]
    diff: str = ""

    def __str__(self) -> str:
        return f"tell the members that {self.target} ({self.member_id:x}) moves to {self.peer_url}"

    def run(self, host: Host, progress: Progress) -> None:
        members = listed(host, self.etcdctl)
        mine = next((member for member in members if member.id == self.member_id), None)
        if mine is None or mine.learner:
            what = "a learner" if mine else "no member any more"
            raise Refused(f"{self.target} is {what}: nothing was changed", "see `members`")
        if self.peer_url in mine.peer_urls:
            return
        words = (*self.etcdctl, "member", "update", f"{self.member_id:x}", f"--peer-urls={self.peer_url}")
        try:
            host.run(Command(scripts.load("etcdctl/change"), words, about=str(self), timeout=30))
        except CommandFailed as error:
            raise _told(
                error, {"Peer URLs already exists": "another member has it: see `members`"}
            ) from error


def listed(host: Host, etcdctl: Sequence[str]) -> tuple[Member, ...]:
    """Ask for the member list."""
    return _read(host, etcdctl, answers.members)


def _read(host: Host, etcdctl: Sequence[str], reader: Callable[[str], T]) -> T:
    try:
        return reader(_asked(host, etcdctl))
    except ValueError as error:
        raise Failed(
            f"{host.name}: {error}", "run the task again; `etcdctl -c 'member list'` shows more"
        ) from error


def _asked(host: Host, etcdctl: Sequence[str]) -> str:
    words = (*etcdctl, "-w", "json", "member", "list")
    about = "ask for the member list"
    try:
        text = host.run(
            Command(scripts.load("etcdctl/read"), words, about=about, writes=False, timeout=30)
        ).text
    except CommandFailed as error:
        raise _told(error, {}) from error
    return next((line for line in text.split("\n") if line.startswith('{"header"')), text)


def _patiently(
    etcdctl: Sequence[str], words: Sequence[str], passing: str, seconds: int, about: str
) -> Command:
    args = (passing, str(seconds), *etcdctl, *words)
    return Command(scripts.load("etcdctl/patiently"), args, about=about, timeout=seconds * 3 + 30.0)


def _told(error: CommandFailed, why: dict[str, str]) -> CommandFailed:
    """Say what etcd said, without its log, and what to do about it."""
    hint = next((hint for said, hint in why.items() if said in error.stderr), "see `members` and `status`")
    return CommandFailed(
        error.host, error.about, error.exit_status, answers.error_line(error.stderr) or error.stderr, hint
    )


def _at(members: Sequence[Member], peer_url: str) -> Member | None:
    return next((member for member in members if peer_url in member.peer_urls), None)


def _has(members: Sequence[Member], member_id: int) -> bool:
    return any(member.id == member_id for member in members)
