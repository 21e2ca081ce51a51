"""The step that transfers leadership."""

from dataclasses import dataclass

from ...errors import CommandFailed
from ...etcd.api.responses import DENIAL
from ...observed.host.unit_state import Client
from ...observed.state import ClusterState
from ...remote.host import Host
from ...values import untrusted
from ..quorum_gate import Act, Intent
from ..requests.choice import member_api
from ..requests.interface import LEADERLESS, STILL_LEADER
from ..step import Progress


@dataclass(frozen=True)
class MoveLeader:
    """Transfer leadership to another member before this one stops. If the transfer fails, it is not stopped.

    If etcd's auth denies it and the member stops next, that is only reported: a stopping etcd hands over by itself.
    """

    host: str
    to: str
    member_id: int  # of the member `to`
    client: Client
    stops: bool = True
    """Whether this member stops next. Then etcd transfers leadership even if we may not ask for it."""

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.MOVE_LEADER, self.host)

    def __str__(self) -> str:
        return f"transfer leadership to {self.to}, if {self.host} is the leader"

    def needless(self, state: ClusterState) -> bool:
        """Whether the step can be skipped: the member was just seen as a follower, and stops next.

        If it has become the leader since, etcd transfers leadership by itself when it stops.
        """
        host = state.hosts.get(self.host)
        endpoint = host.endpoint if host else None
        # A `leader` of 0 means that the member knows none.
        return self.stops and endpoint is not None and endpoint.leader not in (0, endpoint.member_id)

    def run(self, host: Host, progress: Progress) -> str | None:
        try:
            member_api(host, self.client, str(self)).move_leader(self.member_id)
        except CommandFailed as error:
            message = untrusted.line((error.stderr.strip() or "no message").split("\n")[-1])
            if error.exit_status == LEADERLESS and self.stops:
                return f"{message}; the safety check runs again before {self.host} is stopped"
            if error.exit_status != STILL_LEADER:
                raise
            if DENIAL.search(message) and not self.stops:
                raise self._denial_error(error, message) from error
            if DENIAL.search(message):
                return f"etcd's auth denies `move-leader` ({message}); etcd transfers leadership by itself when it stops"
            raise CommandFailed(
                self.host,
                str(self),
                error.exit_status,
                message,
                f"{self.host} is still the leader, and its etcd is unchanged. Make sure that {self.to} is healthy, then "
                "run the task again; or choose another member with `move-leader --to NODE`",
            ) from error
        return None

    def _denial_error(self, error: CommandFailed, message: str) -> CommandFailed:
        # A tuple is the command line of our etcdctl. `etcdctl.sh` beside it is the wrapper for operators.
        etcdctl = f"{self.client[0]}.sh" if isinstance(self.client, tuple) else "etcdctl"
        return CommandFailed(
            self.host,
            str(self),
            error.exit_status,
            f"etcd's auth denies `move-leader` ({message})",
            f"{self.host} is still the leader, and nothing was stopped. This needs an etcd user with the role root: "
            f"on {self.host}, run "
            f"`sudo {etcdctl} --user root move-leader {self.member_id:x}`",
        )
