"""The step that hands leadership over."""

from __future__ import annotations

from dataclasses import dataclass

from ... import untrusted
from ...errors import CommandFailed
from ...observed.state import DENIAL, ClusterState
from ...remote.host import Command, Host
from ..step import Progress

# Whoever led when the plan was made may not lead any more: only the member itself knows, and leadership that
# went elsewhere by itself is as good; that nobody leads is another answer. Asked twice: to a member that hangs
# for a moment etcd gives up after 5 s. One that does not run any more (3: systemctl(1)) leads nobody.
_MOVE_LEADER = r"""
to=$1; shift
leads() {
  for look in 1 2 3 4 5 6 7 8 9 10; do
    status=$("$@" endpoint status -w json) || { systemctl -q is-active etcd; [ $? = 3 ] && return 1; exit 1; }
    leader=$(printf '%s' "$status" | sed -n 's/.*"leader":\([0-9]*\).*/\1/p')
    member=$(printf '%s' "$status" | sed -n 's/.*"member_id":\([0-9]*\).*/\1/p')
    case $leader in ''|0) sleep 0.3 ;; *) [ "$leader" = "$member" ]; return ;; esac
  done
  echo "it knows no leader: the others are out of its reach, or elect one" >&2
  exit 68
}
for try in 1 2; do
  leads "$@" || exit 0
  said=$("$@" move-leader "$to" 2>&1 >/dev/null) && exit 0
done
leads "$@" || exit 0
printf '%s\n' "$said" >&2
exit 69
"""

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
            host.run(Command(_MOVE_LEADER, values, about=str(self), timeout=60))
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
