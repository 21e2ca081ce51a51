"""The requests to a member that `by_etcdctl` and `by_api` both implement."""

from collections.abc import Callable, Sequence
from typing import Protocol

from ...observed.member.member_state import Member

MAX_WAIT = 3600
"""Seconds to wait for work that etcd finishes in any case: a shorter timeout would not stop it."""
HASH_WAIT = 600
"""Seconds to wait until a member has hashed its keys."""
READ_WAIT = 5
"""Seconds to wait for the read of one key: etcdctl's own default."""
COMPACTED = "required revision has been compacted"

UNHEALTHY = "etcdserver: unhealthy cluster"
"""etcd's error for a member change while too few voters have been connected for 5 s (`HealthInterval`). Before 3.5.30 and
3.6.11 it needs all of them. Later versions need only the quorum of a cluster with one more member."""

BEHIND = "in sync with leader"
"""etcd's error while a learner has less than nine tenths of the leader's log."""

LINK_SECONDS = 20
"""Seconds to wait until etcd stops answering `UNHEALTHY`, because the voters have been connected for long enough."""

IN_SYNC = 60
"""Seconds to wait until etcd agrees that a learner has caught up."""

EXIT_ALARM_ACTIVE = 65
"""Exit status if an alarm is active that must not be disarmed (EX_DATAERR)."""
LEADERLESS = 68
"""Exit status if the member has had no leader for three seconds (EX_NOHOST), so it is not the leader either."""
STILL_LEADER = 69
"""Exit status if etcd did not transfer leadership (EX_UNAVAILABLE)."""


class Requests(Protocol):
    """One member. A request that fails raises CommandFailed, with etcd's words in `stderr`."""

    def members(self) -> tuple[Member, ...]: ...

    def count(self, key: str, *, prefix: bool = False, revision: int = 0, wait: int = 5) -> int:
        """Count the keys with this name or prefix. Revision 0 is the newest, and `wait` is in seconds."""
        ...

    def revision(self) -> int:
        """Return the revision that a linearizable read shows."""
        ...

    def hash(self, revision: int) -> tuple[int, int, int]:
        """Let the member catch up. Return its newest revision, its compacted one, and its hash up to `revision`."""
        ...

    def snapshot(self, take: Callable[[bytes], None], size: int) -> str:
        """After a linearizable read, call `take` with each piece of a snapshot of about `size` bytes. Return any errors."""
        ...

    def defragment(self) -> None: ...

    def compact(self, revision: int) -> None:
        """Compact the history up to `revision`, and wait until it is removed. An earlier compaction is not an error."""
        ...

    def disarm(self, never: str) -> None:
        """Disarm all alarms, or fail with `EXIT_ALARM_ACTIVE` if one is of the kind `never`."""
        ...

    def try_write(self) -> None:
        """Send a transaction that etcd checks like a write, but never applies."""
        ...

    def pass_through_log(self, wait: int) -> None:
        """Send a request through the raft log, and wait at most `wait` seconds for the answer.

        The request lists the alarms. Like a write it takes a log entry, but it needs neither our lock nor a role in etcd.
        """
        ...

    def move_leader(self, member_id: int) -> None:
        """Transfer leadership to `member_id`, if this member is the leader. May fail with `LEADERLESS` or `STILL_LEADER`."""
        ...

    def add_learner(self, name: str, peer_urls: Sequence[str]) -> None:
        """Add a learner to the member list. Retry for `LINK_SECONDS` seconds while etcd answers `UNHEALTHY`."""
        ...

    def promote_member(self, member_id: int) -> None:
        """Promote a learner to voter. Retry for `IN_SYNC` seconds while etcd answers `BEHIND`."""
        ...

    def remove_member(self, member_id: int) -> None: ...
