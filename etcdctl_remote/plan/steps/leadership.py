"""The step that transfers leadership."""

from __future__ import annotations

from dataclasses import dataclass

from ... import scripts
from ...errors import CommandFailed
from ...etcd_api.denial import DENIAL
from ...observed.state import ClusterState
from ...remote.host import Command, Host
from ...values import untrusted
from ..step import Progress

STILL_LEADER = 69
"""Exit code of the script if etcd did not transfer leadership (EX_UNAVAILABLE)."""

LEADERLESS = 68
"""Its exit code if the member has had no leader for three seconds (EX_NOHOST), so it is not the leader either."""


@dataclass(frozen=True)
class MoveLeader:
    """Transfer leadership to another member before this one stops. If the transfer fails, it is not stopped.

    If etcd's auth denies the request, that is only reported: etcd transfers leadership by itself when it stops.
    """

    host: str
    to: str
    member_id: int
    etcdctl: tuple[str, ...]
    """The etcdctl call on this host up to the sub-command."""
    stops: bool = True
    """Whether this member stops next. Then etcd transfers leadership even if we may not ask for it."""
    diff: str = ""

    def __str__(self) -> str:
        return f"transfer leadership to {self.to}, if {self.host} is the leader"

    def needless(self, now: ClusterState) -> bool:
        """Whether it was just seen as a follower, and stops next. If it is the leader after all, etcd handles that."""
        host = now.hosts.get(self.host)
        seen = host.endpoint if host else None
        return self.stops and seen is not None and seen.leader not in (0, seen.member_id)

    def run(self, host: Host, progress: Progress) -> str | None:
        values = (f"{self.member_id:x}", *self.etcdctl)
        try:
            host.run(Command(scripts.load("etcdctl/move_leader"), values, about=str(self), timeout=60))
        except CommandFailed as error:
            said = untrusted.line((error.stderr.strip() or "no message").split("\n")[-1])
            if error.exit_status == LEADERLESS and self.stops:
                return f"{said}; the safety check runs again before {self.host} is stopped"
            if error.exit_status != STILL_LEADER:
                raise
            if DENIAL.search(said) and not self.stops:
                raise self._denied(error, said) from error
            if DENIAL.search(said):
                return f"etcd's auth denies `move-leader` ({said}); etcd transfers leadership by itself when it stops"
            raise CommandFailed(
                self.host,
                str(self),
                error.exit_status,
                said,
                f"{self.host} is still the leader, and its etcd is unchanged. Make sure that {self.to} is healthy, then "
                "run the task again; or choose another member with `move-leader --to NODE`",
            ) from error
        return None

    def _denied(self, error: CommandFailed, said: str) -> CommandFailed:
        return CommandFailed(
            self.host,
            str(self),
            error.exit_status,
            f"etcd's auth denies `move-leader` ({said})",
            f"{self.host} is still the leader, and nothing was stopped. This needs an etcd user with the role root: "
            f"on {self.host}, run "
            f"`sudo {self.etcdctl[0]}.sh --user root move-leader {self.member_id:x}`",
        )
