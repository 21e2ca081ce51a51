"""Steps of an upgrade or a downgrade that stop no member: checks, and requests to etcd."""

from dataclasses import dataclass

from .... import scripts
from ....errors import CommandFailed, Refused
from ....plan.step import Progress
from ....plan.steps.membership import read_member_list
from ....plan.steps.snapshot import main_error_line
from ....plan.traits import OnAnyMember
from ....remote.host import Command, Host

REMOVE_V2_ACCOUNTS = (
    "if the v2 API has users or roles, set `enable-v2: true`, run `deploy`, "
    "and remove them with ETCDCTL_API=2 and etcdctl"
)


@dataclass(frozen=True)
class CheckV2Store:
    """Look for data of the v2 API in a member's snapshot and log: 3.6 does not start on it.

    It only reads, and the member may keep running (seen with 3.4.23 and 3.5.33): without
    `enable-v2`, no client can add v2 data.
    """

    host: str
    user: str
    etcdutl: str
    data: str
    wal: str = ""

    disturbs = None  # reads

    def __str__(self) -> str:
        return "check for v2 API data, which etcd 3.6 no longer supports"

    def run(self, host: Host, progress: Progress) -> None:
        wal = (f"--wal-dir={self.wal}",) if self.wal else ()
        words = (self.user, self.etcdutl, "check", "v2store", f"--data-dir={self.data}", *wal)
        try:
            host.run(Command(scripts.load("releases/check_v2"), words, about=str(self), timeout=600.0))
        except CommandFailed as error:
            if "unknown flag" in error.stderr or "unknown command" in error.stderr:
                return  # an adopted etcdctl may stand in for etcdutl; our `v2_store` has read these files
            raise Refused(
                f"{self.host}: etcd 3.6 would not start with the data in {self.data}: {main_error_line(error.stderr)}",
                REMOVE_V2_ACCOUNTS,
            ) from error


@dataclass(frozen=True)
class EnableDowngrade(OnAnyMember):
    """Enable a downgrade to a minor version. The cluster changes its storage format, and accepts older binaries."""

    host: str
    line: str  # the minor version, such as 3.5
    etcdctl: tuple[str, ...]
    title: str = ""

    disturbs = None  # tells etcd which version to accept; no member restarts

    def __str__(self) -> str:
        return self.title or f"enable the downgrade to {self.line}"

    def run(self, host: Host, progress: Progress) -> None:
        values = (self.line, *self.etcdctl)
        host.run(Command(scripts.load("releases/enable_downgrade"), values, about=str(self)))


@dataclass(frozen=True)
class CancelDowngrade(OnAnyMember):
    """Cancel an enabled downgrade; do nothing if there is none."""

    host: str
    etcdctl: tuple[str, ...]
    title: str = ""

    disturbs = None  # tells etcd which version to accept; no member restarts

    def __str__(self) -> str:
        return self.title or "cancel the downgrade in progress"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("releases/cancel_downgrade"), self.etcdctl, about=str(self)))


@dataclass(frozen=True)
class RewriteMembers(OnAnyMember):
    """Have every member rewrite the member list in its database. The list does not change, and no member restarts.

    3.6 starts from that stored list. Before 3.5.20, a promoted learner stayed a learner there. A member with a newer
    patch corrects only the entries of members that start after it (etcd-io/etcd#19557; seen with 3.5.16, 3.5.33
    and 3.6.14). Setting a member's peer URL to its present value rewrites its entry on all members.
    """

    host: str
    etcdctl: tuple[str, ...]

    disturbs = None  # says what every member knows already

    def __str__(self) -> str:
        return "refresh the member list in every member's database: etcd 3.6 reads it from there"

    def run(self, host: Host, progress: Progress) -> None:
        for member in read_member_list(host, self.etcdctl):
            if member.learner or member.has_invalid_peer_url or not member.peer_urls:
                continue
            urls = f"--peer-urls={','.join(member.peer_urls)}"
            words = (*self.etcdctl, "member", "update", f"{member.id:x}", urls)
            host.run(Command(scripts.load("etcdctl/change"), words, about=str(self), timeout=30))


@dataclass(frozen=True)
class AddEntries(OnAnyMember):
    """Add raft entries that change nothing, so that members whose `snapshot-count` is below `count` write a snapshot."""

    host: str
    count: int
    etcdctl: tuple[str, ...]

    disturbs = None  # changes no key

    def __str__(self) -> str:
        return f"add {self.count} entries that change nothing to etcd's log"

    def run(self, host: Host, progress: Progress) -> None:
        values = (str(self.count), *self.etcdctl)
        host.run(Command(scripts.load("releases/add_entries"), values, about=str(self), timeout=600))


@dataclass(frozen=True)
class AwaitSnapshot:
    """Wait until a member has written a snapshot beyond an index, so that it never reads the older log again."""

    host: str
    data: str
    beyond: int

    disturbs = None  # reads

    def __str__(self) -> str:
        return f"wait until it has written a snapshot beyond index {self.beyond}"

    def run(self, host: Host, progress: Progress) -> None:
        values = (self.data, f"{self.beyond:016x}")
        host.run(Command(scripts.load("releases/await_snapshot"), values, about=str(self), writes=False))
