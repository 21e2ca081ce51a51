"""The step that hands leadership over."""

from __future__ import annotations

from dataclasses import dataclass

from ... import scripts, untrusted
from ...errors import CommandFailed
from ...observed.state import DENIAL, ClusterState
from ...remote.host import Command, Host
from ..step import Progress

LEADS_STILL = 69
"""Exit code of the far script for leadership that etcd did not hand over (EX_UNAVAILABLE)."""

LEADERLESS = 68
"""Its exit code for a member that knows no leader for three seconds (EX_NOHOST): it leads nobody itself."""


@dataclass(frozen=True)
class MoveLeader:
    """Hand leadership over to another member before this one stops; a leader that keeps it does not stop.

    Where etcd's auth denies us to ask for it, that is said: told to stop, etcd hands over by itself.
    """

    host: str
    to: str
    member_id: int
    etcdctl: tuple[str, ...]
    """The etcdctl call on this host up to the sub-command."""
    stops: bool = True
    """Whether this member stops next: then etcd hands over, also where we may not ask for it."""
    diff: str = ""

    def __str__(self) -> str:
        return f"hand leadership over to {self.to}, if {self.host} leads"

    def needless(self, now: ClusterState) -> bool:
        """Whether it was seen to follow another just now, and stops next: should it lead after all, etcd hands over."""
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
                return f"{said}; its gate is asked again before it stops"
            if error.exit_status != LEADS_STILL:
                raise
            if DENIAL.search(said) and not self.stops:
                raise self._denied(error, said) from error
            if DENIAL.search(said):
                return f"etcd's auth denies us `move-leader` ({said}): it hands over by itself as it stops"
            raise CommandFailed(
                self.host,
                str(self),
                error.exit_status,
                said,
                f"{self.host} leads on, and its etcd is as it was: see that {self.to} is well, then run the task again; "
                "`move-leader --to` names another",
            ) from error
        return None

    def _denied(self, error: CommandFailed, said: str) -> CommandFailed:
        return CommandFailed(
            self.host,
            str(self),
            error.exit_status,
            f"etcd's auth denies us `move-leader` ({said})",
            f"{self.host} leads on, and nothing stops: it takes an etcd user with the role root, on {self.host} "
            f"`sudo {self.etcdctl[0]}.sh --user root move-leader {self.member_id:x}`",
        )
